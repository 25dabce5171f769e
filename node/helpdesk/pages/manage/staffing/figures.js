// A plan's figures before and after its changes, with their ranges. The Settings page also uses it.
import { tags } from "../../shared/elements.js";
import { parseDuration } from "../../shared/time.js";
import { formatWait } from "../../shared/wait.js";
import { formatDuration, formatUnit } from "../../shared/words.js";
import { addStyles } from "../../desk/styles.js";
import { formatLanguage, formatNumber } from "../../desk/text.js";
import { formatDay, nameZone } from "../people/text.js";
import { formatList, formatShare, t } from "./text.js";
import styles from "./plan.css";

/**
 * @typedef {object} FigureRow
 * @property {string} label
 * @property {Api.PlanFigure} [figure]
 * @property {boolean} [isPart] A language's part of the row above.
 * @property {boolean} [hasBars] The goal applies to the row.
 * @property {boolean} [isLoss] Less is better.
 */
/** @typedef {(percent: number) => number} Scale Returns a place on the bars' axis, in percent. */

const { bdi, div, h2, p, span, table, tbody, td, th, thead, tr } = tags;

/** The words for each meaning of a column. @type {Record<string, Parameters<typeof t>[0]>} */
const COLUMNS = {
  time: "column_time",
  time_zone: "column_zone",
  language: "column_language",
  queue: "column_queue",
  minutes: "column_minutes",
  seconds: "column_seconds",
  chats: "column_chats",
};

/** The note for each source of the shrinkage. @type {Record<string, Parameters<typeof t>[0]>} */
const SHRINKAGES = { recorded: "shrinkage_recorded", assumed: "shrinkage_assumed" };

addStyles(styles);

/** Returns the figure that a goal concerns. @param {Api.Plan | Api.PlanLanguage} owner */
export function findGoalFigure(owner, anyLanguage = false) {
  return anyLanguage ? owner.answeredInTime : owner.languageServiceLevel;
}

/** Says "Answered in 30s", or "Answered in time" if each queue has its own target. @param {Api.Plan} plan */
export function nameAnswered({ staffing }) {
  const ms = parseDuration(staffing?.target);
  return ms
    ? t("answeredIn", { time: formatWait(ms, { isRough: ms % 60_000 === 0 }) })
    : t("answeredInTime");
}

/** @param {Api.Plan} plan @param {boolean} anyLanguage @returns {FigureRow[]} */
function listRows(plan, anyLanguage) {
  const answered = nameAnswered(plan);
  const languages = (plan.languages ?? [])
    .toSorted((one, other) => (other.chats ?? 0) - (one.chats ?? 0))
    .map((entry) => ({
      label: formatLanguage(entry.language),
      figure: findGoalFigure(entry, anyLanguage),
      isPart: true,
      hasBars: true,
    }));
  const { replayed, planned } = plan.translatedInTime ?? {};
  const rows = [
    {
      label: anyLanguage ? answered : t("inOwnLanguage", { answered }),
      figure: findGoalFigure(plan, anyLanguage),
      hasBars: true,
    },
    ...(languages.length > 1 ? languages : []),
    { label: t("translated"), figure: replayed || planned ? plan.translatedInTime : undefined },
    {
      label: t(anyLanguage ? "inOwnLanguage" : "inAnyLanguage", { answered }),
      figure: findGoalFigure(plan, !anyLanguage),
    },
    { label: t("giveUp"), figure: plan.abandonment, isLoss: true },
  ];
  return rows.filter(({ figure }) => figure?.replayed !== undefined);
}

/** Fits the axis to all bars and the goal. @param {FigureRow[]} rows @param {number} [goal] @returns {Scale} */
function fitScale(rows, goal) {
  const values = rows
    .filter(({ hasBars }) => hasBars)
    .flatMap(({ figure = {} }) => [figure.replayedRange, figure.plannedRange])
    .flatMap((range) => (range ? [range.low ?? 0, range.high ?? 0] : []));
  const start = Math.max(0, Math.min(goal ?? 100, ...values) - 5);
  return (percent) => (100 * (percent - start)) / (100 - start);
}

/** @param {string} side @param {Scale} scale @param {Api.PlanRange} [range] */
function renderBar(side, scale, range) {
  if (!range) return;
  const { low = 0, high = 0 } = range;
  const style = { "--from": `${scale(low)}%`, "--to": `${scale(high)}%` };
  return span({ class: `range-bar ${side}`, style });
}

/** @param {number} [value] @param {Api.PlanRange} [range] */
function renderValue(value, range, tone = "") {
  if (value === undefined) return td({}, "–");

  const ends = range && [range.low, range.high].map((end = 0) => formatNumber(Math.round(end)));
  return td(
    {},
    span({ class: tone }, formatShare(value)),
    ends && [" ", span({ class: "soft small" }, `(${ends.join("–")})`)],
  );
}

