import{C as o}from"./main.js";var a=await o("dialogs");export{a};
