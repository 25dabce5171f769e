// The bar below a chat's header. It says what the chat needs now, and offers the way on.
import { h } from "preact";
import { tags } from "../shared/elements.js";
import { parseTimestamp } from "../shared/time.js";
import { formatWait } from "../shared/wait.js";
import {
  findEndCommand,
  findPendingCommand,
  isFree,
  listModeCommands,
  listPostponeCommands,
  listSpeakerCommands,
  mayTake,
} from "./chat-commands.js";
import { chats, hasAgent, hasSilentOwner, isLeftOpen, openChat, prepareReply } from "./chats.js";
import { now } from "./clock.js";
import { focusComposer } from "./composer.js";
import { renderButton } from "./controls.js";
import { describeDelayed, listNextCommands, nextCount } from "./inbox/pile.js";
import { describeHold } from "./inbox/rows.js";
import { rateWait, renderIcon } from "./kit/kit.js";
import { findQueue, isNarrow, isSupervisor, me } from "./state.js";
import { formatLanguage, formatMoment, t } from "./text.js";
import { findDelayed } from "./turn.js";
import { hasRoom, phase as workPhase } from "./work.js";

/** @import { DeskChat } from "./chats.js" */
/** @import { ChatCommand } from "./chat-commands.js" */
/**
 * @typedef {object} Situation
 * @property {string} text
 * @property {import("./kit/kit.js").IconName} [icon]
 * @property {import("./kit/kit.js").Urgency} [tone]
 * @property {ChatCommand[]} [commands]
 * @property {Api.Timestamp} [endsAt] The end of a countdown.
 */

const { div, p, span } = tags;

/** @param {Api.Timestamp | undefined} at */
const formatAt = (at) => formatMoment(parseTimestamp(at), now.peek());

/** Explains why a chat has no agent for now. @param {Api.Chat} chat */
function describePause(chat) {
  const { phase, dueAt, snoozed } = chat;
  const time = formatAt(dueAt);
  if (phase === "CHAT_PHASE_ESCALATED") return t("escalatedHint", { time });
  if (phase !== "CHAT_PHASE_PENDING") return "";
  if (!snoozed) return t(isLeftOpen(chat) ? "leftOpenHint" : "pendingHint", { time });
  return `${t("snoozedHint", { time })} ${chat.shiftHandover ? t("handedOverHint") : ""}`;
}

/** Says why this agent cannot take a chat that nobody holds, or else returns "". */
function explainNoTake(/** @type {DeskChat} */ chat) {
  if (!me.value.agentId || isSupervisor.value || !isFree(chat.state.value)) return "";
  if (workPhase.value !== "working") return t("startToTake");
  if (mayTake(chat) || chat.isOwnPause) return hasRoom(chat) ? "" : t("noRoom");
  return findQueue(chat.state.value.queueId)?.served ? "" : t("notYourQueue");
}

/** @param {DeskChat} chat @returns {Situation | undefined} */
function describeOwned(chat) {
  const { ownerSilence, customerWait, quietSince, shiftHandover } = chat.state.value;
  if (chat.silenceWarning) {
    const isOverdue = ownerSilence === "OWNER_SILENCE_OVERDUE";
    // The bar has the colour of the wait above it, unless the owner has asked for more time.
    const isLate = isOverdue || (!customerWait?.postponed && rateWait(customerWait) === "now");
    return {
      text: chat.silenceWarning,
      icon: isLate ? "triangle-alert" : "hourglass",
      tone: isLate ? "now" : "soon",
      endsAt: isOverdue ? undefined : customerWait?.offerAt,
      commands: listPostponeCommands(chat),
    };
  }
  if (shiftHandover) return { text: t("handoverOffered"), icon: "sunset" };
  if (chat.original.external) return { text: t("externalHint") };

  const [transfer] = listSpeakerCommands(chat);
  if (transfer) {
    const language = formatLanguage(chat.state.value.transferLanguage);
    return { text: t("unreadLanguage", { language }), icon: "languages", commands: [transfer] };
  }
  if (quietSince) {
    const run = () => {
      prepareReply(chat.id);
      focusComposer();
    };
    const others = [findPendingCommand(chat), findEndCommand(chat)];
    return {
      text: t("quietHint", { time: formatAt(quietSince) }),
      icon: "moon",
      commands: [{ label: t("write"), run }, ...others.map(({ icon, ...command }) => command)],
    };
  }
  return chat.isVisitorPresent || chat.isRemote ? undefined : { text: t("visitorAway") };
}

