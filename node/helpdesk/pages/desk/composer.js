// The field for replies and notes. It shows one of a chat's two drafts, as drafts.js explains.
import { effect, signal } from "@preact/signals";
import { h } from "preact";
import { useLayoutEffect, useRef } from "preact/hooks";
import {
  countExcess,
  isComposing,
  renderDraftStatus,
  renderMessageField,
} from "../shared/composer.js";
import { tags } from "../shared/elements.js";
import { parseTimestamp } from "../shared/time.js";
import { selected } from "./chats.js";
import { currentDialog, openPicker, renderButton, renderTool } from "./controls.js";
import { chooseAudience } from "./drafts.js";
import { renderRecipients, renderSignature } from "./email.js";
import { renderInkLabel, renderTabs } from "./kit/kit.js";
import { FormatChoice, listFormatCommands, listSigns } from "./markdown.js";
import { attempt, directory, fileOptions, isInField, settings } from "./state.js";
import { describeTranslation, formatLanguage, joinParts, t } from "./text.js";
import { SendButtons, setPending } from "./turn.js";
import { resumeChat } from "./work.js";

/** @import { DeskChat } from "./chats.js" */
/** @import { Command } from "./controls.js" */
/** @import { Audience, ChatDraft } from "./drafts.js" */

const { div, span } = tags;

/** Switches the mode together with Ctrl. Alt would not do: with a letter, it types on a Mac. */
export const MODE_KEY = "M";

/** The module for suggestions, once a saved reply has a title. */
const suggester = signal(/** @type {typeof import("./replies.js") | undefined} */ (undefined));
effect(() => {
  if (directory.value.savedReplies?.some(({ title }) => title))
    import("./replies.js").then((module) => (suggester.value = module));
});

/** Loads with the first chat. Without it, the browser pastes plain text. @type {typeof import("./paste.js") | undefined} */
let paster;
const loadPaster = () => import("./paste.js").then((module) => (paster = module), console.debug);

const phoneScreen = matchMedia("(hover: none) and (pointer: coarse), (width < 30rem)");
/** True if the keyboard is probably on the screen, where Enter must make a new line. */
const isPhone = signal(phoneScreen.matches);
phoneScreen.addEventListener("change", ({ matches }) => (isPhone.value = matches));

export const focusComposer = () => document.getElementById("composer")?.focus();
const hasFocus = () => document.activeElement?.id === "composer";

/** In release 0.1, a leading "#" switched the mode. Its writer may still expect that. */
const startsWithHash = (/** @type {DeskChat} */ chat) => /^\s*#/.test(chat.draft.text.value);

/** Puts a "#" from outside the field into it, so that the words after it run no commands. */
export function beginWithHash(/** @type {DeskChat} */ chat) {
  if (!startsWithHash(chat)) chat.draft.text.value = `#${chat.draft.text.value}`;
  focusComposer();
}

/** Inserts a text at the cursor, or at the end of a draft that the agent has left meanwhile. */
export function insertText(/** @type {ChatDraft} */ draft, /** @type {string} */ text) {
  const isShown = selected.value?.draft === draft;
  if (isShown) focusComposer();

  const field =
    isShown && hasFocus() && /** @type {HTMLTextAreaElement} */ (document.activeElement);
  const before = field ? field.value.slice(0, field.selectionStart) : draft.text.value;
  // A text of several lines may begin with a list, which needs a line of its own.
  const gap = /\S$/.test(before) ? (text.includes("\n") ? "\n\n" : " ") : "";

  // No newer call lets the browser undo the insertion.
  const isInserted = field && document.execCommand("insertText", false, gap + text);
  if (!isInserted) draft.text.value += gap + text;
  // Saved replies are written in Markdown.
  if (listSigns(text)) draft.formatting.isOn.value = true;
}

/** @param {DeskChat} chat */
function pickSavedReply(chat) {
  const { draft } = chat;
  const fill = async (name = "") => (await import("./replies.js")).fetchReplyText(chat, name);
  const replies = (directory.value.savedReplies ?? []).map(
    ({ id: name = "", text = "", title }) => ({
      label: name,
      detail: text,
      run: async () => insertText(draft, title || text.includes("{{") ? await fill(name) : text),
    }),
  );
  openPicker(t("savedReplies"), { list: () => replies });
}

