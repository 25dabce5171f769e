// The top bar with presence and shift, and the notices below it.
import { h } from "preact";
import { icon, tags } from "../shared/elements.js";
import { parseTimestamp } from "../shared/time.js";
import { formatDuration, formatTime } from "../shared/words.js";
import { clockOffset, now } from "./clock.js";
import { COMMANDS, listPresenceCommands, openPalette } from "./commands.js";
import { openPicker, renderButton } from "./controls.js";
import { directory, me, problem } from "./state.js";
import { supervisorFeed, teamIsStale } from "./supervision.js";
import { formatDate, formatTimer, joinParts, t, translateName } from "./text.js";
import { GRACE_MS, agent, agentFeed, brokenAt, phase } from "./work.js";

/** @import { ComponentChildren } from "preact" */

const { bdi, button, div, header, kbd, p, progress, span, strong } = tags;

const WRONG_CLOCK_MS = 120_000;

/** The sun on the horizon. */
export const SUN = "M2 18h20M7 18a5 5 0 0 1 10 0M12 6v3M3.5 9.5l2 2M20.5 9.5l-2 2";

/** @param {Api.Presence} presence */
export function renderPresence(presence) {
  return span({ class: `presence ${presence}` }, translateName(presence));
}

function Shift() {
  const { onShift, shiftChangesAt, breakDueAt, breakDue } = agent.value;
  const shift = directory.value.shifts?.find(({ endsAt }) => now.value < parseTimestamp(endsAt));
  const from = parseTimestamp(shift?.startsAt);
  const to = parseTimestamp(shiftChangesAt);
  const hasBar = onShift && shift && from < to;
  return div(
    { class: "row soft" },
    hasBar && progress({ "aria-label": t("shift"), max: to - from, value: now.value - from }),
    joinParts(
      hasBar && t("shiftUntil", { time: formatTime(to), left: formatDuration(to - now.value) }),
      !onShift &&
        shiftChangesAt &&
        t("nextShift", { time: formatDate(parseTimestamp(shiftChangesAt)) }),
      !breakDue && breakDueAt && t("breakAt", { time: formatTime(parseTimestamp(breakDueAt)) }),
    ),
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
  const time = formatTimer(Math.min(leftMs, GRACE_MS));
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
    return renderNotice("soon", t("offShiftNotice"), renderButton(COMMANDS.overtime));
  }
  return breakDue && renderNotice("soon", t("breakDue"), renderButton(COMMANDS.takeBreak));
}

function Notices() {
  const skewMs = Math.round(Math.abs(clockOffset.value) / 60_000) * 60_000;
  const dismiss = { label: t("close"), run: () => (problem.value = "") };
  return div(
    { "aria-live": "polite" },
    renderOutage() || renderPresenceNotice(),
    problem.value && renderNotice("now", problem.value, renderButton(dismiss)),
    skewMs >= WRONG_CLOCK_MS &&
      renderNotice("soon", t("wrongClock", { time: formatDuration(skewMs) })),
  );
}

export function Header() {
  const { agentName, workspaceName = "Meridian" } = me.value;
  const name = agentName ?? me.value.name ?? "";
  const openAccount = () => openPicker(name, { list: () => [COMMANDS.help, COMMANDS.signOut] });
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
