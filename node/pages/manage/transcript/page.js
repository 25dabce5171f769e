// The transcript of a closed chat, with its review.
import { h } from "preact";
import { call } from "../../shared/api.js";
import { renderContent, renderDate, stripDirection } from "../../shared/content.js";
import { Conversation } from "../../shared/conversation.js";
import { tags } from "../../shared/elements.js";
import { parseTimestamp } from "../../shared/time.js";
import { formatTime } from "../../shared/words.js";
import { isFromVisitor, nameVisitor } from "../../desk/chats.js";
import { now } from "../../desk/clock.js";
import { attempt, isSupervisor, me } from "../../desk/state.js";
import { joinParts, t } from "../../desk/text.js";
import { nameActor } from "../../desk/thread.js";
import { renderFailure, useLoad } from "../load.js";
import { MessageComments, ReviewPanel } from "../quality/review.js";

const { bdi, div, h1, main, p, section, span } = tags;

function getReader() {
  return isSupervisor.value ? { actor: me.value.name } : { agentId: me.value.agentId };
}

/** @param {string} chatId */
async function readLines(chatId) {
  const request = { chatId, staff: getReader(), pageToken: "" };
  const lines = [];
  do {
    const page = await call("FileService/GetTranscript", request);
    lines.push(...(page.lines ?? []));
    request.pageToken = page.nextPageToken ?? "";
  } while (request.pageToken);
  return lines;
}

/** @param {string} chatId @param {string} visitor @param {Api.TranscriptLine} line */
function renderLine(chatId, visitor, line) {
  const { entry = {}, internal } = line;
  const { kind, number, author } = entry;
  const name = isFromVisitor(entry)
    ? visitor
    : stripDirection(author?.name ?? nameActor(author?.id));
  const time = formatTime(parseTimestamp(entry.createdAt));
  if (!kind || kind === "ENTRY_KIND_UNSPECIFIED" || kind === "ENTRY_KIND_REMOVAL") return;
  if (kind !== "ENTRY_KIND_MESSAGE")
    return p({ class: "event" }, joinParts(time, t(kind, { name })));

  const fileUrl = new Conversation(chatId, () => {}, getReader).locateAttachment({
    number,
    internal,
  });
  const onError = (/** @type {unknown} */ error) => attempt(() => Promise.reject(error));
  const side = internal ? "internal" : isFromVisitor(entry) ? "visitor" : "staff";
  const marks = joinParts(time, entry.byEmail && t("byEmail"), internal && t("note"));
  return div(
    { class: `message ${side} ${entry.removed ? "hollow" : ""}` },
    div({ class: "bubble" }, renderContent(entry, { t, fileUrl, onError })),
    div({ class: "byline" }, span({}, bdi({}, name), " · ", marks)),
    h(MessageComments, { chatId, line }),
  );
}

/** @param {{ chatId: string }} props */
function Transcript({ chatId }) {
  const load = useLoad(() => readLines(chatId));
  const lines = load.value;
  const visitor = nameVisitor({ chatId });
  const times = lines?.map(({ entry }) => parseTimestamp(entry?.createdAt)) ?? [];
  const thread = lines?.flatMap((line, index) => [
    renderDate(times[index], times[index - 1] ?? 0, now.peek()),
    renderLine(chatId, visitor, line),
  ]);
  return main(
    { class: "page transcript" },
    h1({}, bdi({}, visitor)),
    renderFailure(load),
    lines &&
      div(
        { class: "columns" },
        section({ class: "card", "aria-label": t("conversation") }, div({}, thread)),
        div({ class: "stack" }, h(ReviewPanel, { chatId, lines })),
      ),
  );
}

/** @param {import("../../desk/pages.js").PageProps} props */
export function Page({ params: { chat = "" } }) {
  return h(Transcript, { key: chat, chatId: chat });
}