/** @param {DeskChat} chat @param {Audience} audience */
function switchMode(chat, audience) {
  chooseAudience(chat.id, audience);
  focusComposer();
}

/** True if this person may send to an audience now. @param {DeskChat} chat */
const maySend = (chat, { isNote } = chat.draft) => (isNote ? chat.mayWriteNotes : chat.mayReply);

/** True if a draft can be sent, or has something to read. @param {DeskChat} chat @param {ChatDraft} draft */
const mayShow = (chat, draft) => maySend(chat, draft) || !draft.isEmpty;

/**
 * True if the field takes text. Once a chat is over, a begun reply can still be edited, but no new
 * one can begin: it would be meant as a note, and the customer may yet return.
 * @param {DeskChat} chat
 */
export function isWritable(chat) {
  const isOver = chat.group === "wrapUp" || chat.group === "gone";
  return chat.mayWriteNotes && (!isOver || mayShow(chat, chat.draft));
}

/** Returns the command that switches to the other mode, and is named after it. */
export function findModeCommand(/** @type {DeskChat} */ chat) {
  const other = chat.writesNote ? "reply" : "note";
  if (!mayShow(chat, chat.drafts[other])) return;

  const label = t(chat.writesNote ? "replyToVisitor" : "note");
  return { label, controlKey: MODE_KEY, run: () => switchMode(chat, other) };
}

/** @param {DeskChat} chat */
function chooseFiles(chat) {
  focusComposer();
  chat.draft.chooseFiles();
}

/** @param {DeskChat} chat @returns {Command[]} */
export function listComposerCommands(chat) {
  if (!isWritable(chat)) return [];
  /** @type {Command} */
  const replies = {
    label: t("savedReplies"),
    icon: "zap",
    key: "/",
    run: () => pickSavedReply(chat),
  };
  /** @type {Command} */
  const file = { label: t("attach"), icon: "paperclip", run: () => chooseFiles(chat) };
  return [
    ...(fileOptions.value.maxAttachmentBytes ? [file] : []),
    ...(directory.value.savedReplies ? [replies] : []),
  ];
}

/** Sends the shown draft. A reply takes a pending chat back first. @param {DeskChat} chat */
async function send(chat) {
  const { draft } = chat;
  const seen = chat.seenNumber.value;
  focusComposer();
  if (draft.isEmpty) return;

  if (chat.isOwnPause && !draft.isNote) await resumeChat(chat);

  await chat.sendDraft(draft, seen);
}

/** Sends without a choice, so a snoozed chat keeps its reminder. @param {DeskChat} chat */
async function sendOnly(chat) {
  const { snoozed, dueAt } = chat.state.value;
  const hasReminder = snoozed && chat.isOwnPause && !chat.writesNote;
  const seen = chat.seenNumber.value;

  await send(chat);
  if (hasReminder && !chat.hasUnsentMessages) await setPending(chat, parseTimestamp(dueAt), seen);
}

/** Sends the shown reply. Returns true once the node has stored it. @param {DeskChat} chat */
export async function sendReply(chat) {
  if (chat.writesNote || !isSendable(chat)) return false;

  await send(chat);
  return !chat.hasUnsentMessages;
}

/** False for a draft that is blank, too long or not previewed yet, or may be meant as a note. */
export function isSendable(/** @type {DeskChat} */ chat) {
  const { draft } = chat;
  if (draft.formatting.awaitsPreview) return false;

  const isDoubtful = startsWithHash(chat) && !chat.writesNote;
  return maySend(chat) && !draft.isEmpty && !isDoubtful && !countExcess(draft.text.value.trim());
}

/** @param {string} text @param {(Command | false)[]} commands */
function renderCaution(text, ...commands) {
  return div(
    { class: "row warning" },
    span({ class: "caution", role: "alert" }, text),
    commands.map((command) => command && renderButton(command)),
  );
}

