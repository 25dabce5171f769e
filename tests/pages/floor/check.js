// Lints the files that the widget loads, and proves that the linter finds newer features.
import assert from "node:assert/strict";
import { test } from "node:test";
import { fileURLToPath } from "node:url";
import { ESLint } from "eslint";
import config from "./config.js";

const FILES = ["widget.js", "embed", "form", "invitation", "shared", "vendor", "words/embed"];

/** Each text uses a feature that is too new for its file. */
const TOO_NEW = {
  "shared/new.js": [
    "AbortSignal.any([]);",
    "URL.canParse('');",
    "URL.parse('');",
    "Promise.withResolvers();",
    "Object.groupBy([], String);",
    "new Intl.DurationFormat();",
    "requestIdleCallback(String);",
    "menu.showPopover();",
    "div({ popover: 'auto' });",
    "seen.union(other);",
    "map.values().map(String);",
    "/[a--b]/v;",
    "style.setProperty('--accent', `light-dark(${shades})`);",
    "sheet.replaceSync(`\n a { field-sizing: content; ${side}: 0; }`);",
    "sheet.replaceSync(`\n a { top: 0; b { top: 0; } }`);",
  ],
  "embed/new.css": [
    "a { color: light-dark(#000, #fff); }",
    ":root { --ink: light-dark(#000, #fff); }",
    "a { &:hover { top: 0; } }",
    "a { b { top: 0; } }",
    "a { > b { top: 0; } }",
    "a { @media print { top: 0; } }",
    "a { field-sizing: content; }",
    "a { color: rgb(from red r g b); }",
    "a { backdrop-filter: blur(1px); }",
    "a::after { content: '+' / ''; }",
    ":popover-open { top: 0; }",
    "@starting-style { a { top: 0; } }",
  ],
  "widget.js": ["a?.b;", "a ?? b;", "a ||= b;", "30_000;", "class A { b = 1; }", "/(?<=a)b/;"],
};

const linter = new ESLint({
  cwd: fileURLToPath(new URL("../../../node/pages", import.meta.url)),
  overrideConfigFile: true,
  overrideConfig: config,
});

test("the widget uses only features of its oldest browser", async () => {
  const formatter = await linter.loadFormatter();
  const findings = await formatter.format(await linter.lintFiles(FILES));
  assert.ok(!findings, findings);
});

test("the linter rejects newer features, and accepts older ones", async () => {
  const countErrors = async (text, filePath) =>
    (await linter.lintText(text, { filePath }))[0].errorCount;

  for (const [file, texts] of Object.entries(TOO_NEW)) {
    for (const text of texts) assert.ok(await countErrors(text, file), `${file}: ${text}`);
    const older = file.endsWith(".css") ? "a:has(b) { top: 1dvh; }" : "new URL(a).href;";
    assert.equal(await countErrors(older, file), 0, file);
  }
});
