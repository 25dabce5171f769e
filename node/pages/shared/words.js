// Translations and formats in the reader's language.

export const LANGUAGES = ["en", "de", "es", "ja", "ar", "nb", "pl"];

/** @param {string} tag */
const findLanguage = (tag) => tag.split("-")[0].replace(/^n[no]$/, "nb");

/** The browser's best locale that has a translation. */
export const locale =
  navigator.languages?.find(
    (tag) => /^[\w-]+$/.test(tag) && LANGUAGES.includes(findLanguage(tag)),
  ) ?? "en";

/**
 * Returns a text with its `{placeholders}` filled. `count` selects the plural form.
 * @template Words
 * @typedef {(key: keyof Words, values?: Record<string, string | number>) => string} Translate
 */

/** @param {string} page @returns {Promise<Translate<any>>} */
export async function loadWords(page) {
  const language = findLanguage(locale);
  const words = (await import(`../words/${page}/${language}.js`)).default;
  const plurals = new Intl.PluralRules(language);
  document.documentElement.lang = language;
  document.dir = language === "ar" ? "rtl" : "ltr";
  return (key, values = {}) => {
    const forms = words[key];
    /** @type {string} */
    const text = forms[plurals.select(Number(values.count))] ?? forms.other ?? forms;
    return text.replace(/\{(\w+)\}/g, (_, name) => {
      const value = values[name].toLocaleString(locale);
      // Isolates a value like <bdi> if directions may mix.
      return /[\u0590-\u08ff]/.test(text + value) ? `\u2068${value}\u2069` : value;
    });
  };
}

/** Formats a time of day. @param {number} ms @param {string} [timeZone] */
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
