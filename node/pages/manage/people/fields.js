// Form fields that write into a draft. The editor renders again after each input or click.
import { tags } from "../../shared/elements.js";
import { CROSS, renderButton, renderField, renderIconButton } from "../../desk/controls.js";
import { formatLanguage } from "../../desk/text.js";
import { DAYS, t } from "./text.js";

/** @import { ComponentChildren } from "preact" */
/** @typedef {Record<string, any>} Draft */

const { datalist, div, fieldset, input, label, legend, option, select } = tags;

export const ID_RULES = { required: true, pattern: "[a-z0-9][a-z0-9._\\-]*", maxLength: 64 };

const COMMON_LANGUAGES = "ar de en es fr hi id it ja ko nb nl pl pt-BR pt-PT sv th tr uk vi zh";

/**
 * @param {string} text
 * @param {Draft} draft
 * @param {string} key
 * @param {Draft} [props]
 */
export function renderInput(text, draft, key, props = {}) {
  return renderField(text, {
    value: draft[key] ?? "",
    onInput: ({ currentTarget: { value } }) => {
      draft[key] = props.type === "number" ? Number(value) || undefined : value;
    },
    ...props,
  });
}

/**
 * @param {string} text
 * @param {string} value
 * @param {string[][]} choices Pairs of a value and its label.
 * @param {(value: string) => void} choose
 */
export function renderSelect(text, value, choices, choose) {
  return label(
    { class: "field" },
    text,
    select(
      { value, onInput: ({ currentTarget }) => choose(currentTarget.value) },
      choices.map(([value, name]) => option({ value }, name)),
    ),
  );
}

/**
 * Renders a checkbox for each choice, and keeps the checked values in a list.
 * @param {string} text
 * @param {Draft} draft
 * @param {string} key
 * @param {string[][]} choices Pairs of a value and its label.
 */
export function renderChecks(text, draft, key, choices, isRequired = true) {
  /** @type {string[]} */
  const chosen = draft[key] ?? [];
  const boxes = choices.map(([value, name]) => {
    const checked = chosen.includes(value);
    const others = chosen.filter((other) => other !== value);
    const onClick = () => (draft[key] = checked ? others : [...others, value]);
    const required = isRequired && !chosen.length;
    return label(
      { class: "choice" },
      input({ type: "checkbox", checked, required, onClick }),
      name,
    );
  });
  return fieldset({}, legend({}, text), boxes);
}

/**
 * Renders a list whose entries can be added and removed.
 * @param {[string, string]} labels The list's title, and the label of the button that adds.
 * @param {any[]} list
 * @param {unknown} blank A new entry.
 * @param {(entry: any, index: number) => ComponentChildren} renderEntry
 */
export function renderRows([title, add], list, blank, renderEntry) {
  const rows = list.map((entry, index) =>
    div(
      { class: "entry" },
      div({ class: "pair" }, renderEntry(entry, index)),
      renderIconButton(CROSS, t("remove"), () => list.splice(index, 1)),
    ),
  );
  return fieldset(
    { class: "entries" },
    legend({}, title),
    rows,
    renderButton({ label: add, run: () => list.push(structuredClone(blank)) }, "link"),
  );
}

/** @param {Draft} draft */
export function renderLanguages(draft) {
  const levels = /** @type {const} */ (["NATIVE", "FLUENT", "WORKING", "TRANSLATED"]).map(
    (level) => [`LANGUAGE_LEVEL_${level}`, t(`level_${level}`)],
  );
  const blank = { language: "", level: "LANGUAGE_LEVEL_FLUENT" };
  return [
    renderRows([t("languages"), t("addLanguage")], (draft.languages ??= []), blank, (entry) => [
      renderInput(t("languageCode"), entry, "language", { required: true, list: "language-tags" }),
      renderSelect(t("level"), entry.level, levels, (level) => (entry.level = level)),
    ]),
    renderLanguageTags(),
  ];
}

/** Renders the suggestions for fields with `list: "language-tags"`. */
export function renderLanguageTags() {
  return datalist(
    { id: "language-tags" },
    COMMON_LANGUAGES.split(" ").map((value) => option({ value }, formatLanguage(value))),
  );
}

/** @param {Draft} draft */
export function renderSkills(draft) {
  return renderRows([t("skills"), t("addSkill")], (draft.skills ??= []), { level: 5 }, (entry) => [
    renderInput(t("skill"), entry, "skill", ID_RULES),
    renderInput(t("skillLevel"), entry, "level", {
      type: "number",
      required: true,
      min: 1,
      max: 10,
    }),
  ]);
}

export const WORKDAYS = Object.keys(DAYS).slice(0, 5);
export const LUNCH = { days: WORKDAYS, from: "12:00", to: "12:30" };

/** @param {[string, string]} labels @param {Api.WeeklyShift[]} list @param {Api.WeeklyShift} blank */
export function renderShifts(labels, list, blank) {
  const time = { type: "time", required: true };
  return renderRows(labels, list, blank, (shift) => [
    renderChecks(t("days"), shift, "days", Object.entries(DAYS)),
    renderInput(t("from"), shift, "from", time),
    // A time field has no 24:00. As an end, 00:00 means the same.
    renderInput(t("to"), shift, "to", { ...time, value: shift.to.replace("24:00", "00:00") }),
  ]);
}
