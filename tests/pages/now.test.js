import assert from "node:assert/strict";
import { ScriptedAgent } from "./harness/agent.js";
import { inspect } from "./harness/browser.js";
import { findLayoutFaults } from "./harness/layout.js";
import { Office, planShift } from "./harness/office.js";
import { GATE, expect, test } from "./harness/test.js";
import { eventually } from "./harness/wait.js";

const AGENTS = 60;
const RUSH = 40;
const EMAILS = 10;
const THRESHOLD_MS = 2000;
const FIRST_SCREEN_MS = 2000;
const viewport = { width: 1366, height: 768 };

const count = (length) => Array.from({ length }, (_, index) => index);

test.describe("the page Now", () => {
  const office = new Office();

  test(`leads with the worst case in a rush on ${AGENTS} agents`, async () => {
    const { cluster } = office;
    // Overdue email has waited longer than any visitor, and would fill the first screen.
    await office.hire("mail", [], { queue: { backlog_target: "1s" } });
    await Promise.all(
      count(EMAILS).map((n) => office.addBacklogChat(`Invoice ${n}`, { channel: "email" })),
    );

    const queue = {
      auto_accept: true,
      service_level_threshold: `${THRESHOLD_MS / 1000}s`,
      service_level_target: 80,
      steps: [{ language_level: "fluent" }],
    };
    const names = count(AGENTS).map((n) => `Agent ${n}`);
    const ids = await office.hire("rush", names, { queue, agent: { capacity: 1 } });
    const agents = await Promise.all(ids.map((id) => ScriptedAgent.signOn(cluster, id)));
    // These chats have no message, so their owners owe no reply on a slow machine either.
    const served = await Promise.all(ids.map(() => office.addChat("")));
    const first = await office.addChat("ランプが点灯しません", { languages: ["ja"] });
    const others = await Promise.all(count(RUSH - 1).map((n) => office.addChat(`Order ${n}`)));

    const desk = await office.signIn("sara", { role: "supervisor", viewport });
    const { page } = desk;
    const rows = page.getByRole("region", { name: "Needs someone" }).getByRole("listitem");
    const worst = rows.filter({ hasText: "ランプが点灯しません" });
    const findFigure = (name) => page.locator(".now-figures > div").filter({ hasText: name });
    await desk.waitForText(`${RUSH + EMAILS} late`, findFigure("Waiting"));

    await test.step("shows the longest-waiting visitor on the first screen", async () => {
      // A busy machine gets twice the time that it takes to start the desk, and more attempts.
      await eventually(async () => {
        const began = performance.now();
        await page.reload();
        await page.locator(".rail").waitFor();
        const deskMs = Math.round(performance.now() - began);
        await worst.waitFor();
        const ms = Math.round(performance.now() - began);
        console.log(`the visitor shows ${ms} ms after a reload, and the rail after ${deskMs}`);
        assert.ok(ms < Math.max(FIRST_SCREEN_MS, 2 * deskMs));
      });

      const { y, height } = await worst.getByRole("button", { name: "Transfer" }).boundingBox();
      assert.ok(y > 0 && y + height <= viewport.height);
      await desk.waitForText("No Japanese speaker at work", worst);
      const texts = await rows.allTextContents();
      assert.deepEqual(
        texts.map((text) => text.match(/Invoice|ランプ|Order/)[0]),
        ["ランプ", ...Array(5).fill("Order"), "Invoice", "Invoice"],
      );
      await desk.waitForText(`${AGENTS} full`, findFigure("Free agents"));
      await inspect(page, "now-rush");
    });

    await test.step("offers mail to agents whose slots are full", async () => {
      await rows.filter({ hasText: "Invoice" }).first().getByRole("button").press("Enter");
      await desk.waitForText(/^Agent \d/, desk.dialog);
      await desk.press("Escape");
    });

    await test.step("fits a phone", async () => {
      await page.setViewportSize({ width: 390, height: 844 });
      await eventually(async () => assert.deepEqual(await page.evaluate(findLayoutFaults), []));
      await page.setViewportSize(viewport);
    });

    await test.step("counts each late wait once in the service level", async () => {
      await page.getByRole("combobox", { name: "Queue" }).selectOption("rush");
      // Five late visitors get an agent now. They stay misses, and must not count again.
      for (const chat of served.slice(0, 5)) {
        const { chatId, agentId } = await chat.read();
        await agents[ids.indexOf(agentId)].act({ endChat: { chatId } });
      }
      await desk.waitForText(`${RUSH - 5} in line`, findFigure("Waiting"));

      const chats = await office.listChats();
      assert.equal(chats.length, served.length + 1 + others.length);
      const inTime = chats.filter(
        ({ arrivedAt, answeredAt }) =>
          Date.parse(answeredAt) - Date.parse(arrivedAt) <= THRESHOLD_MS,
      ).length;
      const figure = findFigure("Service level now");
      await desk.waitForText(`${inTime} of ${chats.length} `, figure);
      const level = `${Math.floor((100 * inTime) / chats.length)}%`;
      assert.equal(await figure.locator(".figure").textContent(), level);
      await desk.waitForText("Below the 80% goal", figure);
    });

    await test.step("assigns by keyboard, with a speaker of the language first", async () => {
      const each = ["fr", "ja"].map((language) => ({ languages: [{ language, level: "native" }] }));
      const helpers = await office.hire("sales", ["Amélie", "Yui"], { each });
      await Promise.all(helpers.map((id) => ScriptedAgent.signOn(cluster, id)));

      await rows.nth(1).getByRole("button").focus();
      await desk.press("ArrowUp", "Enter");
      await desk.waitForText("Yui", desk.dialog.getByRole("option").first());
      await desk.press("Enter");
      await desk.dialog.getByRole("textbox").press("Enter");
      // The chat's queue accepts for its agents.
      await eventually(async () => assert.equal((await first.read()).agentId, helpers[1]));
      await worst.waitFor({ state: "detached" });
    });
  });

  test("has a line for an agent's forgotten chats, and one for an empty office", GATE, async () => {
    const { cluster } = office;
    const { schedules } = planShift("today", -1, 1);
    const queue = { idle_warning: "0s", idle_timeout: "1s" };
    const [id] = await office.hire("lamps", ["Ana Lima"], { queue, schedules });
    const ana = await ScriptedAgent.signOn(cluster, id);
    const chats = [];
    for (const text of ["It is on its way.", "I will ask billing.", "Try another bulb."]) {
      const chat = await office.addChat("My lamp");
      await ana.accept();
      await ana.say(text);
      chats.push(chat);
    }
    const readPhases = () => Promise.all(chats.map(async (chat) => (await chat.read()).phase));
    await expect.poll(readPhases).toEqual(Array(3).fill("CHAT_PHASE_PENDING"));
    await cluster.call("AdminService/ApplyConfiguration", {
      requestId: "leaves",
      removeAgents: [id],
    });

    const desk = await office.signIn("sara", { role: "supervisor", viewport });
    await desk.openAddress("now?queue=lamps");
    const rows = desk.page.getByRole("region", { name: "Needs someone" }).getByRole("listitem");
    await expect(rows).toHaveText([/Former colleague · Open, we wrote last: 3/]);
    await rows.getByRole("link").click();
    await expect(desk.rows).toHaveCount(3);
    await expect(desk.page.locator(".inbox")).not.toContainText(id);
    await desk.page.goBack();

    await test.step("closes the ticked chats, unless their customer has written since", async () => {
      await desk.click("Review");
      await desk.dialog.getByRole("checkbox", { name: "I will ask billing." }).uncheck();
      await inspect(desk.page, "now-left-open");
      await chats[2].say("That did not help.");
      await desk.submit();

      expect(await readPhases()).toEqual([
        "CHAT_PHASE_CLOSED",
        "CHAT_PHASE_PENDING",
        "CHAT_PHASE_WAITING",
      ]);
      await desk.waitForText("Open, we wrote last: 1", rows);
    });

    await test.step("names an open office in which nobody has signed on", async () => {
      const languages = [{ language: "en", level: "native" }];
      await cluster.apply({
        regions: [{ id: "oslo", name: "Oslo", time_zone: "Europe/Oslo", schedule: "today" }],
        agents: [
          { id: "ola", name: "Ola", region: "oslo", languages, queues: ["lamps"], capacity: 1 },
        ],
      });

      await desk.waitForText("Nobody is signed on", rows);
      await inspect(desk.page, "now-empty-office");
    });
  });
});

