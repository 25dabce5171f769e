// The field for messages and notes.
import { useLayoutEffect } from "preact/hooks";
import { tags } from "../shared/elements.js";
import { formatUnit } from "../shared/words.js";
import { CROSS, openPicker, renderButton, renderIconButton } from "./controls.js";
import { attempt, directory, fileOptions, problem, settings } from "./state.js";
import { t } from "./text.js";

/** @import { DeskChat } from "./chats.js" */
/** @import { Command } from "./controls.js" */

const { bdi, div, span, textarea } = tags;

/** The limit of a message is 16 KiB, and one UTF-16 unit takes up to three bytes. */
const LENGTH_MAX = 5400;

export const focusComposer = () => document.getElementById("composer")?.focus();

/** @param {DeskChat} chat */
const writesNote = (chat) => chat.draftIsNote.value || !chat.mayReply;

/** @param {DeskChat} chat @param {string} text */
function setDraft(chat, text) {
  chat.draft.value = text;
  // A note must stay a note, even if the visitor resumes the chat meanwhile.
  chat.draftIsNote.value = writesNote(chat);
  focusComposer();
}

/** @param {DeskChat} chat @param {File | undefined} file */
function attachFile(chat, file) {
  const { attachmentBytesMax = 0 } = fileOptions.value;
  if (!file || !attachmentBytesMax) return;
  if (file.size > attachmentBytesMax) {
    problem.value = t("fileTooLarge", { size: formatUnit(attachmentBytesMax / 1e6, "megabyte") });
    return;
  }
  chat.draftFile.value = file;
  setDraft(chat, chat.draft.value);
}

/** A local element could be garbage-collected while its dialog is open. */
const chooser = Object.assign(document.createElement("input"), { type: "file" });

/** @param {DeskChat} chat */
function chooseFile(chat) {
  chooser.value = "";
  chooser.accept = fileOptions.value.attachmentExtensions?.join() ?? "";
  chooser.onchange = () => attachFile(chat, chooser.files?.[0]);
  chooser.click();
}

/** @param {DeskChat} chat */
function pickSavedReply(chat) {
  const replies = (directory.value.savedReplies ?? []).map(({ name = "", text = "" }) => ({
    label: name,
    detail: text,
    run: () => setDraft(chat, chat.draft.value + text),
  }));
  openPicker(t("savedReplies"), { list: () => replies });
}

/** @param {DeskChat} chat */
function toggleNote(chat) {
  chat.draftIsNote.value = !chat.draftIsNote.value;
  focusComposer();
}

/** @param {DeskChat} chat @returns {Command[]} */
export function listComposerCommands(chat) {
  if (!chat.mayWriteNotes) return [];
  const replies = { label: t("savedReplies"), key: "/", run: () => pickSavedReply(chat) };
  const note = { label: t("note"), key: "#", run: () => toggleNote(chat) };
  const file = { label: t("attach"), run: () => chooseFile(chat) };
  return [
    ...(directory.value.savedReplies ? [replies] : []),
    ...(chat.mayReply ? [{ ...note, pressed: chat.draftIsNote.value }] : []),
    ...(fileOptions.value.attachmentBytesMax ? [file] : []),
  ];
}

/** Sends the draft. If its file fails to upload, the text stays too. @param {DeskChat} chat */
async function sendDraft(chat) {
  const { conversation, draft, draftFile, uploading } = chat;
  const [text, file, internal] = [draft.value.trim(), draftFile.value, writesNote(chat)];
  if (uploading.value || !(text || file)) return;
  focusComposer();
  uploading.value = true;
  try {
    const attachmentReceipt = file && (await conversation.upload(file, internal));
    conversation.send({ text, attachmentReceipt }, internal);
    draft.value = "";
    draftFile.value = undefined;
  } finally {
    uploading.value = false;
  }
}

/** @param {DeskChat} chat @param {KeyboardEvent} event */
function handleFieldKey(chat, event) {
  if (event.isComposing) return;
  if (event.key === "Escape") return document.getElementById("thread")?.focus();
  const commands = chat.draft.value || !settings.letterKeys.value ? [] : listComposerCommands(chat);
  const run =
    event.key === "Enter" && !event.shiftKey && chat.mayWriteNotes
      ? () => sendDraft(chat)
      : commands.find(({ key }) => key === event.key)?.run;
  if (!run) return;
  event.preventDefault();
  attempt(run);
}

/** @param {DeskChat} chat */
function renderDraftFile({ draftFile, uploading }) {
  if (!draftFile.value) return;
  return div(
    { class: "row" },
    bdi({ class: "clipped" }, draftFile.value.name),
    uploading.value
      ? span({ role: "status", class: "soft" }, t("sending"))
      : renderIconButton(CROSS, t("remove"), () => (draftFile.value = undefined)),
  );
}

/**
 * The field stays after the chat is gone. It keeps the draft, and further typing runs no commands.
 * @param {{ chat: DeskChat }} props
 */
export function Composer({ chat }) {
  const mayWrite = chat.mayWriteNotes;
  const isNote = mayWrite && writesNote(chat);
  const hint = isNote ? t("notesAreHidden") : t("writeTo", { name: chat.name });
  const send = { label: t(isNote ? "addNote" : "send"), run: () => sendDraft(chat) };
  useLayoutEffect(() => {
    if (mayWrite) focusComposer();
  }, [mayWrite]);
  return div(
    { class: isNote ? "composer internal" : "composer" },
    textarea({
      id: "composer",
      dir: chat.draft.value ? "auto" : undefined,
      value: chat.draft.value,
      maxLength: LENGTH_MAX,
      readOnly: !mayWrite || chat.uploading.value,
      "aria-label": t(isNote ? "note" : "message"),
      placeholder: mayWrite ? hint : t("readOnly"),
      onKeyDown: (event) => handleFieldKey(chat, event),
      onPaste: ({ clipboardData }) => mayWrite && attachFile(chat, clipboardData?.files[0]),
      onInput: ({ currentTarget }) => {
        setDraft(chat, currentTarget.value);
        if (currentTarget.value) chat.conversation.setTyping(isNote);
      },
    }),
    renderDraftFile(chat),
    mayWrite &&
      div(
        { class: "row" },
        listComposerCommands(chat).map((command) => renderButton(command, "quiet")),
        renderButton(send, "primary far"),
      ),
  );
}
