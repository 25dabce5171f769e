// The drafts of all chats. The browser keeps their text and mode until their writer signs out.
import { effect, signal, untracked } from "@preact/signals";
import { Draft } from "../shared/composer.js";
import { fileOptions, me, noteModeIds, setNoteMode } from "./state.js";
import { t } from "./text.js";

/**
 * @typedef {object} StoredDraft
 * @property {string} actor The writer.
 * @property {number} savedAt The computer's time.
 * @property {string} text
 * @property {boolean} isNote
 * @property {string[]} copies
 */

const PREFIX = "desk.draft.";
/** A forgotten draft must not keep a customer's data in the browser for good. */
const KEPT_MS = 7 * 86_400_000;

/** The drafts that this page has used, by chat id. @type {Map<string, ChatDraft>} */
const drafts = new Map();

/** @param {string} key @returns {StoredDraft | undefined} */
function readStored(key) {
  try {
    const stored = JSON.parse(localStorage.getItem(key) ?? "");
    const isCurrent = stored.actor === me.peek().actor && Date.now() - stored.savedAt < KEPT_MS;
    return isCurrent ? stored : undefined;
  } catch {
    return undefined;
  }
}

const listKeys = () => Object.keys(localStorage).filter((key) => key.startsWith(PREFIX));

/** A draft that outlasts a reload. Its files do not. */
class ChatDraft extends Draft {
  /** The addresses that get a copy of each answer. */
  copies = signal(/** @type {string[]} */ ([]));
  /** True while the browser has the text. */
  isSaved = signal(false);

  /** @param {string} chatId */
  constructor(chatId) {
    super(t, () => fileOptions.value);
    const key = PREFIX + chatId;
    const stored = readStored(key);
    if (stored) {
      this.text.value = stored.text;
      this.copies.value = stored.copies;
      setNoteMode(chatId, stored.isNote);
    }

    let saved = "";
    this.stopSaving = effect(() => {
      const isNote = noteModeIds.value.includes(chatId);
      const content = { text: this.text.value, isNote, copies: this.copies.value };
      // Another tab may have changed the draft since, so only a change here overwrites it.
      if (saved === JSON.stringify(content)) return;
      saved = JSON.stringify(content);
      this.isSaved.value = store(key, content);
    });
  }
}

/**
 * Stores a draft, or removes a blank one. Returns true if the browser has it.
 * @param {string} key
 * @param {Omit<StoredDraft, "actor" | "savedAt">} content
 */
function store(key, content) {
  try {
    localStorage.removeItem(key);
    if (!content.text.trim()) return false;

    const stored = { ...content, actor: me.peek().actor, savedAt: Date.now() };
    localStorage.setItem(key, JSON.stringify(stored));
    return true;
  } catch {
    // The storage is full.
    return false;
  }
}

/** Returns a chat's draft, which may come from before a reload. @param {string} chatId */
export function findDraft(chatId) {
  const draft = drafts.get(chatId) ?? untracked(() => new ChatDraft(chatId));
  drafts.set(chatId, draft);
  return draft;
}

/** Frees the draft of a chat that leaves the desk, unless only this page has it. */
export function releaseDraft(/** @type {string} */ chatId) {
  const draft = drafts.get(chatId);
  if (!draft || isAtRisk(draft)) return;

  draft.stopSaving();
  drafts.delete(chatId);
}

/** @param {ChatDraft} draft */
const isAtRisk = (draft) => draft.files.value.length > 0 || !(draft.isEmpty || draft.isSaved.value);

/** Returns true if a reload would lose a part of a draft. */
export const hasUnsavedDrafts = () => [...drafts.values()].some(isAtRisk);

/** Removes all drafts from the page and the browser, for a sign-out. */
export function removeDrafts() {
  for (const draft of drafts.values()) draft.stopSaving();
  drafts.clear();
  for (const key of listKeys()) localStorage.removeItem(key);
}

// A sign-in removes the drafts of other people, and the old ones.
me.subscribe(({ actor }) => {
  if (!actor) return;
  for (const key of listKeys()) if (!readStored(key)) localStorage.removeItem(key);
});
