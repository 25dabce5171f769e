import{a,b,c}from"./manage-staffing-run.js";import"./manage-staffing-text.js";import"./main.js";export{b as describePlanFailure,c as renderProgress,a as startPlan};
