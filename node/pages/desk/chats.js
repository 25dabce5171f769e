// The chats on the desk, and the streams of their conversations.
import { batch, computed, signal } from "@preact/signals";
import { call, restores, retry, watch } from "../shared/api.js";
import { Draft } from "../shared/composer.js";
import { stripDirection } from "../shared/content.js";
import { Conversation } from "../shared/conversation.js";
import { queueName } from "../shared/names.js";
import { parseTimestamp } from "../shared/time.js";
import { isVisible, notify, playSound } from "./alerts.js";
import {
  announce,
  checkSignIn,
  fileOptions,
  me,
  noteModeIds,
  refreshDirectory,
  setNoteMode,
} from "./state.js";
import { formatNickname, t, translateName } from "./text.js";

/** The time for which a chat stays in the list after the desk has lost it. */
const LINGER_MS = 300_000;

/** The last agent may add notes and tags for ten minutes after the close. */
const AFTERWORD_MS = 570_000;

/** After the wrap-up, an unfinished note is saved once typing has paused for this long. */
const TYPING_PAUSE_MS = 3000;

export const chats = signal(/** @type {DeskChat[]} */ ([]));
export const selectedId = signal("");
export const selected = computed(() => findChat(selectedId.value));

/** The module for chats by messenger, once such a chat has come. */
export const messenger = signal(
  /** @type {typeof import("./channel.js") | undefined} */ (undefined),
);

export const GROUPS = /** @type {const} */ (["yours", "wrapUp", "supervised", "gone", "pending"]);

/** The chats by group. In each group, the visitor who has waited longest comes first. */
export const sortedChats = computed(() => {
  const byWait = chats.value.toSorted(
    (a, b) => (a.waitingSince || Number.MAX_VALUE) - (b.waitingSince || Number.MAX_VALUE),
  );
  return GROUPS.flatMap((group) => byWait.filter((chat) => chat.group === group));
});

/** @param {string | undefined} id */
export const findChat = (id) => chats.value.find((chat) => chat.id === id);

/** Leaves note mode for a person who accepts or joins a chat, unless they have begun a note. */
export function prepareReply(/** @type {string} */ chatId) {
  if (findChat(chatId)?.draft.isEmpty ?? true) setNoteMode(chatId, false);
}

/** Returns the id of the visitor's chat, also for an assist. @param {Api.Chat} chat */
export const getConversationId = (chat) => chat.assistOf ?? chat.chatId ?? "";

/** Names a visitor by the best fact known; "" = none is. @param {Api.ContactDetails} [details] */
export const nameContact = ({ name, email, phone } = {}) => stripDirection(name ?? email ?? phone);

/** Names a visitor. An anonymous one keeps one nickname in all their chats. @param {Api.Chat} chat */
export const nameVisitor = (chat) =>
  nameContact(chat.contactDetails) || formatNickname(chat.contactId ?? getConversationId(chat));

/** Names a chat's channel, unless that is the website. @param {Api.Chat} chat */
export const nameChannel = ({ channel = "chat" }) =>
  channel === "email" ? t("email") : channel !== "chat" && channel;

/** @param {Api.Chat} chat */
export const namePhase = ({ phase, snoozed }) =>
  snoozed ? t("snoozed") : translateName(phase ?? "");

/** Returns true if a chat is open, but needs no agent for now. @param {Api.Chat} chat */
export const isPaused = ({ phase }) =>
  phase === "CHAT_PHASE_PENDING" || phase === "CHAT_PHASE_ESCALATED";

/** @param {Api.ConversationEntry} entry */
export const isMessage = (entry) => entry.kind === "ENTRY_KIND_MESSAGE" && !entry.removed;

/** @param {Api.ConversationEntry} entry */
export const isFromVisitor = (entry) => entry.author?.role === "AUTHOR_ROLE_VISITOR";

/** True if the owner is late with their first message. @param {Api.Chat} chat */
export const hasSilentOwner = ({ ownerSilence }) =>
  ownerSilence === "OWNER_SILENCE_WARNED" || ownerSilence === "OWNER_SILENCE_OVERDUE";