/** Says why a reply does not go out, or that "#" switches nothing. @param {DeskChat} chat */
function renderWarning(chat) {
  const { drafts, mayReply, mayWriteNotes, writesNote } = chat;
  const openNote = () => switchMode(chat, "note");
  const move = {
    label: t("makeNote"),
    run() {
      drafts.moveReplyToNote();
      openNote();
    },
  };

  if (mayReply) {
    if (!startsWithHash(chat)) return;
    if (writesNote) return renderCaution(t("hashInNote", { keys: `Ctrl\u00a0${MODE_KEY}` }));
    return renderCaution(t("hashInReply"), move, {
      label: t("sendAnyway"),
      run: () => sendOnly(chat),
    });
  }

  const isLoading = chat.group === "opened" && !chat.statedPermissions.value && !chat.isClosed;
  if (isLoading || chat.isOwnOffer) return;
  if (!drafts.reply.isEmpty) return renderCaution(t("replyUnsent"), mayWriteNotes && move);

  const write = { label: t("writeNote"), controlKey: MODE_KEY, run: openNote };
  return mayWriteNotes && !isWritable(chat) && renderCaution(t("cannotReply"), write);
}

/** True if a plain Enter sends. An email has paragraphs, and a phone has no Shift Enter. */
const sendsOnEnter = (/** @type {DeskChat} */ chat) => !chat.isEmail && !isPhone.value;

/** @param {DeskChat} chat @param {KeyboardEvent} event */
function handleFieldKey(chat, event) {
  if (isComposing(event)) return;
  if (event.key === "Enter") {
    // These keys send with a choice, and `commands.js` runs them.
    if ((event.ctrlKey || event.metaKey) && (event.shiftKey || event.altKey)) return;
    if (!event.ctrlKey && !event.metaKey && (event.shiftKey || !sendsOnEnter(chat))) return;
    event.preventDefault();
    return isSendable(chat) && attempt(() => sendOnly(chat));
  }

  if (event.key === "Escape") return document.getElementById("thread")?.focus();
  if (chat.draft.text.value || !settings.letterKeys.value) return;

  const command = listComposerCommands(chat).find(({ key }) => key === event.key);
  if (!command) return;
  event.preventDefault();
  attempt(command.run);
}

/** Names the served language if it is not the visitor's first. @param {Api.Chat} chat */
function describeLanguage({ servedLanguage = "", translatedLanguage, languages = [] }) {
  const isFirst = servedLanguage.split("-")[0] === languages[0]?.split("-")[0];
  if (!servedLanguage || (languages[0] ?? "und") === "und" || isFirst) return;
  const advice = t("writeIn", { language: formatLanguage(servedLanguage) });
  return joinParts(advice, describeTranslation(translatedLanguage));
}

/** @param {DeskChat} chat */
function renderModes(chat) {
  const isNote = chat.writesNote;
  const tabs = chat.drafts.both.map((draft) => {
    const pressed = draft === chat.draft;
    return /** @type {import("./kit/kit.js").Tab} */ ({
      label: t(draft.isNote ? "note" : "replyTab"),
      icon: draft.isNote ? "lock" : "reply",
      keys: findModeCommand(chat) && `Ctrl ${MODE_KEY}`,
      pressed,
      mark: pressed || draft.isEmpty ? undefined : t("yourDraft"),
      // It keeps its place. Otherwise "Reply" would appear under a pointer that aims at "Note".
      disabled: !pressed && !mayShow(chat, draft),
      run: () => switchMode(chat, draft.isNote ? "note" : "reply"),
    });
  });
  const isSaved = chat.isEmail && chat.draft.isSaved.value;
  const hint = joinParts(describeLanguage(chat.state.value), isSaved && t("draftSaved"));
  return div(
    { class: "modes" },
    renderTabs(t("mode"), tabs),
    isNote ? renderInkLabel(t("privateNote")) : span({ class: "soft small" }, hint),
  );
}

/** @param {DeskChat} chat */
function renderToolbar(chat) {
  const label = t(chat.writesNote ? "addNote" : "send");
  const keys = sendsOnEnter(chat) ? "Enter" : "Mod Enter";
  return div(
    { class: "toolbar" },
    listComposerCommands(chat).map((command) => renderTool(command)),
    !isPhone.value &&
      listFormatCommands(chat.draft.formatting).map((command) => renderTool(command)),
    span({ class: "far" }),
    h(SendButtons, { chat, plain: { label, keys, run: () => sendOnly(chat) } }),
  );
}

