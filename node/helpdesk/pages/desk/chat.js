// One chat on the desk: its state, its conversation, and this person's part in it.
import { signal } from "@preact/signals";
import { call, retry } from "../shared/api.js";
import { Conversation } from "../shared/conversation.js";
import { queueName } from "../shared/names.js";
import { isVisible, notify, notifyQuietly, playSound } from "./alerts.js";
import {
  chats,
  describeSilence,
  findChat,
  guessPermissions,
  hasMoved,
  isMe,
  isMessage,
  isPausedByMe,
  messenger,
  nameVisitor,
  selected,
  selectedId,
} from "./chats.js";
import { findDrafts, releaseDrafts } from "./drafts.js";
import { agentFeed, readTranscript, supervisorFeed } from "./feed.js";
import { announce, checkSignIn, findAgentName, me } from "./state.js";
import { joinParts, t } from "./text.js";

/** @import { ChatDraft } from "./drafts.js" */
/** @import { ChatFeed } from "./feed.js" */

/** The limit of `SendMessagesRequest.messages`. */
const BATCH_MESSAGES_MAX = 20;
/** The time for which a chat stays in the list after the desk has lost it. */
const LINGER_MS = 300_000;

/** The last agent may add notes and tags for ten minutes after the close. */
const AFTERWORD_MS = 570_000;

/** After the wrap-up, an unfinished note is saved once typing has paused for this long. */
const TYPING_PAUSE_MS = 3000;

/** A chat that this person holds, has just lost, or has opened. */
export class DeskChat {
  state = signal(/** @type {Api.Chat} */ ({}));
  context = signal(/** @type {Api.GetChatContextResponse} */ ({}));
  explanation = signal(/** @type {Api.ExplainChatResponse} */ ({}));
  typingNotes = signal(/** @type {Api.Author[]} */ ([]));
  /** The permissions in the stream's latest update. */
  statedPermissions = signal(/** @type {Api.ChatPermissions | undefined} */ (undefined));
  /** True once a held chat has closed or has gone to someone else. */
  gone = signal(false);
  /** True if the chat does not exist, or this person may not read it. */
  isUnreadable = signal(false);
  /** All lines of an opened chat that has no stream, such as a closed one. */
  transcript = signal(/** @type {Api.TranscriptLine[] | undefined} */ (undefined));
  /** True if the desk saved a note that the end of the wrap-up interrupted. */
  savedLastNote = signal(false);
  /** The lines of the earlier chats that are shown, by chat id. */
  earlierLines = signal(/** @type {Record<string, Api.TranscriptLine[]>} */ ({}));
  /** The number of the newest public entry that has been on screen. */
  seenNumber = signal(0);
  /** True while this person's own action takes the chat off the desk. */
  leaving = false;
  /** True once that action has succeeded. The chat then stays only while it is selected. */
  #isFinished = false;
  #readNumber = signal(0);
  #readNoteNumber = signal(0);
  #isHeld = signal(false);
  /** The chat as the conversation's stream has it. */
  #streamed = signal(/** @type {Api.Chat | undefined} */ (undefined));
  /** That chat without the fields that every message changes. @type {Api.Chat | undefined} */
  #steadyPart;
  #hasStreamEnded = false;
  #isAfterwordOver = signal(false);
  #contextRequests = 0;
  /** @type {Notification | undefined} */
  #notification;

  /** @param {string} id @param {ChatFeed} feed */
  constructor(id, feed) {
    this.id = id;
    this.feed = feed;
    this.drafts = findDrafts(id);
    this.conversation = new Conversation(
      id,
      () => feed.open(),
      // A read needs no session, and the session of a lost chat may be over.
      () => (this.mayWriteNotes || this.isHeld ? feed.getWriter() : feed.getReader()),
    );
  }

