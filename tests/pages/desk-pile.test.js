import assert from "node:assert/strict";
import { randomUUID } from "node:crypto";
import { inspect } from "./harness/browser.js";
import { MailServer } from "./harness/mail.js";
import { Office } from "./harness/office.js";
import { GATE, expect, test } from "./harness/test.js";

const HELP = "help@acme.example";
const UNDO_MS = 10_000;

/** Lets a test skip the delay of an undo, and counts the page's sounds and the agent's actions. */
function instrumentPage(undoMs) {
  const delayed = [];
  const { setTimeout: startTimer } = window;
  window.setTimeout = (run, ms, ...values) =>
    ms === undoMs && values.length
      ? delayed.push(() => run(...values))
      : startTimer(run, ms, ...values);
  window.endDelays = () => delayed.splice(0).forEach((run) => run());

  window.counted = { sounds: 0, actions: 0 };
  OscillatorNode.prototype.start = () => window.counted.sounds++;
  OscillatorNode.prototype.stop = () => {};
  addEventListener("click", () => window.counted.actions++, true);
  const isAction = ({ key, ctrlKey }) =>
    !["Control", "Shift", "Alt"].includes(key) && (ctrlKey || key.length > 1);
  addEventListener("keydown", (event) => (window.counted.actions += isAction(event)), true);
}

const readCounted = ({ page }) => page.evaluate(() => window.counted);
const endDelays = ({ page }) => page.evaluate(() => window.endDelays());
const waitForLog = (desk, text) => desk.waitForText(text, desk.page.getByRole("log"));
const expectChat = (chat, fields) => expect.poll(chat.read).toMatchObject(fields);

