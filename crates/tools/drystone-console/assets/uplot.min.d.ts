export * from "../browser/libraries/uplot.js";