/** Passes the focus on to the other draft's field. @param {ChatDraft} draft */
function useFocusAtSwitch(draft) {
  const hadFocus = hasFocus();
  const before = useRef(draft);
  useLayoutEffect(() => {
    if (hadFocus && before.current !== draft) focusComposer();
    before.current = draft;
  }, [draft]);
}

/** Focuses the field of a chat that this person opens or gets. @param {DeskChat} chat */
function useFocusAtStart(chat) {
  // A reader keeps the single keys, and a phone keeps its screen free of the keyboard.
  const wantsFocus = chat.mayWriteNotes && (chat.isHeld || chat.isOwnPause);
  const wasOpen = useRef(false);
  useLayoutEffect(() => {
    // An open chat that returns must not take the rest of a word from another field.
    const isTyping = wasOpen.current && isInField();
    wasOpen.current = true;
    if (wantsFocus && !isPhone.value && !isTyping) focusComposer();
  }, [wantsFocus]);
}

/**
 * Moves the focus from a button to the field when a chat ends or moves on. The button is gone or
 * has a new meaning by then, and a last note would press it or run commands.
 * @param {DeskChat} chat
 */
function useFocusAtEnd({ group }) {
  const before = useRef(group);
  const hasDialog = Boolean(currentDialog.value);
  useLayoutEffect(() => {
    if (hasDialog) return;

    const hasEnded = before.current !== group && ["yours", "wrapUp"].includes(before.current);
    before.current = group;
    const isAdrift = document.activeElement?.matches("body, .chat button");
    if (hasEnded && isAdrift && !isPhone.value) focusComposer();
  }, [group, hasDialog]);
}

/**
 * The field stays after the chat is gone. It keeps the draft, and further typing runs no commands.
 * @param {{ chat: DeskChat }} props
 */
export function Composer({ chat }) {
  const { draft, drafts } = chat;
  const mayWrite = isWritable(chat);
  const hasModes = chat.mayWriteNotes || !drafts.isEmpty;
  const isNote = hasModes && draft.isNote;
  useFocusAtStart(chat);
  useFocusAtEnd(chat);
  useFocusAtSwitch(draft);
  useLayoutEffect(() => void loadPaster(), []);
  // The draft with which a chat opens counts as chosen.
  useLayoutEffect(() => {
    if (hasModes) drafts.audience.value ??= isNote ? "note" : "reply";
  });

  const hasSlashKey =
    settings.letterKeys.value && !isPhone.value && directory.value.savedReplies?.length;
  const prompt = t(hasSlashKey ? "writeOrPick" : "writeTo", { name: chat.name });
  const hint = isNote ? t("notesAreHidden") : prompt;
  const field = renderMessageField(
    draft,
    { onType: () => chat.isHeld && maySend(chat) && chat.conversation.setTyping(isNote) },
    {
      // In a shared element, Undo or an input method could carry text into the other draft.
      key: draft.isNote ? "note" : "reply",
      id: "composer",
      readOnly: !mayWrite,
      enterkeyhint: sendsOnEnter(chat) ? "send" : "enter",
      "aria-label": t(isNote ? "note" : "message"),
      placeholder: mayWrite ? hint : hasModes ? "" : t("readOnly"),
      onKeyDown: (event) => handleFieldKey(chat, event),
      onPasteCapture: (event) => paster?.pasteLinks(event),
    },
  );
  const isLetter = mayWrite && !isNote && chat.isEmail;
  return div(
    { class: `composer ${isNote ? "internal" : ""} ${isLetter ? "letter" : ""}` },
    hasModes && renderModes(chat),
    isLetter && renderRecipients(chat),
    suggester.value && h(suggester.value.Suggestions, { chat }),
    field,
    isLetter && renderSignature(chat),
    mayWrite &&
      h(FormatChoice, { key: draft, formatting: draft.formatting, onSwitch: focusComposer }),
    // A screen reader does not repeat the label of the field that has the focus.
    span({ class: "visually-hidden", "aria-live": "polite" }, t(isNote ? "note" : "message")),
    renderWarning(chat),
    renderDraftStatus(draft),
    mayWrite && renderToolbar(chat),
  );
}