/** A chat that this person owns, follows up, assists in or supervises. */
export class DeskChat {
  state = signal(/** @type {Api.Chat} */ ({}));
  context = signal(/** @type {Api.GetChatContextResponse} */ ({}));
  explanation = signal(/** @type {Api.ExplainChatResponse} */ ({}));
  typingNotes = signal(/** @type {Api.Author[]} */ ([]));
  /** The permissions in the stream's latest update. */
  statedPermissions = signal(/** @type {Api.ChatPermissions | undefined} */ (undefined));
  /** True once the chat has closed or has gone to someone else. */
  gone = signal(false);
  draft = new Draft(t, () => fileOptions.value);
  /** The addresses that get a copy of each answer. */
  copies = signal(/** @type {string[]} */ ([]));
  /** True if the desk saved a note that the end of the wrap-up interrupted. */
  savedLastNote = signal(false);
  /** The lines of the earlier chats that are shown, by chat id. */
  earlierLines = signal(/** @type {Record<string, Api.TranscriptLine[]>} */ ({}));
  /** The page's stopwatch at the last change of `state`. */
  updatedAt = 0;
  /** True while this person's own action takes the chat off the desk. */
  leaving = false;
  #readNumber = signal(0);
  #readNoteNumber = signal(0);
  #isJustClosed = signal(false);
  #contextRequests = 0;
  /** @type {Notification | undefined} */
  #notification;

  /** @param {string} id @param {ChatFeed} feed */
  constructor(id, feed) {
    this.id = id;
    this.feed = feed;
    this.conversation = new Conversation(id, () => feed.open(), feed.getWriter);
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
    return nameVisitor({ chatId: this.id, contactId, contactDetails: this.details });
  }

  /** The deliveries of a chat by messenger. */
  get channel() {
    return this.conversation.activity.value.channel;
  }

  /** True if the visitor writes by email or messenger, and thus has no page to leave. */
  get isRemote() {
    return Boolean(this.channel) || this.state.value.channel === "email";
  }

  get isVisitorPresent() {
    // An assist has no visitor of its own.
    return Boolean(this.state.value.visitorPresent || this.state.value.assistOf);
  }

  /** True if this agent's shift has ended, and nobody could take the chat over. */
  get isStranded() {
    const last = this.conversation.messages.entries.value.findLast(
      ({ kind }) => kind === "ENTRY_KIND_SHIFT_ENDED" || kind === "ENTRY_KIND_JOINED",
    );
    return this.isOwned && last?.kind === "ENTRY_KIND_SHIFT_ENDED";
  }

  /** The warning for an owner who is late with their first message, or else "". */
  get silenceWarning() {
    const state = this.state.value;
    return this.isOwned && hasSilentOwner(state) ? translateName(state.ownerSilence ?? "") : "";
  }

  get group() {
    if (this.gone.value) return "gone";
    if (!this.feed.getReader().agentId) return "supervised";
    if (isPaused(this.state.value)) return "pending";
    return this.state.value.phase === "CHAT_PHASE_WRAP_UP" ? "wrapUp" : "yours";
  }

  /** True while this person works on the chat. */
  get isHeld() {
    return this.group !== "gone" && this.group !== "pending";
  }

  get isOwned() {
    return this.group === "yours" && !this.state.value.assistOf;
  }

  get supervisionMode() {
    return this.state.value.supervisions?.find(({ actor }) => actor === me.value.actor)?.mode;
  }

  /** The actions that this person has on the chat. @returns {Api.ChatPermissions} */
  get permissions() {
    const stated = this.statedPermissions.value ?? guessPermissions(this);
    if (!this.gone.value) return stated;

    // The stream may have ended before its last update, so these can be those of the open chat.
    return this.#isJustClosed.value ? { addNotes: stated.addNotes, setTags: stated.setTags } : {};
  }

  get mayWriteNotes() {
    return Boolean(this.permissions.addNotes);
  }

  /** A reply resumes a pending chat first. */
  get mayReply() {
    return Boolean(this.permissions.sendMessages || this.permissions.resumeChat);
  }

  get writesNote() {
    return noteModeIds.value.includes(this.id) || !this.mayReply;
  }

  get hasUnsentWords() {
    const unsent = this.conversation.unsent.value;
    return !this.draft.isEmpty || unsent.some(({ state }) => state !== "stored");
  }

  get messages() {
    return this.conversation.messages.entries.value.filter(isMessage);
  }

  /** The time of the visitor's last message if it has no answer, or else 0. */
  get waitingSince() {
    const last = this.messages.at(-1);
    return last && isFromVisitor(last) ? parseTimestamp(last.createdAt) : 0;
  }

