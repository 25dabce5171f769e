import{a}from"./sessions.js";import"./dialog-text.js";import"./main.js";export{a as openSessions};
