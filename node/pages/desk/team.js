// The supervisor's overview of queues, chats and agents.
import { h } from "preact";
import { stripDirection } from "../shared/content.js";
import { tags } from "../shared/elements.js";
import { queueName, regionName } from "../shared/names.js";
import { parseTimestamp, toTimestamp } from "../shared/time.js";
import { formatWait } from "../shared/wait.js";
import { formatDuration, formatUnit } from "../shared/words.js";
import { openBlocks } from "./block.js";
import { hasSilentOwner, isPaused, namePhase, nameVisitor } from "./chats.js";
import { now } from "./clock.js";
import { openForm, renderButton, renderChoices, renderField } from "./controls.js";
import { openIgnoredEmails } from "./email.js";
import { renderPresence } from "./header.js";
import { directory, findAgentName, findQueue } from "./state.js";
import { filters, openChat, pollTeam, setEmergencyClose, team } from "./supervision.js";
import { formatLanguage, formatMoment, formatNumber, joinParts, t, translateName } from "./text.js";

/** @import { Signal } from "@preact/signals" */
/** @import { ComponentChildren } from "preact" */
/** @import { Words } from "./text.js" */
/** @typedef {{ key?: string, cells: ComponentChildren[] }} Row */

const { bdi, div, h1, h2, label, main, option, p, section, select, span } = tags;
const { table, tbody, td, th, thead, tr } = tags;

const HOUR_MS = 3_600_000;

const CHAT_COLUMNS = /** @type {const} */ (["topic", "customer", "state", "queue", "speaks"]);

/** Agents who need attention come first. */
const PRESENCES = [
  "NOT_RESPONDING",
  "DISCONNECTED",
  "AVAILABLE",
  "FINISHING",
  "BREAK",
  "OFFLINE",
].map((name) => `PRESENCE_${name}`);

/** @param {{ since?: Api.Timestamp }} props */
function Age({ since }) {
  return since ? formatWait(now.value - parseTimestamp(since)) : "–";
}

/**
 * @param {string} title
 * @param {{ columns: (keyof Words)[], rows: Row[], tools?: ComponentChildren, more?: boolean }} list
 */
function renderTable(title, { columns, rows, tools, more }) {
  const heads = columns.map((column) => th({ scope: "col" }, t(column)));
  const body = rows.map(({ key, cells: [name, ...cells] }) =>
    tr({ key }, th({ scope: "row" }, name), ...cells.map((cell) => td({}, cell))),
  );
  return section(
    { "aria-label": title, tabIndex: 0 },
    div({ class: "row" }, h2({}, title), div({ class: "row far" }, tools)),
    rows.length
      ? table({}, thead({}, tr({}, heads)), tbody({}, body))
      : p({ class: "soft" }, t("nothingFound")),
    more && p({ class: "soft" }, t("moreRows")),
  );
}

/** @param {string} title @param {Signal<string>} filter @param {string[]} values */
function renderFilter(title, filter, values, translate = (/** @type {string} */ value) => value) {
  const options = values.map((value) => option({ value }, translate(value)));
  /** @param {{ currentTarget: HTMLSelectElement }} event */
  function onChange({ currentTarget }) {
    filter.value = currentTarget.value;
    pollTeam();
  }
  const list = select({ value: filter.value, onChange }, option({ value: "" }, t("all")), options);
  return label({ class: "row soft" }, title, list);
}

/** @param {string | undefined} queueId */
function openCloseQueue(queueId) {
  const periods = [HOUR_MS / 4, HOUR_MS].map((ms) => [ms, formatDuration(ms)]);
  openForm(joinParts(t("closeQueue"), queueName(queueId)), {
    fields: [
      p({ class: "soft" }, t("closeQueueHint")),
      renderField(t("reason"), { name: "reason", maxLength: 80 }),
      renderChoices("period", { ...Object.fromEntries(periods), "": t("untilReopened") }),
    ],
    action: t("closeQueue"),
    submit: ({ reason, period }) =>
      setEmergencyClose({
        queueId,
        reason,
        endsAt: toTimestamp(period ? now.value + Number(period) : 0),
      }),
  });
}

