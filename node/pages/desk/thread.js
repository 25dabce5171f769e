// The messages, notes and events of a chat in one order, below the customer's earlier chats.
import { h } from "preact";
import { useLayoutEffect } from "preact/hooks";
import { call } from "../shared/api.js";
import { FilePreview } from "../shared/composer.js";
import { renderContent, renderDate, stripDirection } from "../shared/content.js";
import { Conversation } from "../shared/conversation.js";
import { tags } from "../shared/elements.js";
import { parseTimestamp } from "../shared/time.js";
import { formatTime } from "../shared/words.js";
import { isVisible } from "./alerts.js";
import { isFromVisitor, isMe, messenger } from "./chats.js";
import { now } from "./clock.js";
import { CROSS, openForm, renderButton, renderIconButton } from "./controls.js";
import {
  describeProof,
  isFromOther,
  nameSender,
  renderEnvelope,
  renderFailedCopies,
} from "./email.js";
import { attempt, checkSignIn, describeError } from "./state.js";
import { formatDate, joinParts, t, translateName } from "./text.js";

/** @import { Unsent } from "../shared/conversation.js" */
/** @import { DeskChat } from "./chats.js" */

const { bdi, div, p, span } = tags;

/** The deliveries that need the agent's attention. @type {Record<string, string>} */
const DELIVERY_TONES = {
  ANSWER_DELIVERY_FAILED: "now",
  ANSWER_DELIVERY_UNDELIVERED: "now",
  ANSWER_DELIVERY_NO_ADDRESS: "soon",
  ANSWER_DELIVERY_MAILED_TO_FORMER_ADDRESS: "soon",
};

/** Places each note after the public entry that it follows. @param {Conversation} conversation */
function mergeLists({ messages, notes }) {
  return [
    ...messages.entries.value.map((entry) => ({ entry, internal: false, at: entry.number ?? 0 })),
    ...notes.entries.value.map((entry) => ({ entry, internal: true, at: entry.afterNumber ?? 0 })),
  ].sort((first, second) => first.at - second.at);
}

/** Removes the role from an audit name. */
export const nameActor = (actor = "") => actor.replace(/^\w+:/, "");

/** @param {{ name: string }} visitor @param {Api.Author} [author] */
export function nameAuthor(visitor, { role, name, id } = {}) {
  if (role === "AUTHOR_ROLE_VISITOR") return visitor.name;

  const shown = stripDirection(name ?? nameActor(id));
  return role === "AUTHOR_ROLE_BOT" ? t("botName", { name: shown }) : shown;
}

/** Lists the buttons that a bot offered. @param {Api.ConversationEntry} entry */
export function renderChoices({ choices }) {
  const texts = choices?.map(({ text }) => text).join(" | ");
  return texts && p({ class: "byline" }, t("botChoices", { choices: texts }));
}

/** Shows the reaction of a messenger's visitor below its message. @param {string} [emoji] */
export function renderReaction(emoji) {
  if (!emoji) return;
  return p({ class: "byline" }, emoji === "deleted" ? t("deletedInApp") : t("reacted", { emoji }));
}

/** Says whether the last answer reached the visitor. @param {Api.AnswerDelivery} [delivery] */
export function describeDelivery(delivery = "ANSWER_DELIVERY_UNSPECIFIED") {
  const text = translateName(delivery);
  return text && span({ class: DELIVERY_TONES[delivery] ?? "soft" }, text);
}

/** @param {DeskChat} chat @param {string} chatId @param {Api.TranscriptLine} line */
function renderBubble(chat, chatId, { entry = {}, internal = false }) {
  const reader = entry.attachment && new Conversation(chatId, () => {}, chat.feed.getReader);
  const fileUrl = reader?.locateAttachment({ number: entry.number, internal });
  const onError = (/** @type {unknown} */ error) => attempt(() => Promise.reject(error));
  const sentLabel = isFromVisitor(entry) ? "" : t("visitorGot");
  const shown = messenger.value?.splitPlaceholder(entry);
  const content = renderContent(shown?.entry ?? entry, { t, fileUrl, onError, sentLabel });
  return div({ class: "bubble" }, shown?.notice, content);
}

/** @param {DeskChat} chat @param {Api.TranscriptLine} line */
function renderRemoveButton(chat, { entry = {}, internal }) {
  const { removeAnyMessage, removeOwnMessages } = chat.permissions;
  const mayRemove = removeAnyMessage || (removeOwnMessages && isMe(entry.author));
  if (entry.removed || !mayRemove) return;

  return renderIconButton(CROSS, t("remove"), () =>
    openForm(t("removeQuestion"), {
      fields: p(
        { dir: "auto", class: "clipped" },
        stripDirection(entry.text ?? entry.attachment?.name),
      ),
      action: t("remove"),
      submit: () => chat.conversation.remove(entry.number ?? 0, internal),
    }),
  );
}

