// Simulated desks and widgets. They make the calls and open the streams of the real pages, through
// the real api.js, nodes.js and conversation.js, which decide when to probe, move, poll and retry.
import { randomUUID } from "node:crypto";

/** Each side of a conversation writes this often, on average. */
const MESSAGE_INTERVAL_MS = 60_000;
const TYPING_MS = 2000;
export const QUEUE = "support";

const ignore = () => {};

/** The outcomes that the people have seen. */
export class Ledger {
  /** The times at which each message was sent and shown to the other side, by its text. */
  messages = new Map();
  /** The ids of the chats whose people keep writing. Other visitors only arrive and leave. */
  conversations = new Set();
  /** True while each accepted chat becomes a conversation. */
  isStarting = true;
  /** The conversations that an agent has lost. */
  reassigned = new Set();
  signedOff = new Set();
  doubled = 0;
  moves = 0;
}

/** One person's view of a chat. */
class ChatView {
  constructor({ tab, ledger, store, role }) {
    Object.assign(this, { tab, ledger, store, role });
  }

  receive(update) {
    const known = this.store.messages.last;
    this.store.apply(update);

    for (const { text, number } of update.messages?.entries ?? []) {
      const message = this.ledger.messages.get(text);
      if (!message || message.role === this.role || number <= known) continue;

      if (message.number && message.number !== number) this.ledger.doubled++;
      message.number = number;
      message.shownAt ??= performance.now();
      this.store.markRead();
    }
  }

  /** Writes at random times, whether or not the earlier messages have arrived. */
  keepWriting(delayMs = Math.random() * MESSAGE_INTERVAL_MS) {
    const { tab, ledger, store, role } = this;

    tab.setTimeout(() => store.setTyping(), Math.max(0, delayMs - TYPING_MS));
    tab.setTimeout(() => {
      const text = `This is message ${ledger.messages.size} about my order.`;
      ledger.messages.set(text, { role, sentAt: performance.now() });
      store.send({ text });
      this.keepWriting((0.5 + Math.random()) * MESSAGE_INTERVAL_MS);
    }, delayMs);
  }
}

async function loadClient(tab, ledger) {
  const { api } = tab.client;
  const { Conversation } = tab.client.conversation;

  function countMove() {
    ledger.moves++;
    api.nodes.move.next.then(countMove);
  }
  api.nodes.move.next.then(countMove);

  const callPatiently = (method, request) => api.retry(() => api.call(method, request));
  return { api, Conversation, callPatiently };
}

/** Opens a widget and starts a chat. Returns the function with which the visitor leaves. */
export async function startVisitor(tab, ledger) {
  const writes = ledger.isStarting;
  const { api, Conversation, callPatiently } = await loadClient(tab, ledger);
  const chat = { queueId: QUEUE, languages: ["en"], reconnectTimeout: "30s" };
  await Promise.all([
    callPatiently("PageService/GetWidget", {}),
    callPatiently("VisitorService/EstimateWait", { chat }),
    callPatiently("FileService/GetFileOptions", {}),
  ]);

  const request = { ...chat, requestId: randomUUID(), topic: "Where is my order?" };
  const { chatId } = (await callPatiently("VisitorService/StartChat", request)).chat;

  const store = new Conversation(chatId, () => stream.reconnect());
  const view = new ChatView({ tab, ledger, store, role: "visitor" });
  const stream = api.watch(
    "ConversationService/WatchConversation",
    () => ({ chatId, afterNumber: store.messages.last }),
    (update) => view.receive(update),
  );
  if (writes) view.keepWriting();

  return () => callPatiently("VisitorService/LeaveChat", { chatId, requestId: randomUUID() });
}

/** An agent who accepts every offer. It follows desk/work.js and desk/feed.js. */
export class Agent {
  #epoch = "0";
  #views = new Map();
  #feed;
  #feedTimer;

  static async start({ tab, ledger, agentId, key }) {
    const client = await loadClient(tab, ledger);
    const agent = Object.assign(new Agent(), { tab, ledger, agentId, ...client });
    const { signIn } = tab.client.session;
    await client.api.retry(() => signIn(key));

    agent.#subscribe();
    client.api.watch("InboxService/WatchInbox", () => ({ agentId }), ignore);
    return agent;
  }

  #getSession = () => ({ agentId: this.agentId, epoch: this.#epoch });

  #perform(action) {
    const message = { requestId: randomUUID(), ...action };
    const send = () =>
      this.api.call("AgentService/PerformAction", { ...this.#getSession(), message });
    this.api.retry(send).catch(ignore);
  }

  #subscribe() {
    const buildHello = () => ({
      agentId: this.agentId,
      resumeEpoch: this.#epoch,
      pullsMail: true,
      gracePeriod: "60s",
      available: this.#epoch === "0" || undefined,
    });
    const onEnd = () => this.ledger.signedOff.add(this.agentId);
    const stream = this.api.watch(
      "AgentService/Subscribe",
      buildHello,
      (message) => {
        if (!message.fenced) return this.#handle(message);

        // A late request of this desk may fence it, so it resumes.
        stream.close();
        this.#subscribe();
      },
      { onEnd },
    );
  }

  #handle({ welcome, state = welcome?.state, offer, chat }) {
    if (welcome) {
      this.#epoch = welcome.epoch;
      const held = new Set(welcome.chats?.map(({ chatId }) => chatId));
      for (const chatId of this.#views.keys()) if (!held.has(chatId)) this.#release(chatId);
      for (const chat of welcome.chats ?? []) this.#handleChat(chat);
      this.#openFeed();
    }

    if (state && state.presence !== "PRESENCE_AVAILABLE") {
      // An agent whose offers have expired is still signed on.
      if (state.presence !== "PRESENCE_NOT_RESPONDING") this.ledger.signedOff.add(this.agentId);
      this.#perform({ setPresence: { presence: "PRESENCE_AVAILABLE" } });
    }

    if (chat) this.#handleChat(chat);
    if (offer) {
      this.#perform({ acceptOffer: { chatId: offer.chat.chatId, assignment: offer.assignment } });
    }
  }

  #handleChat({ chatId, agentId, phase }) {
    if (phase !== "CHAT_PHASE_ACTIVE" || agentId !== this.agentId) return this.#release(chatId);
    if (this.#views.has(chatId)) return;

    const { tab, ledger } = this;
    const store = new this.Conversation(chatId, () => this.#feed?.reconnect(), this.#getSession);
    const view = new ChatView({ tab, ledger, store, role: "agent" });
    this.#views.set(chatId, view);
    this.#openFeed();

    if (!ledger.isStarting) return;
    ledger.conversations.add(chatId);
    view.keepWriting();
  }

  #release(chatId) {
    const { conversations, reassigned } = this.ledger;
    if (this.#views.delete(chatId) && conversations.has(chatId)) reassigned.add(chatId);
  }

  #openFeed() {
    const buildRequest = () => ({
      staff: { agentId: this.agentId },
      chats: [...this.#views].map(([chatId, { store }]) => ({
        chatId,
        afterNumber: store.messages.last,
      })),
    });
    const receive = (update) => this.#views.get(update.chatId)?.receive(update);
    const onEnd = () => this.tab.setTimeout(() => this.#openFeed(), 3000);

    this.#feed?.close();
    clearTimeout(this.#feedTimer);
    this.#feedTimer = this.tab.setTimeout(() => {
      if (!this.#views.size) return;
      const method = "ConversationService/WatchStaffConversations";
      this.#feed = this.api.watch(method, buildRequest, receive, { onEnd });
    });
  }
}
