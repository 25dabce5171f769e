// The section for opening hours: a schedule's week, its holidays and closures, and its users.
import { call } from "../../shared/api.js";
import { tags } from "../../shared/elements.js";
import { formatUnit } from "../../shared/words.js";
import { renderButton } from "../../desk/controls.js";
import { renderEmpty } from "../../desk/kit/kit.js";
import { locatePage } from "../../desk/pages.js";
import { addStyles } from "../../desk/styles.js";
import { joinParts } from "../../desk/text.js";
import { renderCalendarImport } from "../hours/import.js";
import {
  WORKDAY,
  renderClosures,
  renderHolidays,
  renderShifts,
  suggestBreak,
  suggestShift,
} from "../hours/lists.js";
import { formatPeriod, t } from "../hours/text.js";
import { DAY_MINUTES, listRuns, measureShift } from "../hours/time.js";
import { useLoad } from "../load.js";
import { listZoneChoices } from "../people/fields.js";
import { DAYS, formatDay, formatShifts, nameZone, t as people } from "../people/text.js";
import { linkControl, renderSelect, renderText } from "./controls.js";
import { deriveId, findSetting, listObjects, nameObject } from "./draft.js";
import {
  askName,
  chooseObject,
  renderLock,
  renderPicker,
  renderRow,
  renderSection,
  showObject,
} from "./rows.js";
import { formatSome, t as settings } from "./text.js";
import styles from "./hours.css";

/** @import { PageProps } from "../../desk/pages.js" */
/** @import { ListField } from "../hours/lists.js" */
/** @import { Change } from "./changes.js" */
/** @import { Problem, Setting } from "./draft.js" */

const { a, dd, div, dl, dt, h2, p, span } = tags;

addStyles(styles);

const WEEK_MINUTES = 7 * DAY_MINUTES;
const NAMES_SHOWN = 6;

/** Asks for a name, and adds a schedule with office hours in the reader's zone. */
function addSchedule() {
  askName(people("addSchedule"), (name) => {
    const id = deriveId("schedule", name);
    const { timeZone } = Intl.DateTimeFormat().resolvedOptions();
    findSetting("schedule", id).set({ id, name, timeZone, week: [WORKDAY] });
    showObject(id);
  });
}

/** @param {Setting} list @returns {ListField<any>} */
function bindList(list) {
  return {
    entries: list.value ?? [],
    write: (entries) => list.set(entries),
    link: (index) => linkControl("", list.at(index)),
    isLocked: Boolean(list.lock),
  };
}

/** Returns for each minute of the week whether shifts cover it. @param {Api.WeeklyShift[]} shifts */
function markMinutes(shifts = []) {
  const marks = Array(WEEK_MINUTES).fill(false);
  for (const shift of shifts.filter(({ from, to }) => from && to)) {
    const { start, length } = measureShift(shift);
    for (const day of shift.days ?? []) {
      const first = Object.keys(DAYS).indexOf(day) * DAY_MINUTES + start;
      for (let minute = first; minute < first + length; minute++)
        marks[minute % WEEK_MINUTES] = true;
    }
  }
  return marks;
}

/** Draws the open periods of one day as bars. @param {boolean[]} minutes */
export function renderBars(minutes, className = "") {
  const percent = (length = 0) => `${(100 * length) / minutes.length}%`;
  return listRuns(minutes).map(({ start, end }) =>
    span({
      class: className,
      style: { insetInlineStart: percent(start), inlineSize: percent(end - start) },
    }),
  );
}

/** Draws the week, in which a mistyped time stands out. @param {Api.Schedule} schedule */
function renderWeek({ week, breaks }) {
  const paused = markMinutes(breaks);
  const open = markMinutes(week).map((isOpen, minute) => isOpen && !paused[minute]);
  /** @param {boolean[]} minutes */
  const count = (minutes) =>
    formatUnit(Math.round(minutes.filter(Boolean).length / 6) / 10, "hour");

  const rows = Object.values(DAYS).map((name, index) => {
    const minutes = open.slice(index * DAY_MINUTES, (index + 1) * DAY_MINUTES);
    const total = minutes.includes(true) ? count(minutes) : t("closed");
    return div({}, dt({}, name), dd({ class: "bars" }, renderBars(minutes)), dd({}, total));
  });
  const scale = ["0", "6", "12", "18", "24"].map((hour) => span({}, hour));
  return div(
    { class: "week-picture" },
    h2({}, t("weekTotal", { hours: count(open) })),
    dl({}, rows, div({ "aria-hidden": true }, dt({}), dd({ class: "scale" }, scale))),
  );
}

/** Lists the queues, regions, teams and people that use a schedule. @param {string} id @param {Api.GetRosterResponse} [roster] */
export function listUsers(id, roster) {
  /** @param {{ id?: string, name?: string, schedule?: string }[]} objects */
  const pick = (objects = []) =>
    objects.filter(({ schedule }) => schedule === id).map((user) => user.name ?? user.id ?? "");
  return [
    { label: settings("queues"), names: pick(listObjects("queue")) },
    { label: settings("offices"), names: pick(listObjects("region")) },
    { label: people("teams"), names: pick(roster?.teams) },
    { label: people("people"), names: pick(roster?.agents) },
  ].filter(({ names }) => names.length);
}

/** @param {ReturnType<typeof listUsers>} users */
function renderUsers(users) {
  const lines = users.map(({ label, names }) =>
    p({}, span({ class: "soft" }, `${label}: `), formatSome(names, NAMES_SHOWN)),
  );
  const queues = a({ href: locatePage("settings", { section: "queues" }) }, t("chooseForQueue"));
  return renderRow({ label: t("usedBy") }, lines.length ? lines : p({}, t("unused"), " ", queues));
}