/** @param {DeskChat} chat @param {string} chatId @param {Api.TranscriptLine} line */
function renderLine(chat, chatId, line) {
  const { entry = {}, internal } = line;
  const { kind, number = 0 } = entry;
  const key = internal ? -number : number;
  const isOther = isFromOther(entry, chat.details);
  const name = isOther ? nameSender(entry) : nameAuthor(chat, entry.author);
  const time = formatTime(parseTimestamp(entry.createdAt));
  if (!kind || kind === "ENTRY_KIND_UNSPECIFIED" || kind === "ENTRY_KIND_REMOVAL") return;
  if (kind === "ENTRY_KIND_TRANSLATION") return;
  if (kind !== "ENTRY_KIND_MESSAGE") {
    return p({ key, class: "event" }, joinParts(time, t(kind, { name })));
  }

  const isCurrent = chatId === chat.id;
  const side = internal ? "internal" : isFromVisitor(entry) ? "visitor" : "staff";
  const { visitorReadNumber = 0, channel, failedCopies } = chat.conversation.activity.value;
  const live = isCurrent ? channel?.reactions?.find((to) => to.number === key) : undefined;
  const isAnswer = isCurrent && side === "staff";
  const isRead = isAnswer && !chat.channel && number <= visitorReadNumber;
  const progress =
    isAnswer &&
    chat.channel &&
    !entry.removed &&
    messenger.value?.renderProgress(number, chat.conversation.activity.value);
  // A removed email no longer names its sender, who may not have been the customer.
  const isAnonymous = entry.removed && entry.byEmail;
  const proof = isAnonymous ? "" : describeProof(entry);
  const marks = [time, proof, internal && t("note"), isRead && t("read")];
  return div(
    { key, class: `message ${side} ${entry.removed ? "hollow" : ""} ${isOther ? "other" : ""}` },
    renderEnvelope(entry, chat.details),
    renderBubble(chat, chatId, line),
    renderChoices(entry),
    renderReaction(live?.text ?? line.reaction),
    renderFailedCopies(line, isCurrent ? failedCopies : []),
    div(
      { class: "byline" },
      span(
        {},
        !isAnonymous && [bdi({}, name), " · "],
        joinParts(...marks, ...(messenger.value?.listMarks(entry) ?? [])),
        progress && [" · ", progress],
      ),
      isCurrent && renderRemoveButton(chat, line),
    ),
  );
}

/** Shows the invitation that the visitor answered with their first message. @param {string} [text] */
export function renderInvitation(text) {
  if (!text) return;
  return div(
    { class: "message staff" },
    div({ class: "bubble" }, renderContent({ text }, { t })),
    div({ class: "byline" }, t("invitation")),
  );
}

/** Renders lines, with a date above each day. @param {Api.TranscriptLine[]} lines */
function renderLines(/** @type {DeskChat} */ chat, /** @type {string} */ chatId, lines) {
  const times = lines.map(({ entry }) => parseTimestamp(entry?.createdAt));
  return lines.flatMap((line, index) => [
    renderDate(times[index], times[index - 1] ?? 0, now.peek()),
    renderLine(chat, chatId, line),
  ]);
}

/** @param {DeskChat} chat @param {Unsent} unsent */
function renderUnsent({ conversation, draft, mayWriteNotes, state: info }, unsent) {
  const { message, file, internal, state, error } = unsent;
  const resend = { label: t("tryAgain"), run: () => conversation.resend(unsent) };
  const discard = { label: t("remove"), run: () => conversation.discard(unsent) };
  const refusal = file && error && draft.explainRefusal(file.name, error.reason);
  const cause =
    refusal ||
    (error && (messenger.value?.explainRefusal(error) || describeError(error) || error.message));
  const failure = [
    span({ class: "now" }, t("notSent", { message: cause ?? "" })),
    mayWriteNotes && renderButton(resend, "quiet"),
    renderButton(discard, "quiet"),
  ];
  const delay = info.value.translatedLanguage && !internal ? "translating" : "waitingForNetwork";
  const progress = t(state === "delayed" ? delay : "sending");
  return div(
    { class: `message hollow ${internal ? "internal" : "staff"}` },
    div({ class: "bubble" }, file && h(FilePreview, { file }), renderContent(message, { t })),
    div({ class: "byline", role: "status" }, state === "failed" ? failure : progress),
  );
}

