// Runs the pages' client code against imitated nodes, on a clock that the test moves.
import assert from "node:assert/strict";
import { test } from "node:test";
import { setImmediate as settle } from "node:timers/promises";
import { createClient } from "../harness/modules.js";

const NODES = ["https://eu.test", "https://us.test", "https://ap.test"];
const [EU, US, AP] = NODES;
const TICK_MS = 50;

class FakeClock {
  now = 0;
  #timers = new Map();
  #lastId = 0;

  setTimeout = (action, ms = 0) => {
    this.#timers.set(++this.#lastId, { action, at: this.now + ms });
    return this.#lastId;
  };
  clearTimeout = (id) => this.#timers.delete(id);
  sleep = (ms) => new Promise((resolve) => this.setTimeout(resolve, ms));

  /** Moves on until a condition holds, or for `limitMs`. Returns the time that this took. */
  async advance(limitMs, isDone = () => false) {
    const began = this.now;
    while (this.now < began + limitMs && !isDone()) {
      this.now += TICK_MS;
      for (const [id, { action, at }] of this.#timers) {
        if (at <= this.now && this.#timers.delete(id)) action();
      }
      await settle();
    }
    return this.now - began;
  }
}

/** A widget with one stream. The test sets the fields that describe its nodes. */
class Page {
  clock = new FakeClock();
  /** The nodes that hold back all answers. */
  frozen = new Set();
  /** The nodes that refuse connections. */
  dead = new Set();
  /** The time that each node needs for an answer. */
  delaysMs = {};
  /** True if a proxy holds back the responses that do not end. */
  isBuffered = false;
  /** True if the nodes are overloaded, so that they reject every stream. */
  isRejecting = false;
  /** The answer to probes. */
  isReady = true;
  /** The kinds of the requests so far: "probe", "stream" or "poll". */
  requests = [];
  updates = 0;

  static async open({ nodes = NODES, isSession, ...fields } = {}) {
    const page = Object.assign(new Page(), fields);
    page.api = createClient({
      url: `${EU}/embed/shop`,
      nodes,
      overrides: page.#listGlobals(),
    }).api;
    page.follow({ isSession });
    await page.clock.advance(10_000);
    return page;
  }

  follow(options) {
    const countUpdate = () => this.updates++;
    this.api.watch("ConversationService/WatchConversation", () => ({}), countUpdate, options);
  }

  /** Returns the kinds of the requests that the page makes in a period. */
  async listRequests(ms) {
    this.requests = [];
    await this.clock.advance(ms);
    return this.requests;
  }

  async stall(ms) {
    this.frozen = new Set(NODES);
    await this.clock.advance(ms);
    this.frozen.clear();
  }

  /** Freezes the current node, and returns the time until the page has left it. */
  timeFailover() {
    const { nodes } = this.api;
    const current = nodes.origin;
    this.frozen.add(current);
    return this.clock.advance(60_000, () => nodes.origin !== current);
  }

  #listGlobals() {
    const { clock } = this;
    const setInterval = (action, ms) =>
      clock.sleep(ms).then(() => void (setInterval(action, ms), action()));

    function timeout(ms) {
      const controller = new AbortController();
      clock.setTimeout(() => controller.abort(), ms);
      return controller.signal;
    }

    return {
      fetch: (url, options) => this.#fetch(new URL(url, EU), options),
      setTimeout: clock.setTimeout,
      clearTimeout: clock.clearTimeout,
      setInterval,
      performance: { now: () => clock.now },
      AbortSignal: { timeout },
      addEventListener() {},
    };
  }

  /** Waits for `ms`, and then while the node is frozen. Throws if the request fails. */
  async #wait(ms, node, signal) {
    const dueAt = this.clock.now + ms;
    do {
      await this.clock.sleep(TICK_MS);
      signal.throwIfAborted();
      if (this.dead.has(node)) throw new TypeError("the connection is refused");
    } while (this.clock.now < dueAt || this.frozen.has(node));
  }

  async #fetch({ origin, pathname }, { headers, signal }) {
    const ticket = new Headers(headers).get("meridian-poll");
    const kind = pathname.endsWith("/node") ? "probe" : ticket ? "poll" : "stream";
    this.requests.push(kind);
    const delayMs = this.delaysMs[origin] ?? 0;
    const wait = (ms) => this.#wait(ms, origin, signal);
    await wait(kind === "stream" && this.isBuffered ? Infinity : delayMs);

    if (kind === "probe") return Response.json({ isReady: this.isReady });
    if (this.isRejecting) return Response.json({ code: "unavailable" }, { status: 503 });
    if (kind === "poll") {
      if (ticket !== "1") await wait(9000);
      return new Response("data: {}\n\n", { headers: { "meridian-poll": "next" } });
    }

    const send = (stream) => stream.enqueue(new TextEncoder().encode("data: {}\n\n"));
    const pull = (stream) => wait(1000 + delayMs).then(() => send(stream));
    return new Response(new ReadableStream({ start: send, pull }));
  }
}

