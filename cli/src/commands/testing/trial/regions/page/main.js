// The control page of `meridian try`: four things to try, beside the world in which they happen.
import { h, render } from "preact";
import { tags } from "../../../../../../../node/helpdesk/pages/shared/elements.js";
import { Ask, refreshQuestion } from "./ask.js";
import { renderIcon, useAction } from "./parts.js";
import {
  board,
  control,
  findAgent,
  nameRegion,
  outage,
  poll,
  refreshState,
  trial,
  watchBoard,
} from "./state.js";
import { World } from "./world.js";

/** @import { ComponentChildren } from "preact" */
/** @import { Trial } from "./state.js" */

const { a, button, div, h1, h2, header, li, main, nav, ol, p, span, strong, ul } = tags;

const OTHER_PAGES = /** @type {const} */ ([
  ["wallboard", "monitor", "Wallboard"],
  ["supervisor", "chart-column", "Supervisor"],
  ["operator", "settings", "Operator"],
  ["bot", "bot", "Answer bot"],
  ["mailbox", "mail", "Mailbox"],
]);

/** @param {string | null | undefined} href @param {string} kind @param {ComponentChildren[]} content */
function renderLink(href, kind, ...content) {
  return href && a({ class: `button ${kind}`, href, target: "_blank" }, content);
}

/** @param {Trial} trial */
function FirstChat({ addresses, agentId, office }) {
  return [
    p(
      { class: "soft" },
      `You are ${findAgent(agentId)?.name ?? "an agent"}, today in ${nameRegion(office)}. Start work at your desk, write a message on the website, and answer it. Leave that chat open.`,
    ),
    div(
      { class: "row" },
      renderLink(addresses.desk, "primary", renderIcon("inbox"), "Open your desk"),
      renderLink(addresses.website, "", renderIcon("app-window"), "Open the website"),
    ),
  ];
}

/** @param {Trial} trial */
function describeShift({ agentId, office, nextOffice, isBroughtForward }) {
  const [own, next] = [office, nextOffice].map(nameRegion);
  const you = findAgent(agentId);

  if (!isBroughtForward) {
    const hint = you?.load ? "" : " Accept a chat first, so that you have one to hand over.";
    return `When the day ends in ${own}, open chats go on in ${next}.${hint}`;
  }
  if (!you?.onShift) return `${own} has gone home, and ${next} answers the website.`;
  if (!you.load)
    return `Your shift is about to end, and you have no chat left. ${next} takes over.`;
  return `Your shift is about to end. Choose “Plan hand-over” at your desk, or wait until your chats go to ${next} by themselves.`;
}

/** @param {Trial} trial */
function Handover(trial) {
  const { run, isBusy, alert } = useAction();
  const you = findAgent(trial.agentId);
  const seconds = Math.ceil((Date.parse(you?.shiftChangesAt ?? "") - Date.now()) / 1000);
  const minutes = Math.floor(seconds / 60);
  const left =
    minutes < 60 ? `${minutes}m ${seconds % 60}s` : `${Math.floor(minutes / 60)}h ${minutes % 60}m`;
  const action = trial.isBroughtForward ? "restoreShift" : "endShift";

  return [
    p({ class: "soft", role: "status" }, describeShift(trial)),
    div(
      { class: "row" },
      button(
        { "aria-disabled": isBusy, onClick: () => run(() => control({ action })) },
        renderIcon(trial.isBroughtForward ? "sun" : "sunset"),
        trial.isBroughtForward ? "Restore your shift" : "Bring the hand-over forward",
      ),
      you?.onShift && seconds > 0 && span({ class: "soft far" }, `${left} left`),
    ),
    alert,
  ];
}

/** @param {Trial["regions"]} regions @param {string | undefined} leader */
function describeCluster(regions, leader) {
  const running = regions.filter(({ phase }) => phase === "running");

  if (running.length < 2) return "The cluster needs two of its three regions. Start one again.";
  if (!running.some(({ id }) => id === leader)) return "The regions are electing a leader…";
  if (running.length === 2)
    return `${nameRegion(leader)} leads, and chats go on. The cluster needs two regions, so you cannot stop another.`;
  return "Each region has a node with every chat. Stop one without warning, and keep writing.";
}

/** @param {Trial} trial */
function Regions({ regions, agentId }) {
  const { run, isBusy, alert } = useAction();
  const leader = board.value.nodes?.find((node) => node.leader)?.regionId;
  const isWhole = regions.every(({ phase }) => phase === "running");

  const rows = regions.map(({ id, phase }, index) => {
    const isStopped = phase === "stopped";
    const isAllowed = isStopped || isWhole;
    const verb = isStopped ? "Start" : "Stop";
    const hasDesk = Number(findAgent(agentId)?.nodeId) === index + 1;

    return li(
      { class: "row" },
      strong(
        { class: `presence ${phase === "running" ? "PRESENCE_AVAILABLE" : ""}` },
        nameRegion(id),
      ),
      isStopped && span({ class: "badge now" }, "Stopped"),
      phase === "starting" && span({ class: "badge" }, "Catching up"),
      !isStopped && id === leader && span({ class: "badge accent" }, "Leader"),
      !isStopped && hasDesk && span({ class: "badge" }, "Your desk"),
      button(
        {
          class: "far",
          "aria-label": `${verb} ${nameRegion(id)}`,
          "aria-disabled": isBusy || !isAllowed,
          onClick: () =>
            isAllowed && run(() => control({ action: verb.toLowerCase(), region: id })),
        },
        renderIcon(isStopped ? "play" : "power"),
        verb,
      ),
    );
  });
  return [
    p({ class: "soft", role: "status" }, describeCluster(regions, leader)),
    ul({ class: "nodes" }, rows),
    alert,
  ];
}

/** @param {string} title @param {ComponentChildren} content */
function renderStep(title, content) {
  return li({ class: "stack" }, h2({}, title), content);
}

function renderSheet() {
  if (outage.value) return p({ class: "notice", role: "alert" }, outage.value);
  if (!trial.value || !board.value.nodes) return p({ class: "notice soft" }, "Connecting…");

  return [
    ol(
      { class: "steps" },
      renderStep("Answer a chat", h(FirstChat, trial.value)),
      renderStep("Ask from another city", h(Ask, {})),
      renderStep("Lose a region", h(Regions, trial.value)),
      renderStep("Hand over to the next office", h(Handover, trial.value)),
    ),
    h(World, trial.value),
  ];
}

function Page() {
  const links = OTHER_PAGES.map(([page, icon, name]) =>
    renderLink(trial.value?.addresses[page], "quiet", renderIcon(icon), name),
  );
  return [
    header(
      { class: "row" },
      h1({}, "Meridian in three regions"),
      !outage.value && nav({ class: "row far", "aria-label": "Other pages" }, links),
    ),
    main({}, renderSheet()),
  ];
}

addEventListener("hashchange", () => location.reload());
render(h(Page, {}), document.body);
await poll(refreshState);
poll(watchBoard);
poll(refreshQuestion);