  get unread() {
    const { activity, notes } = this.conversation;
    if (this.group === "pending") return 0;
    const stored = this.isOwned ? (activity.value.agentReadNumber ?? 0) : 0;
    const read = Math.max(this.#readNumber.value, stored);
    return [
      ...this.messages.filter(({ number = 0 }) => number > read),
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
    this.#readNumber.value = this.#readNoteNumber.value = 0;
    this.earlierLines.value = {};
    this.state.value = { ...this.state.value, logIndex: "0" };
    this.refreshContext();
    // A chat that is gone has no stream.
    if (this.gone.value) this.conversation.loadNewest().catch(checkSignIn);
  }

  /** Queues the draft. Its text goes with the last file. */
  async sendDraft() {
    const internal = this.writesNote;
    const content = this.draft.take();
    if (!content) return;

    const { conversation } = this;
    const copies = internal ? [] : this.copies.value;
    for (const file of content.files.slice(0, -1)) conversation.send({ copies }, internal, file);
    conversation.send({ text: content.text, copies }, internal, content.files.at(-1));
    await conversation.flush();
    if (!this.gone.value || !this.mayWriteNotes) return;

    // A closed chat has no stream that could show the note.
    const request = { chatId: this.id, staff: this.feed.getReader() };
    const notes = await retry(() => call("ConversationService/ListNotes", request)).catch(() => {});
    if (notes) conversation.apply({ notes, activity: conversation.activity.value });
  }

  /** @param {Api.Chat} state */
  update(state) {
    const before = this.state.value;
    this.state.value = state;
    this.gone.value = false;
    this.updatedAt = performance.now();
    if (state.phase !== before.phase || state.chatId !== before.chatId) this.leaving = false;
    if (summarizeContext(state) !== summarizeContext(before)) this.refreshContext();
    if (this.silenceWarning && state.ownerSilence !== before.ownerSilence) {
      announce(this.silenceWarning);
      notify(this.silenceWarning, queueName(state.queueId));
    }
  }

  /** Reads the customer, their earlier chats and the reasons for the offer. */
  async refreshContext() {
    const number = ++this.#contextRequests;
    const request = { chatId: this.state.value.chatId, agentId: this.feed.getReader().agentId };
    try {
      const context = await retry(() => call("PageService/GetChatContext", request));
      if (number === this.#contextRequests) this.context.value = context;
    } catch (error) {
      checkSignIn(error);
    }
  }

  /** @param {Api.StaffUpdate} update */
  receive(update) {
    const unread = this.unread;
    const { last } = this.conversation.messages;
    this.statedPermissions.value = update.permissions;
    this.conversation.apply(update);
    this.typingNotes.value = update.typingNotes ?? [];
    if (this.channel && !messenger.value) {
      import("./channel.js").then(
        (module) => (messenger.value = module),
        () => {},
      );
    }

    // No stream tells an agent that a pending chat has returned to the line.
    if (this.group === "pending" && last && update.messages?.entries) refreshDirectory();
    if (this.unread > unread) this.#alert(last > 0);
  }

  /** Calls attention to new messages. @param {boolean} isNews False for the first ones. */
  #alert(isNews) {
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
    if (this.gone.value) return;
    this.gone.value = true;
    this.#notification?.close();
    if (this.leaving && !this.hasUnsentWords) return this.remove();
    setTimeout(() => {
      if (this.gone.value && selected.value !== this && !this.hasUnsentWords) this.remove();
    }, LINGER_MS);
  }

  /** Releases a chat that has closed, and saves the note of an expired wrap-up. */
  close(/** @type {Api.Chat} */ state) {
    const wasWrapUp = this.group === "wrapUp";
    this.state.value = state;
    this.#isJustClosed.value = !state.assistOf;
    setTimeout(() => (this.#isJustClosed.value = false), AFTERWORD_MS);

    this.release();
    if (wasWrapUp && !this.draft.isEmpty) this.#saveAfterPause();
  }

  #saveAfterPause() {
    const text = this.draft.text.value;
    setTimeout(async () => {
      if (this.draft.isEmpty || !this.mayWriteNotes) return;
      if (this.draft.text.value !== text) return this.#saveAfterPause();

      await this.sendDraft();
      this.savedLastNote.value = !this.hasUnsentWords;
    }, TYPING_PAUSE_MS);
  }

  remove() {
    const wasSelected = selected.value === this;
    chats.value = chats.value.filter((chat) => chat !== this);
    if (wasSelected) selectedId.value = sortedChats.value[0]?.id ?? "";
    this.feed.open();
  }
}

/**
 * Stands in for the permissions before a stream's first update, and on a node of release 0.1, which
 * states none. It gives the field the right mode, and leaves it to the node to reject the rest.
 * @param {DeskChat} chat
 * @returns {Api.ChatPermissions}
 */
function guessPermissions({ group, state, supervisionMode }) {
  const mode = group === "supervised" && supervisionMode;
  if (mode === "SUPERVISION_MODE_MONITOR") return { blockVisitor: true };

  const isAdvising =
    mode === "SUPERVISION_MODE_WHISPER" || state.value.purpose === "ASSIST_PURPOSE_CONSULT";
  return {
    sendMessages: !isAdvising && group !== "wrapUp",
    addNotes: true,
    removeAnyMessage: true,
    setTags: !mode,
    blockVisitor: true,
  };
}

/** Returns a text that changes whenever a chat's context does. @param {Api.Chat} chat */
function summarizeContext({ chatId, phase, contactId, contactDetails }) {
  return JSON.stringify([chatId, phase, contactId, contactDetails]);
}

/** @param {Api.Chat} chat */
export function hasAgent({ phase }) {
  return phase === "CHAT_PHASE_ACTIVE" || phase === "CHAT_PHASE_WRAP_UP";
}

/** @param {Api.Author} [author] */
export function isMe({ role, id = "" } = {}) {
  return id === (role === "AUTHOR_ROLE_SUPERVISOR" ? me.value.actor : me.value.agentId);
}

/** Follows all conversations of one role, agent or supervisor, over one stream. */
export class ChatFeed {
  #stream = signal(/** @type {ReturnType<typeof watch> | undefined} */ (undefined));
  #timer = 0;

  /** @param {() => Api.StaffMember} getReader @param {() => Api.StaffMember} [getWriter] */
  constructor(getReader, getWriter = getReader) {
    this.getReader = getReader;
    this.getWriter = getWriter;
    restores.subscribe((count) => count && this.#reload());
  }

  get chats() {
    return chats.value.filter((chat) => chat.feed === this && !chat.gone.value);
  }

  /** The chats that would return to their queues if the session ended. */
  get heldChats() {
    return this.chats.filter((chat) => chat.isHeld);
  }

  get isBroken() {
    return this.#stream.value?.state.value === "broken";
  }

  /** Adds or updates a chat. @param {Api.Chat} state */
  put(state) {
    const id = getConversationId(state);
    const known = findChat(id);
    const chat = known?.feed === this ? known : new DeskChat(id, this);
    // A supervisor may become the chat's agent in mid-sentence.
    if (known) chat.draft = known.draft;
    const isFollowed = this.chats.includes(chat);
    chat.update(state);
    if (isFollowed) return;

    chat.statedPermissions.value = undefined;
    chats.value = [...chats.value.filter((other) => other !== known), chat];
    this.open();
  }

  /** Starts a new stream. Several changes in a row cause only one. */
  open(delayMs = 0) {
    this.close();
    this.#timer = setTimeout(() => this.chats.length && this.#follow(), delayMs);
  }

  close() {
    clearTimeout(this.#timer);
    this.#stream.value?.close();
  }

  /** Loads every conversation anew. */
  #reload() {
    batch(() => chats.value.forEach((chat) => chat.feed === this && chat.reset()));
    this.open();
  }

  #follow() {
    const buildRequest = () => ({
      staff: this.getReader(),
      chats: this.chats.map(({ id, conversation }) => ({
        chatId: id,
        afterNumber: conversation.messages.last,
        afterNoteNumber: conversation.notes.last,
      })),
    });
    this.#stream.value = watch(
      "ConversationService/WatchStaffConversations",
      buildRequest,
      (update) => {
        // A chat may have moved to the other feed, whose role has other permissions.
        const chat = findChat(update.chatId);
        if (chat?.feed === this) chat.receive(update);
      },
      {
        onEnd: (error) => {
          if (!error || checkSignIn(error).code !== "unauthenticated") this.open(3000);
        },
      },
    );
  }
}
