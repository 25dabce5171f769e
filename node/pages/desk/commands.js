// Every action of the desk. Buttons, keys and the palette share these lists.
import { computed } from "@preact/signals";
import { reloadPage } from "../shared/api.js";
import { isComposing } from "../shared/composer.js";
import { tags } from "../shared/elements.js";
import { signOut } from "../shared/session.js";
import { openBlock, openBlocks } from "./block.js";
import { hasAgent, nameVisitor, selected, selectedId, sortedChats } from "./chats.js";
import {
  MODE_KEY,
  beginWithHash,
  findModeCommand,
  focusComposer,
  listComposerCommands,
} from "./composer.js";
import { openContact } from "./contact.js";
import { currentDialog, openDialog, openForm, openPicker } from "./controls.js";
import * as dialogs from "./dialogs.js";
import * as later from "./later.js";
import { listPageCommands, openPage } from "./pages.js";
import { attempt, fileOptions, isSupervisor, me, setNoteMode, settings } from "./state.js";
import { supervise } from "./supervision.js";
import { joinParts, t } from "./text.js";
import * as work from "./work.js";

/** @import { DeskChat } from "./chats.js" */
/** @import { Command } from "./controls.js" */

const { dd, dl, dt, input, kbd, label } = tags;

/** A new offer ignores its keys for this long, because they were meant for something else. */
const OFFER_GUARD_MS = 400;

const BARGE = "SUPERVISION_MODE_BARGE";

const firstOffer = computed(() => work.offers.value.at(0));
let offerShownAt = 0;
firstOffer.subscribe(() => (offerShownAt = performance.now()));

/** @param {work.DeskOffer | undefined} offer @returns {Command[]} */
export function listOfferCommands(offer) {
  if (!offer) return [];
  const [accept, decline] = offer === firstOffer.value ? "AD" : "";
  return [
    { label: t("accept"), key: accept, run: () => work.acceptOffer(offer) },
    { label: t("decline"), key: decline, run: () => dialogs.openDecline(offer) },
  ];
}

/** @param {DeskChat} chat @returns {Command[]} */
export function listChatCommands(chat) {
  const { chatId, phase } = chat.state.value;
  if (chat.group === "supervised") return listSupervisorCommands(chat);
  if (chat.group === "gone") return [{ label: t("close"), key: "E", run: () => chat.remove() }];
  if (chat.group === "wrapUp") {
    return [{ label: t("finishWrapUp"), key: "E", run: () => finishWrapUp(chat) }];
  }
  if (chat.group === "pending") {
    return phase === "CHAT_PHASE_ESCALATED"
      ? [{ label: t("resolve"), key: "E", run: () => later.openResolve(chat) }]
      : [{ label: t("resume"), key: "W", run: () => work.resumeChat(chat) }];
  }
  if (!chat.isOwned) {
    const run = () => work.leaveChat(chat, { endChat: { chatId } });
    return [{ label: t("leave"), key: "E", run }];
  }
  return [
    { label: t("waitForCustomer"), key: "W", run: () => later.setPending(chat) },
    { label: t("snooze"), key: "S", run: () => later.openSnooze(chat) },
    { label: t("transfer"), key: "H", run: () => dialogs.openTransfer(chat) },
    { label: t("end"), key: "E", run: () => dialogs.openEnd(chat) },
  ];
}

/** Lists the rarer actions, which share one button. @param {DeskChat} chat @returns {Command[]} */
export function listMoreCommands(chat) {
  const block = chat.permissions.blockVisitor
    ? [{ label: t("endAndBlock"), run: () => openBlock(chat) }]
    : [];
  if (!chat.isOwned) return block;
  return [
    { label: t("askColleague"), key: "C", run: () => dialogs.openAskColleague(chat) },
    { label: t("escalate"), key: "X", run: () => later.openEscalate(chat) },
    ...block,
  ];
}

/** @param {DeskChat} chat @returns {Command[]} */
export function listContactCommands(chat) {
  const mayEdit = !chat.gone.value && !chat.state.value.assistOf;
  return mayEdit ? [{ label: t("editContact"), key: "I", run: () => openContact(chat) }] : [];
}

/** @param {DeskChat} chat @returns {Command[]} */
export function listTagCommands(chat) {
  return chat.permissions.setTags
    ? [{ label: t("addTag"), key: "L", run: () => later.openAddTag(chat) }]
    : [];
}

