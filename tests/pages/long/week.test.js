// Follows a team of sixty, its visitors and its manager from Friday to Thursday. The configuration
// is the shipped example. Only the website's address and public key differ, as for any user.
import assert from "node:assert/strict";
import { randomUUID } from "node:crypto";
import { readFileSync } from "node:fs";
import { inspect, openPage, savePictures } from "../harness/browser.js";
import { MovableClock, findLocalTime, findNextFriday } from "../harness/clock.js";
import { MailServer } from "../harness/mail.js";
import { Office } from "../harness/office.js";
import { Visitor } from "../harness/shop.js";
import { expect, test } from "../harness/test.js";
import { SIGNING_WIDGET, signVisitor } from "../harness/tokens.js";
import { eventually } from "../harness/wait.js";

const TEAM = new URL("../../../deploy/examples/team.yaml", import.meta.url);
const HOST = "www.shop.test";
const DAYS = ["Fri", "Sat", "Sun", "Mon", "Tue", "Wed", "Thu"];
const [LISBON, DENVER, TOKYO] = ["Europe/Lisbon", "America/Denver", "Asia/Tokyo"];
const SHIFTS = { [LISBON]: [8, 16], [DENVER]: [8, 18], [TOKYO]: [9, 17] };
const INVOICE = "%PDF-1.4\nInvoice 77\n%%EOF\n";
/** Each move of the clock changes the leader, and a sign-in ends the anonymous visitor's stream. */
const expectedErrors = /status of (40[13]|503)/;

const friday = findNextFriday();
const findTime = (day, time, zone) => findLocalTime(friday, DAYS.indexOf(day), time, zone);

/** Returns true if one of the example's teams is on shift. */
function isStaffed(instant) {
  return Object.entries(SHIFTS).some(([timeZone, [from, to]]) => {
    const format = { timeZone, weekday: "short", hour: "numeric", hourCycle: "h23" };
    const [, day, hour] = new Date(instant).toLocaleString("en", format).match(/(\w+)\D+(\d+)/);
    return !["Sat", "Sun"].includes(day) && hour >= from && hour < to;
  });
}

