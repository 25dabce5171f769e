// The field for messages and notes.
//
// The mode decides who reads the draft, so no text may switch it. Only a deliberate act leaves note
// mode: the button, its shortcut, the palette, or accepting or joining the chat.
import { effect, signal } from "@preact/signals";
import { h } from "preact";
import { useLayoutEffect } from "preact/hooks";
import { renderDraftStatus, renderMessageField } from "../shared/composer.js";
import { tags } from "../shared/elements.js";
import { openPicker, renderButton } from "./controls.js";
import { renderRecipients } from "./email.js";
import { attempt, directory, fileOptions, setNoteMode, settings } from "./state.js";
import { t } from "./text.js";
import { resumeChat } from "./work.js";

/** @import { DeskChat } from "./chats.js" */
/** @import { Command } from "./controls.js" */

const { div, span } = tags;

/** Switches the mode together with Ctrl. Alt would not do: with a letter, it types on a Mac. */
export const MODE_KEY = "M";

/** The module for suggestions, once a saved reply has a title. */
const suggester = signal(/** @type {typeof import("./replies.js") | undefined} */ (undefined));
effect(() => {
  if (directory.value.savedReplies?.some(({ title }) => title))
    import("./replies.js").then((module) => (suggester.value = module));
});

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
  focusComposer();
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

/** Returns the command that switches to the other mode, and is named after it. */
export function findModeCommand(/** @type {DeskChat} */ chat) {
  if (!chat.mayReply) return;

  const toNote = !chat.writesNote;
  function run() {
    setNoteMode(chat.id, toNote);
    focusComposer();
  }
  // After a stray Tab in the field, the next space or Enter would press the button.
  const label = t(toNote ? "note" : "replyToVisitor");
  return { label, controlKey: MODE_KEY, skipsTab: true, run };
}

/** @param {DeskChat} chat */
function chooseFiles(chat) {
  focusComposer();
  chat.draft.chooseFiles();
}

/** @param {DeskChat} chat @returns {Command[]} */
export function listComposerCommands(chat) {
  if (!chat.mayWriteNotes) return [];
  const replies = { label: t("savedReplies"), key: "/", run: () => pickSavedReply(chat) };
  const file = { label: t("attach"), run: () => chooseFiles(chat) };
  return [
    ...(directory.value.savedReplies ? [replies] : []),
    ...(fileOptions.value.maxAttachmentBytes ? [file] : []),
  ];
}

/** Sends the draft. A message takes a pending chat back first. @param {DeskChat} chat */
async function send(chat) {
  focusComposer();
  if (chat.draft.isEmpty) return;

  if (chat.group === "pending" && !chat.writesNote) await resumeChat(chat);

  chat.sendDraft();
}

/** Sends the draft, except a reply that may be meant as a note. @param {DeskChat} chat */
function sendUnlessDoubtful(chat) {
  return startsWithHash(chat) && !chat.writesNote ? focusComposer() : send(chat);
}

/** Says that "#" switches nothing. A reply that starts with it needs this button to go out. */
function renderHashWarning(/** @type {DeskChat} */ chat) {
  const text = t(chat.writesNote ? "hashInNote" : "hashInReply", { keys: `Ctrl\u00a0${MODE_KEY}` });
  return div(
    { class: "row" },
    span({ class: "caution", role: "alert" }, text),
    !chat.writesNote && renderButton({ label: t("sendAnyway"), run: () => send(chat) }),
  );
}

/** @param {DeskChat} chat @param {KeyboardEvent} event */
function handleFieldKey(chat, event) {
  if (event.key === "Escape") return document.getElementById("thread")?.focus();
  if (chat.draft.text.value || !settings.letterKeys.value) return;

  const command = listComposerCommands(chat).find(({ key }) => key === event.key);
  if (!command) return;
  event.preventDefault();
  attempt(command.run);
}

/**
 * The field stays after the chat is gone. It keeps the draft, and further typing runs no commands.
 * @param {{ chat: DeskChat }} props
 */
export function Composer({ chat }) {
  const { draft, mayWriteNotes: mayWrite } = chat;
  const isNote = mayWrite && chat.writesNote;
  const hint = isNote ? t("notesAreHidden") : t("writeTo", { name: chat.name });
  const sendCommand = {
    label: t(isNote ? "addNote" : "send"),
    run: () => sendUnlessDoubtful(chat),
  };
  const modeCommand = findModeCommand(chat);
  const needsNote = mayWrite && !chat.mayReply;
  useLayoutEffect(() => {
    if (mayWrite) focusComposer();
  }, [mayWrite]);
  // A field that has asked for a note keeps asking. Otherwise a visitor who returns during the
  // wrap-up would turn it into a reply, just as the agent starts to type.
  useLayoutEffect(() => {
    if (needsNote) setNoteMode(chat.id, true);
  }, [needsNote, draft.text.value, draft.files.value]);

  const field = renderMessageField(
    draft,
    {
      onSend: () => attempt(sendCommand.run),
      onKey: (event) => handleFieldKey(chat, event),
      onType: () => chat.isHeld && chat.conversation.setTyping(isNote),
    },
    {
      id: "composer",
      readOnly: !mayWrite,
      "aria-label": t(isNote ? "note" : "message"),
      placeholder: mayWrite ? hint : t("readOnly"),
    },
  );
  return div(
    { class: isNote ? "composer internal" : "composer" },
    suggester.value && h(suggester.value.Suggestions, { chat }),
    mayWrite && !isNote && chat.state.value.channel === "email" && renderRecipients(chat),
    field,
    // A screen reader does not repeat the label of the field that has the focus.
    span({ class: "visually-hidden", "aria-live": "polite" }, t(isNote ? "note" : "message")),
    modeCommand && startsWithHash(chat) && renderHashWarning(chat),
    renderDraftStatus(draft),
    mayWrite &&
      div(
        { class: "row" },
        modeCommand && renderButton({ ...modeCommand, label: t("note"), pressed: isNote }, "quiet"),
        listComposerCommands(chat).map((command) => renderButton(command, "quiet")),
        renderButton(sendCommand, "primary far"),
      ),
  );
}
