// Tests the hand-over at a shift's end, for the agent who leaves, her colleague and the customer.
import assert from "node:assert/strict";
import { ScriptedAgent } from "./harness/agent.js";
import { NETWORK_ERRORS, inspect } from "./harness/browser.js";
import { findLayoutFaults } from "./harness/layout.js";
import { Office, planShift } from "./harness/office.js";
import { GATE, expect, test } from "./harness/test.js";
import { eventually } from "./harness/wait.js";

const OFFICES = [
  ["Tokyo", "Asia/Tokyo", "Yui"],
  ["Lisbon", "Europe/Lisbon", "Ines"],
  ["Denver", "America/Denver", "Dana"],
];
/** Shifts, in hours from now. */
const [AT_WORK, ENDING, ASLEEP] = [
  [-1, 7],
  [-8, 0.16],
  [8, 16],
];
/** A desk leaves a dead or slow node, and repeats the calls that are fenced while it resumes. */
const RESUMING = { expectedErrors: [NETWORK_ERRORS, /status of 409/] };

const findSheet = ({ page }) => page.locator(".handover");
const findRow = ({ page }, text) => page.locator(".handover-row", { hasText: text });
const findBanner = ({ page }) => page.locator(".shift-end");

test.describe("the hand-over", () => {
  const office = new Office({ size: 3, nodeUrls: true, flags: () => ["--attachments=files"] });

  /** Gives a queue one agent in each office, with these shifts. Only Yui speaks Japanese. */
  async function setShifts(queueId, shifts, widget) {
    const ids = OFFICES.map(([, , name]) => `${queueId}-${name.toLowerCase()}`);
    const queues = [(office.queueId = queueId)];
    await office.cluster.apply({
      workspace: {
        name: "Acme",
        break_after: "0s",
        widgets: [{ id: "shop", origins: [office.website.origin], queues, ...widget }],
      },
      queues: [{ id: queueId, offer_timeout: "5m" }],
      schedules: ids.flatMap((id, n) => planShift(id, ...(shifts[n] ?? ASLEEP)).schedules),
      regions: OFFICES.map(([name, time_zone], n) => ({
        id: name.toLowerCase(),
        name,
        time_zone,
        schedule: ids[n],
      })),
      agents: OFFICES.map(([city, , name], n) => ({
        id: ids[n],
        name,
        region: city.toLowerCase(),
        schedule: ids[n],
        queues,
        capacity: 3,
        languages: (n ? ["en"] : ["en", "ja"]).map((language) => ({ language, level: "native" })),
      })),
    });
    return ids;
  }

  async function listNotes(chatId) {
    const request = { chatId, staff: {} };
    const { entries = [] } = await office.cluster.call("ConversationService/ListNotes", request);
    return entries.flatMap((entry) => entry.text ?? []);
  }

  test("keeps the agent's choices and texts to herself until she confirms", async () => {
    const ids = await setShifts("sheet", [AT_WORK]);
    const mail = await office.addBacklogChat("Forty lamps");
    const yui = await office.startWork(ids[0], RESUMING);
    await yui.takeMail("Forty lamps");
    await yui.field.fill("Dear Otto");
    const japanese = await office.addChat("ランプ", { languages: ["ja"] });
    await yui.accept("ランプ");
    const live = await office.addChat("It blinks");
    await yui.accept("It blinks");
    await setShifts("sheet", [ENDING, AT_WORK]);
    const ines = await office.startWork(ids[1], RESUMING);

    await expect(findBanner(yui)).toContainText(/Your shift ends in \d+ minutes/);
    await expect(findSheet(yui)).toBeHidden();
    await yui.click("Plan hand-over");
    await expect(findRow(yui, "It blinks")).toContainText("Lisbon speaks English");
    await expect(findRow(yui, "ランプ")).toContainText("Nobody at work in Lisbon speaks Japanese");
    await expect(findRow(yui, "Forty")).toContainText(/Due .* Your draft goes with it/);

    await yui.field.fill("Long ".repeat(4000));
    await yui.attach("manual.txt");
    await expect(findRow(yui, "It blinks")).toContainText(/too long .* files stay behind/);
    await yui.page.getByRole("button", { name: "manual.txt" }).click();
    await yui.field.fill("");

    await findRow(yui, "Forty").getByRole("textbox").fill("Offer a discount");
    await findRow(yui, "It blinks").getByRole("textbox").fill("Never sent");
    await yui.press("Alt+ArrowUp", "Control+m", "Control+Shift+Enter");
    await expect(findRow(yui, "It blinks").getByRole("textbox")).toBeFocused();
    await yui.press("Shift+Tab", "ArrowLeft");
    await yui.page.keyboard.type("astray");
    await expect(yui.field).toHaveValue("");
    await yui.say("One moment");
    await live.waitForThread(["It blinks", "One moment"]);
    await inspect(yui.page, "desk-handover");

    await yui.page.reload();
    await expect(findBanner(yui)).toContainText("not confirmed yet");
    await yui.page.setViewportSize({ width: 390, height: 780 });
    await yui.click("Plan hand-over");
    await expect(findRow(yui, "One moment").getByLabel("Finish myself")).toBeChecked();
    assert.deepEqual(await yui.page.evaluate(findLayoutFaults), []);
    assert.deepEqual(await listNotes(mail.chatId), []);
    await yui.click("Hand over 1 chat");
    await expect(findSheet(yui)).toBeHidden();
    await expect(findBanner(yui)).toBeHidden();
    assert.deepEqual(await listNotes(mail.chatId), ["Offer a discount", "Dear Otto"]);
    assert.deepEqual(await listNotes(live.chatId), []);
    assert.equal((await japanese.read()).agentId, ids[0]);

    await ines.showList("Unassigned");
    await expect(ines.rows).toContainText([/From Yui in Tokyo.*Offer a discount/]);
    await ines.click("Next email");
    await expect(ines.page.getByRole("log")).toContainText(/to you.*Private summary.*Unsent draft/);
    await ines.showList("Mine");
    await expect(ines.rows).toContainText([/From Yui in Tokyo.*Offer a discount/]);
  });

  test("shows a promise without a reminder, and hands it over with its words", async () => {
    const ids = await setShifts("promise", [AT_WORK, AT_WORK]);
    const promise = "I have asked the warehouse. I will tell you within the hour.";
    const mail = await office.addBacklogChat("Where is my lamp?");
    const yui = await office.startWork(ids[0], RESUMING);
    await yui.takeMail("my lamp");
    await yui.say(promise);
    await mail.waitForThread(["Where is my lamp?", promise]);
    await expect(yui.page.locator(".chat-head .wait")).toHaveText("Open");

    await yui.click("Available");
    await yui.pick("Stop work");
    await expect(findRow(yui, promise)).toBeVisible();
    await inspect(yui.page, "desk-handover-promise", ".handover");
    await yui.click("Hand over", findRow(yui, promise));
    await yui.submit();
    await expect(findRow(yui, promise)).toBeHidden();

    const { phase, shiftHandover } = await mail.read();
    assert.deepEqual([phase, shiftHandover.fromName], ["CHAT_PHASE_WAITING", "Yui"]);
    assert.deepEqual(await listNotes(mail.chatId), [`I wrote: “${promise}”`]);
  });

  test("says that a snoozed chat is handed over, although it stays in her list", async () => {
    const ids = await setShifts("snooze", [AT_WORK]);
    const yui = await office.startWork(ids[0], RESUMING);
    const chat = await office.addChat("Where is my lamp?");
    await yui.accept("my lamp");
    await yui.say("I will ask.");
    await chat.waitForThread(["Where is my lamp?", "I will ask."]);
    await yui.act("Remind me");
    await yui.pick("In 1 hour");
    const situation = yui.page.locator(".situation");
    await expect(situation).toHaveText(/or until the customer writes\.\s*$/);

    await setShifts("snooze", [ENDING, AT_WORK]);
    await yui.click("Plan hand-over");
    await yui.click("Hand over 1 chat");
    await expect(situation).toContainText("It is handed over, so a colleague then gets it.");
  });

  test("applies the preselection, except where the agent types", GATE, async () => {
    const ids = await setShifts("typing", [AT_WORK]);
    const yui = await office.startWork(ids[0], RESUMING);
    const visitor = await office.visit();
    await visitor.say("It blinks");
    await yui.accept("It blinks");
    await yui.field.fill("Begun long ago");
    const typed = await office.addChat("It hums");
    await yui.accept("It hums");
    const ines = await ScriptedAgent.signOn(office.cluster, ids[1]);

    const endIn = (ms) => setShifts("typing", [[-8, ms / 3_600_000], AT_WORK]);
    await endIn(100_000);
    await expect(findBanner(yui)).toBeVisible();
    const reported = yui.page.waitForResponse(/SetTyping$/);
    await yui.field.fill("In mid-sen");
    await reported;

    await endIn(1000);
    await yui.waitForText("Your shift has ended");
    const { assistOf } = await ines.accept();
    await visitor.waitForText("Yui’s day has ended. Ines has the whole conversation");
    await expect(yui.rows.filter({ hasText: "It blinks" })).toContainText("Unsent");
    assert.deepEqual(await listNotes(assistOf), []);
    assert.equal((await typed.read()).shiftHandover, undefined);

    await yui.click("Plan hand-over");
    await yui.click("Work 30 minutes longer");
    await expect(findBanner(yui)).toBeHidden();
    await expect(yui.page.locator(".shift")).toContainText(/until|left/);
    await yui.say("In mid-sentence");
    await typed.waitForThread(["It hums", "In mid-sentence"]);
  });

  test("waits for a full office, and then lets the agent release her chat", async () => {
    const ids = await setShifts("full", [AT_WORK, AT_WORK]);
    const ines = await ScriptedAgent.signOn(office.cluster, ids[1]);
    for (const text of ["One", "Two", "Three"]) {
      await office.addChat(text);
      await ines.accept();
    }
    const yui = await office.startWork(ids[0], RESUMING);
    const chat = await office.addChat("It blinks");
    await yui.accept("It blinks");

    await setShifts("full", [ENDING, AT_WORK]);
    await yui.click("Plan hand-over");
    await findRow(yui, "It blinks").getByRole("textbox").fill("The lamp is faulty");
    await yui.click("Hand over 1 chat");
    await yui.waitForText("goes to the next colleague who is free");
    await yui.click("Available");
    await yui.pick("Plan hand-over");
    await expect(findRow(yui, "It blinks")).toContainText("No colleague is free yet");
    await expect(findRow(yui, "It blinks")).not.toContainText("returns to its queue");

    // A change that ends her day would start the wait anew. So the clock ends it, and only then
    // does its end move into the past.
    await setShifts("full", [[-8, 0.003], AT_WORK]);
    const endedBy = Date.now() + 0.003 * 3_600_000;
    await eventually(async () => {
      const { clusterTime } = await office.cluster.call("PageService/WhoAmI", {});
      assert.ok(Date.parse(clusterTime) > endedBy);
    });
    await setShifts("full", [[-8, -0.3], AT_WORK]);
    await expect(findRow(yui, "It blinks")).toContainText("returns to its queue with your summary");
    await inspect(yui.page, "desk-handover-full");
    await yui.click("Hand over 1 chat");
    await eventually(async () => assert.equal((await chat.read()).phase, "CHAT_PHASE_WAITING"));

    await ines.act({ endChat: { chatId: ines.chatId } });
    const taken = await ines.accept();
    assert.deepEqual([taken.chatId, taken.shiftHandover.fromName], [chat.chatId, "Yui"]);
    assert.deepEqual(await listNotes(chat.chatId), ["The lamp is faulty"]);
  });

  test("takes a case around the world, although a leaving agent's node dies", async () => {
    const { cluster } = office;
    const [eu, us, ap] = cluster.nodes;
    const moveShifts = (...shifts) => setShifts("world", shifts, { show_team: true });
    const ids = await moveShifts(AT_WORK);
    const desks = [];
    for (const [index, { origin }] of [ap, eu, us].entries()) {
      const desk = await office.createDesk(RESUMING);
      await desk.page.goto(`${origin}/desk#key=${await office.createKey(ids[index])}`);
      await desk.startWork();
      desks.push(desk);
    }
    const [yui, ines, dana] = desks;
    const visitor = await office.visit({ expectedErrors: NETWORK_ERRORS });
    const said = ["My lamp blinks"];
    const summaries = ["Secret: it is faulty", "Secret: replace it", "Secret: it has shipped"];
    await visitor.say(said[0]);
    await yui.accept(said[0]);
    const [{ chatId }] = await office.listChats();

    async function takeOver(desk, from, summary) {
      await expect(desk.offer).toContainText(`From ${from} · shift ended`);
      await desk.accept(summary);
      await desk.waitForText(`${from} handed over to you at shift end`);
      said.push(`Reply ${said.length}`);
      await desk.say(said.at(-1));
      await visitor.waitForThread(said);
    }

    await test.step("Tokyo to Lisbon: a last reply loses the race", async () => {
      await moveShifts(ENDING, AT_WORK);
      await yui.click("Plan hand-over");
      await findSheet(yui).getByRole("textbox").fill(summaries[0]);
      await yui.click("Hand over 1 chat");
      await expect(findSheet(yui)).toBeHidden();
      await yui.waitForText("It is yours until they accept");
      await yui.field.fill("Too late");
      await expect(visitor.frame.locator(".handover")).toBeHidden();
      const customer = await yui.page.locator(".chat-head h1").textContent();
      await expect(ines.offer).toContainText(new RegExp(`${customer}.*waits \\d`));
      await takeOver(ines, "Yui in Tokyo", summaries[0]);

      await yui.waitForText("Your reply was not sent");
      await yui.field.press("Enter");
      await expect(yui.field).toHaveValue("Too late");
    });

    await test.step("Lisbon to Denver: the node dies before it responds", async () => {
      await moveShifts(ASLEEP, ENDING, AT_WORK);
      await ines.click("Plan hand-over");
      await findSheet(ines).getByRole("textbox").fill(summaries[1]);
      const sent = ines.page.waitForRequest(/PerformAction$/);
      // On a busy machine, the desk may have left its own node already.
      for (const { network } of cluster.nodes) network.delayMs = 1000;
      await ines.click("Hand over 1 chat");
      const url = (await sent).url();
      const lost = cluster.nodes.find(({ origin }) => url.startsWith(origin));
      await eventually(async () => assert.equal((await listNotes(chatId)).length, 2));
      lost.network.refuse();
      await cluster.kill(lost);
      for (const { network } of cluster.nodes) network.delayMs = 0;

      said.push("Are you there?");
      await visitor.say(said.at(-1));
      await visitor.waitForThread(said);
      await expect(findSheet(ines)).toBeHidden();
      await takeOver(dana, "Ines in Lisbon", summaries[1]);
    });

    await test.step("Denver to Tokyo: the agent stops work early", async () => {
      await moveShifts(AT_WORK, ASLEEP, AT_WORK);
      await dana.click("Available");
      await dana.pick("Stop work");
      await findSheet(dana).getByRole("textbox").fill(summaries[2]);
      await dana.click("Hand over 1 chat · Stop work");
      await dana.waitForText("Hello, Dana");
      await takeOver(yui, "Dana in Denver", summaries[2]);
    });

    assert.deepEqual(await listNotes(chatId), summaries);
    await expect(yui.page.locator(".message.internal .bubble")).toHaveText(summaries);
    await expect(visitor.frame.locator("small.event, .handover")).toContainText([
      "Yui joined",
      "Yui’s day in Tokyo has ended. Ines in Lisbon has",
      "Ines’s day in Lisbon has ended. Dana in Denver has",
      "Dana’s day in Denver has ended. Yui in Tokyo has",
    ]);
    await expect(visitor.frame.locator("body")).not.toContainText(
      /Secret|handing|(Ines|Dana) joined/,
    );
    assert.doesNotMatch(
      JSON.stringify(await cluster.call("ConversationService/ListMessages", { chatId })),
      /Secret/,
    );
    await inspect(visitor.frame, "widget-handover", ".handover");
  });
});