/** Saves an unfinished note, and closes the chat. @param {DeskChat} chat */
async function finishWrapUp(chat) {
  // The permissions come on another stream than the phase, and may still allow a reply.
  setNoteMode(chat.id, true);
  await chat.sendDraft();
  await work.leaveChat(chat, { finishWrapUp: { chatId: chat.state.value.chatId } });
}

/** @param {DeskChat} chat @returns {Command[]} */
function listSupervisorCommands(chat) {
  const modes = /** @type {const} */ (["MONITOR", "WHISPER", "BARGE"]).map((mode) => ({
    label: t(`SUPERVISION_MODE_${mode}`),
    pressed: chat.supervisionMode === `SUPERVISION_MODE_${mode}`,
    run: () => supervise(chat.id, `SUPERVISION_MODE_${mode}`),
  }));
  const leave = { label: t("leave"), key: "E", run: () => supervise(chat.id) };
  const move = { label: t("move"), key: "H", run: () => dialogs.openMove(chat, t("move")) };
  if (hasAgent(chat.state.value)) return [...modes, move, leave];

  const answer = { label: t("answer"), key: "W", run: () => supervise(chat.id, BARGE) };
  return [
    ...(chat.supervisionMode === BARGE ? [] : [answer]),
    { label: t("assign"), key: "H", run: () => dialogs.openMove(chat, t("assign")) },
    { label: t("closeChat"), key: "X", run: () => dialogs.openCloseChat(chat) },
    leave,
  ];
}

/** @param {DeskChat} chat @returns {Command[]} */
export function listTranscriptCommands(chat) {
  if (chat.gone.value) return [];
  const save = { label: t("saveTranscript"), run: () => dialogs.saveTranscript(chat) };
  const email = { label: t("emailTranscript"), run: () => dialogs.openEmailTranscript(chat) };
  return fileOptions.value.email ? [save, email] : [save];
}

export const COMMANDS = {
  startWork: { label: t("startWork"), run: work.startWork },
  takeChats: { label: t("takeChats"), key: "B", run: () => work.setPresence("PRESENCE_AVAILABLE") },
  takeBreak: { label: t("takeBreak"), key: "B", run: () => work.setPresence("PRESENCE_BREAK") },
  drain: { label: t("drain"), run: () => work.setPresence("PRESENCE_FINISHING") },
  overtime: { label: t("overtime"), run: () => work.setPresence("PRESENCE_AVAILABLE", true) },
  stopWork: { label: t("stopWork"), run: () => confirmStop(t("stopWork"), work.stopWork) },
  signOut: { label: t("signOut"), run: () => confirmStop(t("signOut"), stopAndSignOut) },
  team: { label: t("team"), key: "T", run: () => openPage("") },
  myWork: { label: t("myWork"), key: "M", run: () => openPage("") },
  blocks: { label: t("blockedVisitors"), run: openBlocks },
  sessions: {
    label: t("sessions"),
    run: async () => (await import("./sessions.js")).openSessions(),
  },
  help: { label: t("keysAndSettings"), key: "?", run: openHelp },
};

/** Returns the command that opens this person's first page. */
export const findHomeCommand = () => (isSupervisor.value ? COMMANDS.team : COMMANDS.myWork);

/** @returns {Command[]} */
export function listPresenceCommands() {
  if (work.phase.value !== "working") return me.value.agentId ? [COMMANDS.startWork] : [];
  const { takeChats, takeBreak, drain, stopWork } = COMMANDS;
  const { presence } = work.agent.value;
  if (presence === "PRESENCE_AVAILABLE") return [takeBreak, drain, stopWork];
  if (presence === "PRESENCE_FINISHING") return [takeChats, { ...takeBreak, key: "" }, stopWork];
  return [takeChats, stopWork];
}

/** Asks first if chats would return to their queues. @param {string} action */
function confirmStop(action, /** @type {() => unknown} */ submit) {
  if (work.phase.value !== "working" || !work.agentFeed.heldChats.length) return submit();
  openForm(action, { fields: tags.p({}, t("stopWarning")), action, submit });
}

async function stopAndSignOut() {
  if (work.phase.value === "working") await work.stopWork();
  await signOut();
  reloadPage();
}

