// A person's sessions in browsers: shows and ends them, and keeps this one from going idle.
import { call, reloadPage } from "../shared/api.js";
import { tags } from "../shared/elements.js";
import { reportActivity } from "../shared/session.js";
import { parseTimestamp } from "../shared/time.js";
import { openDialog, renderButton } from "./controls.js";
import { announce, me, sendCommand, signedOut } from "./state.js";
import { formatDate, joinParts, t, translateName } from "./text.js";
import { phase } from "./work.js";

const { bdi, div, p, strong } = tags;

/** Minimum time between two reports of activity. */
const REPORT_MS = 5 * 60_000;
/** A working agent counts as present for this long after their last input: one long shift. */
const SHIFT_MS = 12 * 3_600_000;

let inputAt = -Infinity;
let reportedAt = -Infinity;

function reportPresence() {
  if (!me.value.role || signedOut.value || Math.abs(Date.now() - reportedAt) < REPORT_MS) return;
  reportedAt = Date.now();
  // The next report makes up for a lost one.
  reportActivity().catch(() => {});
}

/** Reports while a person uses the desk. The polling of a forgotten tab must not count as use. */
export function watchActivity() {
  const noteInput = () => {
    inputAt = Date.now();
    reportPresence();
  };
  for (const type of ["pointerdown", "keydown", "wheel", "click"]) {
    addEventListener(type, noteInput, { capture: true, passive: true });
  }
  setInterval(() => {
    if (phase.value === "working" && Date.now() - inputAt < SHIFT_MS) reportPresence();
  }, 60_000);
}

/**
 * Shows a person's sessions.
 * @param {string} [name] The person's id; by default the reader.
 * @param {string} [title]
 */
export async function openSessions(name = "", title = t("sessions")) {
  const { sessions = [] } = await call("AccountService/ListSessions", { name });

  /** @param {Api.BrowserSession} session */
  async function end({ name: owner, sessionId, current }) {
    await sendCommand((requestId) =>
      call("AccountService/EndSession", { requestId, name: owner, sessionId }),
    );
    if (current) return reloadPage();
    announce(t("sessionEnded"));
    await openSessions(name, title);
  }

  const rows = sessions.map((session) => renderSession(session, () => end(session)));
  openDialog(
    title,
    rows.length ? div({ class: "details" }, rows) : p({ class: "soft" }, t("noSessions")),
  );
}

/** @param {Api.BrowserSession} session @param {() => unknown} end */
function renderSession({ browser, method, apiKeyId, signedInAt, usedAt, current }, end) {
  const start = joinParts(
    current && t("thisBrowser"),
    translateName(`method_${method}`),
    apiKeyId,
    signedInAt && formatDate(parseTimestamp(signedInAt)),
  );
  const lastUse = usedAt && t("lastUsed", { time: formatDate(parseTimestamp(usedAt)) });
  return div(
    {},
    div(
      { class: "row" },
      strong({}, bdi({}, browser || t("unknownBrowser"))),
      renderButton({ label: t("endSession"), run: end }, "far"),
    ),
    div({ class: "soft" }, start),
    lastUse && div({ class: "soft" }, lastUse),
  );
}
