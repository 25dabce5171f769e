// The selected chat: its head, its situation, the thread and the field.
import { h } from "preact";
import { acceptDrops } from "../shared/composer.js";
import { tags } from "../shared/elements.js";
import { queueName } from "../shared/names.js";
import { parseTimestamp } from "../shared/time.js";
import { messenger, nameChannel } from "./chats.js";
import { now } from "./clock.js";
import { listChatCommands, listMoreCommands } from "./commands.js";
import { Composer } from "./composer.js";
import { openPicker, renderButton } from "./controls.js";
import { Details } from "./details.js";
import { describeTranslation, formatLanguage, formatMoment, joinParts, t } from "./text.js";
import { Thread } from "./thread.js";

/** @import { DeskChat } from "./chats.js" */

const { bdi, div, h1, main, p, span, strong } = tags;

/** Explains why a chat has no agent for now. @param {Api.Chat} chat */
function describePause({ phase, dueAt, snoozed }) {
  const time = formatMoment(parseTimestamp(dueAt), now.peek());
  if (phase === "CHAT_PHASE_ESCALATED") return t("escalatedHint", { time });
  return phase === "CHAT_PHASE_PENDING" && t(snoozed ? "snoozedHint" : "pendingHint", { time });
}

/** @param {DeskChat} chat */
function describeSituation(chat) {
  const state = chat.state.value;
  if (chat.savedLastNote.value) return t("noteSaved");
  if (chat.group === "gone") return t("chatGone");
  if (chat.group === "wrapUp") return t("wrapUpHint");
  if (state.purpose === "PURPOSE_CONSULT") return t("adviserHint");
  if (chat.silenceWarning) return chat.silenceWarning;
  if (chat.isStranded) return t("nobodyTakesOver");
  return describePause(state) || (!chat.isVisitorPresent && !chat.isRemote && t("visitorAway"));
}

/** Names the served language if it is not the visitor's first. @param {Api.Chat} chat */
function describeLanguage({ servedLanguage = "", translatedLanguage, languages = [] }) {
  const isFirst = servedLanguage.split("-")[0] === languages[0]?.split("-")[0];
  if (!servedLanguage || (languages[0] ?? "und") === "und" || isFirst) return;
  const advice = t("writeIn", { language: formatLanguage(servedLanguage) });
  return joinParts(advice, describeTranslation(translatedLanguage));
}

/** @param {DeskChat} chat */
function renderHead(chat) {
  const state = chat.state.value;
  const since = t("since", { time: formatMoment(parseTimestamp(state.arrivedAt), now.peek()) });
  const presence = chat.isVisitorPresent
    ? span({ class: "presence PRESENCE_AVAILABLE" }, t("present"))
    : span({ class: "presence" }, t("absent"));
  const channel =
    (chat.channel && messenger.value?.nameMessenger(chat.channel)) || nameChannel(state);
  const more = {
    label: t("more"),
    run: () => openPicker(chat.name, { list: () => listMoreCommands(chat) }),
  };
  const commands = [...listChatCommands(chat), ...(listMoreCommands(chat).length ? [more] : [])];
  return div(
    { class: "chat-head row" },
    h1({ class: "clipped" }, bdi({}, chat.name)),
    !chat.gone.value && !chat.isRemote && presence,
    channel && strong({}, channel),
    span(
      { class: "soft" },
      joinParts(state.vip && "VIP", queueName(state.queueId), since, describeLanguage(state)),
    ),
    div(
      { class: "row actions" },
      commands.map((command) => renderButton(command)),
    ),
  );
}

/** @param {{ chat: DeskChat }} props */
export function ChatView({ chat }) {
  return [
    main(
      { class: "chat", ...acceptDrops(chat.draft) },
      renderHead(chat),
      p(
        {
          class: chat.isStranded || chat.silenceWarning ? "situation soon" : "situation",
          role: "status",
        },
        describeSituation(chat),
      ),
      h(Thread, { chat }),
      messenger.value && h(messenger.value.ReplyWindow, { chat }),
      h(Composer, { chat }),
    ),
    h(Details, { chat }),
  ];
}