test("the first failover is fast, a second one bounded, and a later one fast again", async () => {
  const page = await Page.open();
  assert.ok((await page.timeFailover()) < 3000);

  await page.stall(12_000);
  await page.clock.advance(10_000);
  assert.ok((await page.timeFailover()) < 13_000);

  page.frozen.clear();
  await page.clock.advance(90_000);
  assert.ok((await page.timeFailover()) < 3000);
});

test("a page stays with a node that is slow after a stall", async () => {
  const page = await Page.open();
  page.delaysMs = { [EU]: 3000, [US]: 1000, [AP]: 1000 };
  await page.stall(12_000);

  const hasMoved = () => page.api.nodes.origin !== EU;
  await page.clock.advance(60_000, hasMoved);
  assert.ok(!hasMoved());
});

test("a page does not rush to the first node that is back from a restart", async () => {
  const page = await Page.open();
  page.dead = new Set(NODES);
  await page.clock.advance(3000);
  page.dead.delete(US);

  const hasMoved = () => page.api.nodes.origin !== EU;
  await page.clock.advance(2000, hasMoved);
  page.dead.clear();
  await page.clock.advance(20_000, hasMoved);
  assert.ok(!hasMoved());
});

test("a page stays with a node that is the last to be ready after a stall", async () => {
  const page = await Page.open();
  await page.stall(12_000);
  await page.clock.advance(200);
  page.dead.add(EU);
  await page.clock.advance(2000);
  page.dead.clear();

  await page.clock.advance(20_000);
  assert.equal(page.api.nodes.origin, EU);
});

for (const isReady of [true, false]) {
  const nodes = isReady ? "are ready" : "are not ready";
  test(`a page makes few probes of overloaded nodes that ${nodes}`, async () => {
    const page = await Page.open();
    page.delaysMs = { [EU]: 400, [US]: 400, [AP]: 400 };
    Object.assign(page, { isRejecting: true, isReady });
    page.follow();
    await page.clock.advance(20_000);

    const probes = (await page.listRequests(60_000)).filter((kind) => kind === "probe");
    assert.ok(probes.length <= 60, `${probes.length} probes`);

    Object.assign(page, { isRejecting: false, isReady: true });
    assert.ok((await page.clock.advance(60_000, () => page.api.service.value === "up")) < 5000);
  });
}

test("a page leaves a dead node at once", async () => {
  const page = await Page.open();
  page.dead.add(EU);
  await page.clock.advance(500);
  assert.notEqual(page.api.nodes.origin, EU);
});

for (const [name, nodes] of Object.entries({ "three nodes": NODES, "one address": [] })) {
  test(`a stall makes no page poll, with ${name}`, async () => {
    const page = await Page.open({ nodes });
    await page.stall(12_000);
    await page.clock.advance(10_000);
    assert.ok(!page.requests.includes("poll"));

    const { updates } = page;
    assert.deepEqual(await page.listRequests(60_000), []);
    assert.ok(page.updates > updates);
  });
}

test("a page polls behind a buffering proxy, and returns to its stream without it", async () => {
  const page = await Page.open({ isBuffered: true });
  assert.ok(page.updates > 0);
  assert.deepEqual(new Set(await page.listRequests(20_000)), new Set(["poll"]));

  const trials = (await page.listRequests(300_000)).filter((kind) => kind === "stream");
  assert.equal(trials.length, 2);

  page.isBuffered = false;
  await page.clock.advance(400_000);
  assert.deepEqual(await page.listRequests(30_000), []);
});

test("an agent's session polls until another stream works", async () => {
  const page = await Page.open({ isBuffered: true, isSession: true });
  page.isBuffered = false;
  assert.deepEqual(new Set(await page.listRequests(60_000)), new Set(["poll"]));

  page.follow();
  await page.clock.advance(15_000);
  assert.deepEqual(await page.listRequests(30_000), []);
});
