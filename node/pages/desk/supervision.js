// The supervisor's data and commands. The lists are polled in pages of a fixed size: streams would
// carry every agent of the workspace, and without TLS a browser has only six connections.
import { signal } from "@preact/signals";
import { call } from "../shared/api.js";
import { parseTimestamp } from "../shared/time.js";
import { isVisible } from "./alerts.js";
import { ChatFeed, findChat, prepareReply, selected, selectedId } from "./chats.js";
import { checkSignIn, me, sendCommand, signedOut } from "./state.js";

/** @import { DeskChat } from "./chats.js" */

const POLL_MS = 2000;
const PAGE_SIZE = 100;

/**
 * The lists of the overview. Each part has a filter, and a counter in a queue's state that saves
 * the call while it is zero.
 * @type {Record<"live" | "backlog" | "paused", [Api.ListChatsRequest, (keyof Api.QueueState)?][]>}
 */
const LISTS = {
  live: [
    [{ phase: "CHAT_PHASE_WAITING", backlog: false }, "waiting"],
    [{ phase: "CHAT_PHASE_OFFERED", backlog: false }, "offered"],
    [{ phase: "CHAT_PHASE_DEFERRED", backlog: false }, "deferred"],
    [{ phase: "CHAT_PHASE_ACTIVE" }, "active"],
  ],
  backlog: [[{ backlog: true }]],
  paused: [
    [{ phase: "CHAT_PHASE_PENDING" }, "pending"],
    [{ phase: "CHAT_PHASE_ESCALATED" }, "escalated"],
  ],
};

export const team = signal(
  /** @type {Awaited<ReturnType<typeof readTeam>> | undefined} */ (undefined),
);
export const teamIsStale = signal(false);
export const filters = { queueId: signal(""), regionId: signal(""), presence: signal("") };
export const supervisorFeed = new ChatFeed(() => ({ actor: me.value.name }));

let newestPoll = 0;
let pollTimer = 0;

/** @param {typeof LISTS.live} parts @param {Api.QueueState[]} queues */
async function readList(parts, queues) {
  const request = { pageSize: PAGE_SIZE, queueId: filters.queueId.value };
  const pages = await Promise.all(
    parts
      .filter(([, counter]) => !counter || queues.some((queue) => queue[counter]))
      .map(([filter]) => call("SupervisorService/ListChats", { ...request, ...filter })),
  );
  const chats = pages
    .flatMap(({ chats = [] }) =>
      chats.sort((a, b) => parseTimestamp(a.waitingSince) - parseTimestamp(b.waitingSince)),
    )
    .filter((chat) => !chat.assistOf);
  return {
    // A chat that changes its phase may be on two pages.
    chats: [...new Map(chats.map((chat) => [chat.chatId, chat])).values()],
    hasMore: pages.some((page) => page.nextPageToken),
  };
}

async function readTeam() {
  const [{ queues = [] }, agents] = await Promise.all([
    call("SupervisorService/ListQueues", { pageSize: 1000 }),
    call("SupervisorService/ListAgents", {
      pageSize: PAGE_SIZE,
      regionId: filters.regionId.value,
      presence: /** @type {Api.Presence} */ (filters.presence.value || undefined),
    }),
  ]);
  const [live, backlog, paused] = await Promise.all(
    Object.values(LISTS).map((parts) => readList(parts, queues)),
  );
  const hasMoreAgents = Boolean(agents.nextPageToken);
  return { queues, agents: agents.agents ?? [], hasMoreAgents, live, backlog, paused };
}

/** @param {DeskChat} chat */
async function explainChat(chat) {
  const explanation = await call("SupervisorService/ExplainChat", { chatId: chat.id }).catch(
    (error) => {
      if (checkSignIn(error).transient) throw error;
    },
  );
  // The chat was erased, or has moved to the queue of another supervisor.
  if (!explanation?.chat) return chat.release();
  const state = explanation.chat;
  if (Number(state.logIndex) < Number(chat.state.value.logIndex)) return;
  chat.explanation.value = explanation;
  if (state.phase === "CHAT_PHASE_CLOSED") chat.release();
  else chat.update(state);
}

/** Puts the chats from before a reload back on the desk. @param {Api.Chat[]} chats */
function restoreSupervised(chats) {
  for (const chat of chats) {
    const isSupervised = chat.supervisions?.some(({ actor }) => actor === me.value.actor);
    if (isSupervised && !findChat(chat.chatId)) supervisorFeed.put(chat);
  }
}

/** Refreshes the supervisor's data now and from then on. */
export async function pollTeam() {
  const poll = ++newestPoll;
  clearTimeout(pollTimer);
  try {
    if (isVisible.value && !signedOut.value) {
      await Promise.all(supervisorFeed.chats.map(explainChat));
      const fresh = selected.value ? team.value : await readTeam();
      if (poll !== newestPoll) return;
      if (fresh && !team.value) {
        restoreSupervised([fresh.live, fresh.backlog, fresh.paused].flatMap(({ chats }) => chats));
      }
      team.value = fresh;
      teamIsStale.value = false;
    }
  } catch (error) {
    checkSignIn(error);
    teamIsStale.value = true;
  }
  if (poll === newestPoll) pollTimer = setTimeout(pollTeam, POLL_MS);
}

/** Sets the mode, or stops supervising. @param {string} chatId @param {Api.SupervisionMode} [mode] */
export async function supervise(chatId, mode) {
  const known = findChat(chatId);
  const isJoining = mode === "SUPERVISION_MODE_BARGE" && known?.supervisionMode !== mode;
  await known?.conversation.flush();
  const request = { supervisorId: me.value.name, chatId, mode };
  const { chat = {} } = await sendCommand((requestId) =>
    call("SupervisorService/SuperviseChat", { requestId, ...request }),
  );
  if (isJoining) prepareReply(chatId);
  if (mode) supervisorFeed.put(chat);
  else known?.remove();
  pollTeam();
}

/** Opens a chat as a monitor, which its agent and the audit log can see. */
export async function openChat(chatId = "") {
  if (findChat(chatId)?.gone.value ?? true) await supervise(chatId, "SUPERVISION_MODE_MONITOR");
  selectedId.value = chatId;
}

/** @param {Api.MoveChatRequest} request */
export async function moveChat(request) {
  await sendCommand((requestId) =>
    call("SupervisorService/MoveChat", { requestId, supervisorId: me.value.name, ...request }),
  );
  pollTeam();
}

/** Closes a chat that has no agent. @param {DeskChat} chat @param {string} reason */
export async function closeChat(chat, reason) {
  await chat.conversation.flush();
  const request = { supervisorId: me.value.name, chatId: chat.id, reason };
  await sendCommand((requestId) => call("SupervisorService/CloseChat", { requestId, ...request }));
  chat.remove();
  pollTeam();
}

/** @param {Api.SetEmergencyCloseRequest} request */
export async function setEmergencyClose(request) {
  await sendCommand((requestId) =>
    call("AdminService/SetEmergencyClose", { requestId, ...request }),
  );
  pollTeam();
}
