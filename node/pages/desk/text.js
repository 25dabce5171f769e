// The desk's texts and formats.
import { loadWords, locale } from "../shared/words.js";

/** @typedef {typeof import("../words/desk/en.js").default} Words */

/** @type {import("../shared/words.js").Translate<Words>} */
export const t = await loadWords("desk");

/** Translates a name from the API. Returns "" for a name without a text. @param {string} key */
export function translateName(key) {
  try {
    return t(/** @type {keyof Words} */ (key));
  } catch {
    return "";
  }
}

const numbers = new Intl.NumberFormat(locale);
const twoDigits = new Intl.NumberFormat(locale, { minimumIntegerDigits: 2 });
const languages = new Intl.DisplayNames(locale, { type: "language" });

export const formatNumber = (value = 0) => numbers.format(value);

/** Formats a short duration as minutes and seconds. @param {number} ms */
export function formatTimer(ms) {
  const seconds = Math.max(0, Math.round(ms / 1000));
  return `${numbers.format(Math.floor(seconds / 60))}:${twoDigits.format(seconds % 60)}`;
}

/** @param {number} ms */
export function formatDate(ms) {
  return new Date(ms).toLocaleString(locale, { dateStyle: "medium", timeStyle: "short" });
}

/** Names a language. Browsers reject some valid tags. */
export function formatLanguage(tag = "") {
  try {
    return languages.of(tag) ?? tag;
  } catch {
    return tag;
  }
}

/** Joins the parts that are set. @param {unknown[]} parts */
export const joinParts = (...parts) => parts.filter(Boolean).join(" · ");
