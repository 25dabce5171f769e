// Configures ESLint to reject the features that the widget's oldest browser lacks.
//
// `browserslist` in package.json names that browser. The linters know only the year in which a
// feature reached all browsers, its Baseline year. They therefore allow the years before the
// browser's release, and the lists below add what it has beyond them.
import { readFileSync } from "node:fs";
import css from "@eslint/css";
import browserslist from "browserslist";
import baseline from "eslint-plugin-baseline-js";

const manifest = JSON.parse(readFileSync(new URL("../../../package.json", import.meta.url)));
const [browser, version] = manifest.browserslist.split(" ");
const released = new Date(browserslist.data[browser].releaseDate[version] * 1000);
const available = released.getUTCFullYear() - 1;

/** The ids are those of the package web-features. Each comment names the first version of iOS. */
const ALLOWED_SCRIPTS = [
  "abortsignal-timeout", // 16
  "constructed-stylesheets", // 16.4
  "user-activation", // 16.4
  "navigation", // Invitations use it only if it is there.
  // 15. Safari fails if `import()` needs a module that still awaits, so that must not happen.
  "top-level-await",
];

const ALLOWED_STYLES = {
  allowSelectors: ["has", "dir"], // 15.4, 16.4
  allowFunctions: ["oklch", "color-mix"], // 15.4, 16.2
  // Safari has `outline`. The layout works without the others.
  allowProperties: [
    "outline",
    "resize",
    "text-wrap",
    "overscroll-behavior",
    "scrollbar-width",
    "forced-color-adjust",
  ],
  allowPropertyValues: { "word-break": ["auto-phrase"], "font-family": ["ui-monospace"] },
};

/** Newer members of objects. The linter finds only those of globals, because it has no types. */
const NEWER_MEMBERS = [
  ...["showPopover", "hidePopover", "togglePopover", "popover", "popoverTargetElement"],
  ...["checkVisibility", "startViewTransition", "requestClose", "setHTMLUnsafe"],
  ...["union", "intersection", "difference", "symmetricDifference"],
  ...["isSubsetOf", "isSupersetOf", "isDisjointFrom", "toArray", "getOrInsert"],
  ...["toBase64", "toHex", "getTextInfo", "getWeekInfo"],
];

function allowScripts(ignoreFeatures) {
  const all = { preset: "auto" };
  return ["error", { available, ignoreFeatures, includeWebApis: all, includeJsBuiltins: all }];
}

const forbid = (selector, feature) => ({
  selector,
  message: `${feature} is newer than ${manifest.browserslist}.`,
});

/** Lints each template literal that holds a rule as a style sheet of its own. */
const embeddedStyles = {
  meta: { name: "embedded-styles" },
  preprocess(script) {
    const sheets = [...script.matchAll(/`(\n +[^\s*][^`]*\{\s+[\w-]+: [^`]*)`/g)].map((match) => {
      const lines = script.slice(0, match.index).replace(/.+/g, "");
      // An expression stands for a word, or for the last declarations of a rule.
      const rules = match[1].replace(/\$\{[^}]*\}(\s*\})?/g, (_, end) => end ?? "left");
      return { filename: "sheet.css", text: lines + rules };
    });
    return [script, ...sheets];
  },
  postprocess: (messages) => messages.flat(),
};

/** The folders whose files the widget loads. */
const FOLDERS = "{embed,form,invitation,shared}";
/** The bundles add the libraries and the bundler's own code. */
const BUNDLES = "bundle/{embed,invitation,shared}/*.js";

const configs = [
  {
    files: ["pages/widget.js", `pages/${FOLDERS}/**/*.js`, BUNDLES],
    plugins: { baseline },
    processor: embeddedStyles,
    // The syntax of 2023 is the last that Safari 16.4 has in full.
    languageOptions: { ecmaVersion: 2023 },
    rules: {
      "baseline/use-baseline": allowScripts(ALLOWED_SCRIPTS),
      "no-restricted-properties": ["error", ...NEWER_MEMBERS.map((property) => ({ property }))],
      "no-restricted-syntax": [
        "error",
        forbid("Literal[value=/light-dark\\(/]", "light-dark()"),
        forbid("TemplateElement[value.raw=/light-dark\\(/]", "light-dark()"),
        forbid("Property[key.name=/^popover/i]", "A popover"),
        forbid(
          "MemberExpression[object.callee.property.name=/^(keys|values|entries|matchAll)$/]" +
            "[object.callee.object.name!=Object]",
          "A method of an iterator",
        ),
      ],
    },
  },
  {
    // Signals only name a method after `Symbol.dispose`, which may be undefined.
    files: ["bundle/embed/main.js"],
    rules: {
      "baseline/use-baseline": allowScripts([...ALLOWED_SCRIPTS, "explicit-resource-management"]),
    },
  },
  {
    // These files offer the form to older browsers, back to iOS 12, which must be able to parse them.
    files: ["{pages,bundle}/widget.js", "{pages,bundle}/form/*.js"],
    languageOptions: { ecmaVersion: 2020 },
    rules: {
      "no-restricted-syntax": [
        "error",
        { selector: "ChainExpression", message: "iOS 12 cannot parse `?.`." },
        { selector: "LogicalExpression[operator='??']", message: "iOS 12 cannot parse `??`." },
        { selector: "Literal[regex.pattern=/\\(\\?<[=!]/]", message: "iOS 12 has no lookbehind." },
        forbid("TemplateElement[value.raw=/light-dark\\(/]", "light-dark()"),
      ],
    },
  },
  {
    files: ["pages/widget.js/*.css", `pages/${FOLDERS}/**/*.css`],
    plugins: { css },
    language: "css/css",
    rules: {
      "css/use-baseline": ["error", { available, ...ALLOWED_STYLES }],
      "no-restricted-syntax": [
        "error",
        forbid("Rule :matches(Rule, Atrule), Rule > Block > Raw", "Nesting"),
        // The value of a custom property is not parsed.
        forbid("Raw[value=/light-dark\\(/]", "light-dark()"),
        forbid("Raw[value=/\\(from /], Function > Identifier[name=from]", "A relative colour"),
        forbid("Declaration[property=content] Operator[value='/']", "An alternative text"),
      ],
    },
  },
];

export default configs.map((config) => ({ basePath: "node/helpdesk", ...config }));
