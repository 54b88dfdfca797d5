export * from "../browser/libraries/codemirror.js";
export type { Extension } from "../browser/node_modules/@codemirror/state";
