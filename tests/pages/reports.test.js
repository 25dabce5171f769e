// The search, Reports and the wallboard's totals, over one day with known chats.
import assert from "node:assert/strict";
import { randomUUID } from "node:crypto";
import { readFileSync } from "node:fs";
import { ScriptedAgent } from "./harness/agent.js";
import { inspect, openPage } from "./harness/browser.js";
import { findNoonZone } from "./harness/clock.js";
import { Office, planShift } from "./harness/office.js";
import { GATE, expect, test } from "./harness/test.js";
import { eventually } from "./harness/wait.js";

const timezoneId = findNoonZone();
/** With the two answered chats, these fill more than one page of a search. */
const ABANDONED = 24;
const COMPLAINT = "My <b>parcel</b> is late again";

test.describe("the manager's pages", () => {
  const office = new Office();

  /** Plays a chat that an agent answers, tags and closes, and that the visitor rates. */
  async function serveChat(agent, topic, { language, note, tag, rating }) {
    const { chatId, call } = await office.addChat(topic, { languages: [language] });
    await agent.accept();
    await agent.say("Let me check.");
    await agent.say(note, { internal: true });
    await agent.act({ setTags: { chatId, tags: [tag] } });
    await agent.act({ endChat: { chatId } });
    await agent.act({ finishWrapUp: { chatId } });
    await call("VisitorService/RateChat", { requestId: randomUUID(), rating });
  }

  test.beforeAll(async () => {
    const [agentId] = await office.hire("billing", ["Bruno Costa"], { queue: { wrap_up: "5m" } });
    const abandon = async (_, number) => {
      const chat = await office.addChat(`荷物が届きません ${number}`, { languages: ["ja"] });
      await chat.call("VisitorService/LeaveChat", { requestId: randomUUID() });
    };
    await Promise.all(Array.from({ length: ABANDONED }, abandon));

    const bruno = await ScriptedAgent.signOn(office.cluster, agentId);
    const invoice = { language: "de", note: "Sent a copy", tag: "invoice", rating: 5 };
    await serveChat(bruno, "Wo ist die Rechnung?", invoice);
    await serveChat(bruno, COMPLAINT, {
      language: "en",
      note: "Refund AB-1234",
      tag: "late",
      rating: 1,
    });
  });

  async function openAt(address, options) {
    const desk = await office.signIn("sara", { role: "supervisor", timezoneId, ...options });
    await desk.openAddress(address);
    return desk;
  }

  function waitForHits(page, texts) {
    return eventually(async () => {
      assert.deepEqual(await page.locator(".hits .preview-line > bdi").allTextContents(), texts);
    });
  }

  async function expectFieldError(page, label, text) {
    const field = page.getByLabel(label, { exact: true }).and(page.locator("[aria-invalid]"));
    const description = page.locator(`#${await field.getAttribute("aria-describedby")}`);
    assert.match(await description.textContent(), text);
  }

  test("pages, filters and searches closed chats, and opens one", async () => {
    const desk = await openAt("inbox?list=search", {
      expectedErrors: /status of 400.*SearchChats/,
    });
    const { page } = desk;
    await desk.waitForText("Chats: 25, and older ones");
    await desk.click("Show more");
    await page.getByText("Chats: 26", { exact: true }).waitFor();

    await desk.click("Filters");
    await page.getByLabel("Agent", { exact: true }).selectOption("Bruno Costa");
    await waitForHits(page, [COMPLAINT, "Wo ist die Rechnung?"]);
    await inspect(page, "history");
    await page.getByLabel("Rating", { exact: true }).selectOption("4–5 ★");
    await waitForHits(page, ["Wo ist die Rechnung?"]);
    await page.getByLabel("Tag", { exact: true }).fill("late");
    await desk.press("Enter");
    await desk.waitForText("No chats found");
    await desk.click("Clear filters");
    await desk.waitForText("There are no open chats");

    await desk.search("届き 17");
    await waitForHits(page, ["荷物が届きません 17"]);
    await desk.search('"unclosed');
    await desk.waitForText(/close every quote/, page.getByRole("alert"));
    await desk.search("ab-1234");
    await page.locator("mark", { hasText: "AB-1234" }).click();

    await desk.waitForText("Refund AB-1234", page.locator(".found.internal"));
    await desk.waitForText("Bruno Costa", page.getByRole("region", { name: "This chat" }));
    await page.reload();
    await desk.waitForText(COMPLAINT, page.locator(".message.visitor"));
    await inspect(page, "history-transcript");
    await waitForHits(page, ["Refund AB-1234"]);
    assert.equal(await desk.searchField.inputValue(), "ab-1234");
  });

  test("reports the day, opens the chats of each figure, and exports", async () => {
    const desk = await openAt("reports", {
      expectedErrors: /status of 400.*(Report|Invitation)Service/,
    });
    const { page } = desk;
    await page.getByRole("link", { name: "Received 26", exact: true }).waitFor();
    await desk.waitForText("too little history to compare");
    assert.equal(await page.getByText("Period before").count(), 0);
    await page.getByRole("link", { name: "Service level 7.7%", exact: true }).waitFor();
    await page.getByRole("link", { name: "Language service level 7.7%" }).waitFor();
    await page.getByRole("rowheader", { name: "Japanese Received: 24 ▲ No speaker: 24" }).waitFor();
    await inspect(page, "reports");

    // This team has one office, no bot and no email, and asks only for CSAT.
    const tabs = page.locator(".reports").getByRole("tab");
    const used = ["Service", "Languages", "Times", "Volume", "Workload", "Satisfaction"];
    await expect(tabs).toHaveText(used);
    await expect(page.getByRole("option", { name: /^(Office|NPS|Handed out)$/ })).toHaveCount(0);

    await page.getByRole("link", { name: "CSAT 50%" }).click();
    await waitForHits(page, [COMPLAINT, "Wo ist die Rechnung?"]);
    await page.goBack();
    await page.getByRole("application", { name: /^Received/ }).press("End");
    await desk.waitForText("Abandoned 24", page.locator(".tip"));
    await desk.press("ArrowLeft", "Enter");
    await desk.waitForText("No chats found");
    await page.goBack();
    await page.getByRole("link", { name: /^German · 1[23]:00 · Received per hour: [1-9]/ }).click();
    await waitForHits(page, ["Wo ist die Rechnung?"]);
    await page.goBack();

    await page.getByRole("tab", { name: "Languages" }).click();
    await page.locator(".groups").getByRole("rowheader", { name: "German" }).waitFor();
    await page.getByRole("tab", { name: "Service" }).click();

    await page.getByLabel("Period").selectOption("Today");
    await page.getByLabel("Group by").selectOption("Language");
    const english = page.locator(".groups").getByRole("row", { name: /^English/ });
    await english.getByRole("link").first().click();
    await waitForHits(page, [COMPLAINT]);
    await page.goBack();
    await desk.click("Abandoned");
    await desk.waitForText("Japanese", page.locator(".groups .total + tr"));
    await desk.click("Japanese");
    await page.getByRole("link", { name: "Abandonment 100%" }).waitFor();

    const download = page.waitForEvent("download");
    await desk.click("Export");
    await desk.pick("One row per chat, as CSV");
    const file = await download;
    assert.match(file.suggestedFilename(), /^chats-([\d-]{10})-\1\.csv$/);
    assert.equal(
      readFileSync(await file.path(), "utf8")
        .trim()
        .split("\n").length,
      1 + ABANDONED,
    );

    await page.getByLabel("From").fill("2001-01-01");
    await expectFieldError(page, "From", /at most 400 days/);
    await page.goto(`${office.cluster.origin}/desk#/reports?zone=Mars/Olympus`);
    await expectFieldError(page, "Time zone", /does not know/);
  });

  test("shows no figures during a rebuild, and fits a phone in Arabic", GATE, async () => {
    let isRebuilding = true;
    const prepare = (page) =>
      page.route("**/*ReportService/GetDemand", (route) =>
        isRebuilding ? route.fulfill({ json: { status: { percent: 40 } } }) : route.continue(),
      );
    const viewport = { width: 360, height: 2400 };
    const { page } = await openAt("reports", { locale: "ar", viewport, prepare });
    await page.locator(".banner", { hasText: /40|٤٠/ }).waitFor();
    assert.equal(await page.locator(".headlines").count(), 0);

    isRebuilding = false;
    await page.locator(".headlines").waitFor();
    assert.equal(await page.evaluate(() => document.documentElement.scrollWidth), 360);
    await inspect(page, "reports-ar-phone");
  });

  test("puts today's totals on the wallboard", GATE, async () => {
    const page = await openPage(office.browser, { timezoneId });
    const key = await office.cluster.createKey("wall", "wallboard");
    await page.goto(`${office.cluster.origin}/wall#key=${key}`);
    await eventually(async () => {
      const totals = await page.locator(".today dd").allTextContents();
      assert.match(totals.join(), /^26,2,24,7%,\d+s,50%$/);
    });
  });
});

