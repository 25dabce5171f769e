// Counts the waits for the leader that each action costs, and the traffic of messages and desks.
import assert from "node:assert/strict";
import { setTimeout as sleep } from "node:timers/promises";
import { ScriptedAgent } from "./harness/agent.js";
import { readCounts, startCounting, useMetricsPort } from "./harness/counts.js";
import { Forwarder } from "./harness/forwarder.js";
import { Office } from "./harness/office.js";
import { GATE, onTestEnd, test } from "./harness/test.js";
import { recordTraffic, takeTraffic } from "./harness/traffic.js";
import { eventually } from "./harness/wait.js";

/** The bytes that an idle page may cause in ten seconds, with all headers and encryption. */
const IDLE_BYTES_MAX = 5000;
/** The time for which an idle page's streams are measured. */
const IDLE_MS = 3000;

/** The bytes of all events that one message causes, at the visitor and the agent together. */
const MESSAGE_BYTES_MAX = 2500;

/** Returns a frame's events since the last call, except for heartbeats and summaries. */
async function takeEvents(frame) {
  const { events } = await takeTraffic(frame);
  return events.map(({ text }) => text).filter((text) => text.startsWith("data:"));
}

/** Answers the reads that fill side panels. They run beside an action, which does not wait. */
async function stubSideReads(page) {
  await page.route(/ListReviews$/, (route) => route.fulfill({ json: {} }));
  await page.route(/SearchChats$/, (route) =>
    route.request().postDataJSON().query ? route.continue() : route.fulfill({ json: {} }),
  );
}

/** Calls a method with a desk's cookie, and returns the HTTP status. */
function callAsDesk({ page }, method, request) {
  const options = {
    method: "POST",
    headers: { "content-type": "application/json" },
    body: JSON.stringify(request),
  };
  return page.evaluate(
    async ([url, options]) => (await fetch(url, options)).status,
    [`/desk/api/livechat.v1.${method}`, options],
  );
}

/** Holds back a page's timers of half a minute. `window.runRefresh` runs them. */
function holdRefresh() {
  const { setInterval } = window;
  const timers = [];
  window.setInterval = (run, ms) => (ms === 30_000 ? -timers.push(run) : setInterval(run, ms));
  window.runRefresh = () => timers.forEach((run) => run());
}

/** Runs the refresh of a desk without a session. A window's focus requests one on any desk. */
async function refreshDesk({ page }) {
  const responses = [/GetDesk$/, /GetFileOptions$/].map((url) => page.waitForResponse(url));
  await page.evaluate(() => {
    dispatchEvent(new Event("focus"));
    window.runRefresh();
  });
  await Promise.all(responses.map(async (response) => (await response).finished()));
}

