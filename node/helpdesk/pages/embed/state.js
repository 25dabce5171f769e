// The visitor's thread of chats, and the calls that load and change it.
import { batch, computed, effect, signal } from "@preact/signals";
import {
  API,
  ApiError,
  call,
  createId,
  nodes,
  restores,
  retry,
  service,
  watch,
} from "../shared/api.js";
import { Conversation } from "../shared/conversation.js";
import { playChime } from "../shared/elements.js";
import { parseTimestamp, toDuration } from "../shared/time.js";
import { findLanguage, formatDuration, listLanguages } from "../shared/words.js";
import {
  askSite,
  chatToken,
  context,
  findPageUrl,
  invitation,
  memory,
  open,
  readPerson,
  siteLanguage,
  adoptChatToken,
  wakeUps,
} from "./site.js";
import { panel, publicPanel, t } from "./words.js";

/** The visitor counts as absent after this time without a stream. */
const RECONNECT_TIMEOUT_MS = 30_000;
const REFRESH_MS = 30_000;
/** A panel without a chat reads its outlook once more after this time, to learn of an outage. */
const SECOND_LOOK_MS = 10_000;
/** The thread shows this many chats at first, and this many more on demand. */
const CHATS_PER_PAGE = 3;

/** @param {{ author?: Api.Author }} entry */
export const isMine = ({ author }) => author?.role === "AUTHOR_ROLE_VISITOR";
/** @param {Api.VisitorChat} [chat] */
export const isRunning = (chat) => !!chat?.phase && chat.phase !== "CHAT_PHASE_CLOSED";

export class ThreadChat {
  /** The last number that this page has shown to the visitor. */
  readNumber = signal(0);
  isStreamed = signal(false);
  isRequested = false;

  /** @param {Api.VisitorChat} info */
  constructor(info) {
    this.id = info.chatId ?? "";
    this.info = signal(info);
    this.store = new Conversation(this.id, () => stream.value?.reconnect());
    this.store.findPageUrl = findPageUrl;
  }

  /** Forgets the entries and read marks of a replaced cluster. */
  reset() {
    this.store.reset();
    this.readNumber.value = 0;
    this.isStreamed.value = this.isRequested = false;
  }

  get unread() {
    if (!this.isStreamed.value) return this.readNumber.value ? 0 : (this.info.value.unread ?? 0);

    const { activity, messages } = this.store;
    const read = Math.max(this.readNumber.value, activity.value.visitorReadNumber ?? 0);
    return messages.entries.value.filter(
      (entry) => Number(entry.number) > read && (entry.text || entry.attachment) && !isMine(entry),
    ).length;
  }
}

/** The chats, oldest first. */
export const thread = signal(/** @type {ThreadChat[]} */ ([]));
export const current = computed(() => thread.value.at(-1));
export const chat = computed(() => current.value?.info.value ?? {});
export const outlook = signal(/** @type {Api.EstimateWaitResponse} */ ({}));
export const fileOptions = signal(/** @type {Api.GetFileOptionsResponse} */ ({}));
/** The language that the visitor chose; empty = none. */
export const chosenLanguage = signal(memory.language ?? "");
export const view = signal(
  /** @type {"chat" | "menu" | "callBack" | "byEmail" | "email" | "language"} */ ("chat"),
);
export const notice = signal("");
export const sound = signal(true);
const stream = signal(/** @type {ReturnType<typeof watch> | null} */ (null));
const retrying = signal(false);
const visible = signal(!document.hidden);
const shownCount = signal(CHATS_PER_PAGE);
const ticks = signal(0);

