// The lists of a schedule: shifts, breaks, holidays and closures. People and Settings share them.
import { useSignal } from "@preact/signals";
import { h } from "preact";
import { tags } from "../../shared/elements.js";
import { formatDuration, locale } from "../../shared/words.js";
import { renderButton, renderTool } from "../../desk/controls.js";
import { addStyles } from "../../desk/styles.js";
import { joinParts } from "../../desk/text.js";
import { DAYS, formatDay, t as people } from "../people/text.js";
import { t } from "./text.js";
import { DAY_MINUTES, findHolidaysEnd, measureShift, toLocalTime } from "./time.js";
import styles from "./lists.css";

/** @import { ComponentChildren } from "preact" */

/**
 * Ties a list to the form that holds it.
 * @template Entry
 * @typedef {object} ListField
 * @property {Entry[]} entries
 * @property {(entries: Entry[]) => void} write Replaces the list.
 * @property {(index: number, key?: string) => Record<string, any>} link
 *   Returns the properties that tie a control to its error.
 * @property {(index: number) => ComponentChildren} [renderErrors]
 * @property {boolean} [isLocked]
 */

const { div, input, label, p, span } = tags;

addStyles(styles);

const WORKDAYS = Object.keys(DAYS).slice(0, 5);
export const WORKDAY = { days: WORKDAYS, from: "09:00", to: "17:00" };
export const LUNCH = { days: WORKDAYS, from: "12:00", to: "12:30" };

/** Returns a new shift for the first day that has none. @param {Api.WeeklyShift[]} week */
export function suggestShift(week) {
  const free = Object.keys(DAYS).find((day) => !week.some(({ days }) => days?.includes(day)));
  return week.length && free ? { ...WORKDAY, days: [free] } : WORKDAY;
}

/** Returns a new break for the days that have a shift. @param {Api.WeeklyShift[]} week */
export function suggestBreak([first = WORKDAY]) {
  return { ...LUNCH, days: first.days };
}

/** @param {ListField<any>} field @param {string} text @param {unknown} blank */
function renderAdd({ entries, write, isLocked }, text, blank) {
  /** @param {Event & { currentTarget: HTMLElement }} event */
  function onClick({ currentTarget }) {
    write([...entries, structuredClone(blank)]);
    const list = currentTarget.closest(".hours-list");
    requestAnimationFrame(() => {
      const added = [...(list?.querySelectorAll(".entry") ?? [])].at(-1);
      if (document.activeElement === currentTarget) added?.querySelector("input")?.focus();
    });
  }
  if (isLocked) return !entries.length && p({ class: "soft" }, t("none"));
  return tags.button({ type: "button", class: "link", onClick }, text);
}

/** @param {ListField<any>} field @param {number} index @param {ComponentChildren[]} controls */
function renderEntry({ entries, write, isLocked, renderErrors }, index, ...controls) {
  const run = () => write(entries.toSpliced(index, 1));
  /** @param {Event & { currentTarget: HTMLElement }} event */
  function onClick({ currentTarget }) {
    // The button may vanish with the focus.
    const add = currentTarget.closest(".hours-list")?.querySelector(".link");
    /** @type {HTMLElement | null | undefined} */ (add)?.focus({ preventScroll: true });
    run();
  }
  return div(
    { key: index, class: "entry" },
    div({ class: "hours-fields" }, controls),
    !isLocked && renderTool({ icon: "x", label: people("remove"), run }, { onClick }),
    renderErrors?.(index),
  );
}

/**
 * Draws the control for one field of an entry, or for the entry itself.
 * @param {ListField<any>} field
 * @param {number} index
 * @param {{ text: string, key?: string } & Record<string, any>} options
 */
function renderControl({ entries, write, link, isLocked }, index, { text, key, ...props }) {
  const entry = entries[index];
  return input({
    required: true,
    ...link(index, key),
    "aria-label": text,
    disabled: isLocked,
    value: (key ? entry[key] : entry) ?? "",
    onInput: ({ currentTarget: { value } }) =>
      write(entries.with(index, key ? { ...entry, [key]: value || undefined } : value)),
    ...props,
  });
}

/** @param {ListField<Api.WeeklyShift>} field @param {number} index */
function renderDays({ entries, write, link, isLocked }, index) {
  const { days = [] } = entries[index];
  const boxes = Object.entries(DAYS).map(([day, name]) => {
    const switched = Object.keys(DAYS).filter((other) => days.includes(other) !== (other === day));
    const box = input({
      type: "checkbox",
      ...link(index, "days"),
      "aria-label": name,
      disabled: isLocked,
      required: !days.length,
      checked: days.includes(day),
      onClick: () => write(entries.with(index, { ...entries[index], days: switched })),
    });
    return label({}, box, name);
  });
  return div({ class: "weekdays", role: "group", "aria-label": people("days") }, boxes);
}

