import{a,b}from"./inbox-held.js";import"./dialog-text.js";import"./main.js";export{a as openHeldEmails,b as openIgnoredEmails};
