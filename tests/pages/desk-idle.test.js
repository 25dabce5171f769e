// Counts the events and calls of an idle desk, and checks that changes and faults still reach it.
import assert from "node:assert/strict";
import { setTimeout as sleep } from "node:timers/promises";
import { NETWORK_ERRORS } from "./harness/browser.js";
import { Desk, Office, planShift } from "./harness/office.js";
import { GATE, test } from "./harness/test.js";
import { recordTraffic, takeTraffic } from "./harness/traffic.js";
import { eventually } from "./harness/wait.js";

/** The time for which an idle desk is watched. The whole form repeats every chat within it. */
const IDLE_MS = 15_000;

/** Holds back a page's slow timers. `window.runMinute` runs those of one minute. */
function holdIntervals() {
  const { setInterval } = window;
  const timers = [];
  window.setInterval = (run, ms) => (ms < 10_000 ? setInterval(run, ms) : timers.push({ run, ms }));
  window.runMinute = () => {
    for (const { run, ms } of timers) for (let at = ms; at <= 60_000; at += ms) run();
  };
}

const listTypes = (events) => events.map(({ type }) => type);

/** Returns the traffic of `IDLE_MS`, with the calls of a minute's timers. */
async function measureTraffic({ page }) {
  const began = performance.now();
  await takeTraffic(page);
  await page.evaluate(() => window.runMinute());
  await sleep(IDLE_MS);

  const { calls, events } = await takeTraffic(page);
  const seconds = (performance.now() - began) / 1000;
  console.log(`${(events.length / seconds).toFixed(1)} events a second, ${calls.length} calls`);
  return { calls, events: listTypes(events), seconds };
}

test.describe("an idle desk", GATE, () => {
  const office = new Office({ size: 2, nodeUrls: true });

  /** Returns a desk that holds a chat, and thus has three streams. `state` is what it has read. */
  async function startDesk(agentId, { asksAsBefore = false, ...options } = {}) {
    const state = {};
    async function prepare(page) {
      page.on("response", async (response) => {
        if (!/(WhoAmI|GetDesk)$/.test(response.url())) return;
        // The page may close before the body is read.
        Object.assign(state, await response.json().catch(() => {}));
      });
      await page.addInitScript(holdIntervals);
      await recordTraffic(page, { asksAsBefore });
    }
    const desk = await office.startWork(agentId, { prepare, ...options });
    const chat = await office.addChat("Hello");
    await desk.accept("Hello");
    await desk.say("Welcome");
    await desk.waitForThread(["Hello", "Welcome"]);
    return { desk, chat, state };
  }

  test("gets one event a second and makes no call, unless it asks as 0.2 did", async () => {
    const [olga] = await office.hire("before", ["Olga"]);
    const { desk: oldDesk } = await startDesk(olga, { asksAsBefore: true });
    const [bruno] = await office.hire("idle", ["Bruno"]);
    const { desk } = await startDesk(bruno);

    // The pending list changes without the session or the configuration.
    const pending = await office.addChat("Later");
    await desk.accept("Later");
    await desk.say("Anything else?");
    await desk.waitForThread(["Later", "Anything else?"]);
    await desk.act("Wait");
    const heading = desk.page.getByRole("heading", { name: "Pending" });
    await heading.waitFor();
    await desk.rows.filter({ hasText: "Welcome" }).click();

    // The desk must have chosen its node, and the effects of the last action must have arrived.
    await desk.page.evaluate(() => window.runMinute());
    await eventually(async () => {
      await takeTraffic(desk.page);
      await desk.page.waitForFunction(() => window.traffic.events.length > 3);
      const { events } = await takeTraffic(desk.page);
      assert.deepEqual(new Set(listTypes(events)), new Set(["alive"]));
    });

    // A measurement that meets a reconnect on a busy machine is repeated.
    await eventually(async () => {
      const [lean, whole] = await Promise.all([desk, oldDesk].map(measureTraffic));
      assert.deepEqual(lean.calls, []);
      assert.deepEqual(new Set([...lean.events, "summary"]), new Set(["alive", "summary"]));
      assert.ok(lean.events.length <= lean.seconds + 2, `${lean.events.length} events`);

      assert.ok(whole.events.length > 2 * lean.events.length);
      assert.ok(whole.events.includes("WatchStaffConversations"));
      assert.ok(whole.events.includes("WatchInbox"));
      assert.ok(whole.calls.includes("GetDesk"), "without summaries, the desk polls");
    });

    await pending.call("SupervisorService/CloseChat", { requestId: "close" });
    await heading.waitFor({ state: "detached" });
    await desk.page.waitForFunction(() =>
      window.traffic.events.some(({ type }) => type === "summary"),
    );
  });

  test("learns of a new name, shift or saved reply, and of another tab's sign-in", async () => {
    const [bruno, carla] = await office.hire("changes", ["Bruno", "Carla"]);
    // Bruno's tab may still ask for his chat with Carla's cookie, which the node refuses.
    const { desk, state } = await startDesk(bruno, { expectedErrors: /status of 40[13]/ });
    const waitForState = (check) => eventually(() => assert.ok(check(state)));

    await office.hire("changes", ["Bruno B."]);
    await waitForState(({ agentName }) => agentName === "Bruno B.");
    await office.cluster.apply({ saved_replies: [{ id: "bye", text: "Goodbye" }] });
    await waitForState(({ savedReplies }) => savedReplies.some(({ id }) => id === "bye"));
    await office.hire("changes", ["Bruno B."], planShift("day", -1, 4));
    await waitForState(({ shifts }) => shifts?.length);

    const tab = new Desk(await desk.page.context().newPage());
    await tab.page.goto(`${office.cluster.origin}/desk#key=${await office.createKey(carla)}`);
    await tab.page.locator("main button:not(.primary)").click();
    await eventually(async () => {
      await desk.page.evaluate(() => window.runMinute());
      assert.ok(await desk.page.getByText("Your sign-in has expired").isVisible());
    });
  });

  test("replaces one dead stream, although the others have their turns", async () => {
    const [bruno] = await office.hire("dead", ["Bruno"]);
    const { desk, chat } = await startDesk(bruno, { expectedErrors: NETWORK_ERRORS });

    await desk.page.evaluate(() => (window.streams.WatchStaffConversations.isMuted = true));
    await chat.say("Are you there?");
    await desk.waitForThread(["Hello", "Welcome", "Are you there?"]);
  });
});
