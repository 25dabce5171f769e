import{a,b,c}from"./inbox-bulk.js";import"./dialog-text.js";import"./main.js";export{a as SelectionBar,c as openCloseAll,b as readLastLine};
