// The wallboard's texts and times.
import { formatTime, loadWords, locale } from "../shared/words.js";

/** @type {import("../shared/words.js").Translate<typeof import("../words/wall/en.js").default>} */
export const t = await loadWords("wall");

const query = new URLSearchParams(location.search);
const [began, from, speed] = ["began", "from", "speed"].map((name) => Number(query.get(name)));

/**
 * Converts cluster time to the time shown. They differ in `meridian demo`, which compresses a day.
 * @param {string | undefined} ms
 */
export function toShownTime(ms) {
  return speed ? from + (Number(ms) - began) * speed : Number(ms);
}

/** @param {string | undefined} ms @param {string} [timeZone] */
export function formatClock(ms, timeZone) {
  try {
    return formatTime(toShownTime(ms), timeZone);
  } catch {
    // The browser's zone database is older than the node's.
    return "–";
  }
}

/** @param {Api.Wallboard} board @param {string} ms @param {string} [timeZone] */
export function formatOpening(board, ms, timeZone) {
  const soon = toShownTime(ms) - toShownTime(board.nowMs) < 86_400_000;
  const date = new Date(toShownTime(ms)).toLocaleDateString(locale, {
    month: "short",
    day: "numeric",
  });
  return t("opens", { time: soon ? formatClock(ms, timeZone) : date });
}

export function formatCount(count = 0, minimumIntegerDigits = 1) {
  return count.toLocaleString(locale, { minimumIntegerDigits });
}

/** @param {number | undefined} percent */
export function formatPercent(percent) {
  return percent === undefined ? "–" : (percent / 100).toLocaleString(locale, { style: "percent" });
}

/** Formats a wait as minutes and seconds. @param {number} ms */
export function formatWait(ms) {
  const seconds = Math.floor(ms / 1000);
  return `${formatCount(Math.floor(seconds / 60))}:${formatCount(seconds % 60, 2)}`;
}

/** Turns `new-york` into "New York", and `eu` into "EU". */
export function formatId(id = "") {
  if (id.length <= 2) return id.toUpperCase();
  return id.replace(/[-_]/g, " ").replace(/\b\w/g, (letter) => letter.toUpperCase());
}

/** @param {Api.Wallboard} board @param {Api.WallboardRegion} region */
export function describeRegion(board, { regionId, closed, agentsAtWork = 0, opensMs, timeZone }) {
  const nodes = board.nodes?.filter((node) => node.regionId === regionId) ?? [];
  const staff = t("atWork", { count: agentsAtWork });
  if (nodes.length && nodes.every((node) => node.unreachable)) {
    return { tone: "now", text: `▲ ${t("unreachable")} · ${staff}` };
  }
  if (closed) return { tone: "now", text: `▲ ${t("closed")}` };
  if (agentsAtWork) return { tone: "", text: staff };
  return { tone: "soft", text: opensMs ? formatOpening(board, opensMs, timeZone) : staff };
}
