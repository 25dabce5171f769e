import{a,b}from"./block.js";import"./dialog-text.js";import"./main.js";export{a as openBlock,b as openBlocks};
