// The messages, notes and events of a chat, in one order.
import { useLayoutEffect } from "preact/hooks";
import { Conversation } from "../shared/conversation.js";
import { linkify, tags } from "../shared/elements.js";
import { parseTimestamp } from "../shared/time.js";
import { formatTime, formatUnit } from "../shared/words.js";
import { isVisible } from "./alerts.js";
import { isFromVisitor, isMe } from "./chats.js";
import { CROSS, openForm, renderButton, renderIconButton } from "./controls.js";
import { joinParts, t } from "./text.js";

/** @import { Unsent } from "../shared/conversation.js" */
/** @import { DeskChat } from "./chats.js" */

const { a, bdi, div, img, p, span } = tags;

/** Places each note after the public entry that it follows. @param {Conversation} conversation */
function mergeLists({ messages, notes }) {
  return [
    ...messages.entries.value.map((entry) => ({ entry, internal: false, at: entry.number ?? 0 })),
    ...notes.entries.value.map((entry) => ({ entry, internal: true, at: entry.afterNumber ?? 0 })),
  ].sort((first, second) => first.at - second.at);
}

/** Removes the role from an audit name. */
export const nameActor = (actor = "") => actor.replace(/^\w+:/, "");

/** @param {DeskChat} chat @param {Api.Author} [author] */
function nameAuthor(chat, { role, name, id } = {}) {
  return role === "AUTHOR_ROLE_VISITOR" ? chat.name : (name ?? nameActor(id));
}

/** @param {DeskChat} chat @param {string} chatId @param {Api.TranscriptLine} line */
function renderAttachment(chat, chatId, { entry = {}, internal = false }) {
  if (!entry.attachment) return;
  const { name = "", size = 0, mediaType, verdict } = entry.attachment;
  if (verdict === "SCAN_VERDICT_BLOCKED") return p({}, t("fileBlocked", { name }));
  const reader = new Conversation(chatId, () => {}, chat.feed.getReader);
  const href = reader.locateAttachment({ number: entry.number, internal });
  return a(
    { href, download: name },
    mediaType?.startsWith("image/") && img({ src: href, alt: "", loading: "lazy" }),
    bdi({}, name),
    ` · ${formatUnit(Math.ceil(size / 1000), "kilobyte")}`,
  );
}

/** @param {DeskChat} chat @param {Api.TranscriptLine} line */
function renderRemoveButton(chat, { entry = {}, internal }) {
  const moderates =
    chat.isOwned || chat.group === "wrapUp" || chat.supervisionMode === "SUPERVISION_MODE_BARGE";
  if (entry.removed || !chat.mayWriteNotes || !(moderates || isMe(entry.author))) return;
  return renderIconButton(CROSS, t("remove"), () =>
    openForm(t("removeQuestion"), {
      fields: p({ dir: "auto", class: "clipped" }, entry.text ?? entry.attachment?.name),
      action: t("remove"),
      submit: () => chat.conversation.remove(entry.number ?? 0, internal),
    }),
  );
}

/** @param {DeskChat} chat @param {string} chatId @param {Api.TranscriptLine} line */
function renderLine(chat, chatId, line) {
  const { entry = {}, internal } = line;
  const { kind, number = 0, text = "" } = entry;
  const key = internal ? -number : number;
  const name = nameAuthor(chat, entry.author);
  const time = formatTime(parseTimestamp(entry.createdAt));
  if (!kind || kind === "ENTRY_KIND_UNSPECIFIED" || kind === "ENTRY_KIND_REMOVAL") return;
  if (kind !== "ENTRY_KIND_MESSAGE") {
    return p({ key, class: "event" }, joinParts(time, t(kind, { name })));
  }
  const isCurrent = chatId === chat.id;
  const side = internal ? "internal" : isFromVisitor(entry) ? "visitor" : "staff";
  const { visitorReadNumber = 0 } = chat.conversation.activity.value;
  const isRead = isCurrent && side === "staff" && number <= visitorReadNumber;
  return div(
    { key, class: `message ${side} ${entry.removed ? "hollow" : ""}` },
    div(
      { class: "bubble" },
      p({ dir: "auto" }, entry.removed ? t("removed") : linkify(text)),
      renderAttachment(chat, chatId, line),
    ),
    div(
      { class: "byline" },
      span({}, bdi({}, name), " · ", joinParts(time, internal && t("note"), isRead && t("read"))),
      isCurrent && renderRemoveButton(chat, line),
    ),
  );
}

/** @param {DeskChat} chat @param {Unsent} unsent */
function renderUnsent({ conversation, mayWriteNotes }, unsent) {
  const { message, internal, state, error } = unsent;
  const resend = { label: t("tryAgain"), run: () => conversation.resend(unsent) };
  const discard = { label: t("remove"), run: () => conversation.discard(unsent) };
  const failure = [
    span({ class: "now" }, t("notSent", { message: error?.message ?? "" })),
    mayWriteNotes && renderButton(resend, "quiet"),
    renderButton(discard, "quiet"),
  ];
  const progress = t(state === "delayed" ? "waitingForNetwork" : "sending");
  return div(
    { class: `message hollow ${internal ? "internal" : "staff"}` },
    p({ class: "bubble", dir: "auto" }, message.text || "…"),
    div({ class: "byline", role: "status" }, state === "failed" ? failure : progress),
  );
}

/** @param {Conversation} conversation */
function renderOlderButton(conversation) {
  const { messages, notes } = conversation;
  const partial = [messages, notes].filter((list) => list.first > 1);
  const run = () => Promise.all(partial.map((list) => conversation.loadOlder(list === notes)));
  return partial.length > 0 && renderButton({ label: t("showOlder"), run }, "quiet");
}

/** @param {{ chat: DeskChat }} props */
export function Thread({ chat }) {
  const { conversation } = chat;
  const { messages, notes, unsent, activity } = conversation;
  const typing = [...(activity.value.typing ?? []), ...chat.typingNotes.value]
    .filter((author) => !isMe(author) && !chat.gone.value)
    .map((author) => t("typing", { name: nameAuthor(chat, author) }));
  useLayoutEffect(() => {
    if (isVisible.value) chat.markRead();
  }, [messages.last, notes.last, isVisible.value]);
  useLayoutEffect(() => {
    if (unsent.value.length) document.getElementById("thread")?.scrollTo({ top: 0 });
  }, [unsent.value.length]);
  return div(
    { id: "thread", class: "thread", tabIndex: 0, role: "group", "aria-label": t("conversation") },
    div(
      {},
      renderOlderButton(conversation),
      div(
        { role: "log" },
        mergeLists(conversation).map((line) => renderLine(chat, chat.id, line)),
      ),
      unsent.value.map((message) => renderUnsent(chat, message)),
      p({ class: "byline" }, joinParts(...typing)),
    ),
  );
}

/**
 * Renders an earlier chat of the same visitor.
 * @param {DeskChat} chat
 * @param {string} chatId
 * @param {Api.TranscriptLine[]} lines
 */
export function renderTranscript(chat, chatId, lines) {
  return div(
    { class: "transcript", tabIndex: 0, role: "group", "aria-label": t("conversation") },
    lines.map((line) => renderLine(chat, chatId, line)),
  );
}