test.describe("the cost of the desk", () => {
  const formatMetricsFlag = useMetricsPort();
  const office = new Office({ flags: () => [formatMetricsFlag()] });

  test("waits twice to start work, once to accept and search, and never for a preview", async () => {
    const [bruno] = await office.hire("waits", ["Bruno"]);
    const expectedErrors = /status of 401/;
    const desk = await office.signIn(bruno, { prepare: stubSideReads, expectedErrors });
    const chat = await office.addChat("My lamp", { contactDetails: { phone: "+493023125123" } });
    await chat.say("It is the XL model");
    await desk.waitForText("Hello, Bruno");

    let expectWaits = await startCounting(office);
    await desk.startWork();
    await desk.waitForText("It is the XL model", desk.offer);
    await expectWaits({ read: 1, open_session: 1 });

    expectWaits = await startCounting(office, ["mark_read"]);
    const context = desk.page.waitForResponse(/GetChatContext$/);
    await desk.accept("My lamp");
    assert.equal((await (await context).json()).contact.details.phone, "+493023125123");
    await expectWaits({ accept_offer: 1 });

    // A repeated search needs no second audit record.
    for (const expected of [{ record_audit: 1 }, { read: 1 }]) {
      expectWaits = await startCounting(office, ["mark_read"]);
      const found = desk.page.waitForResponse(
        (response) =>
          response.url().endsWith("SearchChats") && response.request().postDataJSON().query,
      );
      // A longer text would start a search of its own after a pause.
      await desk.page.getByRole("searchbox").fill("XL");
      await desk.page.getByRole("searchbox").press("Enter");
      assert.equal((await (await found).json()).chats[0].chatId, chat.chatId);
      await expectWaits(expected);
    }

    const request = { chatId: chat.chatId, agentId: bruno };
    assert.equal(await callAsDesk(desk, "PageService/GetChatContext", request), 200);
    await office.cluster.apply({ queues: [{ id: "legal", supervisors: ["judge"] }] });
    await chat.call("SupervisorService/MoveChat", { requestId: "move", to: { queueId: "legal" } });
    assert.equal(await callAsDesk(desk, "PageService/GetChatContext", request), 403);
    await office.cluster.run("keys", "revoke-sessions", bruno);
    assert.equal(await callAsDesk(desk, "PageService/GetChatContext", request), 401);
  });

  test("writes one read mark for each message, and none for one's own", GATE, async () => {
    const [bruno] = await office.hire("marks", ["Bruno"]);
    const desk = await office.startWork(bruno);
    const visitor = await office.visit();
    const marks = [];
    for (const [name, page] of Object.entries({ agent: desk.page, visitor: visitor.page })) {
      page.on("request", (request) => request.url().endsWith("MarkRead") && marks.push(name));
    }
    const before = (await readCounts(office)).mark_read ?? 0;
    const expectMarks = (expected) =>
      eventually(async () => {
        assert.deepEqual(marks, expected);
        assert.equal((await readCounts(office)).mark_read - before, expected.length);
      });

    await visitor.say("Hello");
    await desk.accept("Hello");
    await expectMarks(["agent"]);
    await desk.say("Welcome");
    await desk.waitForThread(["Hello", "Welcome"]);
    await expectMarks(["agent", "visitor"]);
    await visitor.say("Thanks");
    await expectMarks(["agent", "visitor", "agent"]);
  });

  test("spends three calls on a typed message, and sends its changes once", GATE, async () => {
    const [bruno] = await office.hire("lean", ["Bruno"]);
    const desk = await office.startWork(bruno, { prepare: recordTraffic });
    const visitor = await office.visit({ prepare: recordTraffic });
    await visitor.say("Hello");
    await desk.accept("Hello");
    await desk.say("Welcome");
    await visitor.waitForThread(["Hello", "Welcome"]);

    const calls = [];
    for (const { page } of [desk, visitor]) {
      page.on("request", (request) =>
        calls.push(...(request.url().match(/(?<=Conv.*\/).*/) ?? [])),
      );
    }
    const typing = desk.page.getByText(/is typing/);
    // A measurement that meets the end of the greeting is repeated.
    await eventually(async () => {
      await Promise.all([desk.page, visitor.frame].map(takeEvents));
      calls.length = 0;

      await visitor.field.pressSequentially("Where is my lamp?");
      await typing.first().waitFor();
      await visitor.field.press("Enter");
      await visitor.frame
        .locator(".message")
        .last()
        .filter({ hasText: /lamp.*seen/ })
        .waitFor();
      const events = (await Promise.all([desk.page, visitor.frame].map(takeEvents))).flat();
      await desk.say("One moment");
      await visitor.frame.locator(".bubble").last().getByText("One moment").waitFor();

      console.log(`a message: ${events.length} events, ${events.join("").length} bytes`);
      assert.deepEqual(calls.slice(0, 3), ["SetTyping", "SendMessages", "MarkRead"]);
      assert.ok(events.join("").length < MESSAGE_BYTES_MAX, events.join("\n"));
      // Only the staff's whole chat has the time zone.
      assert.doesNotMatch(events.join(""), /timeZone/);
    });

    // The page ends a notice well before it would expire.
    await visitor.field.pressSequentially("Never mind");
    await typing.first().waitFor();
    await visitor.page.waitForRequest((request) => request.postData()?.includes('"duration":"0s"'));
    await typing.first().waitFor({ state: "hidden", timeout: 10_000 });
  });

  test("lets a crowded list of all chats rest, while its counts go on", GATE, async () => {
    const [bruno] = await office.hire("crowd", ["Bruno"]);
    const chats = [];
    while (chats.length < 150) chats.push(await office.addChat(`Lamp ${chats.length}`));
    const desk = await office.startWork(bruno, { prepare: recordTraffic });
    await desk.showList("all");
    await desk.waitForText("Lamp 49");
    await takeEvents(desk.page);

    // Every chat that leaves changes both the list and its count.
    await eventually(async () => {
      const chat = chats.length > 60 && chats.shift();
      if (chat) await chat.call("VisitorService/LeaveChat", { requestId: chat.chatId });
      const events = await takeEvents(desk.page);
      assert.ok(events.some((event) => event.includes('"counts"') && !event.includes('"chats"')));
    });
    await desk.page.locator(`.chat-item[data-chat="${chats[49].chatId}"]`).waitFor();
  });

  test("keeps an idle desk and Now quiet, with 200 replies and 100 agents", GATE, async () => {
    const { cluster } = office;
    const names = Array.from({ length: 101 }, (_, index) => `Colleague ${index}`);
    // Only the first agent can take the chat at the end.
    const each = [{ languages: [{ language: "ja", level: "native" }] }];
    const [bruno, ...colleagues] = await office.hire("idle", names, { each });
    const text = "Thank you for your patience. ".repeat(12);
    const replies = Array.from({ length: 200 }, (_, index) => ({ id: `reply-${index}`, text }));
    await cluster.apply({ saved_replies: replies });
    await Promise.all(colleagues.map((id) => ScriptedAgent.signOn(cluster, id)));

    /** Signs a person in behind a forwarder that counts only their bytes. */
    async function signIn(name, role) {
      const network = await Forwarder.start(() => cluster.nodes[0].port);
      const desk = await office.createDesk();
      onTestEnd(() => network.stop());
      await desk.page.addInitScript(holdRefresh);
      const key = await office.createKey(name, role);
      await desk.page.goto(`https://chat.test:${network.port}/desk#key=${key}`);
      return Object.assign(desk, { network, name });
    }
    const agent = await signIn(bruno);
    await agent.startWork();
    const supervisor = await signIn("sara", "supervisor");
    await supervisor.waitForText(/Colleague \d/);

    // A measurement that meets the page's first loads, or a new connection, is repeated.
    const measure = (desk) =>
      eventually(async () => {
        const { network, name } = desk;
        network.bytes = 0;
        await refreshDesk(desk);
        const refreshBytes = network.bytes;

        const began = performance.now();
        await sleep(IDLE_MS);
        const streamRate = (network.bytes - refreshBytes) / (performance.now() - began);
        const bytes = Math.round(refreshBytes / 3 + streamRate * 10_000);
        console.log(`${name}: ${bytes} bytes in ten seconds`);
        assert.ok(bytes < IDLE_BYTES_MAX, `${name}: ${bytes} bytes`);
      });
    await Promise.all([agent, supervisor].map(measure));

    // A change arrives, and the parts that are left out stay.
    await cluster.apply({ queues: [{ id: "idle", name: "Lamps" }] });
    const refreshed = agent.page.waitForResponse(
      async (response) => response.url().endsWith("GetDesk") && (await response.json()).names,
    );
    await refreshDesk(agent);
    const { names: changed, savedReplies, colleagues: listed } = await (await refreshed).json();
    assert.deepEqual([changed.queues.idle, savedReplies, listed], ["Lamps", undefined, undefined]);
    await office.addChat("My lamp", { languages: ["ja"] });
    await agent.accept("My lamp");
    await agent.click("Saved replies");
    await agent.waitForText("Thank you for your patience.", agent.dialog);
  });
});
