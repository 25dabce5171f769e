// Checks the vendored files and the translations. It needs neither a browser nor a node.
import assert from "node:assert/strict";
import { copyFileSync, readFileSync, readdirSync } from "node:fs";
import { test } from "node:test";

const PAGES = new URL("../../node/pages/", import.meta.url);
const FONT = "@fontsource-variable/atkinson-hyperlegible-next";
const VENDORED = {
  "preact.mjs": "preact/dist/preact.mjs",
  "hooks.mjs": "preact/hooks/dist/hooks.mjs",
  "preact-license.txt": "preact/LICENSE",
  "signals.mjs": "@preact/signals/dist/signals.mjs",
  "signals-core.mjs": "@preact/signals-core/dist/signals-core.mjs",
  "signals-license.txt": "@preact/signals/LICENSE",
  "linkify.mjs": "linkifyjs/dist/linkify.mjs",
  "linkify-license.txt": "linkifyjs/LICENSE",
  "atkinson.woff2": `${FONT}/files/atkinson-hyperlegible-next-latin-wght-normal.woff2`,
  "atkinson-ext.woff2": `${FONT}/files/atkinson-hyperlegible-next-latin-ext-wght-normal.woff2`,
  "atkinson-license.txt": `${FONT}/LICENSE`,
};

/** Imports a module of the pages. Old versions of Node would take the file for CommonJS. */
function importPageModule(path) {
  return import(`data:text/javascript;base64,${readFileSync(new URL(path, PAGES), "base64")}`);
}

function listPlaceholders(text) {
  return [...new Set(JSON.stringify(text).match(/\{\w+\}/g))].sort();
}

test("vendored files equal their packages", () => {
  for (const [name, path] of Object.entries(VENDORED)) {
    const copy = new URL(`vendor/${name}`, PAGES);
    const original = new URL(`node_modules/${path}`, import.meta.url);
    if (process.env.REWRITE) copyFileSync(original, copy);
    assert.ok(readFileSync(copy).equals(readFileSync(original)), `${name} differs from ${path}`);
  }
  assert.deepEqual(readdirSync(new URL("vendor", PAGES)).sort(), Object.keys(VENDORED).sort());
});

test("every language has every text, placeholder and plural form", async () => {
  globalThis.navigator ??= { languages: [] };
  globalThis.location = new URL("https://chat.test/desk");
  const { LANGUAGES } = await importPageModule("shared/words.js");
  for (const page of readdirSync(new URL("words", PAGES))) {
    const english = (await importPageModule(`words/${page}/en.js`)).default;
    // The manager's pages have the languages of the desk.
    for (const language of LANGUAGES[page] ?? LANGUAGES.desk) {
      const file = `words/${page}/${language}.js`;
      const words = (await importPageModule(file)).default;
      const plurals = new Intl.PluralRules(language);
      for (const key of Object.keys({ ...english, ...words })) {
        const [text, place] = [words[key], `${file}: ${key}`];
        assert.ok(text, `${place} is missing`);
        assert.ok(english[key], `${place} is not in en.js`);
        const placeholders = listPlaceholders(english[key]);
        assert.deepEqual(listPlaceholders(text), placeholders, `${place} needs ${placeholders}`);
        if (typeof text === "string") continue;
        for (const form of ["other", ...[0, 1, 2, 3, 5, 11].map((n) => plurals.select(n))]) {
          assert.ok(text[form], `${place} lacks the plural form "${form}"`);
        }
      }
    }
  }
});
