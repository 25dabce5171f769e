// Translations and formats in the reader's language.
import { locateAsset } from "./assets.js";

const STAFF_LANGUAGES = ["en", "de", "es", "ja", "ar", "nb", "pl"];

/** The translations of each page. @type {Record<string, string[]>} */
export const LANGUAGES = {
  desk: STAFF_LANGUAGES,
  wall: STAFF_LANGUAGES,
  embed: [...STAFF_LANGUAGES, "fr", "pt", "sv", "zh"],
};

/** Returns the language of a tag, without script and region. */
export const findLanguage = (tag = "") =>
  tag
    .toLowerCase()
    .split("-")[0]
    .replace(/^n[no]$/, "nb");

/** Returns a tag in its standard form, or nothing if it is malformed. @param {string} tag */
function parseTag(tag) {
  try {
    return Intl.getCanonicalLocales(tag.replaceAll("_", "-"));
  } catch {
    return [];
  }
}

/** Returns the valid ones of some languages, and then the browser's. @param {string[]} first */
export const listLanguages = (first) =>
  [...first, ...(navigator.languages ?? [])].flatMap(parseTag);

/** The reader's languages, best first: `?language=` in the address, then the browser's. */
export const readerLanguages = listLanguages(
  new URLSearchParams(location.search).getAll("language"),
);

export const pageName = location.pathname.split("/")[1];
const translated =
  readerLanguages.find((tag) => LANGUAGES[pageName].includes(findLanguage(tag))) ?? "en";

/**
 * The reader's best locale that has a translation. The staff always reads a 24-hour clock, as in
 * the schedules, because a browser in English says nothing about the habits of its office.
 */
export const locale =
  pageName === "embed" ? translated : `${new Intl.Locale(translated, { hourCycle: "h23" })}`;

/**
 * Drops the suffix of a key's plural form.
 * @template Key
 * @typedef {Key extends `${infer Base}_${"one" | "other"}` ? Base : Key} BaseKey
 */

/**
 * Returns a text with its `{placeholders}` filled. `count` selects the plural form.
 * @template Words
 * @typedef {(key: BaseKey<keyof Words>, values?: Record<string, string | number>) => string} Translate
 */

/** Returns the path of the module that the bundler makes of a file of texts. @param {string} page */
export function locateWords(page, language = findLanguage(locale)) {
  return locateAsset(`words/${page}/${language}.js`);
}

/** @param {string} page @param {string} [language] */
export async function importWords(page, language) {
  return (await import(locateWords(page, language))).default;
}

/**
 * @param {string} page
 * @param {{ section?: string, findReplacement?: (key: string) => string | undefined }} [options]
 * @returns {Promise<Translate<any>>}
 */
export async function loadWords(page, { section, findReplacement } = {}) {
  const language = findLanguage(locale);
  const file = await importWords(page);
  const words = section ? file[section] : file;
  const plurals = new Intl.PluralRules(language);
  document.documentElement.lang = language;
  document.dir = language === "ar" ? "rtl" : "ltr";
  return (key, values = {}) => {
    /** @type {string} */
    const text =
      findReplacement?.(String(key)) ??
      words[key] ??
      words[`${String(key)}_${plurals.select(Number(values.count))}`] ??
      words[`${String(key)}_other`];
    return text.replace(/\{(\w+)\}/g, (placeholder, name) => {
      const written = values[name]?.toLocaleString(locale) ?? placeholder;
      // A direction mark in a value must not reorder the text after it.
      const value = written.replace(/[\u202a-\u202e\u2066-\u2069]/g, "");
      // Isolates a value like <bdi> if directions may mix.
      return /[\u0590-\u08ff]/.test(text + value) ? `\u2068${value}\u2069` : value;
    });
  };
}

/** @param {number} ms @param {string} [timeZone] */
export function formatTime(ms, timeZone) {
  return new Date(ms).toLocaleTimeString(locale, { timeStyle: "short", timeZone });
}

/** @param {number} value @param {string} unit */
export function formatUnit(value, unit) {
  return value.toLocaleString(locale, { style: "unit", unit });
}

/** Formats a duration, rounded up to minutes. @param {number} ms */
export function formatDuration(ms) {
  const minutes = Math.max(1, Math.ceil(ms / 60_000));
  const hours = Math.floor(minutes / 60);
  if (hours >= 48) return formatUnit(Math.round(hours / 24), "day");
  const parts = [
    hours && formatUnit(hours, "hour"),
    minutes % 60 && formatUnit(minutes % 60, "minute"),
  ];
  return parts.filter(Boolean).join(" ");
}
