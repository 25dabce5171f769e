// Checks that the linter finds what it is meant to find.
import assert from "node:assert/strict";
import { test } from "node:test";
import { fileURLToPath } from "node:url";
import { ESLint } from "eslint";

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

const linter = new ESLint({ cwd: fileURLToPath(new URL("../../..", import.meta.url)) });

async function countErrors(text, file) {
  const [result] = await linter.lintText(text, { filePath: `node/helpdesk/pages/${file}` });
  return result.errorCount;
}

test("the linter rejects a hook that some renders skip", async () => {
  assert.equal(await countErrors("function Row(a) { useSignal(a); }", "desk/new.js"), 0);
  assert.equal(await countErrors("function Row(a) { if (a) useSignal(a); }", "desk/new.js"), 1);
});

test("the linter also checks the bundles, which add the libraries", async () => {
  assert.ok(await countErrors("URL.parse(a);", "../bundle/embed/main.js"));
  assert.ok(await countErrors("a ?? b;", "../bundle/widget.js"));
});

test("the linter rejects newer features, and accepts older ones", async () => {
  for (const [file, texts] of Object.entries(TOO_NEW)) {
    for (const text of texts) assert.ok(await countErrors(text, file), `${file}: ${text}`);
    const older = file.endsWith(".css") ? "a:has(b) { top: 1dvh; }" : "new URL(a).href;";
    assert.equal(await countErrors(older, file), 0, file);
  }
});