/** Says who holds a chat that this person does not work on as an agent. @param {DeskChat} chat */
function describeHolder(chat) {
  const state = chat.state.value;
  const name = chat.nameAgent(state.agentId);
  if (hasAgent(state)) return t(hasSilentOwner(state) ? "heldBySilent" : "heldBy", { name });
  if (chat.isOwnOffer) return t("offeredToYou");
  if (state.phase === "CHAT_PHASE_OFFERED") return t("offeredTo", { name });
  if (state.hold) return describeHold(state.hold);
  return describePause(state) || (isFree(state) ? t("heldByNobody") : "");
}

/** @param {DeskChat} chat @returns {Situation | undefined} */
function describeSituation(chat) {
  const delayed = findDelayed(chat.id);
  if (delayed) return { ...describeDelayed(delayed), icon: "check" };
  if (chat.savedLastNote.value) return { text: t("noteSaved"), icon: "check" };
  if (chat.group === "gone") {
    const state = chat.state.value;
    const hasMoved = hasAgent(state) && state.agentId !== me.value.agentId;
    return { text: `${t("chatGone")} ${hasMoved ? describeHolder(chat) : explainNoTake(chat)}` };
  }
  if (chat.group === "wrapUp") {
    return { text: t("wrapUpHint"), endsAt: chat.context.value.wrapUpEndsAt };
  }
  if (chat.state.value.purpose === "ASSIST_PURPOSE_CONSULT") {
    return { text: t("adviserHint"), icon: "eye" };
  }
  if (chat.group === "yours") return describeOwned(chat);

  const hints = [
    describeHolder(chat),
    explainNoTake(chat),
    chat.original.external && t("externalHint"),
  ];
  const text = hints.filter(Boolean).join(" ");
  return text ? { text, commands: listModeCommands(chat) } : undefined;
}

/** @param {{ endsAt: Api.Timestamp }} props */
function Countdown({ endsAt }) {
  const time = formatWait(Math.max(0, parseTimestamp(endsAt) - now.value));
  return span({ class: "countdown" }, t("timeLeft", { time }));
}

/** @param {{ chat: DeskChat, extra: ChatCommand[] }} props `extra` did not fit the header. */
export function Situation({ chat, extra }) {
  const { text, icon = "info", tone = "", commands = [], endsAt } = describeSituation(chat) ?? {};
  // A narrow window hides the list, and Next with it.
  const isDone = !chat.isOwned || findDelayed(chat.id);
  const next = isNarrow.value && isDone && nextCount.value ? listNextCommands() : [];
  /** @type {ChatCommand[]} */
  const all = [...commands, ...next, ...extra];
  const buttons = all.map((command) => renderButton(command, command.isPrimary ? "primary" : ""));
  // The status stays in the page while it is empty, so that screen readers announce its text.
  return div(
    { class: text || buttons.length ? `situation ${tone}` : "visually-hidden" },
    text && renderIcon(icon),
    p({ role: "status" }, text),
    endsAt && h(Countdown, { endsAt }),
    buttons.length > 0 && div({ class: "row" }, buttons),
  );
}

/** Leads to the other mails that the agent has of the same sender. @param {{ chat: DeskChat }} props */
export function SameSender({ chat }) {
  const address = chat.state.value.contactDetails?.email;
  const mails = chats.value.filter(({ id, isOwned, state: { value: state } }) => {
    const isSame = state.senderVerified && state.contactDetails?.email === address;
    return isSame && (id === chat.id || (isOwned && state.mail));
  });
  if (mails.length < 2 || !mails.includes(chat)) return null;

  const next = mails[(mails.indexOf(chat) + 1) % mails.length];
  const link = {
    label: t("moreFromSender", { count: mails.length - 1 }),
    run: () => openChat(next.id),
  };
  return div({ class: "situation same-sender" }, renderIcon("mails"), renderButton(link, "link"));
}
