// Formats the time that a chat has waited, from seconds to days.
import { locale } from "./words.js";

const HOUR_MS = 3_600_000;

/** Returns a wait's largest units, each with its count. @param {number} minutes */
function splitWait(minutes) {
  const hour = Math.floor(minutes / 60);
  const day = Math.floor(hour / 24);
  if (day >= 10) return { day };
  return day ? { day, hour: hour % 24 } : { hour, minute: minutes % 60 };
}

/** Formats a wait as "12:05", "3h 20m" or "1d 21h". @param {number} ms */
export function formatWait(ms) {
  const seconds = Math.max(0, Math.floor(ms / 1000));
  const minutes = Math.floor(seconds / 60);
  if (ms < HOUR_MS) {
    const rest = (seconds % 60).toLocaleString(locale, { minimumIntegerDigits: 2 });
    return `${minutes.toLocaleString(locale)}:${rest}`;
  }

  return Object.entries(splitWait(minutes))
    .filter(([, count]) => count)
    .map(([unit, count]) =>
      count.toLocaleString(locale, { style: "unit", unit, unitDisplay: "narrow" }),
    )
    .join(" ");
}
