import assert from "node:assert/strict";
import { ScriptedAgent } from "./harness/agent.js";
import { inspect } from "./harness/browser.js";
import { findNoonZone } from "./harness/clock.js";
import { Office, planShift } from "./harness/office.js";
import { GATE, expect, test } from "./harness/test.js";
import { eventually } from "./harness/wait.js";

const HOUR_MS = 3_600_000;

/** Each test sends some bad input on purpose. */
const expectedErrors = /status of 400/;

test.describe("conversations that go on for days", () => {
  const office = new Office({
    flags: (origin) => [
      // No server listens there, so email stays in the outbox.
      "--smtp=smtp://127.0.0.1:1",
      "--email-from=chat@acme.example",
      `--public-url=${origin}`,
    ],
  });

  test("shows the customer first, edits them, and continues their thread", async () => {
    const workspace = { tags: ["refund", "voucher"] };
    const [agent] = await office.hire("customers", ["Bruno Costa"], { workspace });
    const desk = await office.startWork(agent, {
      expectedErrors,
      timezoneId: findNoonZone(),
    });
    const details = desk.page.getByRole("complementary");
    const ana = { visitorId: "4711", timeZone: "America/Sao_Paulo" };
    const contactDetails = { name: "Ana Lima", email: "ana@shop.example" };
    const first = await office.addChat("Is there a voucher?", { ...ana, contactDetails });
    await desk.accept("Is there a voucher?");
    await desk.page.getByRole("heading", { name: "Ana Lima" }).waitFor();
    await desk.waitForText("ana@shop.example unverified", details);
    assert.equal(await details.getByRole("heading").first().textContent(), "Customer");

    await desk.click("Edit customer");
    await desk.dialog.getByLabel("Email").fill("ana@example");
    await desk.dialog.getByLabel("Phone").fill("+55 11 5550 0123");
    await desk.click("Add attribute");
    await desk.dialog.getByLabel("Attribute").fill("Plan");
    await desk.dialog.getByLabel("Value").fill("Gold");
    await desk.click("Save");
    await desk.waitForText("Enter a complete address");
    assert.equal(await desk.dialog.getByLabel("Email").inputValue(), "ana@example");
    await inspect(desk.page, "desk-edit-customer", "dialog");
    await desk.dialog.getByLabel("Email").fill("ana@example.com");
    await desk.submit();
    await desk.waitForText("Gold", details);

    await desk.click("Add tag");
    await desk.pick("refund");
    await desk.click("Remove tag refund");
    await details.getByText("refund").waitFor({ state: "detached" });
    await desk.click("Add tag");
    await desk.page.keyboard.type("spring sale\n");
    await desk.waitForText("spring sale", details);
    assert.deepEqual((await first.read()).tags, ["spring sale"]);

    await desk.say("Use SPRING10");
    await desk.act("Close");
    await desk.submit();
    await desk.waitForText("This chat is no longer yours");
    await office.addChat("That code does not work", { ...ana, previousChatId: first.chatId });
    await desk.accept("That code does not work");
    await desk.waitForText("Use SPRING10", desk.page.locator("#thread .earlier"));
    await desk.waitForText("Today", desk.page.getByRole("log"));
    await desk.waitForText("+55 11 5550 0123", details);
    await desk.waitForText("Gold", details);
    await desk.click("Add tag");
    await desk.pick("voucher");
    await desk.waitForText("voucher", details.locator(".tags"));
    await inspect(desk.page, "desk-customer");
  });

  test("waits for the customer, snoozes and resumes", async () => {
    const [agent] = await office.hire("pending", ["Bruno Costa"]);
    const desk = await office.startWork(agent, { expectedErrors });
    const visitor = await office.addChat("Where is my order?");
    await desk.accept("my order");
    await desk.say("What is its number?");
    await expect(desk.rows.locator(".wait")).toHaveText("Open");
    await desk.click("Wait");
    await desk.waitForText("0 of 5 slots");

    await desk.page.reload();
    await desk.click(/Where is my order\? Pending/);
    await desk.waitForText("Without a reply, the chat closes");
    await desk.waitForThread(["Where is my order?", "What is its number?"]);
    await inspect(desk.page, "desk-pending");
    await desk.say("It starts with AC");
    await desk.waitForText("1 of 5 slots");
    await visitor.waitForThread(["Where is my order?", "What is its number?", "It starts with AC"]);

    await desk.press("Escape", "s");
    await inspect(desk.page, "desk-snooze", "dialog");
    await desk.pick("Choose a time");
    await desk.dialog.getByLabel("Until").fill("2020-01-01T09:00");
    await desk.click("Remind me", desk.dialog);
    await desk.waitForText("Choose a time within the next 30 days");
    await desk.click("Cancel");
    await desk.click("Remind me");
    await desk.pick("In 4 hours");
    await desk.click(/Where is my order\? Snoozed/);
    const { dueAt } = await visitor.read();
    assert.equal(Math.round((Date.parse(dueAt) - Date.now()) / HOUR_MS), 4);
    await desk.click("Take chat");
    await desk.click("Wait");

    await desk.waitForText("0 of 5 slots");
    await visitor.say("AC-4471");
    await desk.page.getByRole("article", { name: "Returning chat" }).waitFor();
    await desk.waitForText("AC-4471", desk.offer.locator(".topic"));
    await inspect(desk.page, "desk-returning");
    await desk.accept("my order");
    await desk.page.getByRole("heading", { name: "Pending" }).waitFor({ state: "detached" });
  });

  test("takes the backlog, and says whether an answer arrived", async () => {
    const [agent] = await office.hire("backlog", ["Bruno Costa"]);
    const contactDetails = { name: "Ana Lima", email: "ana@shop.example" };
    const ana = await office.addBacklogChat("Can I get an invoice?", { contactDetails });
    await office.addBacklogChat("Do you ship to Peru?");
    const desk = await office.startWork(agent);
    await desk.takeMail("an invoice");
    await desk.waitForText("The customer has left the page");
    await desk.say("Yes. What is the order number?");
    await desk.waitForText("It will be emailed");
    await inspect(desk.page, "desk-backlog");
    await ana.call("ConversationService/MarkRead", { number: 99 });
    await desk.waitForText("· read");
    await desk.page.getByText("It will be emailed").waitFor({ state: "detached" });

    await desk.takeMail("to Peru");
    await desk.say("We do.");
    await desk.waitForText("no address to email");
    await inspect(desk.page, "desk-no-address", "main.chat");
    await desk.click("Wait");
    await desk.showList("Mine");
    await desk.click(/Not read yet .*to Peru\? Pending/);
    await desk.click("Add tag");
    await desk.page.keyboard.type("shipping\n");
    await desk.waitForText("shipping", desk.page.getByRole("complementary"));
    await desk.click("Edit customer");
    await desk.dialog.getByLabel("Email").fill("luis@shop.example");
    await desk.submit();
    await desk.page.getByRole("heading", { name: "luis@shop.example" }).waitFor();
  });

  test("escalates, resolves, and transfers by skill", GATE, async () => {
    const each = [{}, { skills: [{ skill: "tax", level: 3 }] }];
    const agents = await office.hire("skills", ["Bruno Costa", "Mei"], { each });
    const desk = await office.startWork(agents[0]);
    const broken = await office.addChat("The app crashes");
    await desk.accept("crashes");
    await desk.click("More");
    await desk.pick("Escalate");
    await desk.dialog.getByLabel("Reference").fill("T-7");
    await desk.dialog.getByLabel("Ticket", { exact: true }).check();
    await inspect(desk.page, "desk-escalate", "dialog");
    await desk.submit();
    await desk.click(/The app crashes Snoozed/);
    await desk.waitForText("ticket · T-7");
    // The node allows the last agent notes here, but no reply.
    await desk.page.getByRole("textbox", { name: "Note" }).waitFor();
    await desk.say("Reported to the app team");
    await desk.waitForText("the app team", desk.page.locator("[role=log] .internal"));
    await desk.act("Close");
    await desk.dialog.getByLabel("Outcome").fill("Fixed in 2.1");
    await desk.submit();
    await desk.waitForText("closed", desk.page.locator(".chat-head"));
    assert.equal((await broken.read()).phase, "CHAT_PHASE_CLOSED");

    const { chatId } = await office.addChat("Why is there VAT?");
    await desk.accept("VAT");
    const mei = await ScriptedAgent.signOn(office.cluster, agents[1]);
    await desk.click("Transfer");
    await desk.pick("tax Skill");
    await desk.dialog.getByLabel("I leave now").check();
    await desk.submit();
    assert.equal((await mei.accept()).chatId, chatId);
  });

  test("tells the served language, and leaves a chat that nobody can take over", GATE, async () => {
    const [agent] = await office.hire("shifts", ["Ines"], planShift("long", -6, 1));
    const desk = await office.startWork(agent);
    await office.addChat("Bonjour", { languages: ["fr"] });
    await desk.accept("Bonjour");
    await desk.waitForText("write in English");

    // A shift starts no handover if it ends before its schedule is applied.
    await eventually(async () => {
      const ending = planShift("long", -6, 2000 / HOUR_MS);
      const [schedule] = ending.schedules;
      schedule.handover = "1s";
      await office.hire("shifts", ["Ines"], ending);
      assert.ok(Date.now() < Date.parse(schedule.spans[0].ends_at), "the schedule came too late");
    });
    await desk.waitForText("You are off shift");
    await desk.click("Available");
    await desk.pick("Stop work");
    await desk.waitForText("No colleague can take it in time");
    assert.equal(await desk.page.locator(".shift-end").count(), 0);
    await desk.click("Finish my chats first");
    await desk.waitForPresence("FINISHING");
    await desk.say("Goodbye");
    await desk.waitForThread(["Bonjour", "Goodbye"]);
  });

  test("does not take lunch for the end of the shift", async () => {
    const timezoneId = findNoonZone();
    const days = ["mon", "tue", "wed", "thu", "fri", "sat", "sun"];
    function planLunch(from, to) {
      const week = [{ days, from: "08:00", to: "18:00" }];
      const schedule = { id: "lunch", time_zone: timezoneId, week, breaks: [{ days, from, to }] };
      return office.hire("lunch", ["Noor"], {
        agent: { schedule: "lunch" },
        schedules: [schedule],
      });
    }

    const [agent] = await planLunch("14:00", "15:00");
    // This browser would write "2:00 PM".
    const desk = await office.startWork(agent, { timezoneId, locale: "en-US" });
    const shift = desk.page.getByRole("group", { name: "Shift 08:00 – 18:00" });
    assert.equal(await shift.textContent(), "break at 14:00");

    // A gap of two hours would end the working day.
    await planLunch("11:45", "13:30");
    await desk.page.reload();
    await desk.waitForText("Planned break until 13:30");
    await shift.waitFor();
    await inspect(desk.page, "desk-lunch");
  });
});
