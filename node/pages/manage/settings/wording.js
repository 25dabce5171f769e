// Puts changes into words, with the help of the section that shows each field.
import { quote, t } from "./text.js";

/** @import { Change } from "./changes.js" */
/** @import { SectionEntry } from "./page.js" */

/**
 * @typedef {object} Wording
 * @property {string} label Names the field: "German greeting".
 * @property {(value: any) => string} [format] Words a value, or one entry of a list. It also gets
 *   `undefined` for an unset field. By default, a text is quoted.
 */

/** The page fills this list. The sections import this module, so it cannot import them. @type {SectionEntry[]} */
export const sections = [];

/** Returns the section that shows a field. @param {{ kind: string, field: string }} place */
export function findSection({ kind, field }) {
  return sections.find(({ shows }) => shows?.test(`${kind}.${field}`));
}

/** @param {any} value */
function formatPlainly(value) {
  if (typeof value === "boolean") return t(value ? "on" : "off");
  return typeof value === "object" ? "" : quote(value?.toString());
}

/**
 * Returns the label of a change, and its values in words. A setting without a form has no values.
 * @param {Change} change
 * @returns {{ label: string, before?: string, after?: string }}
 */
export function wordChange(change) {
  const isAdded = change.change === "CHANGE_KIND_ADDED";
  const isRemoved = change.change === "CHANGE_KIND_REMOVED";
  if (!change.field)
    return {
      label: t(
        isRemoved ? "objectRemoved" : "objectAdded",
        change.name ? { name: change.name } : { name: t("kind_workspace") },
      ),
    };

  const wording = findSection(change)?.describe?.(change);
  if (!wording) return { label: t("otherSettings") };

  const { label, format = formatPlainly } = wording;
  if (change.reordered) return { label: t("orderOf", { label }) };
  return {
    label,
    before: isAdded ? undefined : format(change.before) || t("nothing"),
    after: isRemoved ? undefined : format(change.after) || t("nothing"),
  };
}

/**
 * Words changes, with one line for all entries that a list gains or loses.
 * @param {Change[]} changes
 */
export function listLines(changes) {
  /** @type {Map<string, { change: Change, label: string, before: string[], after: string[] }>} */
  const lines = new Map();
  for (const change of changes) {
    const { label, before, after } = wordChange(change);
    const key = JSON.stringify([change.kind, change.id, label]);
    const line = lines.get(key) ?? { change, label, before: [], after: [] };
    if (before) line.before.push(before);
    if (after) line.after.push(after);
    lines.set(key, line);
  }
  return [...lines.values()];
}