/** @param {Api.ChatPhase[]} phases */
const isInPhase = (...phases) => phases.some((phase) => phase === chat.value.phase);
export const ended = computed(() => isInPhase("CHAT_PHASE_WRAP_UP", "CHAT_PHASE_CLOSED"));
export const isInLine = computed(() =>
  isInPhase("CHAT_PHASE_WAITING", "CHAT_PHASE_OFFERED", "CHAT_PHASE_DEFERRED"),
);
export const isTeamAway = computed(() => {
  const { availability } = outlook.value;
  return availability === "AVAILABILITY_CLOSED" || availability === "AVAILABILITY_UNSTAFFED";
});
export const isBlocked = computed(() => !!outlook.value.blocked && !isRunning(chat.value));
/** True if the waiting chat cannot be answered before somebody starts work. */
export const waitsForTeam = computed(() => {
  const { phase, queueClosed, opensAt } = chat.value;
  if (phase === "CHAT_PHASE_DEFERRED") return true;
  return phase === "CHAT_PHASE_WAITING" && !!(queueClosed || opensAt || isTeamAway.value);
});
export const offline = computed(() => retrying.value || stream.value?.state.value === "broken");
/** True if the team cannot be reached, unless the browser knows that it has no network. */
export const isOutage = computed(
  () =>
    service.value === "down" || (service.value === "silent" && offline.value && navigator.onLine),
);
export const unread = computed(() => thread.value.reduce((sum, item) => sum + item.unread, 0));
/** @type {import("@preact/signals").ReadonlySignal<Api.ContactDetails>} */
export const details = computed(
  () => (isRunning(chat.value) ? chat.value : panel.value)?.contactDetails ?? {},
);
/** The previous page's chat, while an outage keeps the thread from loading. It takes no messages. */
const recalled = signal(/** @type {ThreadChat[]} */ ([]));
export const shownChats = computed(() =>
  panel.value ? thread.value.slice(-shownCount.value) : recalled.value,
);

let clockOffset = 0;
/** The visitor whom the thread was loaded for. @type {string | undefined} */
let identified;
/** @type {ThreadChat | undefined} */
let streamed;
/** The open chat that this tab has shown. A sign-in adopts it. */
export let shownChatId = memory.chatId;

/** Returns the cluster's time. A view that calls it is redrawn as time passes. */
export function readClock() {
  ticks.value;
  return Date.now() + clockOffset;
}

const nameQueue = () => invitation.value?.queue ?? context.queue;

export function findQueue() {
  const queues = panel.value?.queues ?? [];
  return queues.find(({ queueId }) => queueId === nameQueue()) ?? queues[0];
}

/** Returns the queue of the open chat, which a topic may have changed, or else of the next one. */
export function findChatQueue() {
  const own = isRunning(chat.value) && chat.value.queueId;
  return panel.value?.queues?.find(({ queueId }) => queueId === own) ?? findQueue();
}

const nameChatQueue = () => findChatQueue()?.queueId ?? nameQueue();

/** Explains a failed call in the visitor's language. @param {unknown} error */
export function explain(error) {
  const { code, reason, field, limit, retryMs } = ApiError.from(error);
  if (reason === "VISITOR_BLOCKED") return t("blocked");
  if (limit === "attachments") return t("tooManyFiles");
  if (reason === "FILES_UNAVAILABLE") return t("filesUnavailable");
  if (code === "resource_exhausted") return t("limited", { duration: formatDuration(retryMs) });
  if (field === "call_back_at") return t("badTime");
  if (chatToken && (code === "unauthenticated" || code === "permission_denied")) return t("lost");
  return t(code === "unauthenticated" ? "unverified" : "failed");
}

/** @param {unknown} error */
export function report(error) {
  notice.value = explain(error);
}

/** Retries a call unless a limit rejects it. @type {typeof call} */
export function callPatiently(method, request) {
  return retry(
    () => call(method, request),
    (error) => {
      if (error.retryMs > REFRESH_MS) throw error;
      retrying.value = true;
    },
  ).finally(() => (retrying.value = false));
}

/** Returns the origin of a new chat's first language. @returns {Api.LanguageSource} */
function findLanguageSource(first = "") {
  if (chosenLanguage.value) return "LANGUAGE_SOURCE_VISITOR";
  const site = findLanguage(siteLanguage.value.replace("_", "-"));
  return site && site === findLanguage(first)
    ? "LANGUAGE_SOURCE_WEBSITE"
    : "LANGUAGE_SOURCE_BROWSER";
}

/** Returns the fields of a new chat. */
export function describeChat() {
  const chosen = chosenLanguage.value;
  const option = outlook.value.languageOptions?.find(({ language }) => language === chosen);
  const spoken = listLanguages([siteLanguage.value]);
  const languages = [...new Set([chosen, invitation.value?.language ?? "", ...spoken])].filter(
    Boolean,
  );
  return {
    queueId: findQueue()?.queueId ?? nameQueue(),
    languages,
    languageSource: findLanguageSource(languages[0]),
    languageChosen: !!option && !option.availableNow,
    timeZone: Intl.DateTimeFormat().resolvedOptions().timeZone,
    pageUrl: context.pageUrl,
    invitationToken: invitation.value?.token,
    reconnectTimeout: toDuration(RECONNECT_TIMEOUT_MS),
  };
}