test.describe("the report of two offices", () => {
  const office = new Office();
  const AGENTS = { tokyo: "yui", lisbon: "ines" };

  /** Gives each office one agent. Tokyo's day ends the given hours from now. */
  function setShifts(hours) {
    const cities = Object.keys(AGENTS);
    const name = (id) => id[0].toUpperCase() + id.slice(1);
    return office.cluster.apply({
      workspace: { name: "Acme", break_after: "0s" },
      queues: [{ id: (office.queueId = "support"), offer_timeout: "5m" }],
      schedules: [planShift("tokyo", -8, hours), planShift("lisbon", -1, 7)].flatMap(
        ({ schedules }) => schedules,
      ),
      regions: cities.map((id) => ({ id, name: name(id), time_zone: "UTC", schedule: id })),
      agents: cities.map((city) => ({
        id: AGENTS[city],
        name: name(AGENTS[city]),
        region: city,
        schedule: city,
        queues: ["support"],
        capacity: 3,
        languages: [{ language: "en", level: "native" }],
      })),
    });
  }

  test("counts a hand-over and a promise for their offices, and opens their chats", async () => {
    await setShifts(2);
    const yui = await ScriptedAgent.signOn(office.cluster, "yui");
    await yui.act({ setPresence: { presence: "PRESENCE_AVAILABLE" } });
    const chat = await office.addChat("It blinks");
    await yui.accept();
    await yui.say("Let me check.");
    const ines = await ScriptedAgent.signOn(office.cluster, "ines");
    await setShifts(-0.01);
    await ines.accept();
    const snoozeUntil = new Date(Date.now() + 3_600_000).toISOString();
    await ines.act({ setPending: { chatId: (ines.chatId = chat.chatId), snoozeUntil } });
    await chat.say("Any news?");
    await ines.accept();
    await ines.say("It is repaired.");

    const desk = await office.signIn("sara", { role: "supervisor", timezoneId });
    const { page } = desk;
    await desk.openAddress("reports?topic=volume");
    const listCells = (name) => page.locator(".groups").getByRole("row", { name }).locator("td");
    await expect(listCells(/^Total/)).toHaveText(["1", "0", "0%", "2", "2", "0", "0"]);

    await page.getByRole("tab", { name: "Hand-overs" }).click();
    const hours = Array(3).fill(/^\d+[hm]$/);
    await expect(listCells(/^Tokyo/)).toHaveText(["1", "0", "0", "–", ...hours]);
    await expect(listCells(/^Lisbon/)).toHaveText(["0", "1", "0", "1 of 1", ...hours]);
    await inspect(page, "reports-handovers", ".groups");

    await listCells(/^Tokyo/)
      .getByRole("link")
      .click();
    await desk.waitForText("Handed out · Tokyo");
    await expect(page.locator(".hits .preview-line")).toHaveCount(1);
  });
});
