// No word reaches a reader whom the agent did not choose, whatever happens while they write.
//
// A seed gives one sequence of the agent's acts and of other people's. Each typed word is unique.
// The model notes the chat and the audience that the agent had chosen for it, and never asks the
// page for its mode. PAGES_SEEDS=1-200 runs more sequences, and PAGES_SEEDS=7 repeats one.
import assert from "node:assert/strict";
import { createHash, randomUUID } from "node:crypto";
import { ScriptedAgent } from "./harness/agent.js";
import { Office } from "./harness/office.js";
import { GATE, test } from "./harness/test.js";
import { TIMEOUT_MS, eventually } from "./harness/wait.js";

const [FIRST_SEED, LAST_SEED = FIRST_SEED] = (process.env.PAGES_SEEDS ?? "1-4")
  .split("-")
  .map(Number);
const STEPS = 14;
const CHATS_MAX = 3;
const LISTS = { reply: "ListMessages", note: "ListNotes" };

/** One agent's work, with their own idea of where their words go. */
class Sequence {
  /** Each chat's `state` is "offered", "mine", "ended", "left" or "away". */
  chats = [];
  /** The chosen reader of each word. */
  readers = new Map();
  sent = [];
  trace = [];
  #draws = 0;

  constructor(seed, { office, desk, agentId, colleague }) {
    Object.assign(this, { seed, office, desk, agentId, colleague, page: desk.page });
  }

  pick(choices) {
    const hash = createHash("sha256").update(`${this.seed} ${this.#draws++}`).digest();
    return choices[hash.readUInt32BE() % choices.length];
  }

  listChats(...states) {
    return this.chats.filter(({ state }) => states.includes(state));
  }

  /** Lists the possible steps with their chats. A step that is listed twice is twice as likely. */
  listSteps() {
    const { open, chats } = this;
    const offered = this.listChats("offered");
    const others = chats.filter((chat) => chat !== open && chat.state !== "offered");
    const owned = open.state === "mine" ? [open] : [];
    const targets = {
      send: owned.length || open.audience === "note" ? [open, open, open, open] : [open],
      switchAudience: [open, open, open, open],
      reload: [open],
      openOther: [...others, ...others],
      openNext: owned,
      // A second end has no wrap-up, so the chat would leave the sequence.
      end: open.wasEnded ? [] : owned,
      accept: [...offered, ...offered, ...offered],
      offer: offered.length || chats.length === CHATS_MAX ? [] : [undefined, undefined, undefined],
      message: [...this.listChats("mine", "ended"), ...this.listChats("ended")],
      leave: chats.length > 1 ? owned : [],
      handOver: this.listChats("mine"),
      handBack: offered.length ? [] : [...this.listChats("away"), ...this.listChats("away")],
    };
    return Object.entries(targets).flatMap(([name, all]) => all.map((chat) => [name, chat]));
  }

  async run() {
    await this.offer();
    await this.accept(this.chats[0]);
    await this.offer();
    if (this.seed % 2) await this.switchAudience(this.open);

    for (let step = 0; step < STEPS; step++) {
      if (this.pick([true, true, false])) await this.type();

      const [name, chat] = this.pick(this.listSteps());
      this.trace.push(`${name} ${chat?.topic ?? ""}`);
      await this[name](chat);
    }
    await this.send(this.open);
    await this.check(this.chats);
  }

  /** Waits until the page knows of every chat and offer, and shows the open chat. */
  async settle() {
    const held = this.listChats("mine", "ended", "left").length;
    const over = this.listChats("ended", "left").length;
    const wanted = [`Mine ${held}`, over, this.listChats("offered").length];
    await this.page.waitForFunction(
      ({ wanted, topic }) => {
        const list = (selector) => [...document.querySelectorAll(selector)];
        const counted = [
          list(".inbox [role=tab]")[0]?.textContent,
          list(".chat-item .wait").filter((wait) => wait.textContent.endsWith("left")).length,
          list(".offer").length,
        ];
        const isOpen = list(".modes").length && list("[role=log]")[0]?.textContent.includes(topic);
        return `${counted}` === `${wanted}` && (!topic || isOpen);
      },
      { wanted, topic: this.open?.topic },
    );
  }

  async type() {
    const { topic, audience, drafts } = this.open;
    const word = `w${this.seed}x${this.readers.size}`;
    this.trace.push(`type ${word}`);
    this.readers.set(word, `${audience} in ${topic}`);

    const isLocked = await this.desk.field.evaluate((field) => {
      field.focus();
      return field.readOnly;
    });
    await this.page.keyboard.insertText(`${word} `);
    if (!isLocked) drafts[audience].push(word);
  }

  async send(chat) {
    const { audience, drafts, state } = chat;
    const words = audience === "note" || state === "mine" ? drafts[audience].splice(0) : [];
    const way = this.pick(["Enter", "Control+Enter", "click"]);
    if (way === "click" && words.length) await this.desk.click(/^(Send|Add note)$/);
    else await this.desk.field.press(way === "click" ? "Enter" : way);

    this.sent.push(...words);
    if (words.length) await this.check([chat], words);
  }

  async switchAudience(chat) {
    const other = chat.audience === "note" ? "reply" : "note";
    const isPossible = other === "note" || chat.state === "mine" || chat.drafts.reply.length > 0;
    if (this.pick([true, false]) || !isPossible) await this.desk.press("Control+m");
    else await this.desk.chooseMode(other === "note" ? "Note" : "Reply");
    if (isPossible) chat.audience = other;
  }

  /** Notes that the agent turns to a chat. It opens on Note if they cannot reply, and have no draft. */
  turnTo(chat) {
    const isBlank = !chat.drafts.reply.length && !chat.drafts.note.length;
    if (chat !== this.open && chat.state !== "mine" && isBlank) chat.audience = "note";
    this.open = chat;
    return this.settle();
  }