/** Streams the newest chat while it is open. */
function follow() {
  const item = current.value;
  if (item === streamed && stream.value?.state.value !== "ended") return;
  stream.value?.close();
  streamed = undefined;
  if (!item || !isRunning(item.info.value)) return;

  const { store, info } = item;
  streamed = item;
  stream.value = watch(
    "ConversationService/WatchConversation",
    () => ({ chatId: item.id, afterNumber: store.messages.last }),
    (update) => {
      const news =
        store.messages.last &&
        update.messages?.entries?.some((entry) => !isMine(entry) && !entry.translatedNumber);
      if (news && sound.value && !document.hasFocus()) playChime();
      batch(() => {
        store.apply(update);
        info.value = update.chat ?? info.value;
        item.isStreamed.value = true;
      });
    },
    // The token may have expired, or the chat may be gone. The delay prevents a tight loop.
    { onEnd: (error) => error && setTimeout(() => refresh().catch(report), 1000) },
  );
}

/** Returns the thread's record of a chat, with news unless a stream brings them. @param {Api.VisitorChat} info */
function updateChat(info) {
  const known = thread.value.find(({ id }) => id === info.chatId);
  if (!known) return new ThreadChat(info);

  if (known !== streamed || !isRunning(info)) known.info.value = info;
  return known;
}

/** @param {Api.VisitorChat} info */
export function addChat(info) {
  const added = updateChat(info);
  thread.value = [...thread.value.filter((item) => item !== added), added];
  follow();
}

/** Returns true if the thread has loaded, and nobody has signed in since. */
export const isIdentified = () => identified === readPerson();

/** Loads the thread that belongs to the website's visitor. */
export async function identify() {
  const person = readPerson();
  const newest = current.value;
  const request = { openChatId: shownChatId, queueId: nameQueue() };
  const found = await callPatiently("PageService/GetWidget", request);
  clockOffset = parseTimestamp(found.clusterTime) - Date.now();
  identified = person;
  // The answer is outdated if a chat has started meanwhile.
  if (newest !== current.value) return;

  const chats = [found.chat ?? [], found.earlierChats ?? []].flat().reverse();
  batch(() => {
    const listed = chats.map(updateChat);
    // A chat's token lists that chat alone.
    const kept = chatToken ? thread.value.filter((item) => !listed.includes(item)) : [];
    for (const { id } of listed) adoptChatToken(id);
    thread.value = [...kept, ...listed];
    panel.value = found;
    if (notice.value === t("unverified")) notice.value = "";
  });
  follow();
}

export async function loadOutlook() {
  if (panel.value && !findQueue()) return;
  const queueId = nameChatQueue();
  const request = { chat: { ...describeChat(), queueId } };
  const found = await callPatiently("VisitorService/EstimateWait", request);
  // A later call is under way if the chat has moved meanwhile.
  if (!isRunning(chat.value) || !queueId || queueId === nameChatQueue()) outlook.value = found;
}

/** Shows the chat as the previous page left it. A node needs no leader for entries that it has. */
async function recallChat() {
  const { chatId, lastNumber = 0 } = memory;
  if (!chatId) return;

  // The node may have missed the very last entries.
  for (let last = lastNumber; last > Math.max(0, lastNumber - 3) && !panel.value; last--) {
    const request = { chatId, beforeNumber: last + 1 };
    const page = await call("ConversationService/ListMessages", request).catch(() => {});
    if (!page) continue;

    const item = Object.assign(new ThreadChat({ chatId }), { isRequested: true });
    item.store.messages.merge(page.entries);
    recalled.value = [item];
    return;
  }
}

/** Loads the settings as a stranger would. Only the list of a visitor's chats needs a leader. */
async function loadPublicPanel() {
  const response = await fetch(`${API}/livechat.v1.PageService/GetWidget`, {
    method: "POST",
    headers: { "content-type": "application/json" },
    body: "{}",
    credentials: "omit",
  });
  if (response.ok) publicPanel.value = await response.json();
}

/** Loads the data that only an open panel shows. */
function loadPanelExtras() {
  if (!fileOptions.value.maxAttachmentBytes) {
    callPatiently("FileService/GetFileOptions", {}).then(
      (found) => (fileOptions.value = found),
      () => {},
    );
  }
  return loadOutlook();
}

