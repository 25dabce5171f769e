// The texts and styles of the sections Widget and Invitations.
import { signal } from "@preact/signals";
import { LANGUAGES, findLanguage, importWords, loadWords, locale } from "../../../shared/words.js";
import { addStyles } from "../../../desk/styles.js";
import { draft } from "../draft.js";
import styles from "./widget.css";

/** @type {import("../../../shared/words.js").Translate<typeof import("../../../words/manage/en.json")["settings-widget"]>} */
export const t = await loadWords("manage", { section: "settings-widget" });

addStyles(styles);

const widgetWords = signal(/** @type {Record<string, Record<string, string>>} */ ({}));

/** Returns one of the widget's built-in texts, or "" until it has loaded. @param {string} tag @param {string} key */
export function readWidgetText(tag, key) {
  const language = LANGUAGES.embed.find((known) => known === findLanguage(tag)) ?? "en";
  const words = widgetWords.value[language];
  if (words) return words[key];

  importWords("embed", language).then((loaded) => {
    widgetWords.value = { ...widgetWords.value, [language]: loaded };
  }, console.warn);
  return "";
}

/** Returns the language in which a first text is most likely written. */
export const findMainLanguage = () =>
  draft.value.workspace?.defaultLanguage || findLanguage(locale);
