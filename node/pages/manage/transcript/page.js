// The transcript of a chat, with its review.
import { h } from "preact";
import { useEffect } from "preact/hooks";
import { call } from "../../shared/api.js";
import { renderContent, renderDate } from "../../shared/content.js";
import { Conversation } from "../../shared/conversation.js";
import { tags } from "../../shared/elements.js";
import { queueName } from "../../shared/names.js";
import { parseTimestamp } from "../../shared/time.js";
import { formatTime } from "../../shared/words.js";
import { findChat, isFromVisitor, namePhase, nameVisitor, selectedId } from "../../desk/chats.js";
import { now } from "../../desk/clock.js";
import { renderButton } from "../../desk/controls.js";
import { renderEmail, renderFacts } from "../../desk/details.js";
import { saveText } from "../../desk/dialogs.js";
import {
  describeProof,
  isFromOther,
  nameSender,
  renderEnvelope,
  renderFailedCopies,
} from "../../desk/email.js";
import { locatePage } from "../../desk/pages.js";
import { attempt, isSupervisor, me } from "../../desk/state.js";
import { openChat } from "../../desk/supervision.js";
import { formatDate, formatLanguage, joinParts, t } from "../../desk/text.js";
import {
  nameAuthor,
  readTranscript,
  renderChoices,
  renderInvitation,
  renderReaction,
} from "../../desk/thread.js";
import { openPendingChat, pendingChats } from "../../desk/work.js";
import { nameAgent, useDirectory } from "../filters.js";
import { renderFailure, useLoad } from "../load.js";
import { openFollowUp } from "../quality/follow-up.js";
import { t as qualityText } from "../quality/parts.js";
import { MessageComments, ReviewPanel } from "../quality/review.js";
import { t as sharedText } from "../text.js";

const { a, bdi, div, h1, h2, main, p, section, span } = tags;

function getReader() {
  return isSupervisor.value ? { actor: me.value.name } : { agentId: me.value.agentId };
}

/** Reads the transcript and the chat's facts. @param {string} chatId */
async function readChat(chatId) {
  /** @type {Promise<Api.ExplainChatResponse>} */
  const facts = isSupervisor.value
    ? call("SupervisorService/ExplainChat", { chatId })
    : call("PageService/GetChatContext", { chatId, agentId: me.value.agentId });
  const [pages, explanation] = await Promise.all([readTranscript(getReader(), chatId), facts]);
  const lines = pages.flatMap((page) => page.lines ?? []);
  return { ...explanation, lines, texts: pages.map((page) => page.text ?? "") };
}

/** @param {Api.Chat} chat @param {Api.TranscriptLine} line @param {number} found */
function renderLine(chat, line, found) {
  const { chatId = "", contactDetails = {} } = chat;
  const { entry = {}, internal } = line;
  const { kind, number, author } = entry;
  const isOther = isFromOther(entry, contactDetails);
  const name = isOther ? nameSender(entry) : nameAuthor({ name: nameVisitor(chat) }, author);
  const time = formatTime(parseTimestamp(entry.createdAt));
  if (!kind || kind === "ENTRY_KIND_UNSPECIFIED" || kind === "ENTRY_KIND_REMOVAL") return;
  if (kind === "ENTRY_KIND_TRANSLATION") return;
  if (kind !== "ENTRY_KIND_MESSAGE")
    return p({ class: "event" }, joinParts(time, t(kind, { name })));

  const fileUrl = new Conversation(chatId, () => {}, getReader).locateAttachment({
    number,
    internal,
  });
  const onError = (/** @type {unknown} */ error) => attempt(() => Promise.reject(error));
  const side = internal ? "internal" : isFromVisitor(entry) ? "visitor" : "staff";
  const marks = joinParts(time, describeProof(entry), internal && t("note"));
  const sentLabel = side === "visitor" ? "" : t("visitorGot");
  const isFound = number === (internal ? -found : found);
  return div(
    {
      class: `message ${side} ${entry.removed ? "hollow" : ""} ${isFound ? "found" : ""} ${isOther ? "other" : ""}`,
    },
    renderEnvelope(entry, contactDetails),
    div({ class: "bubble" }, renderContent(entry, { t, fileUrl, onError, sentLabel })),
    renderChoices(entry),
    renderReaction(line.reaction),
    renderFailedCopies(line),
    div({ class: "byline" }, span({}, bdi({}, name), " · ", marks)),
    h(MessageComments, { chatId, line }),
  );
}

