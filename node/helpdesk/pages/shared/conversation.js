// The state of one conversation, for visitors and staff. The page feeds it from its stream.
import { batch, signal } from "@preact/signals";
import { API, ApiError, call, createId, fetchChecked, retry } from "./api.js";
import { patience, toDuration } from "./time.js";

/**
 * A message that the stream has not shown yet.
 * @typedef {object} Unsent
 * @property {Api.OutgoingMessage} message
 * @property {boolean} internal
 * @property {File} [file] It is uploaded when the message has its turn.
 * @property {{ file: File, receipt?: string }[]} [enclosures] Further files of the same call.
 * @property {number} [lastSeenNumber] The newest entry that the writer of a reply had seen.
 * @property {File} [lastUpload] The file that a refusal concerns.
 * @property {"sending" | "delayed" | "stored" | "failed"} state
 * @property {ApiError} [error]
 * @property {string} [senderId]
 * @property {number} [sequence]
 */

/** An upload fails after this many attempts that broke although the node was reachable. */
const UPLOAD_ATTEMPTS = 3;
/** A typing notice is renewed after this time, and lasts for one more pause. */
const TYPING_RENEWAL_MS = 15_000;
/** A person who presses no key for this long is no longer typing. */
const TYPING_PAUSE_MS = 5000;
/** The fields that a removal changes in its message. */
const REMOVED = { removed: true, text: "", spans: [], attachment: undefined, envelope: undefined };

/** The newest entries of a list, without gaps. */
class EntryList {
  entries = signal(/** @type {Api.ConversationEntry[]} */ ([]));

  get first() {
    return this.entries.value[0]?.number ?? 0;
  }

  get last() {
    return this.entries.value.at(-1)?.number ?? 0;
  }

  /** Adds entries and drops those before a gap. @param {Api.ConversationEntry[]} [added] */
  merge(added) {
    if (!added) return;
    const all = [...this.entries.value, ...added];
    const byNumber = new Map(all.map((entry) => [entry.number, entry]));
    const removed = new Set(all.map((entry) => entry.removedNumber));
    const translations = new Map(all.map((entry) => [entry.translatedNumber, entry.translation]));
    const merged = [];
    let number = Math.max(this.last, added.at(-1)?.number ?? 0);
    for (let entry; (entry = byNumber.get(number)); number--) {
      if (translations.has(number)) entry = { ...entry, translation: translations.get(number) };
      merged.push(removed.has(number) ? { ...entry, ...REMOVED } : entry);
    }
    this.entries.value = merged.reverse();
  }
}

export class Conversation {
  messages = new EntryList();
  notes = new EntryList();
  unsent = signal(/** @type {Unsent[]} */ ([]));
  activity = signal(/** @type {Api.ConversationActivity} */ ({}));
  /** Returns the page on which the visitor writes. @type {() => Promise<string | undefined>} */
  findPageUrl = async () => undefined;
  #sender = { senderId: "", sequence: 0 };
  #queue = Promise.resolve();
  /** The typing notice that the others see. @type {{ internal: boolean, at: number } | undefined} */
  #typing;
  #pauseTimer = 0;
  #readNumber = 0;
  #caller;
  #isStaff;
  #onLag;

  /**
   * @param {string} chatId
   * @param {() => void} onLag Reconnects the stream.
   * @param {() => Api.StaffMember} [getStaff]
   */
  constructor(chatId, onLag, getStaff) {
    this.#caller = () => ({ chatId, staff: getStaff?.() });
    this.#isStaff = !!getStaff;
    this.#onLag = onLag;
  }

  /** Applies an update of either stream. @param {Api.StaffUpdate} update */
  apply({ messages, notes, activity = {} }) {
    batch(() => {
      this.messages.merge(messages?.entries);
      this.notes.merge(notes?.entries);
      this.activity.value = activity;
      const added = [messages, notes].flatMap((list) => list?.entries ?? []);
      for (const unsent of this.unsent.value) {
        const { senderId = "", sequence, state } = unsent;
        const shown = added.some(
          (entry) => entry.senderId === senderId && entry.sequence === sequence,
        );
        // A stored message may lie in a gap, so that the stream never shows it.
        if (shown || (state === "stored" && (messages?.skipped || notes?.skipped)))
          this.discard(unsent);
      }
    });
  }