/** Lists all commands except those of an offer. @returns {Command[]} */
function listCommands() {
  const chat = selected.value;
  const lists = [
    listChatCommands,
    listMoreCommands,
    findModeCommand,
    listComposerCommands,
    listContactCommands,
    listTagCommands,
    listTranscriptCommands,
  ];
  return [
    ...(chat ? lists.flatMap((list) => list(chat) ?? []) : []),
    ...listPresenceCommands(),
    findHomeCommand(),
    ...listPageCommands(),
    ...sortedChats.value
      .filter(({ group }) => group !== "pending")
      .map(({ id, name, state }) => ({
        label: name,
        detail: state.value.topic,
        run: () => (selectedId.value = id),
      })),
    ...work.pendingChats.value.map((state) => ({
      label: nameVisitor(state),
      detail: joinParts(t("group_pending"), state.topic),
      run: () => work.openPendingChat(state),
    })),
    COMMANDS.blocks,
    COMMANDS.help,
    COMMANDS.sessions,
    COMMANDS.signOut,
  ];
}

export function openPalette() {
  // The list is fixed, so that a new offer cannot slip under the Enter key.
  const commands = [...listOfferCommands(firstOffer.value), ...listCommands()];
  openPicker(t("commands"), { list: () => commands });
}

function openHelp() {
  const keys = {
    "Ctrl K": t("commands"),
    [`Ctrl ${MODE_KEY}`]: joinParts(t("note"), t("replyToVisitor")),
    "Alt ↑ ↓": t("nextChat"),
    Esc: t("leaveField"),
    R: t("reply"),
    A: t("accept"),
    D: t("decline"),
    "/": t("savedReplies"),
    W: joinParts(t("waitForCustomer"), t("resume")),
    S: t("snooze"),
    H: t("transfer"),
    C: t("askColleague"),
    X: t("escalate"),
    I: t("editContact"),
    L: t("addTag"),
    E: t("end"),
    B: t("takeBreak"),
    [findHomeCommand().key]: findHomeCommand().label,
    "?": t("keysAndSettings"),
  };
  const rows = Object.entries(keys).map(([key, text]) => [dt({}, kbd({}, key)), dd({}, text)]);
  const switches = /** @type {const} */ (["letterKeys", "sounds"]).map((name) => {
    const setting = settings[name];
    const onChange = () => (setting.value = !setting.value);
    const box = input({ type: "checkbox", checked: setting, onChange });
    return label({ class: "choice" }, box, t(name));
  });
  openDialog(t("keysAndSettings"), dl({}, rows), switches);
}

/** @param {number} step */
function selectNextChat(step) {
  const ids = sortedChats.value.map((chat) => chat.id);
  const index = ids.indexOf(selectedId.value);
  selectedId.value = ids.at(index < 0 ? 0 : (index + step) % ids.length) ?? "";
}

/** @param {KeyboardEvent} event @returns {(() => unknown) | undefined} */
function findKeyAction(event) {
  // Keyboards for other scripts use the letter's position.
  const key = /^[ -~]/.test(event.key) ? event.key.toUpperCase() : event.code.replace("Key", "");
  const chat = selected.value;
  // Alt comes first, because Windows reports AltGr, which types, as Ctrl with Alt.
  if (event.altKey) {
    const step = { ARROWDOWN: 1, ARROWUP: -1 }[key];
    return step ? () => selectNextChat(step) : undefined;
  }
  if (event.ctrlKey && key === MODE_KEY && !event.repeat) return chat && findModeCommand(chat)?.run;
  if (event.ctrlKey || event.metaKey) return key === "K" ? openPalette : undefined;

  const isTyping = document.activeElement?.matches("input, textarea, select");
  if (isTyping || event.repeat || !settings.letterKeys.value) return;
  // The agent may begin a greeting before the accepted chat has opened.
  if (work.offers.value.some(work.isAnswered)) return;
  if (key === "R") return focusComposer;
  if (key === "#" && chat?.mayReply) return () => beginWithHash(chat);
  const offer = performance.now() - offerShownAt < OFFER_GUARD_MS ? undefined : firstOffer.value;
  return [...listOfferCommands(offer), ...listCommands()].find((entry) => entry.key === key)?.run;
}

/** @param {KeyboardEvent} event */
export function handleKey(event) {
  if (currentDialog.value || event.defaultPrevented || isComposing(event)) return;
  const action = findKeyAction(event);
  if (!action) return;
  event.preventDefault();
  attempt(action);
}