/** Says how long a shift lasts, so that a mistyped end shows at once. @param {Api.WeeklyShift} shift */
function describeLength(shift) {
  if (!shift.from || !shift.to) return "";
  const { start, length } = measureShift(shift);
  return joinParts(formatDuration(length * 60_000), start + length > DAY_MINUTES && t("nextDay"));
}

/** @param {ListField<Api.WeeklyShift>} field @param {string} add @param {Api.WeeklyShift} blank */
export function renderShifts(field, add, blank) {
  const rows = field.entries.map((shift, index) =>
    renderEntry(
      field,
      index,
      renderDays(field, index),
      div(
        { class: "period" },
        renderControl(field, index, { text: people("from"), key: "from", type: "time" }),
        span({ "aria-hidden": true }, "–"),
        renderControl(field, index, {
          text: people("to"),
          key: "to",
          type: "time",
          // A time field has no 24:00. As an end, 00:00 means the same.
          value: shift.to?.replace("24:00", "00:00") ?? "",
        }),
        span({ class: "soft small" }, describeLength(shift)),
      ),
    ),
  );
  return div({ class: "hours-list shifts" }, rows, renderAdd(field, add, blank));
}

/**
 * @typedef {object} DatedListProps
 * @property {ListField<any>} field
 * @property {string} className
 * @property {string} today
 * @property {(entry: any) => string} findEnd Returns the local date or time at which it ends.
 * @property {(index: number) => ComponentChildren} renderFields
 * @property {ComponentChildren} add
 */

/** Draws a list, and folds away the entries that had passed when it opened. @param {DatedListProps} props */
function DatedList({ field, className, today, findEnd, renderFields, add }) {
  const ends = field.entries.map(findEnd);
  const folded = useSignal(ends.filter((end) => end && end < today));
  const rows = ends.flatMap((end, index) =>
    folded.value.includes(end) ? [] : renderEntry(field, index, renderFields(index)),
  );
  const number = ends.length - rows.length;
  const unfold = { label: t("showPast", { number }), run: () => (folded.value = []) };
  return div(
    { class: `hours-list ${className}` },
    rows,
    div({ class: "row" }, add, number > 0 && renderButton(unfold, "link")),
  );
}

/** @param {string} [timeZone] */
export function findToday(timeZone) {
  return toLocalTime(Date.now(), timeZone || "UTC").slice(0, 10);
}

/** Words the warning of holidays that run out, if they do. @param {string[]} holidays @param {string} [timeZone] */
export function describeHolidaysEnd(holidays = [], timeZone) {
  const last = findHolidaysEnd(holidays, findToday(timeZone));
  return last && t("holidaysEnd", { date: formatDay(last) });
}

/** @param {ListField<string>} field @param {string} [timeZone] */
export function renderHolidays(field, timeZone) {
  const today = findToday(timeZone);
  /** @param {number} index */
  function renderFields(index) {
    const date = field.entries[index];
    const weekday = new Date(`${date}T00:00`).toLocaleDateString(locale, { weekday: "short" });
    return [
      renderControl(field, index, { text: people("date"), type: "date", max: "9999-12-31" }),
      span({ class: "soft small" }, date && (date < today ? t("past") : weekday)),
    ];
  }
  const add = renderAdd(field, people("addHoliday"), "");
  const warning = describeHolidaysEnd(field.entries, timeZone);
  return [
    h(DatedList, { field, className: "holidays", today, findEnd: String, renderFields, add }),
    warning && p({ class: "soon" }, warning),
  ];
}

/** @param {ListField<Api.ScheduleClosure>} field @param {string} [timeZone] */
export function renderClosures(field, timeZone) {
  const today = findToday(timeZone);
  const time = { type: "datetime-local", max: "9999-12-31T00:00" };
  const reason = { text: t("reason"), key: "reason", placeholder: t("reason"), required: false };
  /** @param {number} index */
  const renderFields = (index) => [
    renderControl(field, index, { text: t("closedFrom"), key: "from", ...time }),
    span({ "aria-hidden": true }, "–"),
    renderControl(field, index, { text: t("closedUntil"), key: "to", ...time }),
    renderControl(field, index, { ...reason, class: "reason", dir: "auto", maxLength: 200 }),
  ];
  /** @param {Api.ScheduleClosure} closure */
  const findEnd = ({ to = "" }) => to;
  const add = renderAdd(field, t("addClosure"), {});
  return h(DatedList, { field, className: "closures", today, findEnd, renderFields, add });
}
