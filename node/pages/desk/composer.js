// The field for messages and notes.
import { effect, signal } from "@preact/signals";
import { h } from "preact";
import { useLayoutEffect } from "preact/hooks";
import { renderDraftStatus, renderMessageField } from "../shared/composer.js";
import { tags } from "../shared/elements.js";
import { openPicker, renderButton } from "./controls.js";
import { renderRecipients } from "./email.js";
import { attempt, directory, fileOptions, settings } from "./state.js";
import { t } from "./text.js";
import { resumeChat } from "./work.js";

/** @import { DeskChat } from "./chats.js" */
/** @import { Command } from "./controls.js" */

const { div } = tags;

/** The module for suggestions, once a saved reply has a title. */
const suggester = signal(/** @type {typeof import("./replies.js") | undefined} */ (undefined));
effect(() => {
  if (directory.value.savedReplies?.some(({ title }) => title))
    import("./replies.js").then((module) => (suggester.value = module));
});

export const focusComposer = () => document.getElementById("composer")?.focus();

/** A note must stay a note, even if the visitor resumes the chat meanwhile. @param {DeskChat} chat */
const keepDraftKind = (chat) => (chat.draftIsNote.value = chat.writesNote);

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

/** @param {DeskChat} chat */
function toggleNote(chat) {
  chat.draftIsNote.value = !chat.draftIsNote.value;
  focusComposer();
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
  const note = { label: t("note"), key: "#", run: () => toggleNote(chat) };
  const file = { label: t("attach"), run: () => chooseFiles(chat) };
  return [
    ...(directory.value.savedReplies ? [replies] : []),
    ...(chat.mayReply ? [{ ...note, pressed: chat.draftIsNote.value }] : []),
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
  const sendCommand = { label: t(isNote ? "addNote" : "send"), run: () => send(chat) };
  useLayoutEffect(() => {
    if (mayWrite) focusComposer();
  }, [mayWrite]);
  useLayoutEffect(() => {
    if (mayWrite && !draft.isEmpty) keepDraftKind(chat);
  }, [draft.text.value, draft.files.value]);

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
    renderDraftStatus(draft),
    mayWrite &&
      div(
        { class: "row" },
        listComposerCommands(chat).map((command) => renderButton(command, "quiet")),
        renderButton(sendCommand, "primary far"),
      ),
  );
}