  /** Forgets what a replaced cluster has sent, and repeats the messages that only it confirmed. */
  reset() {
    this.messages.entries.value = [];
    this.notes.entries.value = [];
    this.activity.value = {};
    this.#readNumber = 0;
    for (const unsent of this.unsent.value) if (unsent.state === "stored") this.enqueue(unsent);
  }

  /**
   * Queues a message or a note. One call is in flight.
   * @param {Api.OutgoingMessage} message
   * @param {{ internal?: boolean, file?: File, others?: File[], lastSeenNumber?: number }} [options]
   *   `others` are files that are stored together with it, so that they make one email.
   */
  send(message, { internal = false, file, others = [], lastSeenNumber } = {}) {
    // The message ends the typing notice.
    clearTimeout(this.#pauseTimer);
    this.#typing = undefined;
    const enclosures = others.map((other) => ({ file: other }));
    this.enqueue({ message, internal, file, enclosures, lastSeenNumber, state: "sending" });
  }

  /** Puts a message at the end of the queue, with its sequence if it has one. @param {Unsent} unsent */
  enqueue(unsent) {
    Object.assign(unsent, { state: "sending", error: undefined });
    this.unsent.value = [...this.unsent.value.filter((other) => other !== unsent), unsent];
    this.#queue = this.#queue.then(() => this.#deliver(unsent));
  }

  /** Sends a failed message again, and in order all that failed alike. @param {Unsent} unsent */
  resend({ error }) {
    for (const other of this.unsent.value) {
      if (other.state === "failed" && other.error?.reason === error?.reason) this.enqueue(other);
    }
  }

  /** Waits until every message is stored or has failed. */
  flush() {
    return this.#queue;
  }

  /** @param {Unsent} unsent */
  discard(unsent) {
    this.unsent.value = this.unsent.value.filter((other) => other !== unsent);
  }

  /** Loads the newest public entries of a chat that has no stream. */
  async loadNewest() {
    const { entries } = await retry(() => call("ConversationService/ListMessages", this.#caller()));
    this.apply({ messages: { entries }, activity: this.activity.value });
  }

  /** Prepends the page before the first entry. */
  async loadOlder(internal = false) {
    const list = internal ? this.notes : this.messages;
    const request = { ...this.#caller(), beforeNumber: list.first };
    const page = await call(`ConversationService/List${internal ? "Notes" : "Messages"}`, request);
    list.merge(page.entries);
  }

  /** @param {number} number */
  async remove(number, internal = false) {
    const request = { ...this.#caller(), number, internal };
    this.#expect(await call("ConversationService/RemoveMessage", request), internal);
  }

  /**
   * Returns the receipt to send.
   * @param {File} file
   * @param {{ internal?: boolean, follow_up?: boolean }} [purpose]
   * @returns {Promise<string>}
   */
  async upload(file, purpose) {
    const url = this.locateAttachment({ name: file.name, ...purpose });
    const response = await fetchChecked(url, { method: "POST", body: file });
    return (await response.json()).receipt;
  }

  /** Returns a file's address. @param {{ number?: number, name?: string, internal?: boolean }} file */
  locateAttachment(file) {
    const { chatId, staff } = this.#caller();
    const { agentId, ...rest } = staff ?? {};
    const fields = { chat_id: chatId, staff: !!staff, agent_id: agentId, ...rest, ...file };
    const query = Object.entries(fields).flatMap(([key, value]) =>
      value ? [[key, `${value}`]] : [],
    );
    return `${API}/attachments?${new URLSearchParams(query)}`;
  }

  /** Stores a read mark. For the staff, only a message of the visitor needs one. */
  markRead() {
    const { number = 0 } =
      this.messages.entries.value.findLast(
        ({ author }) => !this.#isStaff || author?.role === "AUTHOR_ROLE_VISITOR",
      ) ?? {};
    if (number <= this.#readNumber) return;
    this.#readNumber = number;
    return retry(() => call("ConversationService/MarkRead", { ...this.#caller(), number })).then(
      this.#expect,
      () => (this.#readNumber = 0),
    );
  }

  /** Reports a keystroke. One notice lasts for most messages, and a pause ends it. */
  setTyping(internal = false) {
    // A message that is still on its way would end the new notice.
    if (this.unsent.value.some(({ state }) => state !== "failed")) return;

    clearTimeout(this.#pauseTimer);
    this.#pauseTimer = setTimeout(() => this.#reportTyping(internal, 0), TYPING_PAUSE_MS);
    const shown = this.#typing;
    if (shown?.internal === internal && performance.now() < shown.at + TYPING_RENEWAL_MS) return;
    this.#reportTyping(internal, TYPING_RENEWAL_MS + TYPING_PAUSE_MS);
  }

  /** @param {boolean} internal @param {number} ms */
  async #reportTyping(internal, ms) {
    this.#typing = ms ? { internal, at: performance.now() } : undefined;
    try {
      const request = { ...this.#caller(), internal, duration: toDuration(ms) };
      this.#expect(await call("ConversationService/SetTyping", request));
    } catch {
      // A late notice would mislead, so there is no retry.
    }
  }

  /** @param {Unsent} unsent @returns {Promise<void>} */
  async #deliver(unsent) {
    const { message, internal, file, enclosures = [] } = unsent;
    const markDelayed = () => this.#mark(unsent, "delayed");
    let timer;
    try {
      if (file) message.attachmentReceipt ??= await this.#uploadPatiently(unsent, file);
      const messages = [message];
      for (const enclosure of enclosures) {
        enclosure.receipt ??= await this.#uploadPatiently(unsent, enclosure.file);
        messages.push({ attachmentReceipt: enclosure.receipt, copies: message.copies });
      }

      if (!unsent.senderId) {
        this.#sender.senderId ||= createId();
        this.#sender.sequence++;
        Object.assign(unsent, this.#sender);
        this.#sender.sequence += enclosures.length;
      }

      timer = setTimeout(markDelayed, 2000);
      const { senderId, sequence: firstSequence, lastSeenNumber } = unsent;
      const pageUrl = await this.findPageUrl();
      const request = { senderId, firstSequence, messages, internal, pageUrl, lastSeenNumber };
      const send = () =>
        call("ConversationService/SendMessages", { ...this.#caller(), ...request });
      const response = await retry(send, markDelayed);
      this.#mark(unsent, "stored");
      if (!this.#expect(response, internal)) this.discard(unsent);
    } catch (error) {
      // The message keeps its sequence for `resend`, so later messages need a new sender.
      this.#sender = { senderId: "", sequence: 0 };
      unsent.error = ApiError.from(error);
      if (unsent.error.reason !== "OUT_OF_ORDER") return this.#mark(unsent, "failed");
      // The chat has forgotten this sender.
      unsent.senderId = "";
      return this.#deliver(unsent);
    } finally {
      clearTimeout(timer);
    }
  }

  /** Uploads a file, and waits for the network if need be. @param {Unsent} unsent @param {File} file */
  async #uploadPatiently(unsent, file) {
    unsent.lastUpload = file;
    for (let attempt = 1; ; attempt++) {
      try {
        return await this.upload(file, { internal: unsent.internal });
      } catch (cause) {
        const { transient, reason } = ApiError.from(cause);
        if ((!transient && reason !== "SESSION_FENCED") || attempt === UPLOAD_ATTEMPTS) throw cause;
      }

      this.#mark(unsent, "delayed");
      await retry(() => call("FileService/GetFileOptions", {}));
      this.#mark(unsent, "sending");
    }
  }

  /** @param {Unsent} unsent @param {Unsent["state"]} state */
  #mark(unsent, state) {
    unsent.state = state;
    this.unsent.value = [...this.unsent.value];
  }

  /** Returns true if the stream is behind a response. Reconnects unless it catches up soon. */
  #expect = ({ newestNumber = 0 }, internal = false) => {
    const isBehind = () => (internal ? this.notes : this.messages).last < newestNumber;
    setTimeout(() => isBehind() && this.#onLag(), 5000 * patience + 1000 * Math.random());
    return isBehind();
  };
}
