// The agent's session: presence, offers, and the way back after a broken stream.
import { batch, computed, signal } from "@preact/signals";
import { ApiError, call, nodes, watch } from "../shared/api.js";
import { queueName } from "../shared/names.js";
import { parseTimestamp, toDuration } from "../shared/time.js";
import { notify, notifyQuietly, requestNotifications } from "./alerts.js";
import {
  describeOrigin,
  findChat,
  getConversationId,
  hasAgent,
  isPaused,
  nameVisitor,
  openChat,
  prepareReply,
  selectedId,
} from "./chats.js";
import { chooseAudience } from "./drafts.js";
import { agentFeed } from "./feed.js";
import {
  announce,
  attempt,
  compareSummary,
  directory,
  me,
  problem,
  refreshDirectory,
  reportSetback,
  sendCommand,
} from "./state.js";
import { joinParts, t, translateName } from "./text.js";

/** @import { DeskChat } from "./chats.js" */
/** @typedef {Api.Offer & { chat: Api.Chat, notification?: Notification }} DeskOffer */

/** The time for which the cluster keeps the chats of a disconnected desk. */
export const GRACE_MS = 60_000;
const TAB_LOCK = "desk.work";
const STORED_EPOCH = "desk.epoch";
/** The agent and the epoch of the working tab's session, for the other tabs. */
const SHARED_SESSION = "desk.session";
/** A working tab that is gone for longer than this was closed, and is not reloading. */
const RELOAD_MS = 3000;

/** Another tab works in two phases: it was first if "reading", and has taken over if "otherTab". */
export const phase = signal(
  /** @type {"idle" | "working" | "reading" | "otherTab" | "fenced"} */ ("idle"),
);
export const agent = signal(/** @type {Api.AgentState} */ ({}));
export const offers = signal(/** @type {DeskOffer[]} */ ([]));

/** The computer's time at which the stream broke; 0 = connected. */
export const brokenAt = signal(0);

/** True while the session's stream says when the desk's data changes. */
export const getsSummaries = signal(false);

/** The module for the hand-over, once the agent has a shift or stops work. */
export const handover = signal(
  /** @type {typeof import("./handover/sheet.js") | undefined} */ (undefined),
);

/** Returns nothing if the files are gone, as after an upgrade or the failure of the page's node. */
export async function loadHandover() {
  return (handover.value ??= await import("./handover/sheet.js").catch(() => undefined));
}

agentFeed.getWriter = getSession;
agentFeed.hasSession = () => phase.value === "working";
export { agentFeed };

/** The agent's pending, snoozed, escalated and left-open chats, the earliest deadline first. */
export const pendingChats = computed(() =>
  (directory.value.pendingChats ?? []).toSorted(
    (a, b) => parseTimestamp(a.dueAt) - parseTimestamp(b.dueAt),
  ),
);

/** @type {ReturnType<typeof watch> | undefined} */
let stream;
/** @type {(() => void) | undefined} */
let releaseTabLock;
/** The presence to set if a session opens on a break. @type {Api.SetPresence | undefined} */
let wantedPresence;
/** True while a new session shall begin with presence AVAILABLE. */
let opensAvailable = false;
let epoch = "0";
let recoveredAt = 0;
/** Offers that the agent has answered. @type {WeakSet<DeskOffer>} */
const answered = new WeakSet();

/** @param {DeskOffer} offer */
export const isAnswered = (offer) => answered.has(offer);

// A new session withdraws the offers.
if (nodes) nodes.page.isBusy = () => offers.value.length > 0;

/** Returns the session for a write. Throws once the session is over, which ends all retries. */
export function getSession() {
  if (phase.peek() !== "working") throw new ApiError({ code: "aborted", message: t("notWorking") });
  return { agentId: me.peek().agentId, epoch };
}

/** Resumes work after a reload, or finds that another tab is working. */
export async function findSession() {
  const [navigation] = /** @type {PerformanceNavigationTiming[]} */ (
    performance.getEntriesByType("navigation")
  );
  const stored = sessionStorage.getItem(`${STORED_EPOCH}.${me.value.agentId}`);
  // A duplicated tab also inherits the stored epoch.
  if (stored && navigation.type === "reload") return openSession(readSharedEpoch() ?? stored);
  const { held } = await navigator.locks.query();
  if (!held?.some(({ name }) => name === TAB_LOCK)) return;

  phase.value = "reading";
  standBy();
}

const isStandingBy = () => phase.value === "reading" || phase.value === "otherTab";

function readSharedEpoch() {
  const [agentId, shared] = JSON.parse(localStorage.getItem(SHARED_SESSION) ?? "[]");
  return agentId === me.value.agentId ? String(shared) : undefined;
}

