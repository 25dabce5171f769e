// The actions on a chat. Its header, the keys and the palette share these lists.
import { openBlock } from "./block.js";
import { closedChats, hasAgent, isPaused } from "./chats.js";
import { openContact } from "./contact.js";
import * as dialogs from "./dialogs.js";
import { supervisorFeed } from "./feed.js";
import * as later from "./later.js";
import { fileOptions, findQueue, isSupervisor, setNoteMode } from "./state.js";
import { supervise } from "./supervision.js";
import { t } from "./text.js";
import * as work from "./work.js";

/** @import { DeskChat } from "./chats.js" */
/** @import { Command } from "./controls.js" */
/** @typedef {Command & { isPrimary?: boolean }} ChatCommand */

const BARGE = "SUPERVISION_MODE_BARGE";

/** True if this person acts on the chat as a supervisor. @param {DeskChat} chat */
function isSupervising(chat) {
  const isOwn = (chat.isHeld && chat.feed !== supervisorFeed) || chat.isOwnPause;
  return isSupervisor.value && !isOwn && !chat.isClosed && !chat.gone.value;
}

/** True if no agent or bot holds a chat, and it is not on offer. @param {Api.Chat} state */
export function isFree(state) {
  const { phase } = state;
  return phase === "CHAT_PHASE_WAITING" || phase === "CHAT_PHASE_DEFERRED" || isPaused(state);
}

/** True if this agent may take the chat, given a free slot. @param {DeskChat} chat */
export function mayTake(chat) {
  const state = chat.state.value;
  if (work.phase.value !== "working" || !isFree(state)) return false;
  // A team lead reads as a supervisor, so their stream does not state their rights as an agent.
  if (chat.feed === supervisorFeed) return Boolean(findQueue(state.queueId)?.served);
  return Boolean(chat.permissions.takeChat);
}

/** @param {DeskChat} chat @returns {ChatCommand[]} */
function listTakeCommands(chat) {
  if (!mayTake(chat) || !work.hasRoom(chat)) return [];
  return [{ label: t("takeChat"), key: "W", isPrimary: true, run: () => work.takeChat(chat) }];
}

/** @param {DeskChat} chat @returns {Command} */
export const findPendingCommand = (chat) => ({
  label: t("waitForCustomer"),
  icon: "circle-pause",
  key: "W",
  run: () => later.setPending(chat),
});

/** @param {DeskChat} chat @returns {Command} */
export const findEndCommand = (chat) => ({
  label: t("end"),
  icon: "check",
  key: "E",
  run: () => dialogs.openEnd(chat),
});

/** Lists the actions of the header. The main one comes last. @param {DeskChat} chat @returns {ChatCommand[]} */
export function listChatCommands(chat) {
  const { chatId, phase } = chat.state.value;
  if (!phase || chat.isUnreadable.value) return [];
  if (isSupervising(chat)) return listSupervisorCommands(chat);

  if (chat.group === "wrapUp") {
    return [{ label: t("finishWrapUp"), icon: "check", key: "E", run: () => finishWrapUp(chat) }];
  }
  if (chat.isOwned) {
    return [
      findPendingCommand(chat),
      { label: t("snooze"), icon: "alarm-clock", key: "S", run: () => later.openSnooze(chat) },
      {
        label: t("transfer"),
        icon: "arrow-right-left",
        key: "H",
        run: () => dialogs.openTransfer(chat),
      },
      findEndCommand(chat),
    ];
  }
  if (chat.isHeld) {
    const run = () => work.leaveChat(chat, { endChat: { chatId } });
    return [{ label: t("leave"), key: "E", run }];
  }

  const close = chat.gone.value ? [{ label: t("close"), key: "E", run: () => putAway(chat) }] : [];
  if (chat.isClosed) return [...(closedChats.value?.listCommands(chat) ?? []), ...close];
  if (chat.gone.value || !chat.isOwnPause) return [...close, ...listTakeCommands(chat)];

  if (phase === "CHAT_PHASE_ESCALATED") {
    const take = listTakeCommands(chat).map((command) => ({ ...command, isPrimary: false }));
    return [...take, { label: t("resolve"), key: "E", run: () => later.openResolve(chat) }];
  }
  return [{ label: t("resume"), key: "W", run: () => work.resumeChat(chat) }];
}

