import{a,b,c}from"./manage-staffing-figures.js";import"./manage-staffing-text.js";import"./manage-people-text.js";import"./main.js";export{a as findGoalFigure,b as nameAnswered,c as renderFigures};
