// The visitor's chat, and the messages to and from the loader on the website.
import { computed, effect, signal } from "@preact/signals";
import { ApiError, call, retry, watch } from "../shared/api.js";
import { Conversation } from "../shared/conversation.js";
import { playChime } from "../shared/elements.js";
import { parseTimestamp, toDuration } from "../shared/time.js";
import { formatDuration, loadWords } from "../shared/words.js";
import { askSite, context, forgetVisitor, open, postToSite, visitorToken } from "./site.js";

export { open, postToSite };

/** @type {import("../shared/words.js").Translate<typeof import("../words/embed/en.js").default>} */
export const t = await loadWords("embed");
export const RECONNECT_TIMEOUT_MS = 300_000;

export const panel = signal(/** @type {Api.GetWidgetResponse | null} */ (null));
export const outlook = signal(/** @type {Api.EstimateWaitResponse} */ ({}));
export const files = signal(/** @type {Api.GetFileOptionsResponse} */ ({}));
export const chat = signal(/** @type {Api.VisitorChat} */ ({}));
export const conversation = signal(/** @type {Conversation | null} */ (null));
export const view = signal(
  /** @type {"chat" | "menu" | "leaveMessage" | "callBack" | "email"} */ ("chat"),
);
/** Messages that wait for the chat to start. */
export const firstTexts = signal(/** @type {string[]} */ ([]));
export const draft = signal("");
export const notice = signal("");
export const sound = signal(true);
const stream = signal(/** @type {ReturnType<typeof watch> | null} */ (null));
const retrying = signal(false);
const visible = signal(!document.hidden);

export const ended = computed(() => /WRAP_UP|CLOSED/.test(chat.value.phase ?? ""));
export const offline = computed(() => retrying.value || stream.value?.state.value === "broken");

let clockOffset = 0;

export const readClock = () => Date.now() + clockOffset;
/** @param {{ author?: Api.Author }} entry */
export const isMine = ({ author }) => author?.role === "AUTHOR_ROLE_VISITOR";
/** @param {Api.VisitorChat} [chat] */
export const isRunning = (chat) => !!chat?.phase && chat.phase !== "CHAT_PHASE_CLOSED";

export function findQueue() {
  const queues = panel.value?.queues ?? [];
  return queues.find(({ queueId }) => queueId === context.queue) ?? queues[0];
}

/** Explains a failed call to the visitor. @param {unknown} error */
export function report(error) {
  const { code, retryMs } = ApiError.from(error);
  const key =
    code === "resource_exhausted"
      ? "limited"
      : code === "unauthenticated"
        ? "unverified"
        : "failed";
  notice.value = t(key, { duration: formatDuration(retryMs) });
}

/** Retries a call unless a limit rejects it. @type {typeof call} */
function callPatiently(method, request) {
  return retry(
    () => call(method, request),
    (error) => {
      if (error.reason === "LIMIT_EXCEEDED") throw error;
      retrying.value = true;
    },
  ).finally(() => (retrying.value = false));
}

function describeChat() {
  return {
    queueId: findQueue()?.queueId,
    languages: [...navigator.languages],
    timeZone: Intl.DateTimeFormat().resolvedOptions().timeZone,
    pageUrl: context.pageUrl,
    reconnectTimeout: toDuration(RECONNECT_TIMEOUT_MS),
  };
}

/** Shows and streams another chat, or none. @param {Api.VisitorChat} [next] */
function follow(next = {}) {
  const { chatId } = next;
  if (chatId === chat.value.chatId) return;
  stream.value?.close();
  chat.value = next;
  conversation.value = null;
  if (!chatId) return;
  const store = new Conversation(chatId, () => stream.value?.reconnect());
  conversation.value = store;
  retry(() => call("FileService/GetFileOptions", {})).then(
    (found) => (files.value = found),
    () => {},
  );
  stream.value = watch(
    "ConversationService/WatchConversation",
    () => ({ chatId, afterNumber: store.messages.last }),
    (update) => {
      const news = store.messages.last && update.messages?.entries?.some((entry) => !isMine(entry));
      if (news && sound.value && !document.hasFocus()) playChime();
      store.apply(update);
      chat.value = update.chat ?? chat.value;
    },
    {
      onEnd(error) {
        if (!error) return;
        const unsent = store.unsent.value.map(({ message }) => message.text);
        draft.value = [...unsent, draft.value].join("\n").trim();
        follow();
        notice.value = t("lost");
      },
    },
  );
}

/** Gets a fresh identity from the website, and the chat that belongs to it. */
async function identify() {
  await askSite("context");
  const known = chat.value.chatId;
  const found = await callPatiently("PageService/GetWidget", {});
  clockOffset = parseTimestamp(found.clusterTime) - Date.now();
  // The answer is outdated if a chat has started meanwhile.
  if (known === chat.value.chatId) follow(found.chat);
  panel.value = found;
}

/** Loads the chat, or else the outlook for a new one. */
export async function refresh() {
  await identify();
  if (chat.value.chatId) return;
  outlook.value = await callPatiently("VisitorService/EstimateWait", { chat: describeChat() });
}

/** @param {string} text */
async function startChat(text) {
  try {
    await identify();
    const topic = new Blob([text]).size <= 4096 ? text : "";
    const request = { ...describeChat(), requestId: crypto.randomUUID(), topic };
    const started = await callPatiently("VisitorService/StartChat", request);
    follow(started.chat);
    // A chat that another tab started lacks the topic.
    const rest = firstTexts.value.slice(topic && !started.resumed ? 1 : 0);
    for (const text of rest) conversation.value?.send({ text });
  } catch (error) {
    draft.value = [...firstTexts.value, draft.value].join("\n").trim();
    report(error);
  }
  firstTexts.value = [];
}

/** Sends the field's text. Starts a chat if none is running. */
export async function sendDraft() {
  const text = draft.value.trim();
  notice.value = new Blob([text]).size > 16_384 ? t("tooLong") : "";
  if (!text || notice.value) return;
  draft.value = "";
  if (isRunning(chat.value)) return conversation.value?.send({ text });
  firstTexts.value = [...firstTexts.value, text];
  if (firstTexts.value.length > 1) return;
  await askSite("lock");
  await startChat(text);
  postToSite({ type: "unlock" });
}

/**
 * @template {"LeaveChat" | "LeaveMessage" | "RateChat"} M
 * @param {M} method
 * @param {Api.Calls[`VisitorService/${M}`]["request"]} [fields]
 */
export async function changeChat(method, fields) {
  const request = { ...fields, requestId: crypto.randomUUID(), chatId: chat.value.chatId };
  const response = await callPatiently(`VisitorService/${method}`, request);
  // The stream of a closed chat has ended, so it cannot report the rating.
  if (ended.value) chat.value = { ...chat.value, rating: response.chat?.rating };
}

export const forgetChat = forgetVisitor;

visitorToken.subscribe(() => panel.peek() && refresh().catch(report));
addEventListener("visibilitychange", () => (visible.value = !document.hidden));
addEventListener("online", () => stream.value?.reconnect());
setInterval(
  () => open.value && !chat.value.chatId && !offline.value && refresh().catch(report),
  30_000,
);

effect(() => {
  const store = conversation.value;
  const read = store?.activity.value.visitorReadNumber ?? 0;
  const unread = store?.messages.entries.value.filter(
    (entry) => Number(entry.number) > read && (entry.text || entry.attachment) && !isMine(entry),
  ).length;
  if (unread && open.value && visible.value && view.value === "chat") store?.markRead();
  if (panel.value) postToSite({ type: "status", unread, used: !!chat.value.chatId });
});
