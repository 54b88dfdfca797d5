import js from "@eslint/js";
import globals from "globals";

export default [
  { ignores: ["assets/*.min.js"] },
  js.configs.recommended,
  { languageOptions: { globals: globals.browser }, rules: { eqeqeq: "error", "prefer-const": "error" } },
  { files: ["assets/theme.js"], languageOptions: { sourceType: "script" } },
  { files: ["browser/*.js"], languageOptions: { globals: globals.nodeBuiltin } },
];
