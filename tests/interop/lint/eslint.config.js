const js = require("@eslint/js");
const globals = require("globals");

const pages = "crates/console/assets/**";

module.exports = [
  js.configs.recommended,
  { ignores: [pages], languageOptions: { globals: globals.node } },
  { files: ["tests/interop/**/*.js"], languageOptions: { sourceType: "commonjs" } },
  // The console's tests send functions to the browser.
  { files: [pages, "crates/console/tests/**"], languageOptions: { globals: globals.browser } },
];
