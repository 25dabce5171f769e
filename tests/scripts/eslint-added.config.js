// ESLint's recommended rules, which lint-added.sh applies to the files that were added after 0.4.0.
import js from "@eslint/js";
import globals from "globals";

const PAGES = ["node/helpdesk/pages/**", "cli/src/**", "cli/loadgen/src/page/**"];

export default [
  js.configs.recommended,
  {
    // A comment may disable a rule of eslint.config.js, which is not active here.
    linterOptions: { reportUnusedDisableDirectives: false },
    rules: { "no-unused-vars": ["error", { argsIgnorePattern: "^_", ignoreRestSiblings: true }] },
  },
  { ignores: PAGES, languageOptions: { globals: globals.node } },
  // A test also holds functions that run in the page.
  { files: [...PAGES, "tests/pages/**"], languageOptions: { globals: globals.browser } },
];
