// The field for messages and notes.
//
// The mode decides who reads the draft, so no text may switch it. Only a deliberate act leaves note
// mode: its tab, its shortcut, the palette, or accepting or joining the chat.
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
import { hasAgent, selectedId } from "./chats.js";
import { currentDialog, openPicker, renderButton, renderTool } from "./controls.js";
import { renderRecipients, renderSignature } from "./email.js";
import { renderInkLabel, renderKeys, renderTabs } from "./kit/kit.js";
import { listFormatCommands } from "./markdown.js";
import { pasteLinks } from "./paste.js";
import { attempt, directory, fileOptions, isInField, me, setNoteMode, settings } from "./state.js";
import { describeTranslation, formatLanguage, joinParts, t } from "./text.js";
import { isAnswering, offers, resumeChat } from "./work.js";

/** @import { DeskChat } from "./chats.js" */
/** @import { Command } from "./controls.js" */

const { button, div, span } = tags;

/** Switches the mode together with Ctrl. Alt would not do: with a letter, it types on a Mac. */
export const MODE_KEY = "M";

/** The module for suggestions, once a saved reply has a title. */
const suggester = signal(/** @type {typeof import("./replies.js") | undefined} */ (undefined));
effect(() => {
  if (directory.value.savedReplies?.some(({ title }) => title))
    import("./replies.js").then((module) => (suggester.value = module));
});

const phoneScreen = matchMedia("(hover: none) and (pointer: coarse), (width < 30rem)");
/** True if the keyboard is probably on the screen, where Enter must make a new line. */
const isPhone = signal(phoneScreen.matches);
phoneScreen.addEventListener("change", ({ matches }) => (isPhone.value = matches));

export const focusComposer = () => document.getElementById("composer")?.focus();

/** In release 0.1, a leading "#" switched the mode. Its writer may still expect that. */
const startsWithHash = (/** @type {DeskChat} */ chat) => /^\s*#/.test(chat.draft.text.value);

/** Puts a "#" from outside the field into it, so that the words after it run no commands. */
export function beginWithHash(/** @type {DeskChat} */ chat) {
  if (!startsWithHash(chat)) chat.draft.text.value = `#${chat.draft.text.value}`;
  focusComposer();
}

/** @param {DeskChat} chat @param {string} text */
export function insertText(chat, text) {
  chat.draft.text.value += text;
  // A saved reply may arrive after the agent has opened another chat.
  if (selectedId.value === chat.id) focusComposer();
}

/** @param {DeskChat} chat */
function pickSavedReply(chat) {
  const replies = (directory.value.savedReplies ?? []).map(
    ({ id: name = "", text = "", title }) => ({
      label: name,
      detail: text,
      run: () =>
        title || text.includes("{{")
          ? import("./replies.js").then((module) => module.insertReply(chat, name))
          : insertText(chat, text),
    }),
  );
  openPicker(t("savedReplies"), { list: () => replies });
}

/** @param {DeskChat} chat @param {boolean} toNote */
function switchMode(chat, toNote) {
  setNoteMode(chat.id, toNote);
  focusComposer();
}

/** Returns the command that switches to the other mode, and is named after it. */
export function findModeCommand(/** @type {DeskChat} */ chat) {
  if (!chat.mayReply) return;

  const toNote = !chat.writesNote;
  const label = t(toNote ? "note" : "replyToVisitor");
  return { label, controlKey: MODE_KEY, run: () => switchMode(chat, toNote) };
}

/** @param {DeskChat} chat */
function chooseFiles(chat) {
  focusComposer();
  chat.draft.chooseFiles();
}

