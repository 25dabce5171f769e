// The first steps of a new cluster. Each step ticks itself from the cluster's state.
import { effect, signal } from "@preact/signals";
import { h } from "preact";
import { useEffect } from "preact/hooks";
import { call } from "../../shared/api.js";
import { tags } from "../../shared/elements.js";
import { queueName } from "../../shared/names.js";
import { loadWords } from "../../shared/words.js";
import { now } from "../../desk/clock.js";
import { COMMANDS } from "../../desk/commands.js";
import { renderButton } from "../../desk/controls.js";
import { renderIcon } from "../../desk/kit/kit.js";
import { locatePage, openPage } from "../../desk/pages.js";
import { addStyles } from "../../desk/styles.js";
import { checkSignIn, findQueue, me } from "../../desk/state.js";
import { formatNumber } from "../../desk/text.js";
import { phase } from "../../desk/work.js";
import { renderFailure, useLoad } from "../load.js";
import { readPeople } from "../people/access.js";
import { addOneself } from "../people/forms.js";
import { addManyPeople } from "../people/many.js";
import { t as people } from "../people/text.js";
import { changes, findSetting, stored } from "./draft.js";
import { reviewDraft } from "./review.js";
import { askName, renderSection } from "./rows.js";
import { UNIT_MS, t as settings } from "./text.js";
import { Snippet } from "./widget/snippet.js";
import styles from "./start.css";

/** @import { ComponentChildren } from "preact" */
/** @import { Command } from "../../desk/controls.js" */
/** @import { PeopleView } from "../people/access.js" */

/**
 * @typedef {object} FirstStep
 * @property {"name" | "hours" | "queue" | "people" | "self" | "widget" | "snippet" | "answer"} name
 * @property {unknown} isDone
 * @property {Command | false} [command] Absent while the step needs an earlier one.
 * @property {ComponentChildren} [detail]
 */

const { a, div, h2, li, ol, p, span } = tags;

/** @type {import("../../shared/words.js").Translate<typeof import("../../words/manage/en.json")["settings-start"]>} */
const t = await loadWords("manage", { section: "settings-start" });
addStyles(styles);

const POLL_MS = 3000;
/** A cluster counts as new if nobody has answered a chat for this long. */
const QUIET_MS = 90 * UNIT_MS.day;
const { timeZone } = Intl.DateTimeFormat().resolvedOptions();

/** The recent chats; unset until they are known. */
const totals = signal(/** @type {Api.ReportMetrics | undefined} */ (undefined));

async function readTotals() {
  if (totals.peek()?.answered) return;

  // Today's totals are cheaper, and settle the question for a cluster in use.
  const today = await call("ReportService/GetTodayTotals", { timeZone });
  if (!today.status?.complete) return;
  const range = { fromDate: new Date(now.peek() - QUIET_MS).toISOString().slice(0, 10), timeZone };
  const report = today.totals?.answered ? today : await call("ReportService/GetReport", { range });
  totals.value = report.totals ?? {};
}

effect(() => {
  if (stored.value.operator && !totals.peek()) readTotals().catch(checkSignIn);
});

function isShown() {
  const isNew = totals.value ? !totals.value.answered : !stored.value.settings?.queues;
  return Boolean(stored.value.operator && isNew);
}

function askOrganisation() {
  askName(t("name"), (name) => {
    findSetting("workspace").at("name").set(name);
    return reviewDraft();
  });
}

/** @param {"hours" | "queues" | "widget"} section @returns {Command} */
function openSection(section) {
  const label = t("open", { name: settings(section) });
  return { label, run: () => openPage("settings", { section }) };
}

/** Names the reason that a chat from the widget would not reach the reader. @param {Api.Widget} widget @param {Api.Agent} [own] */
function renderObstacle({ queues: [id] = [] }, own) {
  const name = queueName(id);
  if (!findQueue(id)?.open) {
    const href = locatePage("settings", { section: "queues", id });
    const link = a({ class: "link", href }, t("open", { name: settings("queues") }));
    return p({ class: "soon" }, t("isClosed", { name }), " ", link);
  }
  return own && !own.queues?.includes(id) && p({ class: "soon" }, t("notServed", { name }));
}

/** @param {PeopleView} view @returns {FirstStep[]} */
function listSteps(view) {
  const { workspace, schedules, queues, regions } = stored.value.settings ?? {};
  const [widget] = workspace?.widgets ?? [];
  const agents = view.roster.agents ?? [];
  const own = agents.find(({ id }) => id === me.value.name);
  const mayAddPeople = Boolean(queues && regions);
  const inbox = { label: t("openInbox"), run: () => openPage("inbox") };
  const { chats, answered } = totals.value ?? {};
  return [
    { name: "name", isDone: workspace, command: { label: t("enterName"), run: askOrganisation } },
    { name: "hours", isDone: schedules, command: openSection("hours") },
    { name: "queue", isDone: queues, command: openSection("queues") },
    {
      name: "people",
      isDone: agents.some((agent) => agent !== own && !agent.bot),
      command: mayAddPeople && { label: people("addMany"), run: () => addManyPeople(view) },
    },
    {
      name: "self",
      isDone: own,
      command: mayAddPeople && { label: t("addSelf"), run: () => addOneself(view, t("addSelf")) },
    },
    { name: "widget", isDone: widget, command: Boolean(queues) && openSection("widget") },
    { name: "snippet", isDone: chats, detail: widget && h(Snippet, { id: widget.id ?? "" }) },
    {
      name: "answer",
      isDone: answered,
      command: Boolean(own) && (phase.value === "working" ? inbox : COMMANDS.startWork),
      detail: widget && renderObstacle(widget, own),
    },
  ];
}

/** @param {FirstStep} step @param {number} index @param {boolean} isNext */
function renderStep({ name, isDone, command, detail }, index, isNext) {
  const mark = isDone ? renderIcon("check") : formatNumber(index + 1);
  return li(
    { key: name, class: isDone ? "done" : "", "aria-current": isNext && "step" },
    span({ class: "step-mark", "aria-hidden": true }, mark),
    div(
      { class: "step-text" },
      h2({}, t(name), Boolean(isDone) && span({ class: "visually-hidden" }, `: ${t("done")}`)),
      !isDone && [p({ class: "soft" }, t(`${name}Hint`)), detail],
    ),
    !isDone && command && renderButton(command, isNext ? "primary" : ""),
  );
}

function View() {
  const load = useLoad(readPeople, stored.value.version);
  useEffect(() => {
    const poll = () => document.hidden || readTotals().catch(checkSignIn);
    const timer = setInterval(poll, POLL_MS);
    poll();
    return () => clearInterval(timer);
  }, []);

  const steps = load.value ? listSteps({ ...load.value, reload: load.reload }) : [];
  const open = steps.filter(({ isDone }) => !isDone);
  // The bar of an unsaved draft has the view's filled button.
  const next = changes.value.length ? undefined : open[0];
  const progress = t("progress", { number: steps.length - open.length, total: steps.length });
  return renderSection(
    { title: settings("start") },
    renderFailure(load),
    steps.length > 0 &&
      div(
        { class: "first-steps" },
        p({ class: "welcome" }, t(totals.value?.answered ? "finished" : "welcome")),
        p({ class: "soft", role: "status" }, progress),
        ol(
          {},
          steps.map((step, index) => renderStep(step, index, step === next)),
        ),
      ),
  );
}

/** @type {import("./page.js").Section} */
export const section = { View, isShown };
