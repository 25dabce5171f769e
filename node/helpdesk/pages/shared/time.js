// Converts between the API's times and milliseconds, and stretches time limits after trouble.

const PATIENCE_MAX = 5;
/** The limits return to normal after this time without trouble. */
const CALM_MS = 60_000;

/**
 * The factor for the time limits after which the page suspects a node or a stream.
 *
 * Every probe, move and new stream is work for the nodes. If all pages answered a pause that way,
 * their work would keep busy nodes slow, and so cause more of itself. The first fault still meets
 * the short limits, which keep a failover fast.
 */
export let patience = 1;
let calmTimer = 0;

export function resetPatience() {
  patience = 1;
}

export function noteTrouble() {
  patience = Math.min(2 * patience, PATIENCE_MAX);
  clearTimeout(calmTimer);
  calmTimer = setTimeout(resetPatience, CALM_MS);
}

/** Returns milliseconds since 1970; 0 if unset. @param {Api.Timestamp | undefined} timestamp */
export function parseTimestamp(timestamp) {
  return timestamp ? Date.parse(timestamp) : 0;
}

/** Returns milliseconds; 0 if unset. @param {Api.Duration | undefined} duration */
export function parseDuration(duration) {
  return duration ? Math.round(1000 * parseFloat(duration)) : 0;
}

/** Converts milliseconds since 1970. Returns undefined for 0. @param {number} ms */
export function toTimestamp(ms) {
  return ms ? /** @type {Api.Timestamp} */ (new Date(ms).toISOString()) : undefined;
}

/** @param {number} ms @returns {Api.Duration} */
export function toDuration(ms) {
  return `${ms / 1000}s`;
}

/** Returns the city of a time zone: "New York" for `America/New_York`. */
export function formatCity(timeZone = "") {
  return timeZone.slice(timeZone.lastIndexOf("/") + 1).replaceAll("_", " ");
}
