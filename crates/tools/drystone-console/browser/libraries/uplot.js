// The library that `assets/charts.js` uses.

export { default as uPlot } from "uplot";