  async openOther(chat) {
    if (chat.state === "away") await this.desk.openAddress(`inbox?chat=${chat.chatId}`);
    else await this.page.locator(`[data-chat="${chat.chatId}"]`).click();
    await this.turnTo(chat);
  }

  async openNext() {
    await this.desk.press("Alt+ArrowDown");
    const address = await this.page.evaluate(() => location.hash);
    await this.turnTo(this.chats.find(({ chatId }) => address.includes(chatId)));
  }

  async reload() {
    await this.page.reload();
    await this.settle();
  }

  async end(chat) {
    await this.desk.act("Close");
    await this.desk.submit();
    Object.assign(chat, { state: "ended", audience: "note", wasEnded: true });
    await this.settle();
  }

  async accept(chat) {
    const isByKey = this.pick([true, false]);
    const stays = isByKey && this.open?.drafts[this.open.audience].length;
    if (isByKey) {
      // A new offer ignores its key for a moment.
      await this.page.evaluate(() => {
        const read = performance.now.bind(performance);
        performance.now = () => read() + 1000;
      });
      await this.desk.press("Control+o");
    } else {
      await this.desk.click("Accept");
    }

    chat.state = "mine";
    if (!chat.drafts.note.length) chat.audience = "reply";
    await this.turnTo(stays ? this.open : chat);
  }

  async offer() {
    const topic = `Case ${this.seed}${"ABC"[this.chats.length]}`;
    const chat = await this.office.addChat(topic);
    this.chats.push({ ...chat, topic, state: "offered", drafts: { reply: [], note: [] } });
    await this.settle();
  }

  /** The customer writes, which also brings an ended chat back. */
  async message(chat) {
    const text = `Question ${this.trace.length}`;
    await chat.say(text);
    chat.state = "mine";
    await this.desk.waitForText(text, this.desk.rows);
    await this.settle();
  }

  async leave(chat) {
    await chat.call("VisitorService/LeaveChat", { requestId: randomUUID() });
    chat.state = "left";
    await this.settle();
  }

  move(chat, agentId) {
    const request = { requestId: randomUUID(), supervisorId: "sara", to: { agentId } };
    return chat.call("SupervisorService/MoveChat", request);
  }

  async handOver(chat) {
    await this.move(chat, this.colleague.staff.agentId);
    await this.colleague.accept();
    chat.state = "away";
    await this.settle();
  }

  async handBack(chat) {
    await this.move(chat, this.agentId);
    chat.state = "offered";
    await this.settle();
  }

  /** Waits until the node has some words, and checks who reads each word that it has. */
  async check(chats, awaited = this.sent) {
    const stored = await eventually(async () => {
      const found = (await Promise.all(chats.map(listWords))).flat();
      const missing = awaited.filter((word) => !found.some((one) => one.word === word));
      assert.deepEqual(missing, [], "sent words must arrive");
      return found;
    });
    for (const { word, reader } of stored) {
      const chosen = this.readers.get(word);
      assert.equal(reader, chosen, `${word} was typed as a ${chosen}, but is a ${reader}`);
      assert.ok(this.sent.includes(word), `${word} was never sent`);
    }
  }

  /** Closes the chats, and leaves an empty desk for the next sequence. */
  async clear() {
    const { agentId, colleague, page } = this;
    const epoch = await page.evaluate((id) => sessionStorage[`desk.epoch.${id}`], agentId);
    for (const { chatId, state, call, read } of this.chats) {
      if (state !== "left") await call("VisitorService/LeaveChat", { requestId: randomUUID() });
      if ((await read()).phase !== "CHAT_PHASE_WRAP_UP") continue;

      const staff = state === "away" ? colleague.staff : { agentId, epoch };
      const message = { requestId: randomUUID(), finishWrapUp: { chatId } };
      await this.office.cluster.call("AgentService/PerformAction", { ...staff, message });
    }
    await this.desk.openAddress("inbox");
    await page.reload();
    await this.desk.waitForPresence("AVAILABLE");
  }
}

/** Lists the agent's words that the node has stored in a chat, each with its reader. */
async function listWords({ call, topic }) {
  const found = [];
  for (const [audience, method] of Object.entries(LISTS)) {
    const { entries = [] } = await call(`ConversationService/${method}`, { staff: {} });
    const words = entries.flatMap(({ text }) => text?.match(/w\d+x\d+/g) ?? []);
    found.push(...words.map((word) => ({ word, reader: `${audience} in ${topic}` })));
  }
  return found;
}

test.describe("the readers of a draft", GATE, () => {
  const office = new Office({ flags: () => ["--messages-per-second=100"] });

  test("are those whom the agent chose, in random sequences", async () => {
    test.setTimeout((LAST_SEED - FIRST_SEED + 10) * TIMEOUT_MS);
    const [colleagueId] = await office.hire("others", ["Mei"]);
    const [agentId] = await office.hire("readers", ["Bruno"], { queue: { wrap_up: "10m" } });
    const colleague = await ScriptedAgent.signOn(office.cluster, colleagueId);
    const desk = await office.startWork(agentId);

    const words = { typed: 0, sent: 0 };
    for (let seed = FIRST_SEED; seed <= LAST_SEED; seed++) {
      const sequence = new Sequence(seed, { office, desk, agentId, colleague });
      await sequence.run().catch((cause) => {
        throw new Error(`seed ${seed}: ${sequence.trace.join(", ")}`, { cause });
      });
      await sequence.clear();
      words.typed += sequence.readers.size;
      words.sent += sequence.sent.length;
    }
    console.log(`${words.typed} words typed, ${words.sent} sent`);
  });
});
