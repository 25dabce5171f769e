// Measures the time until messages flow again after the loss of the region that serves a visitor
// and an agent, and leads. The nodes have default settings. Run it with `make test-failover`.
import assert from "node:assert/strict";
import { randomInt } from "node:crypto";
import { after, describe, it } from "node:test";
import { setTimeout as sleep } from "node:timers/promises";
import { NETWORK_ERRORS } from "../harness/browser.js";
import { Office } from "../harness/office.js";
import { eventually } from "../harness/wait.js";
import { ROUND_TRIP_MS, Regions } from "./regions.js";

const ROUNDS = Number(process.env.ROUNDS || 10);
const FAULTS = (process.env.FAULTS || "killed frozen dropped").split(" ");
const MEDIAN_MAX_MS = 5000;
const WORST_MAX_MS = 10_000;

/** Writes are fenced between the loss of a session and its resumption. */
const expectedErrors = new RegExp(`${NETWORK_ERRORS.source}|status of 409`);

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

  /** Waits until the page uses `home`. The event saves the wait for its next search. */
  returnTo(home) {
    return eventually(async () => {
      if (this.origin === home.origin) return;
      await this.frame.evaluate(() => dispatchEvent(new Event("online")));
      await sleep(1000);
      assert.equal(this.origin, home.origin);
    });
  }

  waitForMessage(text) {
    return eventually(async () => assert.ok((await this.readScreen()).includes(text), text));
  }
}

/** A chat between two browsers. */
class Chat {
  static async start(test, office) {
    const [agentId] = await office.hire("outage", ["Bruno"]);
    const desk = await office.startWork(test, agentId, { expectedErrors });
    const widget = await office.visit(test, { expectedErrors });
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

/** Returns the time from the fault until a later message has arrived in each direction. */
async function measureOutage(regions, chat, injectFault) {
  const { cluster } = chat;
  const term = await regions.leadFromHome(cluster);
  const sides = [chat.agent, chat.visitor];
  await Promise.all(sides.map((side) => side.returnTo(regions.home)));
  await chat.exchange();

  const status = await cluster.call("AdminService/ClusterStatus");
  assert.equal(status.term, term, "there is no election without a fault");
  for (const side of sides) assert.equal(side.origin, regions.home.origin, side.name);

  // The fault hits these messages before, during or after their commit.
  await chat.sayBoth();
  await sleep(randomInt(2 * ROUND_TRIP_MS));
  const began = performance.now();
  const repair = injectFault();
  try {
    await chat.exchange();
    const outageMs = performance.now() - began;

    cluster.prefer(cluster.nodes.find((node) => node !== regions.home));
    await chat.exchange();
    await chat.check();
    return outageMs;
  } finally {
    await repair();
  }
}

function findMedian(values) {
  const sorted = values.toSorted((one, other) => one - other);
  return (sorted[(sorted.length - 1) >> 1] + sorted[sorted.length >> 1]) / 2;
}

const formatSeconds = (ms) => `${(ms / 1000).toFixed(1)} s`;

const regions = await Regions.start();
after(() => regions.stop());

describe(`three regions, ${ROUND_TRIP_MS} ms apart`, () => {
  const office = new Office(regions.clusterOptions);

  it("keep a chat going after the loss of its region", async (test) => {
    const faults = regions.listFaults(office.cluster);
    assert.ok(Number.isInteger(ROUNDS) && ROUNDS > 0, "ROUNDS must be a positive number");
    for (const name of FAULTS) assert.ok(faults[name], `FAULTS: use ${Object.keys(faults)}`);
    const chat = await Chat.start(test, office);

    const outages = Object.fromEntries(FAULTS.map((name) => [name, []]));
    for (let round = 1; round <= ROUNDS; round++) {
      for (const name of FAULTS) {
        const outageMs = await measureOutage(regions, chat, faults[name]);
        outages[name].push(outageMs);
        console.log(`round ${round}, ${name}: ${formatSeconds(outageMs)}`);
      }
    }

    // The last repair must not bring back a message either.
    await regions.leadFromHome(office.cluster);
    await chat.check();
    const count = chat.agent.sent.length + chat.visitor.sent.length;
    console.log(`${count} messages, none lost or doubled; the agent kept the chat`);

    const tooSlow = [];
    for (const [name, times] of Object.entries(outages)) {
      const median = findMedian(times);
      const worst = Math.max(...times);
      console.log(`${name}: median ${formatSeconds(median)}, worst ${formatSeconds(worst)}`);
      // A node that still answers its browsers first waits for its peers to return.
      const medianMax = name === "isolated" ? WORST_MAX_MS : MEDIAN_MAX_MS;
      if (median > medianMax || worst > WORST_MAX_MS) tooSlow.push(name);
    }
    assert.deepEqual(tooSlow, [], "the limits are 5 s in the median and 10 s at worst");
  });
});
