// The settings page, with the example that uses every setting.
import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { inspect, listViolations } from "./harness/browser.js";
import { Office } from "./harness/office.js";
import { GATE, expect, test } from "./harness/test.js";
import { eventually } from "./harness/wait.js";

const POLICY = new URL("../../deploy/examples/policy.yaml", import.meta.url);
/** The node rejects some changes on purpose, and the example's logo does not exist. */
const EXPECTED_ERRORS = /status of 40[039].*SettingsService|shop\.example\/logo/;

/** The settings page of one person. */
class Settings {
  constructor(desk) {
    Object.assign(this, { desk, page: desk.page, dialog: desk.dialog });
    this.bar = desk.page.getByRole("region", { name: "Unsaved changes" });
    this.rows = desk.page.locator(".settings-rows");
  }

  async open(section, id = "") {
    await this.desk.openAddress(`settings?section=${section}&id=${id}`);
    await this.page.locator(`.settings-list [aria-current=page][href$=${section}]`).waitFor();
    await this.rows.waitFor();
  }

  find(label) {
    return this.rows
      .locator(":is(input, select, textarea)")
      .and(this.page.getByLabel(label, { exact: true }));
  }

  async add(label, text) {
    await this.find(label).fill(text);
    await this.desk.press("Enter");
  }

  /** Opens the review, and returns its text. */
  async review() {
    await this.desk.click("Review and save", this.bar);
    return this.readReview();
  }

  async readReview() {
    const text = await this.dialog.locator(".change-list").innerText();
    return text.replace(/\s+/g, " ");
  }

  async save() {
    await this.desk.submit();
    await this.bar.waitFor({ state: "detached" });
  }

  /** Gives each field another value and then its own again. Returns their number. */
  async editAndRestore() {
    const fields = this.rows.locator(
      ":is(textarea, select, input:not([type=file], [type=color], [type=radio])):enabled:not(.adds *, .trial *)",
    );
    const count = await fields.count();
    for (let index = 0; index < count; index++) {
      await fields.nth(index).evaluate(async (field) => {
        const original = field.value;
        const others = {
          select: [...(field.options ?? [])].find(({ value }) => value !== original)?.value,
          number: "7",
          time: "03:21",
          date: "2030-01-02",
          "datetime-local": "2030-01-02T03:21",
        };
        const other = others[field.type.replace("-one", "")] ?? (field.options ? original : "");
        for (const value of [other, original]) {
          if (field.type === "checkbox") field.click();
          else {
            field.value = value;
            for (const type of ["input", "change"])
              field.dispatchEvent(new Event(type, { bubbles: true }));
          }
          await new Promise((resolve) => setTimeout(resolve));
        }
      });
    }
    return count;
  }
}

