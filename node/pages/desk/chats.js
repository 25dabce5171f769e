// The chats on the desk, and the streams of their conversations.
import { computed, signal } from "@preact/signals";
import { call, retry, watch } from "../shared/api.js";
import { Conversation } from "../shared/conversation.js";
import { parseTimestamp } from "../shared/time.js";
import { isVisible, playSound } from "./alerts.js";
import { announce, checkSignIn, me } from "./state.js";
import { t } from "./text.js";

/** The time for which a chat stays in the list after the desk has lost it. */
const LINGER_MS = 300_000;

export const chats = signal(/** @type {DeskChat[]} */ ([]));
export const selectedId = signal("");
export const selected = computed(() => findChat(selectedId.value));

export const GROUPS = /** @type {const} */ (["yours", "wrapUp", "supervised", "gone"]);

/** The chats by group. In each group, the visitor who has waited longest comes first. */
export const sortedChats = computed(() => {
  const byWait = chats.value.toSorted(
    (a, b) => (a.waitingSince || Number.MAX_VALUE) - (b.waitingSince || Number.MAX_VALUE),
  );
  return GROUPS.flatMap((group) => byWait.filter((chat) => chat.group === group));
});

/** @param {string | undefined} id */
export const findChat = (id) => chats.value.find((chat) => chat.id === id);

/** Returns the id of the visitor's chat, also for an assist. @param {Api.Chat} chat */
export const getConversationId = (chat) => chat.assistOf ?? chat.chatId ?? "";

export const nameVisitor = (chatId = "") => t("visitor", { code: chatId.slice(-3).toUpperCase() });

/** @param {Api.ConversationEntry} entry */
const isMessage = (entry) => entry.kind === "ENTRY_KIND_MESSAGE" && !entry.removed;

/** @param {Api.ConversationEntry} entry */
export const isFromVisitor = (entry) => entry.author?.role === "AUTHOR_ROLE_VISITOR";

/** A chat that this person owns, assists in or supervises. */
export class DeskChat {
  state = signal(/** @type {Api.Chat} */ ({}));
  context = signal(/** @type {Api.GetChatContextResponse} */ ({}));
  explanation = signal(/** @type {Api.ExplainChatResponse} */ ({}));
  typingNotes = signal(/** @type {Api.Author[]} */ ([]));
  /** True once the chat has closed or has gone to someone else. */
  gone = signal(false);
  draft = signal("");
  draftFile = signal(/** @type {File | undefined} */ (undefined));
  draftIsNote = signal(false);
  uploading = signal(false);
  /** True while this person's own action takes the chat off the desk. */
  leaving = false;
  #readNumber = signal(0);
  #readNoteNumber = signal(0);

  /** @param {string} id @param {ChatFeed} feed */
  constructor(id, feed) {
    this.id = id;
    this.feed = feed;
    this.conversation = new Conversation(id, () => feed.open(), feed.getWriter);
  }

  get name() {
    return this.context.value.visitorId ?? nameVisitor(this.id);
  }

  get group() {
    if (this.gone.value) return "gone";
    if (!this.feed.getReader().agentId) return "supervised";
    return this.state.value.phase === "CHAT_PHASE_WRAP_UP" ? "wrapUp" : "yours";
  }

  get isOwned() {
    return this.group === "yours" && !this.state.value.assistOf;
  }

  get supervisionMode() {
    return this.state.value.supervisions?.find(({ actor }) => actor === me.value.actor)?.mode;
  }

  get mayWriteNotes() {
    if (this.group !== "supervised") return !this.gone.value;
    return hasAgent(this.state.value) && /WHISPER|BARGE/.test(this.supervisionMode ?? "");
  }

  get mayReply() {
    const { phase, purpose } = this.state.value;
    if (phase !== "CHAT_PHASE_ACTIVE" || purpose === "PURPOSE_CONSULT") return false;
    return this.group === "supervised"
      ? this.supervisionMode === "SUPERVISION_MODE_BARGE"
      : !this.gone.value;
  }

  get hasUnsentWords() {
    const unsent = this.conversation.unsent.value;
    return Boolean(this.draft.value) || unsent.some(({ state }) => state !== "stored");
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
    const stored = this.isOwned ? (activity.value.agentReadNumber ?? 0) : 0;
    const read = Math.max(this.#readNumber.value, stored);
    return [
      ...this.messages.filter(({ number = 0 }) => number > read),
      ...notes.entries.value.filter(({ number = 0 }) => number > this.#readNoteNumber.value),
    ].filter((entry) => isMessage(entry) && !isMe(entry.author)).length;
  }

  markRead() {
    this.#readNumber.value = this.conversation.messages.last;
    this.#readNoteNumber.value = this.conversation.notes.last;
    if (this.isOwned) this.conversation.markRead();
  }

  /** @param {Api.Chat} state */
  update(state) {
    const { phase, chatId } = this.state.value;
    this.state.value = state;
    this.gone.value = false;
    if (state.phase === phase && state.chatId === chatId) return;
    this.leaving = false;
    const request = { chatId: state.chatId, agentId: this.feed.getReader().agentId };
    retry(() => call("PageService/GetChatContext", request)).then((context) => {
      if (this.state.value.phase === state.phase) this.context.value = context;
    }, checkSignIn);
  }

  /** @param {Api.StaffUpdate} update */
  receive(update) {
    const unread = this.unread;
    this.conversation.apply(update);
    this.typingNotes.value = update.typingNotes ?? [];
    if (this.unread <= unread || (selected.value === this && isVisible.value)) return;
    announce(t("newMessage", { name: this.name }));
    playSound(660);
  }

  /** Marks the chat as lost. It stays for a while, so that no text vanishes under the eyes. */
  release() {
    if (this.gone.value) return;
    this.gone.value = true;
    if (this.leaving && !this.hasUnsentWords) return this.remove();
    setTimeout(() => {
      if (this.gone.value && selected.value !== this && !this.hasUnsentWords) this.remove();
    }, LINGER_MS);
  }

  remove() {
    const wasSelected = selected.value === this;
    chats.value = chats.value.filter((chat) => chat !== this);
    if (wasSelected) selectedId.value = sortedChats.value[0]?.id ?? "";
    this.feed.open();
  }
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
  }

  get chats() {
    return chats.value.filter((chat) => chat.feed === this && !chat.gone.value);
  }

  get isBroken() {
    return this.#stream.value?.state.value === "broken";
  }

  /** Adds or updates a chat. @param {Api.Chat} state */
  put(state) {
    const id = getConversationId(state);
    const known = findChat(id);
    const chat = known?.feed === this ? known : new DeskChat(id, this);
    const isFollowed = this.chats.includes(chat);
    chat.update(state);
    if (isFollowed) return;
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
      (update) => findChat(update.chatId)?.receive(update),
      {
        onEnd: (error) => {
          if (!error || checkSignIn(error).code !== "unauthenticated") this.open(3000);
        },
      },
    );
  }
}