/** @param {Api.Chat} chat @param {Api.ChatEvent[]} events */
function renderSummary(chat, events) {
  const { contactId, contactDetails = {}, arrivedAt, languages = [] } = chat;
  const accepted = events.filter(
    ({ kind }) => kind === "CHAT_EVENT_KIND_ACCEPTED" || kind === "CHAT_EVENT_KIND_HANDED_OVER",
  );
  const agentIds = new Set([...accepted.map(({ agentId }) => agentId), chat.answeredBy]);
  const agents = [...agentIds].filter(Boolean).map((agentId) => nameAgent(agentId));
  const { closeReason = "CLOSE_REASON_UNSPECIFIED" } = chat;
  const facts = renderFacts([
    [t("email"), renderEmail(contactDetails, chat)],
    [t("phone"), contactDetails.phone],
    [t("queue"), queueName(chat.queueId)],
    [sharedText("agent"), agents.join(", ")],
    [t("speaks"), languages[0] && formatLanguage(languages[0])],
    [sharedText("started"), arrivedAt && formatDate(parseTimestamp(arrivedAt))],
    [
      t("state"),
      closeReason === "CLOSE_REASON_UNSPECIFIED" ? namePhase(chat) : sharedText(closeReason),
    ],
    [t("tags"), chat.tags?.join(", ")],
  ]);
  if (!facts) return;

  const href = locatePage("history", { contact: contactId });
  return section(
    { class: "card", "aria-label": t("thisChat") },
    h2({}, t("thisChat")),
    facts,
    contactId && a({ class: "link", href }, sharedText("allChats")),
  );
}

/** Returns the function that shows a chat on the desk, if this person may. @param {Api.Chat} chat */
function findOpener({ chatId = "", phase }) {
  const pending = pendingChats.value.find((chat) => chat.chatId === chatId);
  if (pending) return () => openPendingChat(pending);
  if (findChat(chatId)?.isHeld) return () => (selectedId.value = chatId);
  if (isSupervisor.value && phase !== "CHAT_PHASE_CLOSED") return () => openChat(chatId);
}

/** @param {ReturnType<typeof useLoad>} load */
function renderProblem(load) {
  const code = load.error?.code;
  if (code !== "not_found" && code !== "permission_denied") return renderFailure(load);
  return p({ class: "banner soon", role: "alert" }, sharedText("unreadable"));
}

/** @param {{ chatId: string, found: number }} props `found` is negative for a note. */
function Transcript({ chatId, found }) {
  useDirectory();
  const load = useLoad(() => readChat(chatId));
  useEffect(() => {
    document.querySelector(".found")?.scrollIntoView({ block: "nearest" });
  }, [load.value]);

  const { lines, texts = [], chat, events = [] } = load.value ?? {};
  const visitor = nameVisitor(chat ?? { chatId });
  const times = lines?.map(({ entry }) => parseTimestamp(entry?.createdAt)) ?? [];
  const thread = lines?.flatMap((line, index) => [
    renderDate(times[index], times[index - 1] ?? 0, now.peek()),
    renderLine(chat ?? { chatId }, line, found),
  ]);
  const back = { label: sharedText("back"), run: () => history.back() };
  const save = { label: t("saveTranscript"), run: () => saveText(`chat-${chatId}.txt`, texts) };
  const open = chat && findOpener(chat);
  const followUp = { label: qualityText("followUp"), run: () => openFollowUp(chatId) };
  const isClosed = lines?.some(({ entry }) => entry?.kind === "ENTRY_KIND_CLOSED");
  return main(
    { class: "page transcript" },
    div(
      { class: "row title" },
      history.length > 1 && renderButton(back),
      h1({}, bdi({}, lines ? visitor : t("conversation"))),
      lines && renderButton(save, "far"),
      open && renderButton({ label: sharedText("openChat"), run: open }, "primary"),
      isClosed && renderButton(followUp),
    ),
    renderProblem(load),
    lines &&
      div(
        { class: "columns" },
        section(
          { class: "card", "aria-label": t("conversation") },
          div({}, renderInvitation(chat?.invitation), thread),
        ),
        div({ class: "stack" }, chat && renderSummary(chat, events), h(ReviewPanel, { chatId })),
      ),
  );
}

/** @param {import("../../desk/pages.js").PageProps} props */
export function Page({ params: { chat = "", message } }) {
  return h(Transcript, { key: chat, chatId: chat, found: Number(message) });
}