/** @param {Api.QueueState} queue @returns {Row} */
function buildQueueRow(queue) {
  const { queueId, serviceLevel, serviceLevelTarget = 0, emergencyClosed, closedReason } = queue;
  const level = serviceLevel === undefined ? "–" : formatUnit(serviceLevel, "percent");
  const command = emergencyClosed
    ? { label: t("reopen"), run: () => setEmergencyClose({ queueId, open: true }) }
    : { label: t("closeQueue"), run: () => openCloseQueue(queueId) };
  const cells = [
    bdi({}, queueName(queueId)),
    queue.open && !emergencyClosed ? t("open") : joinParts(t("closed"), closedReason),
    formatNumber(queue.waiting),
    h(Age, { since: queue.oldestArrivedAt }),
    [
      formatNumber(queue.backlog),
      queue.backlog && [" · ", h(Age, { since: queue.oldestBacklogAt })],
    ],
    (serviceLevel ?? 100) < serviceLevelTarget ? span({ class: "now" }, `▲ ${level}`) : level,
    `${formatNumber(queue.agentsReady)} / ${formatNumber(queue.agentsStaffed)}`,
    findQueue(queueId)?.mayClose && renderButton(command, "link"),
  ];
  return { key: queueId, cells };
}

/** @param {Api.Chat} chat @returns {Row} */
function buildChatRow(chat) {
  const { chatId, topic, queueId, languages = [], phase, agentId } = chat;
  const agent = team.value?.agents.find((other) => other.agentId === agentId);
  const isSilent = hasSilentOwner(chat);
  const isWaiting = phase === "CHAT_PHASE_WAITING" && !chat.backlog;
  const stage = isSilent ? t("ASSIST_PURPOSE_SILENT_OWNER") : namePhase(chat);
  const state = joinParts(stage, agent?.name ?? findAgentName(agentId));
  const name = nameVisitor(chat);
  const open = { label: stripDirection(topic) || name, run: () => openChat(chatId) };
  const cells = [
    findQueue(queueId)?.supervised ? renderButton(open, "link") : open.label,
    bdi({ class: "clipped" }, name),
    span({ class: isSilent || isWaiting ? "soon" : "" }, state),
    bdi({}, queueName(queueId)),
    formatLanguage(languages[0]),
    isPaused(chat)
      ? formatMoment(parseTimestamp(chat.dueAt), now.peek())
      : h(Age, { since: agentId ? chat.arrivedAt : (chat.waitingSince ?? chat.arrivedAt) }),
  ];
  return { key: chatId, cells };
}

/** @param {Api.AgentState} agent @returns {Row} */
function buildAgentRow({ agentId, name, presence, load, capacity, regionId, onShift, breakDue }) {
  const cells = [
    bdi({}, name),
    renderPresence(presence ?? "PRESENCE_OFFLINE"),
    `${formatNumber(load)} / ${formatNumber(capacity)}`,
    bdi({}, regionName(regionId)),
    breakDue ? span({ class: "soon" }, t("breakDue")) : t(onShift ? "onShift" : "excluded_shift"),
  ];
  return { key: agentId, cells };
}

export function Team() {
  const title = h1({ class: "visually-hidden" }, t("team"));
  if (!team.value) return main({ class: "team" }, title, t("connecting"));
  const { queues, live, backlog, paused, agents, hasMoreAgents } = team.value;
  const queueIds = queues.map(({ queueId = "" }) => queueId);
  const sortedAgents = PRESENCES.flatMap((one) =>
    agents.filter(({ presence }) => presence === one),
  );
  return main(
    { class: "team" },
    title,
    renderTable(t("queues"), {
      columns: [
        "queue",
        "state",
        "CHAT_PHASE_WAITING",
        "longest",
        "backlog",
        "serviceLevel",
        "free",
        "action",
      ],
      rows: queues.map(buildQueueRow),
    }),
    renderTable(t("chats"), {
      columns: [...CHAT_COLUMNS, "age"],
      rows: live.chats.map(buildChatRow),
      tools: [
        renderButton({ label: t("blockedVisitors"), run: openBlocks }),
        renderButton({ label: t("ignoredEmails"), run: openIgnoredEmails }),
        renderFilter(t("queue"), filters.queueId, queueIds, queueName),
      ],
      more: live.hasMore,
    }),
    backlog.chats.length > 0 &&
      renderTable(t("backlog"), {
        columns: [...CHAT_COLUMNS, "age"],
        rows: backlog.chats.map(buildChatRow),
        more: backlog.hasMore,
      }),
    paused.chats.length > 0 &&
      renderTable(t("group_pending"), {
        columns: [...CHAT_COLUMNS, "deadline"],
        rows: paused.chats.map(buildChatRow),
        more: paused.hasMore,
      }),
    renderTable(t("agents"), {
      columns: ["name", "presence", "chats", "region", "shift"],
      rows: sortedAgents.map(buildAgentRow),
      tools: [
        renderFilter(t("presence"), filters.presence, PRESENCES, translateName),
        renderFilter(t("region"), filters.regionId, directory.value.regionIds ?? [], regionName),
      ],
      more: hasMoreAgents,
    }),
  );
}
