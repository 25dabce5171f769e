// Small parts with the styles of the desk's kit, whose own module needs a desk and its texts.
import { useState } from "preact/hooks";
import { ICONS } from "../../../../../../../node/helpdesk/pages/desk/kit/icons.js";
import { tags } from "../../../../../../../node/helpdesk/pages/shared/elements.js";
import { findHue, findInitials } from "../../../../../../../node/helpdesk/pages/shared/face.js";
import { describeError } from "./state.js";

const { p, path, span, svg } = tags;

/** @param {keyof typeof ICONS} name */
export function renderIcon(name) {
  const props = { class: `icon icon-${name}`, viewBox: "0 0 24 24", "aria-hidden": true };
  return svg(props, path({ d: ICONS[name] }));
}

export function renderFace(name = "", { size = 24, isAway = false } = {}) {
  return span({
    class: isAway ? "avatar away" : "avatar",
    style: { "--size": `${size}px`, "--hue": findHue(name) },
    "data-initials": findInitials(name),
    "aria-hidden": true,
  });
}

/** @param {number} ms @param {string} [timeZone] */
export function formatClock(ms, timeZone) {
  return new Date(ms).toLocaleTimeString("en-GB", { timeStyle: "short", timeZone });
}

/** Runs one action at a time. A busy button stays enabled, so that it keeps the focus. */
export function useAction() {
  const [isBusy, setBusy] = useState(false);
  const [problem, setProblem] = useState("");

  /** @param {() => Promise<unknown>} action */
  async function run(action) {
    if (isBusy) return;

    setBusy(true);
    setProblem(await action().then(() => "", describeError));
    setBusy(false);
  }
  return { run, isBusy, alert: problem && p({ class: "now", role: "alert" }, problem) };
}
