// The selected chat: its head, its situation, the thread and the field.
import { h } from "preact";
import { acceptDrops } from "../shared/composer.js";
import { icon, tags } from "../shared/elements.js";
import { queueName } from "../shared/names.js";
import { parseTimestamp } from "../shared/time.js";
import { chats, messenger, nameChannel } from "./chats.js";
import { now } from "./clock.js";
import { listChatCommands, listMoreCommands } from "./commands.js";
import { Composer } from "./composer.js";
import { openDialog, openPicker, renderButton } from "./controls.js";
import { Details } from "./details.js";
import { openPage } from "./pages.js";
import { renderUnread } from "./sidebar.js";
import { isNarrow } from "./state.js";
import { describeTranslation, formatLanguage, formatMoment, joinParts, t } from "./text.js";
import { Thread } from "./thread.js";

/** @import { DeskChat } from "./chats.js" */

const { bdi, button, div, h1, main, p, span, strong } = tags;

const CHEVRON = "M15 5l-7 7 7 7";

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
  if (state.purpose === "ASSIST_PURPOSE_CONSULT") return t("adviserHint");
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

/** Lists the head's buttons. In a narrow window, "More" holds all but the last, and the details. */
function listHeadCommands(/** @type {DeskChat} */ chat) {
  const about = {
    label: t("aboutVisitor"),
    run: () => openDialog(chat.name, h(Details, { chat })),
  };
  const list = () => [
    ...(isNarrow.value ? [about, ...listChatCommands(chat).slice(0, -1)] : []),
    ...listMoreCommands(chat),
  ];
  const more = { label: t("more"), run: () => openPicker(chat.name, { list }) };
  return [
    ...listChatCommands(chat).slice(isNarrow.value ? -1 : 0),
    ...(list().length ? [more] : []),
  ];
}

/** Leads back to the list of chats, which a narrow window hides. @param {DeskChat} chat */
function renderBackButton(chat) {
  const others = chats.value.filter((other) => other !== chat);
  return button(
    { class: "quiet back", onClick: () => openPage("") },
    icon(CHEVRON),
    span({ class: "visually-hidden" }, t("chats")),
    renderUnread(others.reduce((sum, other) => sum + other.unread, 0)),
  );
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
  return div(
    { class: "chat-head row" },
    isNarrow.value && renderBackButton(chat),
    h1({ class: "clipped", title: chat.name }, bdi({}, chat.name)),
    div(
      { class: "row facts" },
      !chat.gone.value && !chat.isRemote && presence,
      channel && strong({}, channel),
      span(
        { class: "soft" },
        joinParts(state.vip && "VIP", queueName(state.queueId), since, describeLanguage(state)),
      ),
    ),
    div(
      { class: "row actions" },
      listHeadCommands(chat).map((command) => renderButton(command)),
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
    !isNarrow.value && h(Details, { chat }),
  ];
}