test.describe("the page Now, behind another helpdesk", () => {
  const office = new Office();

  test("says why a ticket waits, and leaves its assignment to the helpdesk", async () => {
    const [owner] = await office.hire("chats", ["Pablo"], {
      workspace: { required_skills: ["licensed-broker"] },
    });
    await office.cluster.apply({
      queues: [{ id: "tickets", external: true, backlog_target: "1s" }],
      agents: [{ id: owner, team: "helpdesk", queues: ["tickets"] }],
    });
    const put = (reference, fields) =>
      office.cluster.call("TicketService/PutTicket", {
        requestId: reference,
        reference,
        revision: 1,
        status: "TICKET_STATUS_OPEN",
        queueId: "tickets",
        languages: ["en"],
        ...fields,
      });
    await put("T-1", { topic: "Sell my shares", skills: [{ skill: "licensed-broker", level: 1 }] });
    await put("T-2", { topic: "A wrong invoice", ownerId: owner });

    const { page } = await office.signIn("sara", { role: "supervisor", viewport });
    const rows = page.getByRole("region", { name: "Needs someone" }).getByRole("listitem");
    const [unskilled, due] = ["Sell my shares", "A wrong invoice"].map((hasText) =>
      rows.filter({ hasText }),
    );
    await expect(unskilled).toContainText("Nobody at work has the skill licensed-broker");
    await expect(due).toContainText("Due, and its owner is away");
    await expect(due).toContainText("Transfer in your helpdesk");
    await inspect(page, "now-tickets");
  });
});

test.describe("the page Now, for one office without live chat", () => {
  const office = new Office();

  test("leaves out the figures that need a second office or a widget", GATE, async () => {
    // The office closes within its last half hour, and has nobody to hand over to.
    const { agent, schedules } = planShift("late", -6, 0.49);
    const queue = { backlog_target: "1s" };
    await office.hire("mail", ["Ana"], { agent, schedules, queue, workspace: { widgets: [] } });
    await office.cluster.apply({ regions: [{ id: "eu", time_zone: "UTC", schedule: "late" }] });
    await office.addBacklogChat("Wo ist die Rechnung?", { channel: "email", languages: ["de"] });

    const { page } = await office.signIn("sara", { role: "supervisor", viewport });
    const day = page.getByRole("region", { name: "Today" });
    await expect(day.getByRole("button")).toHaveText(["1 email", "1 late"]);
    await expect(page.locator(".now-figures dt")).toHaveCount(3);
    await expect(page.getByText("Service level")).toHaveCount(0);
    await inspect(page, "now-one-office", ".now-day");
  });
});