test.describe("the week", () => {
  const clock = new MovableClock(findTime("Fri", "10:00", LISBON));
  const mail = new MailServer();
  const office = new Office({
    size: 3,
    environment: clock.environment,
    flags: (origin) => [
      ...mail.listFlags(origin),
      "--email-reply-to=reply@acme.example",
      "--attachments=attachments",
    ],
  });
  office.queueId = "support";

  function applyExample() {
    const origins = JSON.stringify([office.website.origin.replace("shop.test", "*.shop.test")]);
    const keys = JSON.stringify(SIGNING_WIDGET.public_keys);
    const example = readFileSync(TEAM, "utf8");
    const settings = `origins: ${origins}, public_keys: ${keys}, call_back: true`;
    const own = example.replace(/origins: \[.*?\]/, settings);
    assert.notEqual(own, example);
    return office.cluster.apply(own);
  }

  const moveClock = (...time) => clock.advanceTo(office.cluster, findTime(...time));
  const passMinutes = (minutes) => clock.advanceTo(office.cluster, clock.now() + minutes * 60_000);
  const publish = (site) => office.website.publish({ host: HOST, ...site });

  function signIn(sub, claims) {
    return signVisitor(sub, { exp: Math.floor(clock.now() / 1000) + 3600, ...claims });
  }

  function startWork(agentId, timezoneId) {
    return office.startWork(agentId, { timezoneId, expectedErrors });
  }

  /** Opens the widget in a new browser with the given languages. */
  function visit(languages = ["en-GB"], site = {}) {
    const setLanguages = (value) => void Object.defineProperty(navigator, "languages", { value });
    return office.visit({
      site: { host: HOST, ...site },
      prepare: (page) => page.context().addInitScript(setLanguages, languages),
      viewport: { width: 640, height: 720 },
      locale: languages[0],
      expectedErrors,
    });
  }

  /** Waits until the chat with this first message has the given fields, and returns it. */
  function waitForChat(topic, fields = {}) {
    return eventually(async () => {
      const chats = await office.listChats();
      const chat = chats.find((chat) => chat.topic === topic && !chat.assistOf);
      assert.ok(chat, `no chat begins with "${topic}"`);
      for (const [name, value] of Object.entries(fields)) assert.equal(chat[name], value, name);
      return chat;
    });
  }

  /** Ends the open chat at a desk, and its wrap-up. */
  async function finishChat(desk, topic) {
    await desk.act("Close");
    await desk.submit();
    await desk.click("Done");
    await waitForChat(topic, { phase: "CHAT_PHASE_CLOSED" });
  }

  async function expectEnglishAtOnce(bruno, languages, topic, notice) {
    const visitor = await visit(languages);
    await visitor.say(topic);
    await bruno.accept(topic);
    await visitor.waitForText(notice);
    await savePictures(visitor.frame, `week-english-for-${languages[0]}`);

    const { chatId, arrivedAt } = await waitForChat(topic, { servedLanguage: "en" });
    const { events } = await office.cluster.call("SupervisorService/ExplainChat", { chatId });
    const offered = events.find(({ kind }) => kind === "CHAT_EVENT_KIND_OFFERED");
    assert.ok(Date.parse(offered.occurredAt) - Date.parse(arrivedAt) < 5000);

    await bruno.say("It arrives today.");
    await finishChat(bruno, topic);
  }

  /** The customer rings. A colleague finds the pending chat, and its owner reopens it. */
  async function findPendingChat(owner) {
    const colleague = await startWork("diogo", LISBON);
    for (const desk of [colleague, owner]) {
      await desk.search("order 77");
      await desk.waitForText("Chats: 1");
      await savePictures(desk.page, "week-search");
      await desk.click(/pat@.*order 77.*Carla.*Pending/);
      await desk.waitForText("It is order 77", desk.page.locator(".found"));
    }

    await colleague.waitForText("invoice.pdf");
    const summary = colleague.page.getByRole("region", { name: "This chat" });
    for (const fact of ["Pending", "Carla"]) await colleague.waitForText(fact, summary);
    await savePictures(colleague.page, "week-found-chat");
    assert.match(await office.cluster.run("audit", "list"), /agent:diogo +read excerpts/);
    await colleague.page.close();

    await owner.showList("Mine");
    await owner.waitForText("Shall I resend order 77?", owner.page.getByRole("log"));
  }

  const lasting = new Set();

  /** Lets a person's browser outlive the current step. */
  function keepOpen(person) {
    lasting.add(person.page.context());
    return person;
  }

  /** Runs a line of the week, and closes the browsers that only it needs. */
  async function step(name, action) {
    await test.step(name, action);
    for (const context of office.browser.contexts()) {
      if (!lasting.has(context)) await context.close();
    }
  }

  test("leaves no question unanswered", async () => {
    await applyExample();
    let bruno = keepOpen(await startWork("bruno", LISBON));
    let marta, silent, patient, link, complaint;

    await step("Friday: German and French browsers reach an English speaker", async () => {
      const german = ["de-DE", "de", "en-US", "en"];
      await expectEnglishAtOnce(bruno, german, "Wo ist mein Paket?", /Englisch/);
      await expectEnglishAtOnce(bruno, ["fr-FR"], "Où est mon colis ?", /anglais/i);
    });

    const signedIn = ["I need a discount code", "Please sign in"];
    const token = signIn("4711", { name: "Marta Silva", email: "marta@example.com" });
    await step("Friday: a sign-in continues the chat, and the desk shows the name", async () => {
      marta = keepOpen(await visit());
      await marta.say(signedIn[0]);
      await bruno.waitForText("Support", bruno.offer);
      await bruno.accept(signedIn[0]);
      await bruno.say(signedIn[1]);
      await marta.waitForThread(signedIn);

      await marta.page.goto(publish({ data: { visitor: token } }));
      marta = await Visitor.findWidget(marta.page);
      await marta.waitForThread(signedIn);
      await bruno.waitForText("Marta Silva");
      await bruno.waitForText("marta@example.com");
    });

    await step("Friday: chat, open panel and draft follow to another subdomain", async () => {
      await marta.field.fill("I am at the check");
      await marta.page.goto(publish({ host: "pay.shop.test", data: { visitor: token } }));
      marta = await Visitor.findWidget(marta.page);
      await marta.waitForThread(signedIn);
      assert.equal(await marta.field.inputValue(), "I am at the check");

      await marta.say("I am at the checkout");
      await bruno.waitForThread([...signedIn, "I am at the checkout"]);
    });

    await step("Friday: a message after the close keeps the thread", async () => {
      const thread = [...signedIn, "I am at the checkout", "Use SUN10", "That code does not work"];
      await bruno.say("Use SUN10");
      await finishChat(bruno, signedIn[0]);
      await passMinutes(0.5);

      await marta.say(thread.at(-1));
      await marta.waitForThread(thread);
      await bruno.accept(thread.at(-1));
      await bruno.waitForText("Use SUN10", bruno.page.locator("#thread .earlier"));
      await inspect(marta.frame, "week-thread-widget");
      await savePictures(bruno.page, "week-thread-desk");

      await bruno.say("Sorry, it is SUN20");
      await marta.waitForText("SUN20");
      await finishChat(bruno, thread.at(-1));
      complaint = await waitForChat(thread.at(-1));
      await marta.frame.getByRole("radio", { name: "1 of 5" }).check();
      await marta.frame.getByLabel("Comment").fill("I had to ask twice");
      await marta.click("Submit");
      await marta.waitForText("Thank you!");
      await marta.page.close();
    });

    await step("Friday: Lisbon's shift ends, and Denver has no Portuguese", async () => {
      // The jump leaves a desk no time to report its use, so its session would end.
      await bruno.page.close();
      await moveClock("Fri", "15:40", LISBON);
      bruno = await startWork("bruno", LISBON);
      const visitors = [];
      for (const topic of ["Tenho pressa", "Posso esperar"]) {
        const visitor = await visit(["pt-PT"]);
        await visitor.say(topic);
        await bruno.accept(topic);
        visitors.push(visitor);
      }
      const ben = await startWork("ben", DENVER);
      await moveClock("Fri", "16:00", LISBON);

      await bruno.waitForText("You are off shift");
      await bruno.click("Available");
      await bruno.pick("Stop work");
      await bruno.waitForText(/Nobody .* speaks .*Portuguese/);
      await savePictures(bruno.page, "week-shift-end-desk");
      await bruno.click("Stop work");
      await visitors[0].waitForText(/turno/);
      await inspect(visitors[0].frame, "week-shift-end-widget");

      await visitors[0].frame.getByRole("button", { name: /inglês/i }).click();
      await ben.accept("Tenho pressa");
      await ben.say("Hello, I will take over in English.");
      await visitors[0].waitForText("I will take over");
      await finishChat(ben, "Tenho pressa");

      await visitors[1].frame.getByRole("button", { name: /português.*seg/i }).click();
      await waitForChat("Posso esperar", { agentId: undefined });
      await visitors[1].frame.getByRole("heading", { name: /segunda/ }).waitFor();
      await savePictures(visitors[1].frame, "week-answer-on-monday");
      await bruno.page.close();
    });

    await step("Saturday: one line, and the tab closes", async () => {
      await moveClock("Sat", "12:00", LISBON);
      silent = keepOpen(await visit());
      await silent.say("Do you ship to Iceland?");
      await silent.waitForText("We are back Mon");
      await savePictures(silent.frame, "week-saturday");
      await waitForChat("Do you ship to Iceland?");
      await silent.page.close();
    });

    await step("Saturday: another gives an address, and a third asks for a call", async () => {
      patient = await visit();
      await patient.say("I need my invoice");
      await patient.submit("Email address", "pat@example.com");
      await patient.waitForText("by email to pat@example.com");
      await savePictures(patient.frame, "week-address");

      const caller = await visit();
      await caller.click("Ask for a call");
      const times = caller.frame.getByLabel("When?");
      const values = await times.evaluate(({ options }) => [...options].map((o) => +o.value));
      assert.equal(values[0], findTime("Mon", "09:00", TOKYO));
      assert.deepEqual(values.filter(isStaffed), values);
      await times.selectOption(`${values.at(-1)}`);
      await savePictures(caller.frame, "week-call");
      await caller.submit("Phone number", "+44 20 7946 0123");
      await caller.waitForText("We will call you");
    });

    let chie;
    await step("Monday: a live visitor is next, before twenty weekend messages", async () => {
      for (let number = 3; number <= 20; number++)
        await office.addChat(`Weekend message ${number}`, { reconnectTimeout: "5s" });
      await waitForChat("I need my invoice", { backlog: true });
      await waitForChat("Weekend message 20", { backlog: true });
      await moveClock("Mon", "09:00", TOKYO);

      const wall = await openPage(office.browser, { viewport: { width: 1600, height: 900 } });
      const key = await office.cluster.createKey("wall", "wallboard");
      await wall.goto(`${office.cluster.origin}/wall#key=${key}`);
      await wall.locator(".backlog dd", { hasText: /^2d \d+h$/ }).waitFor();
      await savePictures(wall, "week-wallboard");
      await wall.close();

      chie = keepOpen(await startWork("chie", TOKYO));
      await chie.takeMail("Do you ship to Iceland?");
      await chie.takeMail("I need my invoice");
      await chie.showList("Mine");
      const live = await visit();
      await live.say("Are you there?");
      await chie.accept("Are you there?");
      await savePictures(chie.page, "week-monday-desk");

      // A supervisor clears the rest, so that the later lines meet an empty queue.
      for (const { chatId, topic } of await office.listChats()) {
        if (!/^Weekend|^Please call/.test(topic)) continue;
        const request = { requestId: randomUUID(), supervisorId: "lead", chatId, reason: "Test" };
        await office.cluster.call("SupervisorService/CloseChat", request);
      }
      await chie.say("Yes, I am.");
      await finishChat(chie, "Are you there?");
    });

    await step("Monday: the answer waits in the widget, with a badge", async () => {
      await chie.page
        .getByRole("navigation", { name: "Chats" })
        .getByText("Do you ship to Iceland?")
        .click();
      await chie.say("Yes, within a week.");
      await chie.waitForText("no address to email");
      await finishChat(chie, "Do you ship to Iceland?");
    });

    await step("Monday: a file and a question make one email, and free the slot", async () => {
      await chie.page
        .getByRole("navigation", { name: "Chats" })
        .getByText("I need my invoice")
        .click();
      await chie.attach("invoice.pdf", Buffer.from(INVOICE));
      await chie.field.press("Enter");
      await chie.say("What is your order number?");
      await chie.waitForText("It will be emailed");
      await expect(chie.page.getByText("sending")).toHaveCount(0);
      // A timeout that the clock jumps over starts anew, as after an outage.
      await passMinutes(0.8);
      await waitForChat("I need my invoice", {
        phase: "CHAT_PHASE_PENDING",
        status: "CHAT_STATUS_REPLIED",
      });
      await passMinutes(5);

      const email = await mail.waitForEmail("pat@example.com", /order number/);
      assert.match(email.text, /invoice\.pdf/);
      assert.doesNotMatch(email.text + email.html, /I need my invoice/);
      link = email.text.match(/^https:\S+/m)[0];
      const answerDelivery = "ANSWER_DELIVERY_MAILED";
      await waitForChat("I need my invoice", { phase: "CHAT_PHASE_PENDING", answerDelivery });
      assert.equal(mail.emails.length, 1);
      const { agent } = await office.cluster.call("SupervisorService/GetAgent", {
        agentId: "chie",
      });
      assert.equal(agent.load, undefined);
      await inspect(chie.page, "week-pending-desk");
      await chie.page.close();

      const reader = await openPage(office.browser, {
        viewport: { width: 640, height: 520 },
      });
      await reader.setContent(email.html);
      await savePictures(reader, "week-email");
    });

    let carla;
    await step("Tuesday: the link opens the chat on a phone, and Lisbon takes it", async () => {
      await moveClock("Tue", "10:00", LISBON);
      const options = { viewport: { width: 390, height: 720 }, isMobile: true, expectedErrors };
      const page = await openPage(office.browser, options);
      await page.goto(link);
      const phone = await Visitor.findWidget(page);
      const download = page.waitForEvent("download");
      await page.getByText("invoice.pdf", { exact: true }).click();
      assert.equal(readFileSync(await (await download).path(), "utf8"), INVOICE);
      await phone.say("It is order 77");
      await waitForChat("I need my invoice", { phase: "CHAT_PHASE_WAITING" });
      await savePictures(page, "week-phone");

      carla = keepOpen(await startWork("carla", LISBON));
      await carla.takeMail("Posso esperar");
      await carla.say("Bom dia, aqui está a resposta.");
      await finishChat(carla, "Posso esperar");
      await carla.accept("I need my invoice");
      const log = carla.page.getByRole("log");
      for (const text of ["invoice.pdf", "It is order 77", /^Sat/, "Yesterday", "Today"])
        await carla.waitForText(text, log);
      await savePictures(carla.page, "week-tuesday-desk");
    });

    await step("Tuesday: Saturday's visitor returns to a badge", async () => {
      const page = await silent.page.context().newPage();
      await page.goto(publish());
      await page.locator("meridian-chat button b", { hasText: "1" }).waitFor();
      await savePictures(page, "week-badge");

      silent = await Visitor.openWidget(page);
      await silent.waitForThread(["Do you ship to Iceland?", "Yes, within a week."]);
      await savePictures(silent.frame, "week-answer");
      await page.close();
    });

    await step("Tuesday: an agent finds a pending chat by its order number", async () => {
      await carla.say("Shall I resend order 77?");
      await carla.waitForText(/Not read yet/);
      await carla.click("Wait");
      await waitForChat("I need my invoice", { phase: "CHAT_PHASE_PENDING" });
      await findPendingChat(carla);
    });

    await step("Wednesday: a reply by email joins the chat, without a loop", async () => {
      await passMinutes(5);
      const { headers } = await mail.waitForEmail("pat@example.com", /resend order 77/);
      await carla.page.close();
      await moveClock("Wed", "10:00", LISBON);

      function receive(body, ...more) {
        const head = [`To: ${headers["reply-to"]}`, "From: Pat <pat@example.com>", ...more];
        const id = `Message-ID: <${randomUUID()}@example.com>`;
        const input = [...head, id, `Subject: Re: ${headers.subject}`, "", ...body].join("\r\n");
        return office.cluster.runWithInput(input, "email", "receive");
      }
      await receive(["I am out of the office."], "Auto-Submitted: auto-replied");
      const quote = "On Tue, 5 Jan 2027 at 10:06, Acme <help@acme.example> wrote:";
      await receive(["Yes, please.", "", quote, "> Shall I resend order 77?"]);

      const { chatId } = await waitForChat("I need my invoice", { phase: "CHAT_PHASE_WAITING" });
      const { entries } = await office.cluster.call("ConversationService/ListMessages", { chatId });
      const replies = entries.filter(({ byEmail }) => byEmail);
      assert.deepEqual(
        replies.map(({ text }) => text),
        ["Yes, please."],
      );
      assert.match(replies[0].quotedText, /Shall I resend/);

      const diogo = await startWork("diogo", LISBON);
      await diogo.takeMail("Yes, please.");
      await diogo.waitForText("Yes, please.");
      await inspect(diogo.page, "week-reply-desk", "#thread");
      assert.equal(mail.emails.length, 2);
    });

    await step("Thursday: Bob sees nothing of Alice, by page or by API", async () => {
      await moveClock("Thu", "10:00", LISBON);
      const alice = await visit(["en-GB"], { data: { visitor: signIn("alice") } });
      await alice.say("Alice's secret");
      const { chatId } = await waitForChat("Alice's secret");
      const { page } = alice;
      const cookies = await page.context().cookies();

      const bobsToken = signIn("bob");
      await page.evaluate(() => meridianChat.reset());
      await page.evaluate((token) => meridianChat.identify(token), bobsToken);
      const bob = await Visitor.openWidget(page);
      await bob.say("I am Bob");
      await bob.waitForThread(["I am Bob"]);

      // Alice's old cookie helps neither with Bob's token nor without a token.
      await page.context().addCookies(cookies);
      for (const identity of [{ "meridian-visitor": bobsToken }, {}]) {
        const status = await bob.frame.evaluate(
          async ([chatId, identity]) => {
            const url = "/embed/shop/api/livechat.v1.ConversationService/ListMessages";
            const headers = { "content-type": "application/json", ...identity };
            const body = JSON.stringify({ chatId });
            return (await fetch(url, { method: "POST", headers, body })).status;
          },
          [chatId, identity],
        );
        assert.ok([401, 403].includes(status), `status ${status}`);
      }
    });

    let maria;
    await step("Thursday: the manager adds a colleague and records a sick day", async () => {
      const email = "maria@acme.example";
      await office.cluster.run(
        "accounts",
        "link",
        "maria",
        "--role=supervisor",
        `--email=${email}`,
      );
      const { text } = await mail.waitForEmail(email, /#link=/);
      maria = keepOpen(await office.createDesk({ timezoneId: LISBON, expectedErrors }));
      await maria.page.goto(text.match(/https:\S+/)[0]);
      await maria.click("Sign in as maria");

      await maria.click("People");
      await maria.click("Add a person");
      await maria.dialog.getByLabel("Name", { exact: true }).fill("Noa Reis");
      await maria.dialog.getByLabel("Team").selectOption("lisbon");
      await maria.click("Save");
      const signInLink = await maria.dialog
        .getByLabel("Sign-in link", { exact: true })
        .inputValue();
      await maria.press("Escape");
      const noa = await office.createDesk({ expectedErrors });
      await noa.page.goto(signInLink);
      await noa.click("Sign in as noa.reis");
      await noa.waitForText("Hello, Noa Reis");

      const readEva = () => office.cluster.call("SupervisorService/GetAgent", { agentId: "eva" });
      assert.ok((await readEva()).agent.onShift);
      await maria.click("Add absence", maria.page.getByRole("row", { name: /^Eva / }));
      await maria.submit();
      assert.ok(!(await readEva()).agent.onShift);
    });

    await step(
      "Thursday: she finds Friday's complaint, reviews it, and exports the week",
      async () => {
        const { page } = maria;
        await maria.goTo("Inbox");
        await maria.click("Filters");
        await page.getByLabel("Rating", { exact: true }).selectOption("1–2 ★");
        await maria.click(/Marta Silva.*I had to ask twice/);
        await maria.waitForText("Sorry, it is SUN20");
        const questions = page.locator(".scorecard fieldset");
        await questions.first().waitFor();
        for (const question of await questions.all()) await question.getByLabel("Yes").check();
        await maria.click("Save review");
        await maria.waitForText("The review is saved.");

        await maria.click("Reports");
        await page.getByRole("link", { name: "CSAT 0%" }).waitFor();
        await page.getByRole("tab", { name: "Satisfaction" }).click();
        await maria.waitForText("Reviews: 1");
        await savePictures(page, "week-report");
        const download = page.waitForEvent("download");
        await maria.click("Export");
        await maria.pick("One row per chat, as CSV");
        const csv = readFileSync(await (await download).path(), "utf8");
        const [names, ...rows] = csv
          .trim()
          .split(/\r?\n/)
          .map((line) => line.split(","));
        assert.equal(rows.length, 30);
        const row = rows.find(([chatId]) => chatId === complaint.chatId);
        assert.ok(csv.startsWith("\ufeff"), "Excel needs the mark to read UTF-8");
        assert.match(row[names.indexOf("agent")], /^Bruno/);
        assert.equal(row[names.indexOf("agent_id")], "bruno");
      },
    );

    await step("Thursday: she answers the bad rating, and the customer replies", async () => {
      const [apology, reply] = ["I am sorry that you had to ask twice.", "Thanks for asking"];
      await maria.click("Quality");
      await maria.click("Follow up", maria.page.getByRole("row", { name: /Marta Silva/ }));
      await maria.waitForText("marta@example.com", maria.dialog);
      await maria.dialog.getByLabel("Message").fill(apology);
      await savePictures(maria.page, "week-follow-up");
      await maria.submit();
      await maria.waitForText("No low rating is open.");
      await maria.goTo("Inbox");
      const chats = maria.page.getByRole("navigation", { name: "Chats" });
      await maria.waitForText(apology, chats);
      await waitForChat(apology, { phase: "CHAT_PHASE_PENDING", previousChatId: complaint.chatId });
      await passMinutes(5);
      await mail.waitForEmail("marta@example.com", /sorry that you had to ask twice/);

      const claims = { name: "Marta Silva", email: "marta@example.com" };
      marta = await visit(["en-GB"], { data: { visitor: signIn("4711", claims) } });
      await marta.waitForText(apology);
      await savePictures(marta.frame, "week-follow-up-widget");
      await marta.say(reply);

      await waitForChat(apology, { phase: "CHAT_PHASE_WAITING" });
      await chats.getByText(reply).click();
      await maria.say("Your next order ships free.");
      await marta.waitForText("Your next order ships free.");
    });
  });
});