test.describe("the pile of mail, and whose turn it is", () => {
  const mail = new MailServer();
  const office = new Office({
    flags: (origin) => [
      ...mail.listFlags(origin),
      `--email-reply-to=${HELP}`,
      "--email-authserv-id=mx.acme.example",
    ],
  });

  function hire(queue, names, options) {
    const workspace = { support_addresses: [{ address: HELP, queue }] };
    return office.hire(queue, names, { workspace, ...options });
  }

  function startWork(agent, options) {
    const prepare = (page) => page.addInitScript(instrumentPage, UNDO_MS);
    return office.startWork(agent, { prepare, ...options });
  }

  function receive(name, subject, headers, body = `This is about: ${subject}.`) {
    const domain = `${name.toLowerCase()}.example`;
    const head = Object.entries({
      "Authentication-Results": `mx.acme.example; dmarc=pass header.from=${domain}`,
      From: `${name} <me@${domain}>`,
      To: HELP,
      Subject: subject,
      "Message-ID": `<${randomUUID()}@${domain}>`,
      ...headers,
    }).map((header) => header.join(": "));
    const message = btoa([...head, "", body].join("\r\n"));
    return office.cluster.call("EmailService/ReceiveEmail", { message });
  }

  async function addMail(name) {
    const id = `<${randomUUID()}@example.com>`;
    const { chatId } = await receive(name, `${name} asks`, { "Message-ID": id });
    const explain = () => office.cluster.call("SupervisorService/ExplainChat", { chatId });
    return {
      read: async () => (await explain()).chat,
      say: (text) => receive(name, `Re: ${name} asks`, { References: id }, text),
    };
  }

  test("clears Monday morning's mail in two actions each, and rings only for live chat", async () => {
    const options = { queue: { wrap_up: "10m" }, agent: { capacity: 2 } };
    const desk = await startWork((await hire("monday", ["Yui"], options))[0]);
    const { page } = desk;
    for (let n = 0; n < 20; n++) await receive(`Spammer${n}`, "You won", { "X-Spam-Flag": "YES" });
    for (let n = 0; n < 9; n++) await receive(`Customer${n}`, `Order ${n}`);
    for (let n = 9; n < 12; n++) await receive("Dora", `Order ${n}`);
    for (let n = 0; n < 28; n++) await receive(`Friend${n}`, "Thanks");
    for (let n = 0; n < 20; n++) await receive(`Seller${n}`, "Buy followers");

    await expect(page).toHaveTitle("60 emails · Meridian");
    await desk.showList("Unassigned");
    await expect(page.locator(".pile")).toHaveText(/^60 emails20 in spam · Review/);
    assert.equal((await readCounted(desk)).sounds, 0);

    for (const topic of ["Is anybody there?", "My lamp is on fire"]) {
      await office.addChat(topic);
      await desk.accept(topic);
    }
    await desk.waitForText("2 of 2 slots");
    await expect(desk.rows).toHaveCount(50);
    await page.getByLabel("Select Customer0").click();
    await desk.click("Select all");
    await desk.waitForText("60 selected");
    await desk.click("Clear the selection");
    const before = await readCounted(desk);
    assert.ok(before.sounds > 0);

    for (const [first, last, action] of [
      ["Seller0", "Seller19", "Close: Spam"],
      ["Friend27", "Friend0", "Close: No reply needed"],
    ]) {
      await page.getByLabel(`Select ${first}`).click();
      await page.getByLabel(`Select ${last}`).click({ modifiers: ["Shift"] });
      await desk.click(action, page.locator(".selection"));
    }

    const choices = [
      [() => desk.press("Control+Alt+Enter"), "This chat is no longer yours"],
      [() => desk.press("Control+Shift+Enter"), "Waiting for the customer"],
      [() => desk.click("Send and close"), "This chat is no longer yours"],
      [() => desk.click("Send and wait"), "Waiting for the customer"],
    ];
    const title = page.locator(".chat-head h1");
    for (let n = 0; n < 12; n++) {
      const previous = await title.textContent();
      await (n % 2 ? desk.click("Next email") : desk.press("Control+j"));
      await expect(title).not.toHaveText(previous);
      const subject = await title.textContent();
      await waitForLog(desk, `This is about: ${subject}.`);
      if (n === 9) {
        await desk.waitForText("2 more from this sender are with you");
        await expect(page.locator(".other-chat bdi")).toHaveText([/^Order \d+$/, /^Order \d+$/]);
      }
      if (n === 11) await desk.waitForText("Pending", page.locator(".other-chat"));

      const [choose, result] = choices[n % choices.length];
      await page.keyboard.insertText("It ships today.");
      await choose();
      await desk.waitForText(result);
      await expect(title).toHaveText(subject);
    }

    await expect(page).toHaveTitle("Meridian");
    const actions = before.actions + 2 * 3 + 12 * 2;
    assert.deepEqual(await readCounted(desk), { sounds: before.sounds, actions });
    await desk.waitForPresence("AVAILABLE");
    const outcomes = {};
    for (const { dismissalReason, closeReason, status } of await office.listChats()) {
      const outcome = dismissalReason ?? closeReason ?? status;
      outcomes[outcome] = (outcomes[outcome] ?? 0) + 1;
    }
    assert.deepEqual(outcomes, {
      DISMISSAL_REASON_SPAM: 20,
      DISMISSAL_REASON_NO_REPLY_NEEDED: 28,
      CLOSE_REASON_ANSWERED: 6,
      CHAT_STATUS_PENDING: 6,
      CHAT_STATUS_OPEN: 2,
    });
  });

  test("keeps a chat open if a message crosses a choice, or after Undo", GATE, async () => {
    const [agent] = await hire("crossing", ["Yui"]);
    const desk = await startWork(agent, { expectedErrors: /status of 40[09].*PerformAction/ });
    const { page } = desk;
    const ana = await addMail("Ana");
    await desk.takeMail("Ana");

    const choices = {
      close: () => desk.press("Control+Alt+Enter"),
      wait: () => desk.click("Wait"),
      remind: () => desk.press("Control+s").then(() => desk.pick("In 4 hours")),
      dismiss: () => desk.press("Control+d").then(() => endDelays(desk)),
    };
    for (const [name, choose] of Object.entries(choices)) {
      const cross = (route) => ana.say(`Do not ${name}`).then(() => route.continue());
      await page.route(/PerformAction$/, cross, { times: 1 });
      await desk.chooseMode("Reply");
      await desk.field.fill(name === "dismiss" ? "" : "Done.");
      await choose();
      await desk.click("Close", page.locator(".notice", { hasText: "Ana has just written again" }));
      await waitForLog(desk, `Do not ${name}`);
      await expectChat(ana, { phase: "CHAT_PHASE_ACTIVE", status: "CHAT_STATUS_OPEN" });
    }

    await desk.press("Control+d");
    await desk.click("Undo");
    const [ben, cem] = [await addMail("Ben"), await addMail("Cem")];
    await desk.waitForRows(["Ben", "Cem"]);
    await page.getByLabel("Select Ben").click();
    await desk.click("Select all");
    await inspect(page, "desk-pile");
    await cem.say("This is no spam");
    await desk.click("Close: Spam");
    await endDelays(desk);
    await desk.waitForText("Left as before: Cem.");
    await expectChat(ben, { dismissalReason: "DISMISSAL_REASON_SPAM" });
    await expectChat(cem, { phase: "CHAT_PHASE_WAITING" });
    await expectChat(ana, { phase: "CHAT_PHASE_ACTIVE" });

    await desk.press("Control+d");
    await endDelays(desk);
    await desk.waitForText("No reply needed", page.getByRole("region", { name: "This chat" }));
  });

  test("takes and transfers the ticked mails", GATE, async () => {
    const agents = await hire("several", ["Yui", "Mei"]);
    const desk = await startWork(agents[0]);
    await startWork(agents[1]);
    const mails = {};
    for (const name of ["Eva", "Finn", "Gus", "Hal", "Ivo"]) mails[name] = await addMail(name);
    await desk.showList("Unassigned");
    async function actOn(names, action) {
      for (const name of names) await desk.page.getByLabel(`Select ${name}`).check();
      await desk.click(action, desk.page.locator(".selection"));
    }

    await actOn(["Eva", "Gus"], "Take");
    await actOn(["Finn", "Hal"], "Transfer");
    await desk.pick("Mei");
    await desk.dialog.getByRole("textbox").fill("Your customers");
    await desk.submit();
    await desk.waitForText("Transfer · Mei · 2 emails");
    await expectChat(mails.Finn, { phase: "CHAT_PHASE_WAITING" });
    await endDelays(desk);

    for (const chat of [mails.Finn, mails.Hal])
      await expectChat(chat, { agentId: agents[1], note: "Your customers" });
    await desk.showList("Mine");
    await expect(desk.rows).toHaveText([/Eva|Gus/, /Eva|Gus/]);
    await expect(desk.page.locator(".pile")).toHaveText(/^3 emails2 already with you/);
  });

  test("tells quietly of new, overdue and handed mail, and a declined transfer", GATE, async () => {
    const options = { queue: { backlog_target: "1s" }, agent: { capacity: 1 } };
    const agents = await hire("news", ["Yui", "Mei"], options);
    const yui = await startWork(agents[0]);
    const listNotified = await yui.recordNotifications("granted");
    await yui.goTo("Team");
    await addMail("Ida");
    await expect(yui.page).toHaveTitle("1 email · 1 overdue · Meridian");
    assert.match((await listNotified()).join(), /^(1 email,)?1 email · 1 overdue$/);
    assert.equal((await readCounted(yui)).sounds, 0);
    await yui.openAddress("inbox?list=pending");
    await yui.waitForText("1 overdue", yui.page.locator(".pile"));

    await office.addChat("A live question", { contactDetails: { name: "Ben" } });
    await yui.accept("A live question");
    const mei = await startWork(agents[1]);
    await mei.takeMail("Ida");
    await mei.click("Transfer");
    await mei.pick("Yui");
    await expect(mei.dialog.getByRole("radio")).toHaveCount(0);
    await mei.submit();
    await expect.poll(listNotified).toContain("You have a new email in your list.");
    await expect(yui.page).toHaveTitle("1 email · Meridian");

    await yui.click("Transfer");
    await yui.pick("Mei");
    await yui.submit();
    await mei.click("Decline");
    await yui.waitForText("Ben · Mei did not accept your transfer.");
  });

  test("keeps the chats without a choice in Mine, until Close all", GATE, async () => {
    const queue = { idle_warning: "1s", idle_timeout: "2s" };
    const desk = await startWork((await hire("left", ["Yui"], { queue }))[0]);
    const { page } = desk;
    const visitor = await office.visit();
    await visitor.say("Where is my refund?");
    await desk.accept("my refund");
    await desk.say("Billing will write to you.");
    const done = await office.addChat("Which bulb fits?");
    await desk.accept("Which bulb");
    await desk.say("Any E14.");

    const rows = page.locator("section", { hasText: "Open, we wrote last" }).locator(".chat-item");
    await expect(rows).toHaveCount(2);
    await expect(page.locator(".inbox > .tabs")).toHaveText(/^Mine 2Unassigned 0Pending 0/);
    await expect(page.getByRole("main")).not.toContainText(/pending|answered/i);
    await visitor.waitForText("We have your message");

    await desk.click("Close all");
    await desk.dialog.getByLabel("Billing will write to you.").uncheck();
    await inspect(page, "desk-close-all", "dialog");
    await desk.submit();
    await expectChat(done, { closeReason: "CLOSE_REASON_ANSWERED" });

    await rows.filter({ hasText: "my refund" }).click();
    await waitForLog(desk, "Billing will");
    await desk.click("Remind me");
    await desk.pick("In 4 hours");
    await visitor.waitForText("We will get back to you");
    await desk.waitForText("Snoozed until", page.locator(".situation"));
    const snoozedAgain = page.waitForResponse((one) =>
      /snoozeUntil/.test(one.request().postData()),
    );
    await desk.say("PS: it may take a day.");
    assert.ok((await snoozedAgain).ok());
    await waitForLog(desk, "PS: it may take a day.");
    await desk.waitForText("Snoozed", page.locator(".chat-head"));
    await desk.waitForText("Snoozed until", page.locator(".situation"));
    await desk.field.fill("What is your order number?");
    await desk.press("Control+Shift+Enter");
    await visitor.waitForText("Waiting for your reply");
  });
});