/** @param {string} id */
function renderNameAndZone(id) {
  const name = findSetting("schedule", id).at("name");
  const zone = findSetting("schedule", id).at("timeZone");
  return [
    renderRow(
      { label: settings("name"), setting: name },
      renderText(settings("name"), name, { placeholder: id, maxLength: 128 }),
    ),
    renderRow(
      { label: people("timeZone"), hint: t("zoneHint"), setting: zone },
      renderSelect(people("timeZone"), zone, listZoneChoices(zone.saved ?? zone.value)),
    ),
  ];
}

/** Draws the rows of a schedule's week and dates. @param {string} id */
export function renderHours(id) {
  const schedule = findSetting("schedule", id);
  const [zone, week, breaks, holidays, closures] = [
    "timeZone",
    "week",
    "breaks",
    "holidays",
    "closures",
  ].map((field) => schedule.at(field));
  const shifts = week.value ?? [];
  const lists = { holidays: bindList(holidays), closures: bindList(closures) };

  return [
    renderRow(
      { label: t("week"), hint: t("weekHint"), setting: week },
      renderShifts(bindList(week), t("addHours"), suggestShift(shifts)),
    ),
    renderRow(
      { label: people("breaks"), hint: t("breaksHint"), setting: breaks },
      renderShifts(bindList(breaks), people("addBreak"), suggestBreak(shifts)),
    ),
    renderRow(
      { label: people("holidays"), hint: t("holidaysHint"), setting: holidays },
      renderHolidays(lists.holidays, zone.value),
      renderCalendarImport({ timeZone: zone.value, ...lists }),
    ),
    renderRow(
      { label: t("closures"), hint: t("closuresHint"), setting: closures },
      renderClosures(lists.closures, zone.value),
    ),
  ];
}

/** @param {PageProps} props */
function View({ params }) {
  const id = chooseObject("schedule", params.id);
  const roster = useLoad(() => call("RosterService/GetRoster", {})).value;
  const title = settings("hours");
  const add = { label: people("addSchedule"), run: addSchedule };
  if (!id) {
    const { lock } = findSetting("schedule");
    const action = lock ? renderLock(lock) : renderButton(add);
    return renderSection(
      { title },
      renderEmpty("clock", t("empty"), { text: t("emptyHint"), action }),
    );
  }

  const schedule = findSetting("schedule", id);
  const users = listUsers(id, roster);
  const removal = {
    label: settings("removeNamed", { name: nameObject("schedule", id) }),
    run: () => schedule.set(undefined),
  };
  const remove = roster && !users.length ? removal : undefined;
  return renderSection(
    {
      title,
      id,
      picker: renderPicker("schedule", id, { add, remove }),
      aside: renderWeek(schedule.value),
    },
    // Each schedule has its own folded dates and its own import.
    div({ key: id }, renderNameAndZone(id), renderHours(id), renderUsers(users)),
  );
}

/** A list with a closure twice changes as a whole. @param {Api.ScheduleClosure | Api.ScheduleClosure[]} closures */
function formatClosures(closures = []) {
  return [closures]
    .flat()
    .map(({ from, to, reason }) => joinParts(formatPeriod(from, to), reason))
    .join("; ");
}

/** @param {Change} change @returns {import("./wording.js").Wording | undefined} */
function describe({ field }) {
  return {
    name: { label: settings("name") },
    timeZone: { label: people("timeZone"), format: nameZone },
    week: { label: t("week"), format: formatShifts },
    breaks: { label: people("breaks"), format: formatShifts },
    holidays: { label: people("holidays"), format: (date = "") => date && formatDay(date) },
    closures: { label: t("closures"), format: formatClosures },
  }[field];
}

/** Returns the mistake of each list's entry, if it has one. @type {Record<string, (entry: any, index: number, list: any[]) => string | false>} */
const ENTRY_CHECKS = {
  week: checkShift,
  breaks: checkShift,
  holidays: (date, index, list) =>
    date ? list.indexOf(date) < index && people("listedTwice") : t("needsDate"),
  closures: ({ from, to }) => (from && to ? to <= from && people("endsEarly") : t("needsTimes")),
};

/** @param {Api.WeeklyShift} shift */
function checkShift({ days, from, to }) {
  return days?.length ? !(from && to) && t("needsTimes") : t("needsDays");
}

/** @returns {Problem[]} */
function check() {
  return listObjects("schedule").flatMap(({ id }) =>
    Object.entries(ENTRY_CHECKS).flatMap(([field, checkEntry]) => {
      const list = findSetting("schedule", id).at(field);
      /** @type {unknown[]} */
      const entries = list.value ?? [];
      return entries
        .map(checkEntry)
        .flatMap((text, index) => (text ? { setting: list.at(index), text } : []));
    }),
  );
}

/** @param {{ field: string }} place @param {{ field: string, message: string }} error */
function explain({ field }, error) {
  if (/\.(week|breaks|holidays|exceptions|closures)$/.test(error.field)) return people("tooMany");
  if (error.field.endsWith(".reason")) return people("tooLong");
  if (field.startsWith("week")) return t("hoursOverlap");
  if (field.startsWith("breaks")) return people("breakOutside");
}

/** Blames the week if a team's breaks no longer fit it. @param {{ field: string }} error */
function locate({ field }) {
  const weeks = listObjects("schedule").map(({ id }) => findSetting("schedule", id).at("week"));
  const setting = weeks.find(({ isChanged, saved }) => isChanged && saved);
  return setting && /\.break-\d+\]/.test(field) ? { setting, text: t("teamBreaks") } : undefined;
}

/** @type {import("./page.js").Section} */
export const section = { View, describe, check, explain, locate };