test.describe("the settings", () => {
  const office = new Office();
  const show = () => office.cluster.run("config", "show");
  const read = async () =>
    (await office.cluster.call("AdminService/GetConfiguration")).configuration;
  const readQueue = async (id) => (await read()).queues.find((queue) => queue.id === id);

  async function signIn(name, role = "operator") {
    return new Settings(await office.signIn(name, { role, expectedErrors: EXPECTED_ERRORS }));
  }

  test.beforeAll(() => office.cluster.apply(readFileSync(POLICY, "utf8")));

  test("finds no change in forms that were edited and edited back", GATE, async () => {
    const settings = await signIn("olga");
    const forms = [
      ["queues", "sales"],
      ["queues", "support"],
      ["queues", "tickets"],
      ["offices", "eu"],
      ["hours", "day"],
      ["widget"],
      ["invitations"],
      ["email"],
      ["topics", "billing"],
      ["topics", "quote"],
    ];
    for (const form of forms) {
      await settings.open(...form);
      assert.ok(await settings.editAndRestore(), `${form} has no field`);
      assert.deepEqual(await settings.bar.allInnerTexts(), [], `${form}`);
    }

    await settings.desk.click("Remove I would like a quote");
    await settings.bar.waitFor();
    await settings.add("Add an example", "I would like a quote");
    await settings.bar.waitFor({ state: "detached" });
  });

  test("saves one field of each form, alters nothing else, and undoes it", async () => {
    const original = await show();
    const expected = await read();
    const settings = await signIn("olga");
    const { desk, page } = settings;

    await settings.open("queues", "sales");
    await settings.find("Wrap-up").fill("45");
    await desk.waitForText("Before: 30 secs");
    await settings.find("tax").uncheck();
    await inspect(page, "settings-queues");
    await settings.open("hours", "day");
    await settings.find("Name").fill("Early shift");
    await settings.open("widget");
    await settings.find("Name").fill("Acme chat");
    await settings.open("invitations");
    await settings.find("Minimum cart value").fill("120");
    await settings.open("email");
    await settings.find("Language, if unclear, help@shop.example").selectOption("de");
    await settings.open("topics", "billing");
    await settings.add("Add an example", "Send me a receipt");

    const review = await settings.review();
    for (const line of [
      "Queue Sales Wrap-up 30 secs 45 secs",
      "Required skills Removed: tax",
      "Language, if unclear English German",
      "Topic Billing Examples Added: “Send me a receipt”",
    ])
      assert.ok(review.includes(line), review);
    assert.doesNotMatch(review, /Setting [a-z]/);
    assert.deepEqual(await listViolations(page, "dialog"), []);
    assert.equal(await show(), original);
    await settings.save();

    const { queues, schedules, workspace } = expected;
    queues[0].wrapUp = "45s";
    delete workspace.requiredSkills;
    // The copy for a team's break group follows its schedule.
    for (const schedule of schedules) if (schedule.id !== "rota") schedule.name = "Early shift";
    workspace.widgets[0].title = "Acme chat";
    workspace.widgets[0].invitations[0].minCartValue = 120;
    workspace.supportAddresses[0].language = "de";
    workspace.topics[0].examples.push("Send me a receipt");
    assert.deepEqual(await read(), expected);
    await desk.waitForText("Last saved by olga");

    await settings.open("history");
    const entry = page.getByRole("listitem").filter({ hasText: "Send me a receipt" });
    await entry.getByRole("heading", { name: "olga" }).waitFor();
    await inspect(page, "settings-history");
    await desk.click("Undo", entry);
    assert.match(await settings.readReview(), /Wrap-up 45 secs 30 secs/);
    await desk.submit();
    assert.equal(await show(), original);
  });

  test("adds, changes and removes an office, and keeps what the file has set", async () => {
    const original = await read();
    const settings = await signIn("olga");
    const { desk, dialog, page } = settings;
    const remove = () => desk.click("Remove", page.locator(".page-head"));

    async function save() {
      await settings.review();
      await settings.save();
    }

    async function moveAna(from) {
      await desk.click("Move people here");
      await dialog.getByLabel(`Ana · ${from}`).check();
      await desk.submit();
    }

    await settings.open("offices", "us");
    await desk.click("Add an office");
    await dialog.getByLabel("Name", { exact: true }).fill("Tokyo");
    await desk.submit();
    await settings.find("Name").fill("Seoul");
    await settings.find("Time zone").selectOption("Asia/Seoul");
    await desk.click("Add a closure");
    await desk.click("Review and save");
    await desk.waitForText("Enter a start and an end.");
    assert.match(page.url(), /section=offices/);
    await desk.click(/^Remove/, page.getByRole("group", { name: "Closures" }));
    await save();

    const { regions, schedules } = await read();
    const hours = schedules.find(({ id }) => id === "tokyo");
    assert.deepEqual([hours.name, hours.timeZone], ["Seoul hours", "Asia/Seoul"]);
    assert.deepEqual(regions.find(({ id }) => id === "tokyo").neighbors, ["eu", "us"]);

    await moveAna("Europe");
    await desk.waitForText("Sales is open only in the hours of Europe");
    await remove();
    await desk.waitForText("need another office first: Ana.", dialog);
    await desk.press("Escape");
    await settings.open("offices", "eu");
    await moveAna("Seoul");

    await desk.waitForText("Nobody works in Seoul");
    await settings.open("offices", "tokyo");
    await remove();
    await desk.click("Undo");
    await settings.bar.waitFor({ state: "detached" });
    await remove();
    await save();
    assert.deepEqual(await read(), original);
  });

  test("loses nothing when two people save at once", GATE, async () => {
    const [first, second] = await Promise.all([signIn("olga"), signIn("otto")]);
    for (const [settings, wrapUp, target] of [
      [first, "10", "21"],
      [second, "20", "22"],
    ]) {
      await settings.open("queues", "support");
      await settings.find("Wrap-up").fill(wrapUp);
      await settings.find("Time to answer").fill(target);
    }
    await first.find("Share in time").fill("85");
    await second.find("Name").fill("Care");

    // The first save comes while the second person already reads their review.
    await second.review();
    await first.review();
    await first.save();
    await second.dialog.locator(".primary").click();

    const choose = (field, name) =>
      second.dialog.getByRole("group", { name: field }).getByLabel(name).check();
    await choose("Wrap-up", "Saved now: 10 secs");
    await choose("Time to answer", "Yours: 22 secs");
    assert.deepEqual(await listViolations(second.page, "dialog"), []);
    await second.desk.click("Continue");
    assert.doesNotMatch(await second.readReview(), /Wrap-up|Share/);
    await second.save();

    const { name, wrapUp, serviceLevelThreshold, serviceLevelTarget } = await readQueue("support");
    assert.deepEqual(
      [name, wrapUp, serviceLevelThreshold, serviceLevelTarget],
      ["Care", "10s", "22s", 85],
    );

    await first.open("history");
    await first.desk.click("Undo", first.page.getByRole("listitem").filter({ hasText: "85%" }));
    await first.desk.waitForText("was changed again later", first.dialog);
  });

  test("adds a queue and its topic, and shows errors at their fields", GATE, async () => {
    const settings = await signIn("olga");
    const { desk, dialog, page } = settings;
    async function addObject(section, label, name) {
      await settings.open(section);
      await desk.click(label);
      await dialog.getByLabel("Name").fill(name);
      await desk.submit();
    }
    async function expectError(label, text) {
      await desk.click("Review and save");
      await desk.waitForText(text, settings.rows);
      await settings.find(label).and(page.locator(":focus[aria-invalid=true]")).waitFor();
    }

    await addObject("queues", "Add a queue", "Rückgabe & Co");
    await settings.find("Wrap-up").fill("1e30");
    await addObject("topics", "Add a topic", "Returns");
    await settings.find("Queue").selectOption({ label: "Rückgabe & Co" });
    await desk.waitForText("No chat from a widget or an email moves to Rückgabe & Co yet");
    await settings.find(/^Widget: Acme/).check();

    await expectError("Add an example", "Add at least one example.");
    await settings.add("Add an example", "I want to send the lamp back");
    await inspect(page, "settings-topics");
    await expectError("Wrap-up", "Enter at most 1 hr.");
    await settings.find("Wrap-up").fill("40");
    await settings.find("Wrap-up, unit").selectOption("minute");
    await settings.find("Name").fill(" ");
    await expectError("Name", "Enter a name.");
    await settings.find("Name").fill("sales ");
    await expectError("Name", "This name is in use.");
    await settings.find("Name").fill("Rückgabe & Co");
    await settings.review();
    await desk.click("Save anyway", dialog);
    await settings.bar.waitFor({ state: "detached" });

    const { workspace } = await read();
    assert.equal(workspace.topics.at(-1).queue, "ruckgabe-co");
    assert.deepEqual(workspace.widgets[0].queues, ["support", "sales", "ruckgabe-co"]);

    await settings.open("queues", "ruckgabe-co");
    await desk.click("Remove");
    await desk.click("Review and save");
    await desk.waitForText(
      /still send chats to the queue: Widget Acme \w+ and Topic Returns/,
      settings.rows,
    );
    await desk.click("Undo");
    await settings.bar.waitFor({ state: "detached" });
  });

  test("limits a supervisor to their own, and asks before they leave", GATE, async () => {
    const settings = await signIn("sara", "supervisor");
    const { desk, page } = settings;
    for (const [section, id] of [["queues", "sales"], ["email"], ["topics"]]) {
      await settings.open(section, id);
      await desk.waitForText("This affects queues that you do not supervise");
      assert.equal(
        await settings.rows.locator(":is(input, select, textarea):enabled").count(),
        0,
        section,
      );
      assert.equal(await page.getByRole("button", { name: /^(Add|Remove)/ }).count(), 0, section);
    }

    await settings.open("queues", "support");
    await settings.find("Target for email").fill("3");
    await desk.goTo("People");
    await desk.click("Keep for later");
    await page.getByRole("heading", { name: "People", level: 1 }).waitFor();
    await desk.goTo("Settings");
    await settings.review();
    await settings.save();
    assert.equal((await readQueue("support")).backlogTarget, "10800s");

    await settings.open("history");
    await desk.waitForText("Target for email");
    await eventually(async () =>
      assert.match(await settings.rows.locator("h2").first().innerText(), /^sara/),
    );
    assert.doesNotMatch(await settings.rows.innerText(), /Queue Sales\s+(New|Wrap-up)/);
  });

  test("keeps a removed queue apart from a new one with its name", GATE, async () => {
    await office.cluster.apply({ queues: [{ id: "legal", name: "Law", supervisors: ["sara"] }] });
    await office.cluster.run("config", "delete", "queue", "legal", "--yes");
    const settings = await signIn("olga");

    await settings.desk.goTo("Reports");
    await settings.page.getByLabel("Queue", { exact: true }).selectOption({ label: "Law" });
    await settings.open("queues", "sales");
    await settings.desk.click("Add a queue");
    await settings.dialog.getByLabel("Name", { exact: true }).fill("Legal");
    await settings.desk.submit();
    await settings.review();
    await settings.save();
    assert.equal((await readQueue("legal-2")).name, "Legal");
  });

  test("announces a shorter retention until an operator undoes it", async () => {
    // A cluster without chats has nothing to wait for.
    const chat = { requestId: crypto.randomUUID(), queueId: "support", languages: ["en"] };
    await office.cluster.call("VisitorService/StartChat", chat);
    await office.cluster.apply({
      workspace: {
        event_retention_days: 4,
        email_unread_after: "7m",
        tags: ["refund"],
        capacity_costs: [{ channel: "email", weight: 2 }],
      },
    });
    const settings = await signIn("olga");
    const notice = settings.page.getByText(/^From .*, reports go back only 4 days/);

    await settings.open("history");
    await notice.waitFor();
    const version = settings.rows.getByRole("listitem").first();
    // None of these settings has a form.
    for (const line of [
      /Setting event_retention_days500\s+4/,
      /Setting email_unread_after5 mins\s+7 mins/,
      /Setting tagsRemoved: “delivery”/,
      /Setting capacity_costs.*sms\s+emailSetting/,
    ])
      await expect(version).toContainText(line);
    await inspect(settings.page, "settings-retention");
    await settings.desk.click("Undo", version);
    await settings.desk.submit();
    await notice.waitFor({ state: "detached" });
  });
});
