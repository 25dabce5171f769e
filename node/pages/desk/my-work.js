// An agent's first page: their queues, their recent chats, and the colleagues at work.
import { signal } from "@preact/signals";
import { h } from "preact";
import { useEffect } from "preact/hooks";
import { call } from "../shared/api.js";
import { stripDirection } from "../shared/content.js";
import { tags } from "../shared/elements.js";
import { queueName } from "../shared/names.js";
import { parseTimestamp } from "../shared/time.js";
import { formatWait } from "../shared/wait.js";
import { locale } from "../shared/words.js";
import { isVisible } from "./alerts.js";
import { nameVisitor } from "./chats.js";
import { now } from "./clock.js";
import { COMMANDS } from "./commands.js";
import { renderButton } from "./controls.js";
import { renderPresence } from "./header.js";
import { locatePage } from "./pages.js";
import { checkSignIn, directory, me, refreshDirectory } from "./state.js";
import { formatMoment, formatNumber, t } from "./text.js";
import { agent, agentFeed, pendingChats } from "./work.js";

/** @import { ComponentChildren } from "preact" */

const { a, bdi, div, h1, h2, li, main, p, section, span, strong, ul } = tags;
const { table, tbody, td, th, thead, tr } = tags;

/** A stream would send each change of a queue or a colleague to every desk, so the page polls. */
const DIRECTORY_POLL_MS = 10_000;
/** The list of recent chats comes from the disk. The desk notices most changes by itself. */
const RECENT_POLL_MS = 300_000;
const RECENT_CHATS = 8;
/** The node lists no more colleagues. */
const COLLEAGUES_MAX = 100;

const recent = signal(/** @type {{ chats?: Api.ChatHit[], hasFailed?: boolean }} */ ({}));
let newestRead = 0;

async function readRecentChats() {
  const read = ++newestRead;
  const request = { agentId: me.value.agentId, closed: true, pageSize: RECENT_CHATS };
  try {
    const { chats = [] } = await call("HistoryService/SearchChats", request);
    if (read === newestRead) recent.value = { chats };
  } catch (error) {
    checkSignIn(error);
    if (read === newestRead) recent.value = { hasFailed: true };
  }
}

/**
 * Runs `read` at first, at intervals, and whenever `key` changes. A hidden page reads nothing.
 * @param {() => unknown} read
 * @param {number} intervalMs
 * @param {unknown} [key]
 */
function usePoll(read, intervalMs, key) {
  useEffect(() => {
    if (!isVisible.value) return;

    read();
    const timer = setInterval(read, intervalMs);
    return () => clearInterval(timer);
  }, [isVisible.value, key]);
}

/** @param {string} title @param {ComponentChildren[]} children */
function renderCard(title, ...children) {
  return section({ "aria-label": title }, h2({}, title), children);
}

/** Shows a line's length and its longest wait. @param {{ count?: number, since?: Api.Timestamp }} props */
function Line({ count, since }) {
  const wait = since && t("longestWait", { time: formatWait(now.value - parseTimestamp(since)) });
  return td(
    {},
    span({ class: count ? "count" : "count soft" }, formatNumber(count)),
    " ",
    wait && span({ class: "soft" }, wait),
  );
}

/** @param {Api.DeskQueue} queue */
function renderQueue({ queueId, open, waiting, oldestArrivedAt, backlog, oldestBacklogAt }) {
  return tr(
    { key: queueId },
    th(
      { scope: "row" },
      bdi({}, queueName(queueId)),
      !open && span({ class: "soft" }, ` · ${t("closed")}`),
    ),
    h(Line, { count: waiting, since: oldestArrivedAt }),
    h(Line, { count: backlog, since: oldestBacklogAt }),
  );
}

function renderQueues() {
  const queues = directory.value.queues?.filter(({ served }) => served) ?? [];
  if (!queues.length) return renderCard(t("yourQueues"), p({ class: "soft" }, t("noQueues")));

  const columns = /** @type {const} */ (["queue", "CHAT_PHASE_WAITING", "backlog"]);
  const heads = columns.map((column) => th({ scope: "col" }, t(column)));
  return renderCard(
    t("yourQueues"),
    table({}, thead({}, tr({}, heads)), tbody({}, queues.map(renderQueue))),
  );
}

/** @param {Api.ChatHit} hit */
function renderRecentChat(hit) {
  const { chatId, closedAt, snippet } = hit;
  return li(
    { key: chatId },
    a(
      { class: "item chat-item", href: locatePage("transcript", { chat: chatId }) },
      strong({ class: "clipped" }, bdi({}, nameVisitor(hit))),
      span({ class: "soft" }, formatMoment(parseTimestamp(closedAt), now.peek())),
      bdi({ class: "soft clipped" }, stripDirection(snippet?.after)),
    ),
  );
}

function renderRecentChats() {
  const { chats, hasFailed } = recent.value;
  const retry = renderButton({ label: t("tryAgain"), run: readRecentChats }, "quiet");
  return renderCard(
    t("recentChats"),
    hasFailed && p({ class: "soft" }, t("lookupFailed"), " ", retry),
    chats?.length === 0 && p({ class: "soft" }, t("noRecentChats")),
    Boolean(chats?.length) && ul({}, chats?.map(renderRecentChat)),
  );
}

/** @param {Api.Colleague} colleague */
function renderColleague({ agentId, name, presence = "PRESENCE_OFFLINE", load = 0, capacity = 0 }) {
  return li(
    { key: agentId, class: "colleague" },
    bdi({}, name),
    span({ class: "soft" }, renderPresence(presence), " · ", t("load", { load, capacity })),
  );
}

function renderColleagues() {
  const { colleagues = [] } = directory.value;
  const people = colleagues
    .filter(({ bot }) => !bot)
    .sort(({ name = "" }, { name: other = "" }) => name.localeCompare(other, locale));
  return renderCard(
    t("atWork"),
    people.length ? ul({}, people.map(renderColleague)) : p({ class: "soft" }, t("nobodyAtWork")),
    colleagues.length >= COLLEAGUES_MAX && p({ class: "soft" }, t("moreAtWork")),
  );
}

export function MyWork() {
  const heldCount = agentFeed.heldChats.length;
  usePoll(refreshDirectory, DIRECTORY_POLL_MS);
  usePoll(readRecentChats, RECENT_POLL_MS, heldCount + pendingChats.value.length);

  const { presence } = agent.value;
  const isPaused = presence === "PRESENCE_BREAK" || presence === "PRESENCE_FINISHING";
  return main(
    { class: "team my-work" },
    div(
      { class: "row title" },
      h1({}, t("myWork")),
      p({ class: "soft" }, isPaused ? t("noOffers") : !heldCount && t("noChatOpen")),
      isPaused && renderButton(COMMANDS.takeChats, "primary"),
      renderButton(COMMANDS.help, "quiet far"),
    ),
    div({}, renderQueues(), renderRecentChats()),
    renderColleagues(),
  );
}
