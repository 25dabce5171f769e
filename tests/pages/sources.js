// Checks the vendored files and the translations. It needs neither a browser nor a node.
import assert from "node:assert/strict";
import { copyFileSync, readFileSync, readdirSync } from "node:fs";
import { test } from "node:test";

const PAGES = new URL("../../node/pages/", import.meta.url);
/** The packages that the pages copy files from. The release's bill of materials lists them. */
const VENDORED = JSON.parse(readFileSync(new URL("vendored.json", import.meta.url)));

/** Imports a module of the pages. Old versions of Node would take the file for CommonJS. */
function importPageModule(path) {
  return import(`data:text/javascript;base64,${readFileSync(new URL(path, PAGES), "base64")}`);
}

function listPlaceholders(text) {
  return [...new Set(JSON.stringify(text).match(/\{\w+\}/g))].sort();
}

test("vendored files equal their packages", () => {
  for (const [name, { license, files }] of Object.entries(VENDORED)) {
    const root = new URL(`node_modules/${name}/`, import.meta.url);
    assert.equal(license, JSON.parse(readFileSync(new URL("package.json", root))).license, name);

    for (const [file, path] of Object.entries(files)) {
      const copy = new URL(`vendor/${file}`, PAGES);
      const original = new URL(path, root);
      if (process.env.REWRITE) copyFileSync(original, copy);
      assert.ok(readFileSync(copy).equals(readFileSync(original)), `${file} differs from ${name}`);
    }
  }

  const copies = Object.values(VENDORED).flatMap(({ files }) => Object.keys(files));
  assert.deepEqual(readdirSync(new URL("vendor", PAGES)).sort(), [...new Set(copies)].sort());
});

test("people are read from a spreadsheet or an email", async () => {
  const { parsePeople, hasValidAddress } = await importPageModule("manage/people/pasted.js");
  const kim = { name: "Kim Berg", email: "kim@a.example" };
  const aiko = { name: "佐藤 愛子", email: "aiko@a.example" };
  for (const [text, expected] of [
    ["Kim Berg, Kim@A.example\r\n\r\n", [kim]],
    ["First name\tLast name\tE-Mail\nKim\tBerg\tkim@a.example", [kim]],
    ["kim@a.example;Kim Berg", [kim]],
    ["Kim Berg (kim@a.example)", [kim]],
    ['"Berg, Kim" <kim@a.example>; 佐藤 愛子 <aiko@a.example>', [kim, aiko]],
    ["kim.berg@a.example", [{ ...kim, email: "kim.berg@a.example" }]],
    ["Emaila O'Neil", [{ name: "Emaila O'Neil", email: "" }]],
  ]) {
    assert.deepEqual(parsePeople(text), expected, text);
  }
  for (const text of ["Kim kim@", "Kim kim@a", "Kim @a.example", "kim@@a.example"]) {
    assert.ok(!parsePeople(text).every(hasValidAddress), text);
  }
});

test("every language has the nicknames that nodes index", async () => {
  for (const file of readdirSync(new URL("words/desk", PAGES))) {
    const words = (await importPageModule(`words/desk/${file}`)).default;
    const sizes = [words.nicknameColours, words.nicknameThings].map(
      (list) => list.split(",").length,
    );
    assert.deepEqual(sizes, [8, 12], file);
  }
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
