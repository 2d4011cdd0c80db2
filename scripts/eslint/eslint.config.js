// The rules for JavaScript. scripts/lint applies them from the root of the repository.
import js from "@eslint/js";
import globals from "globals";

export default [
  js.configs.recommended,
  { ignores: ["tidewire/**"], languageOptions: { globals: globals.node } },
  { files: ["tidewire/**/*.js", "tests/browser/*.js"], languageOptions: { globals: globals.browser } },
];