/** Lists the rarer actions, which share one button. @param {DeskChat} chat @returns {Command[]} */
export function listMoreCommands(chat) {
  /** @type {Command[]} */
  const block = chat.permissions.blockVisitor
    ? [{ label: t("endAndBlock"), icon: "ban", run: () => openBlock(chat) }]
    : [];
  if (!chat.isOwned) return block;
  return [
    {
      label: t("askColleague"),
      icon: "users",
      key: "C",
      run: () => dialogs.openAskColleague(chat),
    },
    { label: t("escalate"), icon: "arrow-up", key: "X", run: () => later.openEscalate(chat) },
    ...block,
  ];
}

/** @param {DeskChat} chat @returns {Command[]} */
export function listPostponeCommands(chat) {
  const run = () => work.perform({ postponeHandover: { chatId: chat.id } });
  const isDue = chat.silenceWarning && chat.permissions.postponeHandover;
  return isDue ? [{ label: t("postpone"), key: "P", run }] : [];
}

/** True if this person has, or had last, a part in an open chat. @param {DeskChat} chat */
const isInCharge = (chat) => chat.isHeld || chat.isOwnPause || isSupervising(chat);

/** @param {DeskChat} chat @returns {Command[]} */
export function listContactCommands(chat) {
  if (!isInCharge(chat) || chat.state.value.assistOf) return [];
  return [{ label: t("editContact"), icon: "pencil", key: "I", run: () => openContact(chat) }];
}

/** @param {DeskChat} chat @returns {Command[]} */
export function listTagCommands(chat) {
  return chat.permissions.setTags
    ? [{ label: t("addTag"), icon: "plus", key: "L", run: () => later.openAddTag(chat) }]
    : [];
}

/** Removes a lost chat from the desk. A closed one has no use for its draft. */
function putAway(/** @type {DeskChat} */ chat) {
  if (chat.isClosed) chat.draft.take();
  chat.remove();
}

/** Saves an unfinished note, and closes the chat. @param {DeskChat} chat */
async function finishWrapUp(chat) {
  // The permissions come on another stream than the phase, and may still allow a reply.
  setNoteMode(chat.id, true);
  await chat.sendDraft();
  await work.leaveChat(chat, { finishWrapUp: { chatId: chat.state.value.chatId } });
}

/** Lists the ways to supervise a chat that has an agent. @param {DeskChat} chat @returns {Command[]} */
export function listModeCommands(chat) {
  if (!isSupervising(chat) || !hasAgent(chat.state.value)) return [];
  return /** @type {const} */ (["MONITOR", "WHISPER", "BARGE"]).map((mode) => ({
    label: t(`SUPERVISION_MODE_${mode}`),
    pressed: chat.supervisionMode === `SUPERVISION_MODE_${mode}`,
    run: () => supervise(chat.id, `SUPERVISION_MODE_${mode}`),
  }));
}

/** @param {DeskChat} chat @returns {ChatCommand[]} */
function listSupervisorCommands(chat) {
  const leave = chat.isHeld ? [{ label: t("leave"), key: "E", run: () => supervise(chat.id) }] : [];
  const label = t(hasAgent(chat.state.value) ? "reassign" : "assign");
  const move = { label, key: "H", run: () => dialogs.openMove(chat, label) };
  if (hasAgent(chat.state.value)) return [move, ...leave];

  const take = listTakeCommands(chat);
  const run = () => supervise(chat.id, BARGE);
  const answer = { label: t("answer"), key: take.length ? "" : "W", isPrimary: !take.length, run };
  return [
    { ...move, icon: "arrow-right-left" },
    {
      label: t("closeChat"),
      icon: "message-square-off",
      key: "X",
      run: () => dialogs.openCloseChat(chat),
    },
    ...leave,
    ...(chat.supervisionMode === BARGE ? [] : [answer]),
    ...take,
  ];
}

/** @param {DeskChat} chat @returns {Command[]} */
export function listTranscriptCommands(chat) {
  if (chat.isUnreadable.value) return [];
  /** @type {Command} */
  const save = {
    label: t("saveTranscript"),
    icon: "download",
    run: () => dialogs.saveTranscript(chat),
  };
  /** @type {Command} */
  const email = {
    label: t("emailTranscript"),
    icon: "mail",
    run: () => dialogs.openEmailTranscript(chat),
  };
  return fileOptions.value.email && isInCharge(chat) ? [save, email] : [save];
}
