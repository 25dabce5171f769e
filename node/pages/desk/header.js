// The top bar with presence and shift, and the notices below it.
import { h } from "preact";
import { icon, tags } from "../shared/elements.js";
import { parseTimestamp } from "../shared/time.js";
import { formatWait } from "../shared/wait.js";
import { formatDuration, formatTime } from "../shared/words.js";
import { clockOffset, now } from "./clock.js";
import { COMMANDS, listPresenceCommands, openPalette } from "./commands.js";
import { openPicker, renderButton } from "./controls.js";
import { currentPage, openPage } from "./pages.js";
import { areRatingsDismissed, hasNewReview, lowRatings } from "./quality.js";
import { directory, me, problem } from "./state.js";
import { supervisorFeed, teamIsStale } from "./supervision.js";
import { formatDate, formatNumber, joinParts, t, translateName } from "./text.js";
import { GRACE_MS, agent, agentFeed, brokenAt, phase } from "./work.js";

/** @import { ComponentChildren } from "preact" */

const { bdi, button, div, header, kbd, p, span, strong } = tags;

const WRONG_CLOCK_MS = 120_000;

/** The sun on the horizon. */
export const SUN = "M2 18h20M7 18a5 5 0 0 1 10 0M12 6v3M3.5 9.5l2 2M20.5 9.5l-2 2";

/** @param {Api.Presence} presence */
export function renderPresence(presence) {
  return span({ class: `presence ${presence}` }, translateName(presence));
}

/** Finds the period that lasts now, or else the next. @param {Api.UtcSpan[]} [spans] */
function findSpan(spans = []) {
  return spans
    .map(({ startsAt, endsAt }) => ({ from: parseTimestamp(startsAt), to: parseTimestamp(endsAt) }))
    .find(({ to }) => now.value < to);
}

/** Returns the end of the planned break that lasts now, or 0. */
function findBreakEnd() {
  const pause = findSpan(directory.value.breaks);
  return pause && pause.from <= now.value ? pause.to : 0;
}

/** Names the next planned or due break before the shift's end. @param {number} shiftEndMs */
function describeNextBreak(shiftEndMs) {
  const { breakDue, breakDueAt } = agent.value;
  const starts = [findSpan(directory.value.breaks)?.from ?? 0, parseTimestamp(breakDueAt)];
  const next = Math.min(...starts.filter((ms) => ms > now.value));
  const isAhead = next < shiftEndMs && !breakDue && !findBreakEnd();
  return isAhead && t("breakAt", { time: formatTime(next) });
}

/** Shows the working day as a line from its start to its end, with a mark at now. */
function Shift() {
  const { onShift, shiftChangesAt } = agent.value;
  const day = findSpan(directory.value.shifts);
  if (!day || now.value < day.from) {
    const time = formatDate(parseTimestamp(shiftChangesAt));
    const next = !onShift && shiftChangesAt && t("nextShift", { time });
    return div({ class: "shift soft" }, joinParts(next, describeNextBreak(Infinity)));
  }

  const { from, to } = day;
  const left = t("timeLeft", { time: formatDuration(to - now.value) });
  return div(
    { class: "shift row soft", role: "group", "aria-label": t("shift") },
    span({}, `${t("shift")} ${formatTime(from)}`),
    span({ class: "day", style: { "--done": (now.value - from) / (to - from) } }),
    span({}, joinParts(formatTime(to), left, describeNextBreak(to))),
  );
}

function renderWork() {
  if (phase.value !== "working") return me.value.agentId && renderButton(COMMANDS.startWork);
  const { presence, load = 0, capacity = 0 } = agent.value;
  if (!presence) return span({ class: "soft" }, t("connecting"));
  const onClick = () => openPicker(t("presence"), { list: listPresenceCommands });
  return [
    button(
      { "aria-haspopup": "dialog", onClick },
      renderPresence(brokenAt.value ? "PRESENCE_DISCONNECTED" : presence),
    ),
    span({ class: "soft" }, t("load", { load, capacity })),
    h(Shift, {}),
  ];
}

/** @param {"soon" | "now"} urgency @param {string} text @param {ComponentChildren} [extra] */
function renderNotice(urgency, text, extra) {
  return div({ class: `notice row ${urgency}` }, p({}, text), extra);
}

function renderOutage() {
  if (!brokenAt.value) {
    const isStale = teamIsStale.value || agentFeed.isBroken || supervisorFeed.isBroken;
    return isStale && renderNotice("soon", t("stale"));
  }
  const leftMs = brokenAt.value + clockOffset.value + GRACE_MS - now.value;
  if (leftMs <= 0) return renderNotice("now", t("graceOver"));
  const time = formatWait(Math.min(leftMs + 500, GRACE_MS));
  const timer = span({ role: "timer", "aria-live": "off" }, t("timeLeft", { time }));
  return leftMs < GRACE_MS / 2
    ? renderNotice("now", t("graceEnding"), timer)
    : renderNotice("soon", t("reconnecting"), timer);
}

function renderPresenceNotice() {
  const { presence, onShift, overtime, breakDue } = agent.value;
  if (presence === "PRESENCE_NOT_RESPONDING") {
    return renderNotice("now", t("notResponding"), renderButton(COMMANDS.takeChats));
  }
  if (presence !== "PRESENCE_AVAILABLE") return;
  if (!onShift && !overtime) {
    const breakEnd = findBreakEnd();
    const text = breakEnd ? t("plannedBreak", { time: formatTime(breakEnd) }) : t("offShiftNotice");
    return renderNotice("soon", text, renderButton(COMMANDS.overtime));
  }
  return breakDue && renderNotice("soon", t("breakDue"), renderButton(COMMANDS.takeBreak));
}

function renderQualityNotice() {
  if (currentPage.value?.name === "quality") return;
  const show = renderButton({ label: t("showQuality"), run: () => openPage("quality") });
  const { ratings, hasMore } = lowRatings.value ?? {};
  if (!ratings || areRatingsDismissed.value) {
    return hasNewReview.value && renderNotice("soon", t("newReview"), show);
  }

  const count = formatNumber(ratings.length) + (hasMore ? "+" : "");
  const dismiss = { label: t("close"), run: () => (areRatingsDismissed.value = true) };
  return renderNotice("soon", t("lowRatings", { count }), [show, renderButton(dismiss)]);
}

function Notices() {
  const skewMs = Math.round(Math.abs(clockOffset.value) / 60_000) * 60_000;
  const dismiss = { label: t("close"), run: () => (problem.value = "") };
  return div(
    { "aria-live": "polite" },
    renderOutage() || renderPresenceNotice(),
    renderQualityNotice(),
    problem.value && renderNotice("now", problem.value, renderButton(dismiss)),
    skewMs >= WRONG_CLOCK_MS &&
      renderNotice("soon", t("wrongClock", { time: formatDuration(skewMs) })),
  );
}

export function Header() {
  const { agentName, workspaceName = "Meridian" } = me.value;
  const name = agentName ?? me.value.name ?? "";
  const openAccount = () =>
    openPicker(name, { list: () => [COMMANDS.help, COMMANDS.sessions, COMMANDS.signOut] });
  return header(
    {},
    div(
      { class: "bar row" },
      strong({ class: "brand row" }, icon(SUN), bdi({}, workspaceName)),
      renderWork(),
      button({ class: "quiet far", onClick: openPalette }, t("commands"), kbd({}, "Ctrl K")),
      button({ class: "account", "aria-haspopup": "dialog", onClick: openAccount }, bdi({}, name)),
    ),
    h(Notices, {}),
  );
}
