// The texts and formats of the team editor.
import { parseTimestamp } from "../../shared/time.js";
import { loadWords, locale } from "../../shared/words.js";

/** @type {import("../../shared/words.js").Translate<typeof import("../../words/people/en.js").default>} */
export const t = await loadWords("people");

/** The names of the weekdays, by their ids in the API. 1 January 2024 was a Monday. */
export const DAYS = Object.fromEntries(
  ["mon", "tue", "wed", "thu", "fri", "sat", "sun"].map((id, index) => [
    id,
    new Date(2024, 0, 1 + index).toLocaleDateString(locale, { weekday: "short" }),
  ]),
);

/** @param {Api.WeeklyShift[]} shifts */
export function formatShifts(shifts = []) {
  const parts = shifts.map(
    ({ days = [], from, to }) => `${days.map((day) => DAYS[day]).join(" ")} ${from}–${to}`,
  );
  return parts.join("; ");
}

/** @param {Api.UtcSpan} span @param {string} [timeZone] Defaults to the reader's. */
export function formatSpan({ startsAt, endsAt }, timeZone) {
  const format = new Intl.DateTimeFormat(locale, {
    dateStyle: "medium",
    timeStyle: "short",
    timeZone,
  });
  return format.formatRange(parseTimestamp(startsAt), parseTimestamp(endsAt));
}

/** Returns a time as YYYY-MM-DDTHH:MM in a zone. @param {number} ms @param {string} timeZone */
export function toLocalTime(ms, timeZone) {
  return new Date(ms).toLocaleString("sv", { timeZone }).replace(" ", "T").slice(0, 16);
}

/** Returns the instant of a local time in a zone. @param {string} local @param {string} timeZone */
export function fromLocalTime(local, timeZone) {
  const wanted = Date.parse(`${local}Z`);
  /** @param {number} ms */
  const correct = (ms) => ms + wanted - Date.parse(`${toLocalTime(ms, timeZone)}Z`);
  // The second step covers a change of the zone's offset between the guess and the result.
  return correct(correct(wanted));
}