function shareEpoch() {
  try {
    localStorage.setItem(SHARED_SESSION, JSON.stringify([me.value.agentId, epoch]));
  } catch {
    // The storage is full, so another tab must start a session of its own.
    localStorage.removeItem(SHARED_SESSION);
  }
}

/** Resumes another tab's session, with its presence. Returns false if that has ended. */
function takeOverSession() {
  const shared = readSharedEpoch();
  wantedPresence = undefined;
  if (shared) openSession(shared);
  return Boolean(shared);
}

/** Waits until the working tab closes, and carries on with its session. */
async function standBy() {
  let isStolen = false;
  // Holding the lock keeps further tabs waiting. A tab that has only reloaded steals it back.
  async function takeTurn() {
    if (isStandingBy()) await new Promise((resolve) => setTimeout(resolve, RELOAD_MS));
    if (!isStolen && isStandingBy() && !takeOverSession()) phase.value = "idle";
  }

  await navigator.locks.request(TAB_LOCK, takeTurn).catch(() => (isStolen = true));
  if (isStolen && isStandingBy()) standBy();
}

/** Starts work in this tab. It takes over the chats of any other tab or desk. */
export function startWork() {
  requestNotifications();
  if (isStandingBy() && takeOverSession()) return;

  wantedPresence = { presence: "PRESENCE_AVAILABLE" };
  opensAvailable = true;
  openSession("0");
}

export async function stopWork() {
  const held = agentFeed.heldChats;
  await perform({ signOff: {} });
  closeSession("idle");
  selectedId.value = "";
  for (const chat of held) chat.remove();
}

/** Replaces the streams, which may have died in the computer's sleep. @param {number} sleptMs */
export function reconnectAfterSleep(sleptMs) {
  if (phase.value !== "working") return;
  brokenAt.value ||= Date.now() - sleptMs;
  stream?.reconnect();
}

/** @param {string} resumeEpoch */
function openSession(resumeEpoch) {
  epoch = resumeEpoch;
  phase.value = "working";
  if (releaseTabLock) return subscribe();
  /** @returns {Promise<void>} */
  const holdLock = () => {
    subscribe();
    return new Promise((resolve) => (releaseTabLock = resolve));
  };
  navigator.locks
    .request(TAB_LOCK, { steal: true }, holdLock)
    .catch(() => {
      closeSession("otherTab");
      standBy();
    })
    .finally(() => (releaseTabLock = undefined));
}

/** @param {typeof phase.value} nextPhase */
export function closeSession(nextPhase) {
  stream?.close();
  sessionStorage.removeItem(`${STORED_EPOCH}.${me.value.agentId}`);
  if (phase.peek() === "working" && nextPhase !== "otherTab")
    localStorage.removeItem(SHARED_SESSION);
  for (const chat of agentFeed.heldChats) chat.release();
  agentFeed.open();
  if (nextPhase === "idle") releaseTabLock?.();
  phase.value = nextPhase;
  agent.value = {};
  brokenAt.value = 0;
  offers.value.forEach(removeOffer);
}

const isAwayLong = () => brokenAt.value > 0 && Date.now() - brokenAt.value > GRACE_MS;

/** @returns {Api.Hello} */
function buildHello() {
  return {
    agentId: me.value.agentId,
    resumeEpoch: epoch,
    pullsMail: true,
    gracePeriod: toDuration(GRACE_MS),
    available: (opensAvailable && !isAwayLong()) || undefined,
  };
}

function subscribe() {
  stream?.close();
  stream = watch(
    "AgentService/Subscribe",
    buildHello,
    (message) => batch(() => handleMessage(message)),
    {
      isSession: true,
      onEnd: handleEnd,
      onSummary(summary) {
        getsSummaries.value = stream?.state.value === "live";
        compareSummary(summary);
      },
    },
  );
  stream.state.subscribe((state) => {
    if (state !== "live") getsSummaries.value = false;
    if (state !== "broken") return;
    brokenAt.value ||= Date.now();
    offers.value.forEach(removeOffer);
  });
}

/** @param {ApiError} [error] */
function handleEnd(error) {
  if (error?.reason === "SESSION_FENCED") return closeSession("fenced");
  closeSession("idle");
  if (error) attempt(() => Promise.reject(error));
}

/** @param {Api.ServerMessage} message */
function handleMessage({ welcome, state, offer, offerWithdrawn, chat, fenced }) {
  if (welcome) handleWelcome(welcome);
  if (state) handleState(state);
  if (chat) handleChat(chat);
  if (offer?.chat) handleOffer(offer, offer.chat);
  if (offerWithdrawn) {
    const withdrawn = findOffer(offerWithdrawn.chatId);
    if (withdrawn && !isAnswered(withdrawn)) announce(t("offerGone"));
    removeOffer(withdrawn);
  }
  if (fenced) {
    // After an outage, a late request of this tab may fence it. A resume tells the difference.
    if (Date.now() - recoveredAt < GRACE_MS) subscribe();
    else closeSession("fenced");
  }
}

