// Checks the copied licences and the translations. It needs neither a browser nor a node.
import assert from "node:assert/strict";
import { copyFileSync, readFileSync, readdirSync } from "node:fs";
import { test } from "node:test";

const PAGES = new URL("../../../node/helpdesk/pages/", import.meta.url);
/** The packages that the pages are bundled with. The release's bill of materials lists them. */
const VENDORED = JSON.parse(readFileSync(new URL("../vendored.json", import.meta.url)));

/** Reads a file of texts. Each key gets its section's name, and an object of its plural forms. */
function readWords(file) {
  const words = {};
  function addSection(section, prefix) {
    for (const [key, text] of Object.entries(section)) {
      const [, base, form] = key.match(/^(.+)_(zero|one|two|few|many|other)$/) ?? [];
      if (typeof text !== "string") addSection(text, `${key}.`);
      else if (form) (words[prefix + base] ??= {})[form] = text;
      else words[prefix + key] = text;
    }
  }

  addSection(JSON.parse(readFileSync(new URL(file, PAGES))), "");
  return words;
}

function listPlaceholders(text) {
  return [...new Set(JSON.stringify(text).match(/\{\w+\}/g))].sort();
}

test("the licences equal those of their packages", () => {
  for (const [name, { license, files }] of Object.entries(VENDORED)) {
    const root = new URL(`../../../node_modules/${name}/`, import.meta.url);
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

test("every language has the nicknames that nodes index", () => {
  for (const file of readdirSync(new URL("words/desk", PAGES))) {
    const words = readWords(`words/desk/${file}`);
    const sizes = [words.nicknameColours, words.nicknameThings].map(
      (list) => list.split(",").length,
    );
    assert.deepEqual(sizes, [8, 12], file);
  }
});

test("no text has a second name for a state or an action", () => {
  // docs/start/glossary.md has the one name of each.
  const retired = [
    /\b(backlog|pile|left open|set aside|customer gone|deferred|held|handover)\b/i,
    /\b((re)?assign(ed)?|end (the )?chat|mail(?! server))\b/i,
    /^(Offered|Active|Escalated|Snooze|Resume|Only send|Messages: .*)$/,
  ];
  const found = ["desk", "dialogs", "handover", "manage", "wall"]
    .flatMap((page) => Object.values(readWords(`words/${page}/en.json`)))
    .flatMap((text) => (typeof text === "string" ? text : Object.values(text)))
    .filter((text) => retired.some((pattern) => pattern.test(text)));
  assert.deepEqual(found, []);
});

test("every language has every text, placeholder and plural form", async () => {
  globalThis.navigator ??= { languages: [] };
  globalThis.location = new URL("https://chat.test/desk");
  const { LANGUAGES } = await import(new URL("shared/words.js", PAGES));
  for (const page of readdirSync(new URL("words", PAGES))) {
    const english = readWords(`words/${page}/en.json`);
    // The manager's pages have the languages of the desk.
    for (const language of LANGUAGES[page] ?? LANGUAGES.desk) {
      const file = `words/${page}/${language}.json`;
      const words = readWords(file);
      const plurals = new Intl.PluralRules(language);
      for (const key of Object.keys({ ...english, ...words })) {
        const [text, place] = [words[key], `${file}: ${key}`];
        assert.ok(text, `${place} is missing`);
        assert.ok(english[key], `${place} is not in en.json`);
        const placeholders = listPlaceholders(english[key]);
        assert.deepEqual(listPlaceholders(text), placeholders, `${place} needs ${placeholders}`);
        if (typeof text === "string" && typeof english[key] === "string") continue;
        for (const form of ["other", ...[0, 1, 2, 3, 5, 11].map((n) => plurals.select(n))]) {
          assert.ok(text[form], `${place} lacks the plural form "${form}"`);
        }
      }
    }
  }
});
