// A chat between two browsers that checks itself, and the figures of its pauses.
import assert from "node:assert/strict";
import { setTimeout as sleep } from "node:timers/promises";
import { NETWORK_ERRORS } from "../harness/browser.js";
import { eventually } from "../harness/wait.js";

/** A node that rebuilds itself does not know its peers' origins yet, so it refuses their probes. */
const REFUSED_PROBE = "/node' from origin .* blocked by CORS policy";

/** Writes are fenced between the loss of a session and its resumption. */
export const expectedErrors = new RegExp(`${NETWORK_ERRORS.source}|${REFUSED_PROBE}|status of 409`);

/** One side of the chat. It records its messages and the node that it last called. */
class Side {
  sent = [];

  /** `view` is a `Desk` or a `Visitor`. */
  constructor(name, view) {
    Object.assign(this, { name, view, frame: view.frame ?? view.page });
    view.page.on("request", (request) => {
      if (request.url().includes("/api/livechat.")) this.origin = new URL(request.url()).origin;
    });
  }

  async say() {
    const text = `${this.name} ${this.sent.length + 1}`;
    this.sent.push(text);
    await this.view.say(text);
    return text;
  }

  readScreen() {
    return this.frame.locator("[role=log] .bubble").allTextContents();
  }

  /** Saves the minute after which the page forgets its trouble, and looks for a nearer node. */
  announceNewNetwork() {
    return this.frame.evaluate(() => dispatchEvent(new Event("online")));
  }

  /** Waits until the page uses `home`. */
  returnTo(home) {
    return eventually(async () => {
      if (this.origin === home.origin) return;
      await this.announceNewNetwork();
      await sleep(1000);
      assert.equal(this.origin, home.origin);
    });
  }

  waitForMessage(text) {
    return eventually(async () => assert.ok((await this.readScreen()).includes(text), text));
  }
}

/** A chat between two browsers. */
export class Chat {
  /** `settings` go to `Office.hire`. */
  static async start(office, settings) {
    const [agentId] = await office.hire("outage", ["Bruno"], settings);
    const desk = await office.startWork(agentId, { expectedErrors });
    const widget = await office.visit({ expectedErrors });
    const agent = new Side("agent", desk);
    const visitor = new Side("visitor", widget);

    await desk.accept(await visitor.say());
    const [{ chatId }] = await office.listChats();
    return Object.assign(new Chat(), { cluster: office.cluster, chatId, agentId, agent, visitor });
  }

  sayBoth() {
    return Promise.all([this.agent.say(), this.visitor.say()]);
  }

  /** Sends a message in each direction, and waits until the other side shows it. */
  async exchange() {
    const [answer, question] = await this.sayBoth();
    await Promise.all([this.visitor.waitForMessage(answer), this.agent.waitForMessage(question)]);
  }

  async listStored() {
    const texts = [];
    for (let beforeNumber = 0; beforeNumber !== 1;) {
      const request = { chatId: this.chatId, pageSize: 200, beforeNumber };
      const { entries } = await this.cluster.call("ConversationService/ListMessages", request);
      texts.unshift(...entries.flatMap((entry) => entry.text ?? []));
      beforeNumber = entries[0].number;
    }
    return texts;
  }

  /** Checks that each message is stored and shown once, and that the agent has the chat. */
  async check() {
    const stored = await this.listStored();
    for (const side of [this.agent, this.visitor]) {
      const own = stored.filter((text) => text.startsWith(side.name));
      assert.deepEqual(own, side.sent);

      await eventually(async () => assert.deepEqual(await side.readScreen(), stored));
    }

    const { chatId } = this;
    const { chat } = await this.cluster.call("SupervisorService/ExplainChat", { chatId });
    assert.deepEqual([chat.phase, chat.agentId], ["CHAT_PHASE_ACTIVE", this.agentId]);
    await this.agent.view.waitForPresence("AVAILABLE");
  }
}

export function findMedian(values) {
  const sorted = values.toSorted((one, other) => one - other);
  return (sorted[(sorted.length - 1) >> 1] + sorted[sorted.length >> 1]) / 2;
}

export const formatSeconds = (ms) => `${(ms / 1000).toFixed(1)} s`;
