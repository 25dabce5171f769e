// The office's day: the work that falls due, and in the evening what goes and what stays.
import { h } from "preact";
import { tags } from "../../shared/elements.js";
import { regionName } from "../../shared/names.js";
import { parseTimestamp } from "../../shared/time.js";
import { formatWait } from "../../shared/wait.js";
import { findLanguage, formatTime, locale } from "../../shared/words.js";
import { now } from "../../desk/clock.js";
import { renderIcon } from "../../desk/kit/kit.js";
import { addStyles } from "../../desk/styles.js";
import { formatLanguage, formatNumber, joinParts } from "../../desk/text.js";
import { formatDue, openDayList, selectCounts, sumCounts } from "./day-list.js";
import { Ticking, dayText as t } from "./text.js";
import styles from "./day.css";

/** @import { ComponentChildren } from "preact" */
/** @import { IconName } from "../../desk/kit/kit.js" */
/** @import { DayPart } from "./day-list.js" */
/** @import { NowView } from "./stream.js" */
/** @typedef {{ label: string, columns: Api.DayColumn[] }} Heading */

const { b, button, div, h2, p, section, span, table, tbody, td, th, thead, tr } = tags;

addStyles(styles);

/** @type {Api.DayRow[]} */
const DUE_ROWS = ["DAY_ROW_PROMISE", "DAY_ROW_SOLE_EMAIL", "DAY_ROW_EMAIL"];
/** @type {Api.DayColumn[]} */
const BY_CLOSE = [
  "DAY_COLUMN_LATE",
  "DAY_COLUMN_DUE_FIRST",
  "DAY_COLUMN_DUE_SECOND",
  "DAY_COLUMN_DUE_BY_CLOSE",
];
const GOES = /** @type {const} */ ([
  "DAY_COLUMN_ACCEPTED",
  "DAY_COLUMN_WAITING",
  "DAY_COLUMN_PLANNED",
]);
const STAYS = /** @type {const} */ ([
  "DAY_COLUMN_NO_ROOM",
  "DAY_COLUMN_NO_SPEAKER",
  "DAY_COLUMN_NO_COLLEAGUE",
  "DAY_COLUMN_DECLINED",
  "DAY_COLUMN_BY_CHOICE",
]);

/** @param {string[]} names */
const joinNames = (names) => new Intl.ListFormat(locale).format(new Set(names));

/** @param {Api.OfficeDay} day @param {Api.Timestamp | undefined} at */
const formatHour = (day, at) => formatTime(parseTimestamp(at), day.timeZone);

/** @param {DayPart} part */
function nameLanguages(part) {
  const tags = selectCounts(part).flatMap(({ languages = [] }) => languages.map(findLanguage));
  return joinNames([...new Set(tags)].slice(0, 4).map(formatLanguage));
}

/** Formats the earliest due time in a part of the day, if it has one. @param {DayPart} part */
function formatFirstDue(part) {
  const times = selectCounts(part).flatMap(({ firstDueAt }) => parseTimestamp(firstDueAt) || []);
  return times.length ? formatDue(part.day, Math.min(...times)) : "";
}

/** @param {DayPart} part */
function describeFirstDue(part) {
  const time = formatFirstDue(part);
  return time && t(sumCounts(part) > 1 ? "firstDue" : "due", { time });
}

/** Sets off the number in a text. @param {string} text @param {number} count */
function stressCount(text, count) {
  const number = formatNumber(count);
  const at = text.indexOf(number);
  return at < 0 ? text : [text.slice(0, at), b({}, number), text.slice(at + number.length)];
}

/** Draws a button that lists its chats. @param {DayPart} part @param {ComponentChildren} content */
function renderOpener(part, content, className = "") {
  const onClick = () => openDayList(part);
  return button({ type: "button", class: `link day-count ${className}`, onClick }, content);
}

/** Draws a count as a large number. @param {DayPart} part */
function renderNumber(part) {
  const count = sumCounts(part);
  if (!count) return span({ class: "day-none soft" }, "–");

  const isLate = part.columns.join() === "DAY_COLUMN_LATE";
  const content = [isLate && renderIcon("triangle-alert"), formatNumber(count)];
  return renderOpener(part, content, isLate ? "day-number now" : "day-number");
}

/** Draws a count within its words, unless it is 0. @param {DayPart} part @param {(count: number) => string} describe */
function renderPhrase(part, describe, className = "") {
  const count = sumCounts(part);
  if (!count) return;
  return renderOpener(part, span({}, stressCount(describe(count), count)), className);
}

/** @param {IconName} icon @param {ComponentChildren} title @param {ComponentChildren} [detail] */
function renderLabel(icon, title, detail) {
  const lines = div({}, title, detail && div({ class: "soft small" }, detail));
  return div({ class: "day-label" }, renderIcon(icon), lines);
}

/** @param {Api.OfficeDay} day */
const renderTitle = ({ regionId, onlyOffice }) =>
  h2({ id: "now-day" }, onlyOffice ? t("today") : t("title", { office: regionName(regionId) }));