/** @param {Api.StaffMember} staff @param {string} chatId */
export async function readTranscript(staff, chatId) {
  const request = { chatId, staff, pageToken: "" };
  const pages = [];
  do {
    const page = await call("FileService/GetTranscript", request);
    pages.push(page);
    request.pageToken = page.nextPageToken ?? "";
  } while (request.pageToken);
  return pages;
}

/** Loads an earlier chat and those after it, so that the thread has no hole. */
async function loadEarlierChats(
  /** @type {DeskChat} */ chat,
  /** @type {Api.EarlierChat} */ oldest,
) {
  for (const { chatId = "" } of chat.context.value.earlierChats ?? []) {
    if (!chat.earlierLines.value[chatId]) {
      const pages = await readTranscript(chat.feed.getReader(), chatId);
      const lines = pages.flatMap((page) => page.lines ?? []);
      chat.earlierLines.value = { ...chat.earlierLines.value, [chatId]: lines };
    }
    if (chatId === oldest.chatId) return;
  }
}

/** Loads an earlier chat and scrolls to it. @param {DeskChat} chat @param {Api.EarlierChat} earlier */
export async function revealEarlierChat(chat, earlier) {
  await loadEarlierChats(chat, earlier);
  requestAnimationFrame(() => document.getElementById(`chat-${earlier.chatId}`)?.scrollIntoView());
}

/** Renders the earlier chats that are loaded, and a button for the next. @param {DeskChat} chat */
function renderEarlierChats(chat) {
  const all = chat.context.value.earlierChats ?? [];
  const loaded = chat.earlierLines.value;
  const shown = all
    .toReversed()
    .flatMap(({ chatId = "", answerDelivery }) =>
      loaded[chatId]
        ? div(
            { key: chatId, id: `chat-${chatId}`, class: "earlier" },
            renderLines(chat, chatId, loaded[chatId]),
            p({ class: "byline delivery" }, describeDelivery(answerDelivery)),
          )
        : [],
    );

  const next = all.find(({ chatId = "" }) => !loaded[chatId]);
  const more = next && {
    label: t("showEarlier", { date: formatDate(parseTimestamp(next.arrivedAt)) }),
    run: () => loadEarlierChats(chat, next),
  };
  return [more && !chat.gone.value && renderButton(more, "quiet older"), shown];
}

/** @param {Conversation} conversation */
function renderOlderButton(conversation) {
  const { messages, notes } = conversation;
  const partial = [messages, notes].filter((list) => list.first > 1);
  const run = () => Promise.all(partial.map((list) => conversation.loadOlder(list === notes)));
  return partial.length > 0 && renderButton({ label: t("showOlder"), run }, "quiet older");
}

/** Returns the earlier chat that this one continues. @param {DeskChat} chat */
function findContinued({ context, state }) {
  const newest = context.value.earlierChats?.[0];
  return newest?.chatId === state.value.previousChatId ? newest : undefined;
}

/** @param {{ chat: DeskChat }} props */
export function Thread({ chat }) {
  const { conversation } = chat;
  const { messages, notes, unsent, activity } = conversation;
  const continued = findContinued(chat);
  const typing = [...(activity.value.typing ?? []), ...chat.typingNotes.value]
    .filter((author) => !isMe(author) && !chat.gone.value)
    .map((author) => t("typing", { name: nameAuthor(chat, author) }));
  // The bylines already mark a read answer, and a present visitor will read it.
  const { answerDelivery } = activity.value;
  const isPlain =
    answerDelivery === "ANSWER_DELIVERY_READ" || answerDelivery === "ANSWER_DELIVERY_UNREAD";
  const delivery = !chat.channel && !isPlain && describeDelivery(answerDelivery);

  useLayoutEffect(() => {
    if (isVisible.value) chat.markRead();
  }, [messages.last, notes.last, isVisible.value]);
  useLayoutEffect(() => {
    if (unsent.value.length) document.getElementById("thread")?.scrollTo({ top: 0 });
  }, [unsent.value.length]);
  useLayoutEffect(() => {
    if (continued) loadEarlierChats(chat, continued).catch(checkSignIn);
  }, [continued?.chatId]);

  return div(
    { id: "thread", class: "thread", tabIndex: 0, role: "group", "aria-label": t("conversation") },
    div(
      {},
      renderEarlierChats(chat),
      renderInvitation(chat.state.value.invitation),
      renderOlderButton(conversation),
      div({ role: "log" }, renderLines(chat, chat.id, mergeLists(conversation))),
      unsent.value.map((message) => renderUnsent(chat, message)),
      p({ class: "byline delivery", role: "status" }, delivery),
      p({ class: "byline" }, joinParts(...typing)),
    ),
  );
}