  /** The visitor's chat. It differs from `state` for an assist. */
  get original() {
    const state = this.state.value;
    return (state.assistOf && this.#streamed.value) || state;
  }

  /** The customer's name and addresses. */
  get details() {
    return this.context.value.contact?.details ?? this.state.value.contactDetails ?? {};
  }

  /** The id that the website or the API gave the visitor. */
  get customerId() {
    const identities = this.context.value.contact?.identities ?? [];
    return identities.find(({ namespace = "" }) => !/^(browser|email)\b/.test(namespace))?.id;
  }

  get name() {
    // An assist has no contact of its own.
    const contactId = this.state.value.contactId ?? this.context.value.contact?.contactId;
    const { reference } = this.state.value;
    return nameVisitor({ chatId: this.id, contactId, reference, contactDetails: this.details });
  }

  /** The deliveries of a chat by messenger. */
  get channel() {
    return this.conversation.activity.value.channel;
  }

  get isEmail() {
    return this.original.channel === "email";
  }

  /** Names an agent. The conversation also knows those who are not at work. */
  nameAgent(agentId = "") {
    const entries =
      this.transcript.value?.map(({ entry }) => entry) ?? this.conversation.messages.entries.value;
    const own = entries.findLast((entry) => agentId && entry?.author?.id === agentId);
    return own?.author?.name ?? findAgentName(agentId);
  }

  /** True if the visitor writes by email, by messenger or elsewhere, and has no page to leave. */
  get isRemote() {
    return Boolean(this.channel || this.original.external) || this.isEmail;
  }

  get isVisitorPresent() {
    // An assist has no visitor of its own.
    return Boolean(this.state.value.visitorPresent || this.state.value.assistOf);
  }

  /** The hand-over that brought the chat to this agent, with its summary, until they reply. */
  get receivedHandover() {
    const entries = this.conversation.messages.entries.value;
    const own = entries.findLast(({ author }) => isMe(author));
    const [before, joined] = entries.filter(({ kind }) => kind === "ENTRY_KIND_JOINED").slice(-2);
    if (!this.isOwned || !own?.shiftHandover || own !== joined) return undefined;

    const note = this.conversation.notes.entries.value.findLast(
      ({ noteKind, afterNumber = 0 }) =>
        noteKind === "NOTE_KIND_SUMMARY" && afterNumber >= (before.number ?? 0),
    );
    return { ...own.shiftHandover, summary: note?.text };
  }

  /** The warning for an owner who is late with a reply, or else "". */
  get silenceWarning() {
    return this.isOwned ? describeSilence(this.state.value) : "";
  }

  get group() {
    if (this.gone.value) return "gone";
    if (!this.#isHeld.value) return "opened";
    if (this.feed === supervisorFeed) return "supervised";
    return this.state.value.phase === "CHAT_PHASE_WRAP_UP" ? "wrapUp" : "yours";
  }

  /** True while this person works on the chat. */
  get isHeld() {
    return this.#isHeld.value;
  }

  /** True if the feed's stream should have the chat. */
  get isFollowed() {
    if (this.isHeld) return true;
    return !this.#hasStreamEnded && (!this.gone.value || selectedId.value === this.id);
  }

  get isClosed() {
    return this.state.value.phase === "CHAT_PHASE_CLOSED";
  }

  /** True while the chat is on offer to this agent, such as one that has returned to them. */
  get isOwnOffer() {
    const { phase, agentId } = this.state.value;
    return phase === "CHAT_PHASE_OFFERED" && Boolean(agentId) && agentId === me.value.agentId;
  }

  /** True for a pending or escalated chat that this agent owned last. */
  get isOwnPause() {
    return this.feed === agentFeed && isPausedByMe(this.state.value);
  }

  get isOwned() {
    return this.group === "yours" && !this.state.value.assistOf;
  }

  /** True for an unanswered mail that this agent has got, but has not opened yet. */
  get isUnseenMail() {
    const { mail, status } = this.state.value;
    return this.isOwned && mail && status === "CHAT_STATUS_OPEN" && !this.seenNumber.value;
  }

  get supervisionMode() {
    return this.state.value.supervisions?.find(({ actor }) => actor === me.value.actor)?.mode;
  }

  /** The actions that this person has on the chat. @returns {Api.ChatPermissions} */
  get permissions() {
    const stated = this.statedPermissions.value ?? guessPermissions(this);
    if (this.#isAfterwordOver.value || this.isUnreadable.value) return {};
    // The node states the agent's permissions, but only the tab with the session can write.
    if (!this.feed.hasSession()) return {};

    // The session's stream may report a loss first, so these can be those of the held chat.
    const { addNotes, setTags, takeChat } = stated;
    if (this.isClosed) return { addNotes, setTags };
    return this.gone.value ? { addNotes, takeChat } : stated;
  }

  get mayWriteNotes() {
    return Boolean(this.permissions.addNotes);
  }

  /** A reply resumes a pending chat first. */
  get mayReply() {
    // The permissions come on another stream than the phase, and may lag behind it.
    if (this.group === "wrapUp" || this.original.external) return false;
    return Boolean(this.permissions.sendMessages || this.permissions.resumeChat);
  }

  get writesNote() {
    return this.draft.isNote;
  }

  /** The draft that the field shows. */
  get draft() {
    if (this.original.external) return this.drafts.note;
    return this.drafts[this.drafts.audience.value ?? (this.mayReply ? "reply" : "note")];
  }

  get hasUnsentWords() {
    return !this.drafts.isEmpty || this.hasUnsentMessages;
  }

  get hasUnsentMessages() {
    return this.conversation.unsent.value.some(({ state }) => state !== "stored");
  }

  get messages() {
    return this.conversation.messages.entries.value.filter(isMessage);
  }

  get unread() {
    const { notes } = this.conversation;
    if (this.group === "opened") return 0;
    return [
      ...this.messages.filter(({ number = 0 }) => number > this.#readNumber.value),
      ...notes.entries.value.filter(({ number = 0 }) => number > this.#readNoteNumber.value),
    ].filter((entry) => isMessage(entry) && !isMe(entry.author)).length;
  }

  markRead() {
    if (document.hasFocus()) this.#notification?.close();
    this.#readNumber.value = this.conversation.messages.last;
    this.#readNoteNumber.value = this.conversation.notes.last;
    if (this.isOwned) this.conversation.markRead();
  }

  /** Forgets the entries and positions of a replaced cluster. The draft stays. */
  reset() {
    this.conversation.reset();
    this.#readNumber.value = this.#readNoteNumber.value = this.seenNumber.value = 0;
    this.earlierLines.value = {};
    this.transcript.value = this.#streamed.value = undefined;
    this.#hasStreamEnded = false;
    // A closed chat may be open in the new cluster.
    const phase = this.group === "opened" ? undefined : this.state.value.phase;
    this.state.value = { ...this.state.value, phase, logIndex: "0" };
    this.refreshContext();
    if (!this.isFollowed) this.conversation.loadNewest().catch(checkSignIn);
  }

  /** Sends a draft. Its text goes with the last file. An email leaves with all its files. */
  async sendDraft(/** @type {ChatDraft} */ draft, seen = this.seenNumber.value) {
    const internal = draft.isNote;
    const { format } = draft.formatting;
    const content = draft.take();
    if (!content) return;

    const { conversation } = this;
    const copies = internal ? [] : draft.copies.value;
    const together = this.isEmail && !internal ? BATCH_MESSAGES_MAX : 1;
    const [first, ...others] = content.files.slice(-together);
    const options = { internal, lastSeenNumber: internal ? undefined : seen };
    for (const file of content.files.slice(0, -together))
      conversation.send({ copies }, { ...options, file });
    conversation.send({ text: content.text, format, copies }, { ...options, file: first, others });
    await conversation.flush();
    if (!this.isClosed || !this.mayWriteNotes) return;

    // A closed chat has no stream that could show the note.
    const request = { chatId: this.id, staff: this.feed.getReader() };
    const notes = await retry(() => call("ConversationService/ListNotes", request)).catch(() => {});
    if (notes) conversation.apply({ notes, activity: conversation.activity.value });
    if (this.transcript.value) this.#loadTranscript();
  }

  /** Marks the chat as one that this person works on. @param {Api.Chat} state */
  hold(state) {
    if (!this.isHeld && selectedId.value !== this.id) this.seenNumber.value = 0;
    if (!this.isHeld) this.statedPermissions.value = this.transcript.value = undefined;
    this.#isHeld.value = true;
    this.#hasStreamEnded = this.#isFinished = false;
    this.gone.value = this.isUnreadable.value = this.#isAfterwordOver.value = false;

    // Either stream may be ahead, but only the conversation's reports every change.
    const streamed = this.feed === agentFeed && this.#streamed.value;
    this.update(streamed && !hasMoved(streamed, state) ? streamed : state);
  }

  /** Keeps a chat on the desk only as an opened one. @param {Api.Chat} state */
  letGo(state) {
    this.#isHeld.value = false;
    this.update(state);
    if (selectedId.value !== this.id) this.dismiss();
  }

  /** Takes a state, unless the chat has a newer one. @param {Api.Chat} state */
  update(state) {
    const before = this.state.value;
    // The conversation's stream states no index.
    const isOlder = Number(state.logIndex) < Number(before.logIndex);
    if (isOlder && state.chatId === before.chatId) return;

    this.state.value = state;
    if (state.phase !== before.phase || state.chatId !== before.chatId) this.leaving = false;
    if (summarizeContext(state) !== summarizeContext(before)) this.refreshContext();
    const isNews = state.ownerSilence !== before.ownerSilence;
    if (isNews && this.silenceWarning && state.ownerSilence !== "OWNER_SILENCE_REPORTED") {
      // The open chat has the warning in its bar. Over another chat, it must name its customer.
      if (selected.value !== this) announce(joinParts(this.name, this.silenceWarning));
      if (state.mail) notifyQuietly(this.silenceWarning);
      else notify(this.silenceWarning, queueName(state.queueId));
    }
  }

  /** Reads the customer, their earlier chats and the reasons for the offer. */
  async refreshContext() {
    const number = ++this.#contextRequests;
    const request = { chatId: this.state.value.chatId, agentId: this.feed.getReader().agentId };
    try {
      const context = await retry(() => call("PageService/GetChatContext", request));
      if (number !== this.#contextRequests) return;
      this.context.value = context;
      if (context.chat && !this.#streamed.value) this.#follow(context.chat);
    } catch (error) {
      this.#handleFailedRead(error);
    }
  }

  /** @param {unknown} error */
  #handleFailedRead(error) {
    const { code } = checkSignIn(error);
    const isRefused = code === "not_found" || code === "permission_denied";
    if (isRefused && this.group === "opened") this.isUnreadable.value = true;
  }

  /** Applies a state that did not come from the agent's session. @param {Api.Chat} state */
  #follow(state) {
    const before = this.state.value;
    if (state.chatId !== before.chatId || (this.isClosed && state.phase !== before.phase)) return;
    // Only the session's stream gives a chat to an agent, or takes it away.
    if (this.feed === agentFeed && this.isHeld && hasMoved(before, state)) return;

    this.update(state);
    if (this.feed === agentFeed) return;

    if (this.isClosed || this.gone.value) this.release();
    else if (this.supervisionMode) this.#isHeld.value = true;
    else if (this.isHeld) this.letGo(state);
    else if (isPausedByMe(state)) agentFeed.add(this.id).update(state);
  }

  /** Notes that the chat has closed, or that this person may no longer follow it. */
  endStream() {
    if (this.feed === supervisorFeed) this.release();
    this.#hasStreamEnded = true;
    setTimeout(() => (this.#isAfterwordOver.value = this.#hasStreamEnded), AFTERWORD_MS);
    if (this.group === "opened") this.#loadTranscript();
  }

  async #loadTranscript() {
    try {
      const pages = await retry(() => readTranscript(this.feed.getReader(), this.id));
      if (!this.isHeld) this.transcript.value = pages.flatMap((page) => page.lines ?? []);
    } catch (error) {
      this.#handleFailedRead(error);
    }
  }

  /** @param {Api.StaffUpdate} update */
  receive(update) {
    const unread = this.unread;
    const { last } = this.conversation.messages;
    if (update.permissions) this.statedPermissions.value = update.permissions;
    // A later mark may be that of a reply, which can cross a message that nobody has seen.
    if (!last && this.isOwned) this.#readNumber.value = update.activity?.agentReadNumber ?? 0;
    this.conversation.apply(update);
    this.typingNotes.value = update.typingNotes ?? [];
    if (this.channel && !messenger.value) {
      import("./channel.js").then(
        (module) => (messenger.value = module),
        () => {},
      );
    }

    if (this.isHeld && this.unread > unread) this.#alert(last > 0);

    this.#steadyPart = update.chat ?? this.#steadyPart;
    if (this.#steadyPart && (update.chat || update.chatProgress)) {
      this.#follow((this.#streamed.value = { ...this.#steadyPart, ...update.chatProgress }));
    }
    if (update.last) this.endStream();
  }

  /** Calls attention to new messages. @param {boolean} isNews False for the first ones. */
  #alert(isNews) {
    if (this.original.mail || this.isEmail) {
      if (isNews) this.#notification = notifyQuietly(t("messageArrived"));
      return;
    }

    const isShown = selected.value === this && isVisible.value;
    if (!isShown) announce(t("newMessage", { name: this.name }));

    if (isNews && !(isVisible.value && document.hasFocus())) {
      this.#notification?.close();
      this.#notification = notify(t("messageArrived"), queueName(this.state.value.queueId), 660);
    } else if (!isShown) {
      playSound(660);
    }
  }

  /** Marks the chat as lost. It stays for a while, so that no text vanishes under the eyes. */
  release() {
    if (!this.isHeld) return;
    this.#isHeld.value = false;
    this.gone.value = true;
    if (this.#streamed.value) this.#follow(this.#streamed.value);
    this.#notification?.close();
    if (this.leaving || this.#isFinished) this.finish();
    setTimeout(() => {
      if (this.gone.value && selected.value !== this && !this.hasUnsentWords) this.remove();
    }, LINGER_MS);
  }

  /** Releases a chat that has closed, and saves the note of an expired wrap-up. */
  close(/** @type {Api.Chat} */ state) {
    const wasWrapUp = this.group === "wrapUp";
    this.state.value = state;
    this.#isAfterwordOver.value = Boolean(state.assistOf);
    setTimeout(() => (this.#isAfterwordOver.value = this.isClosed), AFTERWORD_MS);

    this.release();
    if (wasWrapUp && !this.drafts.note.isEmpty) this.#saveAfterPause();
  }

  #saveAfterPause() {
    const { note } = this.drafts;
    const text = note.text.value;
    setTimeout(async () => {
      if (note.isEmpty || !this.mayWriteNotes) return;
      if (note.text.value !== text) return this.#saveAfterPause();

      await this.sendDraft(note);
      this.savedLastNote.value = note.isEmpty && !this.hasUnsentMessages;
    }, TYPING_PAUSE_MS);
  }

  /** Lets the chat leave the desk as soon as this person has selected something else. */
  finish() {
    this.#isFinished = true;
    this.dismiss();
  }

  /** Removes an opened or finished chat, unless it is selected or a message has failed. */
  async dismiss() {
    if (this.hasUnsentMessages) await this.conversation.flush();
    if (selectedId.value === this.id || this.hasUnsentMessages) return;

    const isDone = this.#isFinished && this.gone.value && this.drafts.isEmpty;
    if (isDone || this.group === "opened") this.remove();
  }

  remove() {
    if (findChat(this.id) !== this) return;

    const wasSelected = selected.value === this;
    chats.value = chats.value.filter((chat) => chat !== this);
    if (wasSelected) selectedId.value = "";
    releaseDrafts(this.id);
    this.feed.open();
  }
}

/** Returns a text that changes whenever a chat's context does. @param {Api.Chat} chat */
function summarizeContext({ chatId, phase, contactId, contactDetails, languages }) {
  return JSON.stringify([chatId, phase, contactId, contactDetails, languages]);
}