/** @param {DayPart} whole @param {Api.DayRow} row @returns {DayPart} */
function selectDueRow(whole, row) {
  const names = {
    DAY_ROW_PROMISE: t("promisesToUs"),
    DAY_ROW_SOLE_EMAIL: t("soleEmail"),
    DAY_ROW_EMAIL: t(whole.day.onlyOffice ? "email" : "otherEmail"),
  };
  return { ...whole, rows: [row], title: names[/** @type {keyof typeof names} */ (row)] };
}

/** Lists the columns of due times. A short day has fewer. @param {DayPart} whole @returns {Heading[]} */
function listDueHeadings(whole) {
  const { day } = whole;
  const [first, second, end] = [...(day.dueBounds ?? []), day.endsAt].map((at) =>
    formatHour(day, at),
  );
  const hasLater = sumCounts({ ...whole, columns: ["DAY_COLUMN_DUE_LATER"] }) > 0;
  const labels = [
    t("late"),
    t("dueBy", { time: first }),
    first !== second && t("between", { from: first, to: second }),
    second !== end && t("between", { from: second, to: end }),
    hasLater && t("later"),
  ];

  /** @type {Api.DayColumn[]} */
  const all = [...BY_CLOSE, "DAY_COLUMN_DUE_LATER"];
  const headings = labels.flatMap((label, index) =>
    label ? { label, columns: [all[index]] } : [],
  );
  return [...headings, { label: t("all"), columns: all }];
}

/** @param {DayPart} part One row. @returns {[IconName, string]} */
function describeDueRow(part) {
  if (part.rows[0] !== "DAY_ROW_PROMISE") {
    return [part.rows[0] === "DAY_ROW_EMAIL" ? "mail" : "languages", nameLanguages(part)];
  }

  const names = selectCounts(part).flatMap(({ regionIds = [] }) => regionIds.map(regionName));
  const values = { offices: joinNames(names.sort()), time: formatFirstDue(part) };
  return ["alarm-clock", names.length ? t("promisesFrom", values) : ""];
}

/** @param {DayPart} whole The work that is due before the office closes. */
function renderMorning(whole) {
  const { day } = whole;
  const headings = listDueHeadings(whole);
  const time = formatHour(day, day.endsAt);
  const summary = renderPhrase(whole, (count) => t("dueBeforeClose", { count, time }));
  const head = tr(
    {},
    th({ scope: "col" }, renderLabel("sun", renderTitle(day), summary ?? t("noneDue", { time }))),
    headings.map(({ label }) => th({ scope: "col", class: "number" }, label)),
  );

  // An empty row stays, or the chats below would move under the pointer as the work gets done.
  const rows = (day.onlyOffice ? DUE_ROWS.slice(-1) : DUE_ROWS).map((row) => {
    const part = { ...selectDueRow(whole, row), columns: headings[headings.length - 1].columns };
    const [icon, detail] = describeDueRow(part);
    const cells = headings.map(({ label, columns }) =>
      renderNumber({ ...part, columns, title: joinParts(part.title, label) }),
    );
    return tr(
      { key: row },
      th({ scope: "row" }, renderLabel(icon, part.title, detail)),
      cells.map((cell) => td({ class: "number" }, cell)),
    );
  });
  return table({ class: "table day-morning" }, thead({}, head), tbody({}, rows));
}

/** @param {DayPart} whole The work that is due before the office closes. */
function renderMidday(whole) {
  const { day } = whole;
  const [promises, sole, other] = DUE_ROWS.map((row) => selectDueRow(whole, row));
  const late = { ...whole, columns: BY_CLOSE.slice(0, 1), title: t("late") };
  const phrases = [
    renderPhrase(promises, (count) => t("promiseCount", { count })),
    renderPhrase(sole, (count) => t("soleCount", { count, languages: nameLanguages(sole) })),
    renderPhrase(other, (count) => t(sumCounts(sole) ? "otherCount" : "emailCount", { count })),
  ].filter(Boolean);

  const time = formatHour(day, day.endsAt);
  const work = phrases.map((phrase, index) => [index > 0 && span({}, "·"), phrase]);
  return div(
    { class: "day-line" },
    renderLabel("sun", renderTitle(day)),
    p({ class: "soft" }, work.length ? [t("dueList", { time }), work] : t("noneDue", { time })),
    p(
      { class: "far soft small" },
      renderPhrase(late, (count) => t("lateCount", { count }), "badge now") ??
        describeFirstDue(whole),
    ),
  );
}