/** Says why a chat is on offer. @param {Api.Chat} chat */
export function nameOffer(chat) {
  const { purpose, answeredAt, arrivedAt, waitingSince, shiftHandover } = chat;
  if (shiftHandover) return joinParts(describeOrigin(shiftHandover), t("shiftEnded"));
  if (purpose) return translateName(purpose);
  if (answeredAt && waitingSince !== arrivedAt) return t("returningChat");
  return t(answeredAt ? "transferredChat" : "newChat");
}

/** @param {Api.Offer} offer */
function handleOffer(offer, /** @type {Api.Chat} */ chat) {
  if (directory.value.pendingChats?.some(({ chatId }) => chatId === chat.chatId)) {
    refreshDirectory();
  }

  const notification = notify(nameOffer(chat), queueName(chat.queueId));
  offers.value = [...offers.value, { ...offer, chat, notification }];
}

/** @param {Api.Welcome} welcome */
function handleWelcome({ epoch: newEpoch = "0", state = {}, chats = [] }) {
  epoch = newEpoch;
  sessionStorage.setItem(`${STORED_EPOCH}.${me.value.agentId}`, epoch);
  shareEpoch();
  opensAvailable = false;
  const wasAwayLong = isAwayLong();
  recoveredAt = brokenAt.value && Date.now();
  brokenAt.value = 0;

  offers.value.forEach(removeOffer);
  const held = new Set(chats.map(getConversationId));
  for (const chat of agentFeed.heldChats) if (!held.has(chat.id)) chat.release();
  chats
    .toSorted((a, b) => parseTimestamp(a.answeredAt) - parseTimestamp(b.answeredAt))
    .forEach(handleChat);
  agentFeed.open();

  const wanted = state.presence === "PRESENCE_BREAK" && wantedPresence;
  if (wanted && !wasAwayLong) {
    attempt(() => perform({ setPresence: wanted }));
  } else {
    handleState(state);
    if (wanted) problem.value = t("awayTooLong");
  }
}

/** @param {Api.FailedTransfer} failure */
async function reportFailedTransfer({ chatId, agentName: colleague }) {
  // A transferred chat may have left the desk, and the agent's queues.
  const request = { chatId, agentId: me.value.agentId };
  const readName = async () =>
    nameVisitor((await call("PageService/GetChatContext", request)).chat ?? {});
  const name = findChat(chatId)?.name ?? (await readName().catch(() => ""));

  const text = colleague ? t("transferDeclined", { colleague }) : t("transferFailed");
  reportSetback(joinParts(name, text));
  notifyQuietly(text);
}

/** @param {Api.AgentState} state */
function handleState(state) {
  const { presence = "PRESENCE_OFFLINE", overtime } = state;
  if (presence === "PRESENCE_NOT_RESPONDING" && agent.value.presence !== presence) {
    notify(t("notResponding"));
  }
  // The schedule may have changed.
  if (agent.value.presence && state.shiftChangesAt !== agent.value.shiftChangesAt) {
    refreshDirectory();
  }
  // By the shift's end, the files might be gone.
  if (state.shiftChangesAt) loadHandover();
  const failure = state.failedTransfer;
  if (
    agent.value.presence &&
    failure &&
    failure.failedAt !== agent.value.failedTransfer?.failedAt
  ) {
    reportFailedTransfer(failure);
  }
  agent.value = state;
  const isAtWork = presence === "PRESENCE_AVAILABLE" || presence === "PRESENCE_FINISHING";
  wantedPresence = isAtWork ? { presence, overtime } : undefined;
}

/** @param {Api.Chat} state */
function handleChat(state) {
  const id = getConversationId(state);
  const known = findChat(id);
  const offer = offers.value.find(({ chat }) => getConversationId(chat) === id);
  removeOffer(offer);
  if (hasAgent(state) && state.agentId === me.value.agentId) {
    const isNew = known?.feed !== agentFeed || !known.isHeld;
    // The queue has accepted the chat for the agent.
    const isUnasked = isNew && !offer && (selectedId.value !== id || !document.hasFocus());
    if (isUnasked && agent.value.presence) {
      if (state.mail) notifyQuietly(t("emailHanded"));
      else notify(t("newChat"), queueName(state.queueId));
    }
    agentFeed.put(state);
  } else if (known?.feed === agentFeed && known.state.value.chatId === state.chatId) {
    handleLoss(known, state);
  }
}