/** @param {DeskChat} chat @returns {Command[]} */
export function listComposerCommands(chat) {
  if (!chat.mayWriteNotes) return [];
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

/** Sends the draft. A message takes a pending chat back first. @param {DeskChat} chat */
async function send(chat) {
  focusComposer();
  if (chat.draft.isEmpty) return;

  if (chat.isOwnPause && !chat.writesNote) await resumeChat(chat);

  chat.sendDraft();
}

/** False for a draft that is blank or too long, and for a reply that may be meant as a note. */
function isSendable(/** @type {DeskChat} */ chat) {
  const { draft } = chat;
  const isDoubtful = startsWithHash(chat) && !chat.writesNote;
  return (
    chat.mayWriteNotes && !draft.isEmpty && !isDoubtful && !countExcess(draft.text.value.trim())
  );
}

/** Says that "#" switches nothing. A reply that starts with it needs this button to go out. */
function renderHashWarning(/** @type {DeskChat} */ chat) {
  const text = t(chat.writesNote ? "hashInNote" : "hashInReply", { keys: `Ctrl\u00a0${MODE_KEY}` });
  return div(
    { class: "row warning" },
    span({ class: "caution", role: "alert" }, text),
    !chat.writesNote && renderButton({ label: t("sendAnyway"), run: () => send(chat) }),
  );
}

/** True if a plain Enter sends. An email has paragraphs, and a phone has no Shift Enter. */
const sendsOnEnter = (/** @type {DeskChat} */ chat) => !chat.isEmail && !isPhone.value;

/** @param {DeskChat} chat @param {KeyboardEvent} event */
function handleFieldKey(chat, event) {
  if (isComposing(event)) return;
  if (event.key === "Enter") {
    if (!event.ctrlKey && !event.metaKey && (event.shiftKey || !sendsOnEnter(chat))) return;
    event.preventDefault();
    return isSendable(chat) && attempt(() => send(chat));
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
  const keys = chat.mayReply ? `Ctrl ${MODE_KEY}` : undefined;
  /** @type {import("./kit/kit.js").Tab[]} */
  const tabs = [
    {
      label: t("replyTab"),
      icon: "reply",
      keys,
      pressed: !isNote,
      // It keeps its place. Otherwise it would appear under a pointer that aims at "Note".
      disabled: !chat.mayReply,
      run: () => switchMode(chat, false),
    },
    { label: t("note"), icon: "lock", keys, pressed: isNote, run: () => switchMode(chat, true) },
  ];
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
  const label = t(chat.writesNote ? "addNote" : chat.isEmail ? "sendEmail" : "send");
  const keys = sendsOnEnter(chat) ? "Enter" : "Mod Enter";
  // Accepting or taking a chat outranks sending.
  const isPrimary = !offers.value.length && (chat.isHeld || chat.isOwnPause);
  return div(
    { class: "toolbar" },
    listComposerCommands(chat).map((command) => renderTool(command)),
    !isPhone.value && listFormatCommands().map((command) => renderTool(command)),
    span({ class: "far" }),
    !isPhone.value && span({ class: "soft small" }, renderKeys(keys), " ", t("keySends")),
    button(
      {
        type: "button",
        class: isPrimary ? "send primary" : "send",
        disabled: !isSendable(chat),
        onClick: () => attempt(() => send(chat)),
      },
      label,
    ),
  );
}

/**
 * Keeps a field that has asked for a note in that mode. Otherwise a visitor who returns during the
 * wrap-up, or a transfer that comes back, would turn it into a reply as the agent starts to type.
 * @param {DeskChat} chat
 */
function useLastingNoteMode(chat) {
  const { text, files, isEmpty } = chat.draft;
  const needsNote = chat.mayWriteNotes && !chat.mayReply;
  const isMine = chat.state.value.agentId === me.value.agentId && hasAgent(chat.state.value);
  const before = useRef({ text: text.value, files: files.value });
  useLayoutEffect(() => {
    const isEdited = before.current.text !== text.value || before.current.files !== files.value;
    before.current = { text: text.value, files: files.value };

    // A lost chat may return with the next session. A reply that is left untouched stays one.
    const isExpected = isMine || isAnswering(chat.id);
    const mayReturn = !chat.isHeld && !chat.isClosed && (isExpected || !isEmpty);
    if (needsNote && (isEdited || !mayReturn)) setNoteMode(chat.id, true);
  }, [needsNote, isMine, text.value, files.value]);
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
  const { draft, mayWriteNotes: mayWrite } = chat;
  const isNote = mayWrite && chat.writesNote;
  useFocusAtStart(chat);
  useFocusAtEnd(chat);
  useLastingNoteMode(chat);

  const hasSlashKey =
    settings.letterKeys.value && !isPhone.value && directory.value.savedReplies?.length;
  const prompt = t(hasSlashKey ? "writeOrPick" : "writeTo", { name: chat.name });
  const hint = isNote ? t("notesAreHidden") : prompt;
  const field = renderMessageField(
    draft,
    { onType: () => chat.isHeld && chat.conversation.setTyping(isNote) },
    {
      id: "composer",
      readOnly: !mayWrite,
      enterkeyhint: sendsOnEnter(chat) ? "send" : "enter",
      "aria-label": t(isNote ? "note" : "message"),
      placeholder: mayWrite ? hint : t("readOnly"),
      onKeyDown: (event) => handleFieldKey(chat, event),
      onPasteCapture: pasteLinks,
    },
  );
  const isLetter = mayWrite && !isNote && chat.isEmail;
  return div(
    { class: `composer ${isNote ? "internal" : ""} ${isLetter ? "letter" : ""}` },
    mayWrite && renderModes(chat),
    isLetter && renderRecipients(chat),
    suggester.value && h(suggester.value.Suggestions, { chat }),
    field,
    isLetter && renderSignature(),
    // A screen reader does not repeat the label of the field that has the focus.
    span({ class: "visually-hidden", "aria-live": "polite" }, t(isNote ? "note" : "message")),
    chat.mayReply && startsWithHash(chat) && renderHashWarning(chat),
    renderDraftStatus(draft),
    mayWrite && renderToolbar(chat),
  );
}