/** Draws one reason that chats go or stay. @param {DayPart} side @param {(typeof GOES | typeof STAYS)[number]} column */
function renderFate(side, column) {
  const part = { ...side, columns: [column] };
  const count = sumCounts(part);
  const isLive = side.rows[0] === "DAY_ROW_LIVE";
  // Amber means short of staff. A live chat without a speaker is simply finished here.
  const isShort = isLive ? column === "DAY_COLUMN_NO_ROOM" : column !== "DAY_COLUMN_BY_CHOICE";
  const isWhole = !isLive && column === "DAY_COLUMN_NO_SPEAKER" && count === sumCounts(side);

  const text = isWhole
    ? t("noSpeakerOf", { languages: nameLanguages(part) })
    : t(column, { count });
  const title = joinParts(side.title, text);
  return renderPhrase({ ...part, title }, () => text, isShort ? "badge soon" : "");
}

/** Draws the chats of one kind that go, or that stay. @param {DayPart} side @param {typeof GOES | typeof STAYS} fates */
function renderSide(side, fates) {
  const hasFates = side.rows[0] === "DAY_ROW_LIVE" || fates === STAYS;
  const due = describeFirstDue(side);
  const details = [
    hasFates && fates.map((column) => renderFate(side, column)),
    due && span({}, due),
  ];
  return td(
    {},
    div({ class: "day-side" }, renderNumber(side), div({ class: "soft small" }, details)),
  );
}

/** @param {Api.OfficeDay} day */
function describeEnd({ endsAt }) {
  const left = parseTimestamp(endsAt) - now.value;
  // The clock above says 17:50 for a whole minute, so this says 10m for as long.
  const time = formatWait(Math.ceil(left / 60_000) * 60_000, { isRough: true });
  return left > 0 ? t("endsIn", { time }) : t("hasEnded");
}

/** @param {Api.OfficeDay} day @param {string} title */
function renderGoesHead({ receivers = [] }, title) {
  const [next] = receivers;
  const sum = (/** @type {"people" | "freeSlots"} */ key) =>
    receivers.reduce((total, office) => total + (office[key] ?? 0), 0);
  const staff = [
    b({}, t("freeSlots", { count: sum("freeSlots") })),
    ` · ${t("people", { count: sum("people") })}`,
  ];
  const clock = next && h(Ticking, { read: () => formatTime(now.value, next.timeZone) });
  return th(
    { scope: "col" },
    p({ class: "day-heading" }, b({}, title), " ", receivers.length === 1 && clock),
    p({}, sum("people") ? staff : t("nobodyTakesOver")),
  );
}

/** @param {Api.OfficeDay} day @param {string} title */
function renderStaysHead(day, title) {
  const { backAt, timeZone } = day;
  const date = new Date(parseTimestamp(backAt));
  const weekday = date.toLocaleDateString(locale, { weekday: "long", timeZone });
  return th(
    { scope: "col" },
    p({ class: "day-heading" }, b({}, title)),
    backAt && p({}, t("backAt", { day: weekday, time: formatHour(day, backAt) })),
  );
}

/** @param {DayPart} whole @param {Api.NowFigures} figures */
function renderEvening(whole, figures) {
  const { day } = whole;
  const offices = joinNames((day.receivers ?? []).map(({ regionId }) => regionName(regionId)));
  const goes = offices ? t("goesTo", { offices }) : t("goes");
  const stays = t("staysIn", { office: regionName(day.regionId) });
  const end = h(Ticking, { read: () => describeEnd(day) });
  const head = tr(
    {},
    th({ scope: "col" }, renderLabel("sunset", renderTitle(day), end)),
    renderGoesHead(day, goes),
    renderStaysHead(day, stays),
  );

  /** @type {[Api.DayRow, IconName, string][]} */
  const kinds = [
    ["DAY_ROW_LIVE", "message-square", t("live")],
    ["DAY_ROW_EMAIL", "mail", t("email")],
    ["DAY_ROW_PROMISE", "alarm-clock", t("promises")],
  ];
  const rows = kinds.map(([row, icon, name]) => {
    const part = { ...whole, rows: [row], columns: [...GOES, ...STAYS] };
    if (row === "DAY_ROW_LIVE" && figures.withoutLiveChat && !sumCounts(part)) return;

    return tr(
      { key: row },
      th({ scope: "row" }, renderLabel(icon, name)),
      renderSide({ ...part, columns: [...GOES], title: joinParts(name, goes) }, GOES),
      renderSide({ ...part, columns: [...STAYS], title: joinParts(name, stays) }, STAYS),
    );
  });
  return table({ class: "table day-evening" }, thead({}, head), tbody({}, rows));
}

/** @param {NowView} view @param {string | undefined} queueId */
export function renderDay({ day, figures }, queueId) {
  if (!day.part) return;

  const title = t("dueBy", { time: formatHour(day, day.endsAt) });
  const whole = { day, queueId, rows: DUE_ROWS, columns: BY_CLOSE, title };
  let content;
  if (day.part === "DAY_PART_EVENING") content = renderEvening(whole, figures);
  else if (day.part === "DAY_PART_MORNING") content = renderMorning(whole);
  else content = renderMidday(whole);
  return section({ class: "now-day", "aria-labelledby": "now-day" }, content);
}