/** Handles a chat that is no longer this agent's to answer. @param {DeskChat} chat */
function handleLoss(chat, /** @type {Api.Chat} */ state) {
  if (state.phase === "CHAT_PHASE_CLOSED") return chat.close(state);
  if (!isPaused(state) || state.answeredBy !== me.value.agentId) return chat.release();

  chat.letGo(state);
  refreshDirectory();
}

/** Shows a chat of the pending list. @param {Api.Chat} state */
export function openPendingChat(state) {
  openChat(getConversationId(state), state);
}

/** True if the agent has the free slots that a chat needs. @param {DeskChat} chat */
export function hasRoom(chat) {
  const { load = 0, capacity = 0 } = agent.value;
  const { weight = 1, interrupting, mail } = chat.state.value;
  // Only the node knows the slots for mail, and for chats that may interrupt.
  return Boolean(mail || interrupting) || load + weight <= capacity;
}

/** Takes a pending chat back. @param {DeskChat} chat */
export async function resumeChat(chat) {
  if (!hasRoom(chat)) throw new ApiError({ code: "aborted", message: t("noRoom") });

  await perform({ resumeChat: { chatId: chat.id } });
  refreshDirectory();
}

/** Takes a chat that nobody holds. @param {DeskChat} chat */
export async function takeChat(chat) {
  prepareReply(chat.id);
  await perform({ takeChat: { chatId: chat.id } });
}

/** @param {string | undefined} chatId */
const findOffer = (chatId) => offers.value.find(({ chat }) => chat.chatId === chatId);

/** @param {DeskOffer | undefined} offer */
function removeOffer(offer) {
  offer?.notification?.close();
  offers.value = offers.value.filter((other) => other !== offer);
}

/** @param {Api.AgentAction} action */
export function perform(action) {
  return sendCommand((requestId) =>
    call("AgentService/PerformAction", { ...getSession(), message: { requestId, ...action } }),
  );
}

/**
 * Performs an action that may take a chat off the desk.
 * @param {DeskChat} chat
 * @param {Api.AgentAction} action
 */
export function leaveChat(chat, action) {
  // Only a pending chat takes further replies. A dismissal has chosen before its delay.
  if (!action.setPending && !action.dismissChat) chooseAudience(chat.id, "note");
  return releaseChat(chat, () => perform(action));
}

/** Runs a call that takes a chat off the desk. @param {DeskChat} chat @param {() => unknown} run */
export async function releaseChat(chat, run) {
  // A failed delivery takes a choice back at once, so that the desk sees no change of phase.
  if (chat.leaving && !chat.state.value.deliveryFailure) return;
  const wasPending = chat.isOwnPause;
  chat.leaving = true;
  try {
    // A goodbye must arrive before the chat ends.
    await chat.conversation.flush();
    await run();
    // A parked chat may keep its phase, and take another choice.
    if (!chat.isHeld) chat.leaving = false;
    // The session's stream reports only the chats that the agent holds.
    if (wasPending) await refreshDirectory();
  } catch (error) {
    chat.leaving = false;
    throw error;
  }
}

/** @param {Api.Presence} presence */
export function setPresence(presence, overtime = false) {
  return perform({ setPresence: { presence, overtime } });
}

/** Sends an answer once, even after a double click. @param {DeskOffer} offer */
async function answerOffer(offer, /** @type {Api.AgentAction} */ answer) {
  if (isAnswered(offer)) return;
  answered.add(offer);
  try {
    await perform(answer);
  } catch (error) {
    answered.delete(offer);
    throw error;
  }
}

/** Accepts an offer, and opens its chat unless the agent `stays`. @param {DeskOffer} offer */
export async function acceptOffer(offer, { stays = false } = {}) {
  const { chat, assignment } = offer;
  const id = getConversationId(chat);
  // Selects first, so that the next keystrokes cannot reach another visitor.
  if (!stays) selectedId.value = id;
  if (chat.purpose === "ASSIST_PURPOSE_CONSULT") chooseAudience(id, "note");
  else prepareReply(id);

  try {
    await answerOffer(offer, { acceptOffer: { chatId: chat.chatId, assignment } });
  } catch (error) {
    // Otherwise the chat would open by itself if it came to this agent later.
    if (selectedId.value === id && !findChat(id)) selectedId.value = "";
    throw error;
  }
}

/** @param {DeskOffer} offer @param {string} [reason] */
export function declineOffer(offer, reason) {
  const { chat, assignment } = offer;
  return answerOffer(offer, { declineOffer: { chatId: chat.chatId, assignment, reason } });
}