/** Marks only a change that exceeds chance. @param {FigureRow} row */
function rateChange({ figure: { change = 0, margin = 0 } = {}, isLoss = false }) {
  if (Math.abs(change) <= Math.max(margin, 0.5)) return "";
  return change < 0 === isLoss ? "better" : "now";
}

/** @param {string[]} values Pairs of a heading and its meaning. */
function describeColumns(values) {
  return values.flatMap((heading, index) => {
    if (index % 2) return [];

    const [meaning, language] = values[index + 1].split(":");
    const words = language
      ? t("column_chatsIn", { language: formatLanguage(language) })
      : t(COLUMNS[meaning] ?? "column_ignored");
    // A Latin heading at the start would lay out an Arabic list from the left.
    return `${document.dir === "rtl" ? "\u200f" : ""}${heading} (${words})`;
  });
}

/** Words a limit of a plan. A kind without a text is shown in English. @param {Api.PlanNote} note */
function describeNote({ kind, text, values = [] }) {
  const [first, second] = values.map(Number);
  switch (kind) {
    case "PLAN_NOTE_KIND_ASSUMED_WORK":
      return t(kind, {
        length: formatDuration(1000 * first),
        patience: formatDuration(1000 * second),
      });
    case "PLAN_NOTE_KIND_THIN_HISTORY":
      return t(kind, { chats: first, days: formatUnit(second, "day") });
    case "PLAN_NOTE_KIND_VOLUMES":
      return t(kind, { chats: first, timeZone: nameZone(values[1]) });
    case "PLAN_NOTE_KIND_SHRINKAGE":
      return t(SHRINKAGES[values[1]] ?? "shrinkage_given", { share: formatShare(first) });
    case "PLAN_NOTE_KIND_COLUMNS":
      return t(kind, { columns: formatList(describeColumns(values)) });
    case "PLAN_NOTE_KIND_OMITTED_DATES":
      return t(kind, { dates: formatList(values.map(formatDay)) });
    case "PLAN_NOTE_KIND_UNLIKE_HISTORY":
      return t(kind, { recorded: formatShare(first), predicted: formatShare(second) });
    case "PLAN_NOTE_KIND_NO_SHIFTS":
    case "PLAN_NOTE_KIND_LONGER_WRAP_UP":
      return t(kind, { names: formatList(values) });
    default:
      return bdi({ lang: "en" }, text);
  }
}

/**
 * Draws the figures, the plan's notes and its doubt. Without changes, it has only one column.
 * @param {Api.Plan} plan
 * @param {{ title?: string, anyLanguage?: boolean }} [options] `anyLanguage` leads with the answers
 *   in any language, and not with the language service level.
 */
export function renderFigures(plan, { title, anyLanguage = false } = {}) {
  const all = listRows(plan, anyLanguage);
  const { goal, changes } = plan.staffing ?? {};
  const hasAfter = plan.staffing ? Boolean(changes?.length) : all[0]?.figure?.planned !== undefined;
  const steady = all.filter((row) => hasAfter && row.isPart && !rateChange(row));
  const rows = all.filter((row) => !steady.includes(row));
  const scale = fitScale(rows, goal);

  const head = tr(
    {},
    th({ scope: "col" }, h2({}, title ?? t(hasAfter ? "wouldBring" : "expected"))),
    td(
      { class: "ranges" },
      goal && span({ class: "goal-label" }, t("goal", { share: formatShare(goal) })),
    ),
    th({ scope: "col" }, t(hasAfter ? "before" : "asScheduled")),
    hasAfter && th({ scope: "col" }, t("after")),
  );
  const body = rows.map((row) => {
    const { replayed, replayedRange, planned, plannedRange } = row.figure ?? {};
    const bars = [
      goal && span({ class: "goal-line" }),
      renderBar("before", scale, replayedRange),
      hasAfter && renderBar("after", scale, plannedRange),
    ];
    return tr(
      { class: row.isPart ? "part" : "" },
      th({ scope: "row" }, row.label),
      td({ class: "ranges" }, row.hasBars && bars),
      renderValue(replayed, replayedRange),
      hasAfter && renderValue(planned, plannedRange, rateChange(row)),
    );
  });

  return div(
    { class: "plan-figures", style: { "--goal": `${scale(goal ?? 0)}%` } },
    table({}, thead({}, head), tbody({}, body)),
    div(
      { class: "plan-notes soft small" },
      plan.mismatch && p({ class: "soon" }, t("mismatch"), " ", bdi({ lang: "en" }, plan.mismatch)),
      steady.length > 0 &&
        p({}, t("noClearChange", { languages: formatList(steady.map(({ label }) => label)) })),
      rows.length > 0 && p({}, t("doubt")),
      plan.notes?.map((note) => p({}, describeNote(note))),
    ),
  );
}