/** Loads the thread, and in the same trip the outlook for a visitor who looks at it. */
export async function refresh() {
  await askSite("context");
  // The website may name a queue that the widget lacks. The second attempt knows the queues.
  const isLoaded =
    open.value &&
    loadPanelExtras().then(
      () => true,
      () => false,
    );
  await identify();
  if (open.value && !(await isLoaded)) await loadPanelExtras();
}

/**
 * @template {"LeaveChat" | "RateChat" | "SetContactDetails" | "RequestCallBack" | "ChooseLanguage"
 *   | "SendVerificationCode" | "VerifyEmail"} M
 * @param {M} method
 * @param {Api.Calls[`VisitorService/${M}`]["request"]} [fields]
 */
export async function changeChat(method, fields) {
  const item = current.value;
  const before = item?.info.value;
  const request = { ...fields, requestId: createId(), chatId: item?.id };
  const response = await callPatiently(`VisitorService/${method}`, request);
  // An update of the stream may be newer than the response.
  if (item && item.info.value === before && "chat" in response)
    item.info.value = response.chat ?? item.info.value;
}

/** Returns the action that extends the thread into the past, if there is more. */
export function findOlder() {
  const partial = shownChats.value.findLast(({ store }) => store.messages.first > 1);
  if (partial) return () => partial.store.loadOlder().catch(report);
  if (thread.value.length > shownCount.value) return () => (shownCount.value += CHATS_PER_PAGE);
}

addEventListener("visibilitychange", () => {
  visible.value = !document.hidden;
  if (visible.value && panel.value) refresh().catch(report);
});
addEventListener("online", () => stream.value?.reconnect());
setInterval(() => ticks.value++, 10_000);
setInterval(() => {
  // Another device, an email or the team may start a chat, and the team comes and goes.
  const isWatched = open.value && visible.value && !offline.value;
  if (isWatched && (ended.value || isInLine.value || !current.value)) refresh().catch(report);
}, REFRESH_MS);

// The team may have closed the chat to block its visitor.
const isClosed = computed(() => chat.value.phase === "CHAT_PHASE_CLOSED");
isClosed.subscribe((closed) => closed && open.peek() && loadOutlook().catch(() => {}));

// The outlook follows a chat that changes its queue, and returns to the page's queue afterwards.
const movedTo = computed(() => findChatQueue() !== findQueue() && findChatQueue()?.queueId);
// A subscriber also runs at once, when `refresh` is about to load the first outlook.
movedTo.subscribe(() => open.peek() && panel.peek() && loadOutlook().catch(() => {}));

restores.subscribe((count) => {
  if (!count) return;
  stream.value?.close();
  batch(() => thread.value.forEach((item) => item.reset()));
  follow();
  refresh().catch(report);
});

service.subscribe((state) => {
  if (state === "up" || state === "silent" || panel.peek()) return;
  if (!publicPanel.peek()) loadPublicPanel().catch(() => {});
  if (!recalled.peek().length) recallChat();
});

// A node needs a moment to notice that the others are gone. A page that knows them asks them all.
effect(() => {
  if (nodes || !open.value || current.value) return;
  const timer = setTimeout(() => loadOutlook().catch(() => {}), SECOND_LOOK_MS);
  return () => clearTimeout(timer);
});

// The outlook from before an outage is out of date.
effect(() =>
  isOutage.value ? () => void (open.peek() && loadOutlook().catch(() => {})) : undefined,
);

wakeUps.subscribe((count) => count && refresh().catch(report));

// Loads the chats that the visitor looks at, and marks them as read.
effect(() => {
  if (!open.value) return;
  if (isRunning(chat.value)) shownChatId = chat.value.chatId;

  const oldestUnread = thread.value.findIndex((item) => item.unread);
  if (oldestUnread >= 0)
    shownCount.value = Math.max(shownCount.peek(), thread.value.length - oldestUnread);

  for (const item of shownChats.value) {
    const { store } = item;
    const hasStream = item === current.value && isRunning(item.info.value);
    const isWhole = store.messages.entries.value.at(-1)?.kind === "ENTRY_KIND_CLOSED";
    if (!hasStream && !isWhole && !item.isRequested) {
      item.isRequested = true;
      store.loadNewest().catch(report);
    }

    if (item.unread && store.messages.last && visible.value && view.value === "chat") {
      item.readNumber.value = store.messages.last;
      store.markRead();
    }
  }
});
