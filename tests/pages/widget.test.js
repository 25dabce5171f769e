import assert from "node:assert/strict";
import { randomUUID } from "node:crypto";
import { inspect, savePictures } from "./harness/browser.js";
import { Shop, Visitor } from "./harness/shop.js";
import { GATE, test } from "./harness/test.js";
import { eventually } from "./harness/wait.js";

const HOUR_MS = 3_600_000;

test.describe("the widget", () => {
  const shop = new Shop();
  const addChat = () =>
    shop.cluster.call("VisitorService/StartChat", {
      requestId: randomUUID(),
      queueId: shop.queueId,
    });

  test("carries a chat from the first word to the rating", async () => {
    const [bruno, mei] = await shop.openQueue({ names: ["Bruno", "Mei"] });
    await mei.act({ setPresence: { presence: "PRESENCE_BREAK" } });
    const visitor = await shop.visit();
    const { frame } = visitor;
    await visitor.waitForText("Someone is free");
    await inspect(frame, "widget-before");

    const texts = [
      "My invoice shows two charges for May",
      "Hi Ana, I see both. One was refunded this morning.",
      "Thank you! Can you send the receipt?",
    ];
    await visitor.say(texts[0]);
    await visitor.waitForText("You are next");
    const { chatId, timeZone, pageUrl } = await bruno.accept();
    assert.deepEqual([timeZone, pageUrl], ["Europe/Berlin", visitor.page.url()]);
    await eventually(async () => {
      await bruno.converse("SetTyping");
      await frame.getByText("Bruno is typing").waitFor({ timeout: 4000 });
    });
    await bruno.say("An internal note", { internal: true });
    await bruno.say(texts[1]);
    await visitor.say(texts[2]);
    await visitor.waitForThread(texts);
    await bruno.converse("MarkRead", { number: 4 });
    await visitor.waitForText("seen");
    await inspect(frame, "widget-active");

    await frame.getByText(texts[2]).hover();
    await frame.getByRole("button", { name: "Remove" }).last().click();
    await visitor.waitForThread([texts[0], texts[1], "Message removed"]);
    await mei.act({ setPresence: { presence: "PRESENCE_AVAILABLE" } });
    await bruno.act({ transferChat: { chatId, agentId: mei.staff.agentId } });
    await visitor.waitForText("Bruno is handing you over");
    await mei.accept();
    await mei.say("<b>Here</b>: https://acme.example/receipt.");
    await visitor.waitForText("<b>Here</b>");
    assert.equal(
      await frame.getByRole("link").getAttribute("href"),
      "https://acme.example/receipt",
    );
    await savePictures(frame, "widget-handed-over");

    await visitor.click("Menu");
    await inspect(frame, "widget-menu");
    await visitor.click("End the chat");
    await frame.getByLabel("4 of 5").check();
    await frame.getByLabel("Comment").fill("Quick and kind");
    await inspect(frame, "widget-ended");
    await visitor.click("Submit");
    await frame.getByRole("heading", { name: "Thank you!" }).waitFor();
    assert.match(await shop.cluster.run("chats", "explain", chatId), /4 of 5/);

    await bruno.act({ setPresence: { presence: "PRESENCE_BREAK" } });
    await visitor.say("One more question");
    await visitor.waitForText("One more question");
    assert.equal((await mei.accept()).previousChatId, chatId);
    const last = "<b>Here</b>: https://acme.example/receipt.";
    await visitor.waitForThread([texts[0], texts[1], "Message removed", last, "One more question"]);
  });

  test("works by keyboard alone", async () => {
    const [agent] = await shop.openQueue();
    const page = await shop.browse();
    async function press(...keys) {
      for (const key of keys) await page.keyboard.press(key);
    }
    const visitor = await Visitor.openWidget(page, () =>
      page
        .getByRole("button")
        .waitFor()
        .then(() => press("Tab", "Enter")),
    );
    await visitor.frame.waitForSelector("footer textarea:focus");
    await press("a", "Shift+Enter", "b", "Enter");
    await visitor.waitForThread(["a\nb"]);
    await agent.accept();
    await agent.say("c");
    await agent.act({ endChat: { chatId: agent.chatId } });
    await visitor.waitForText("How did we do?");
    await press(...Array(4).fill("Shift+Tab"), "Space", "Enter");
    await visitor.waitForText("Thank you!");
    await press("Escape");
    await page.waitForSelector("meridian-chat button:focus");
  });

  test("warns an idle visitor, and explains a move to another channel", GATE, async () => {
    const { visitor, agent } = await shop.startChat({ queue: { idle_warning: "1s" } });
    await agent.say("Which order is it?");
    await visitor.waitForText("Still there?");
    await agent.act({
      escalate: { chatId: agent.chatId, channel: "phone", reference: "1", dueIn: "3600s" },
    });
    await visitor.waitForText("We will follow up outside this chat");
    await inspect(visitor.frame, "widget-escalated");
  });

  test("shows the place in line, and keeps the text if the line is full", GATE, async () => {
    await shop.openQueue({ queue: { max_size: 3 } });
    for (let count = 0; count < 3; count++) await addChat();
    const visitor = await shop.visit();
    await visitor.say("My invoice shows two charges for May");
    await visitor.waitForText("You are number 3 in line");
    await inspect(visitor.frame, "widget-waiting");

    const late = await shop.visit({ expectedErrors: /status of 429/ });
    await late.waitForText("The line is full");
    await late.say("Anybody there?");
    await late.waitForText("Please try again in 5 min");
    assert.equal(await late.field.inputValue(), "Anybody there?");
    await inspect(late.frame, "widget-full");

    // This node sends no email, so the widget must not promise any.
    await visitor.click("Menu");
    await visitor.click("Leave your address for the team");
    await visitor.submit("Email address", "ana@example.com");
    await visitor.waitForText(
      "We will answer here. The team also has your address ana@example.com",
    );
  });

  test("shows the opening in the visitor's time, and books a call if the team offers it", async () => {
    const opens = new Date(Date.now() + 48 * HOUR_MS).setUTCHours(0, 0, 0, 0);
    const date = new Date(opens).toISOString().slice(0, 10);
    const schedule = {
      id: "later",
      time_zone: "UTC",
      exceptions: [{ date, hours: [{ from: "00:00", to: "08:00" }] }],
    };
    const shift = {
      ...schedule,
      id: "shift",
      exceptions: [{ date, hours: [{ from: "00:00", to: "03:00" }] }],
    };
    const closedQueue = {
      names: [],
      absent: [{ id: "early", name: "Early", schedule: "shift" }],
      queue: { schedule: "later" },
      schedules: [schedule, shift],
    };
    await shop.openQueue(closedQueue);
    const japanese = await shop.visit({ locale: "ja-JP", timezoneId: "Asia/Tokyo" });
    await japanese.waitForText("9:00 に再開します");
    await savePictures(japanese.frame, "widget-ja");
    assert.equal(await japanese.frame.locator("main button").count(), 0, "no call is offered");

    await shop.openQueue({ ...closedQueue, widget: { call_back: true } });
    const visitor = await shop.visit({ timezoneId: "Asia/Tokyo" });
    await visitor.waitForText(/We are back .* 0?9:00/);
    const [, ...hours] = await visitor.frame.locator(".arc text").allTextContents();
    assert.deepEqual(hours, ["09:00", "12:00"], "the sun's arc spans the staffed hours");
    await inspect(visitor.frame, "widget-closed");
    await visitor.click("Ask for a call");
    await visitor.frame.getByLabel("Phone number").fill("+81 3 0000 0000");
    await visitor.frame.getByLabel("Message").fill("Please call about my order");
    const times = await visitor.frame.getByRole("option").allTextContents();
    assert.deepEqual(
      times.map((time) => parseInt(time.slice(-5))),
      [9, 10, 11],
      "only staffed times",
    );
    await visitor.frame.getByLabel("When?").selectOption({ index: 1 });
    await inspect(visitor.frame, "widget-call-back");
    await visitor.click("Submit");
    await visitor.waitForText(/We will call you .* 10:00/);
    await visitor.waitForThread(["Please call about my order"]);
    await inspect(visitor.frame, "widget-call-booked");
    const [{ callBackAt, contactDetails }] = await shop.listChats();
    assert.deepEqual(
      [Date.parse(callBackAt), contactDetails.phone],
      [opens + HOUR_MS, "+81 3 0000 0000"],
    );
  });

  for (const [locale, direction, question, answer] of [
    ["ar-EG", "rtl", "في فاتورتي عمليتا خصم لشهر مايو", "أهلًا بك. أعدنا إحداهما صباح اليوم."],
    // Hebrew has no translation, so only its messages run from right to left.
    ["he-IL", "ltr", "איפה ההזמנה שלי?", "היא תגיע מחר."],
  ]) {
    test(`gives each message its own direction in ${locale}`, GATE, async () => {
      const [agent] = await shop.openQueue();
      const visitor = await shop.visit({ locale });
      await visitor.say(question);
      await agent.accept();
      await agent.say(answer);
      await visitor.say("Order AC-4471 (May)");
      await visitor.waitForThread([question, answer, "Order AC-4471 (May)"]);
      const directions = await visitor.frame.locator(".message .text").evaluateAll((all) =>
        all.map(({ firstChild }) => {
          const [first, last] = [0, firstChild.length - 1].map((index) => {
            const range = new Range();
            range.setStart(firstChild, index);
            range.setEnd(firstChild, index + 1);
            return range.getBoundingClientRect().x;
          });
          return first < last ? "ltr" : "rtl";
        }),
      );
      assert.deepEqual(directions, ["rtl", "rtl", "ltr"]);
      assert.equal(await visitor.frame.evaluate(() => document.dir), direction);
      await inspect(visitor.frame, `widget-${locale}`);
    });
  }

  test("asks for fields before a chat, and keeps the text until they are right", GATE, async () => {
    await shop.openQueue({ widget: { pre_chat_form: ["name", "email"] } });
    const visitor = await shop.visit({ expectedErrors: /status of 400/ });
    await visitor.frame.getByLabel("Name").fill("Anna");
    // The first fails in the page, and the second at the node.
    for (const address of ["anna@example", "an,na@example.com"]) {
      await visitor.frame.getByLabel("Email address").fill(address);
      await visitor.say("Hello");
      await visitor.waitForText("Please enter a whole address");
      assert.equal(await visitor.field.inputValue(), "Hello");
      assert.equal(await visitor.frame.getByLabel("Email address").inputValue(), address);
    }
    await inspect(visitor.frame, "widget-form");

    await visitor.frame.getByLabel("Email address").fill("anna@example.com");
    await visitor.click("Send");
    await visitor.waitForThread(["Hello"]);
    const [{ contactDetails }] = await shop.listChats();
    assert.deepEqual(contactDetails, { name: "Anna", email: "anna@example.com" });
  });

  test("tells the answer's language, and offers to wait for the visitor's own", GATE, async () => {
    const date = new Date(Date.now() + 48 * HOUR_MS).toISOString().slice(0, 10);
    const hours = [{ from: "07:00", to: "15:00" }];
    const [bruno] = await shop.openQueue({
      absent: [
        {
          id: "rui",
          name: "Rui",
          schedule: "rui",
          languages: [{ language: "it", level: "native" }],
        },
      ],
      schedules: [{ id: "rui", time_zone: "UTC", exceptions: [{ date, hours }] }],
    });
    const french = await shop.visit({ locale: "fr-FR" });
    await french.waitForText("Nous répondrons en anglais");
    await inspect(french.frame, "widget-fr");

    const visitor = await shop.visit({
      site: { data: { language: "it" } },
      timezoneId: "UTC",
    });
    await visitor.frame.getByRole("button", { name: /Italian from .* 0?7:00/ }).click();
    await visitor.frame.getByRole("button", { name: /Italian/, pressed: true }).waitFor();
    await inspect(visitor.frame, "widget-language");
    await visitor.say("Buongiorno");
    await visitor.waitForText(/We are back .* 0?7:00/);
    await inspect(visitor.frame, "widget-language-waiting");
    assert.equal((await shop.listChats())[0].phase, "CHAT_PHASE_WAITING");

    await visitor.click("English now");
    assert.equal((await bruno.accept()).servedLanguage, "en");
    await visitor.waitForText("Bruno joined");
    await inspect(visitor.frame, "widget-language-served");
  });

  test("shows a pending and a snoozed chat, and a reply resumes both", GATE, async () => {
    const { visitor, agent } = await shop.startChat();
    await agent.say("What is the order number?");
    await agent.act({ setPending: { chatId: agent.chatId } });
    await visitor.waitForText("Reply whenever it suits you");
    await inspect(visitor.frame, "widget-pending");
    await visitor.say("AC-4471");

    const { chatId } = await agent.accept();
    const snoozeUntil = new Date(Date.now() + 24 * HOUR_MS).toISOString();
    await agent.say("I will ask the warehouse");
    await agent.act({ setPending: { chatId, snoozeUntil } });
    await visitor.waitForText("We will get back to you after");
    await inspect(visitor.frame, "widget-snoozed");
    await visitor.say("It is urgent");
    assert.equal((await agent.accept()).chatId, chatId);
  });

  test("still updates after the browser's translator has replaced its texts", GATE, async () => {
    const [agent] = await shop.openQueue();
    const visitor = await shop.visit();
    await visitor.say("Hello");
    await visitor.waitForText("You are in line");
    await visitor.frame.evaluate(() => {
      for (const node of [...document.querySelectorAll("body *")].flatMap((all) => [
        ...all.childNodes,
      ])) {
        if (node instanceof Text)
          node.replaceWith(
            Object.assign(document.createElement("font"), { textContent: node.data }),
          );
      }
    });
    await agent.accept();
    await visitor.waitForText("Bruno joined");
    assert.equal(await visitor.frame.locator("header").textContent(), "BrunoAcme Support");
    await visitor.say("Thanks");
    await visitor.waitForThread(["Hello", "Thanks"]);
  });

  test("reloads for a new version of the pages, but not while it has a draft", async () => {
    const { visitor } = await shop.startChat({ prepare: (page) => page.clock.install() });
    const { page, frame } = visitor;
    await frame.evaluate(() => {
      document.hasFocus = () => false;
      const { fetch } = window;
      window.fetch = async (...request) => {
        const { body, status, headers } = await fetch(...request);
        const newer = { ...Object.fromEntries(headers), "meridian-pages": "newer" };
        return new Response(body, { status, headers: newer });
      };
    });
    await visitor.say("Still there?");
    await visitor.waitForThread(["Hello", "Still there?"]);

    await visitor.field.fill("My order");
    await page.clock.fastForward(60_000);
    assert.equal(await visitor.field.inputValue(), "My order");

    await visitor.field.fill("");
    await eventually(async () => {
      if (!frame.isDetached()) await page.clock.fastForward(60_000);
      assert.ok(frame.isDetached());
    });
    await (await Visitor.findWidget(page)).waitForThread(["Hello", "Still there?"]);
  });

  test("opens only as tall as its content, and grows upwards for the chat", GATE, async () => {
    await shop.openQueue();
    const visitor = await shop.visit({ viewport: { width: 800, height: 720 } });
    const panel = visitor.page.locator("iframe");
    const main = visitor.frame.locator("main");
    const waitForFit = () =>
      eventually(async () => {
        const spare = (main) => main.offsetHeight - main.firstElementChild.offsetHeight;
        assert.ok([0, 1].includes(await main.evaluate(spare)));
        assert.ok((await panel.boundingBox()).height < 400);
      });
    await visitor.waitForText("Someone is free");
    await waitForFit();
    const field = await visitor.field.boundingBox();
    await savePictures(visitor.page, "widget-compact");

    await visitor.field.fill("One\nTwo\nThree");
    await waitForFit();
    await visitor.say("Hello");
    await visitor.waitForThread(["Hello"]);
    await eventually(async () => {
      assert.equal((await panel.boundingBox()).height, 640);
      assert.deepEqual(await visitor.field.boundingBox(), field);
    });
  });

  test("is a sheet on a small phone and then fills it, with large German text", GATE, async () => {
    await shop.openQueue();
    const viewport = { width: 320, height: 640 };
    const visitor = await shop.visit({ locale: "de-DE", viewport });
    await visitor.waitForText("Wie können wir helfen?");
    const panel = visitor.page.locator("iframe");
    const { x, y, width, height } = await panel.boundingBox();
    assert.deepEqual([x, width, y + height], [0, viewport.width, viewport.height]);
    assert.ok(y > 200, `the sheet starts at ${y}`);
    await savePictures(visitor.page, "widget-sheet");
    await visitor.page.mouse.click(100, 100);
    await panel.waitFor({ state: "hidden" });
    await visitor.launcher.click();

    const overflows = await visitor.frame.locator("html, main").evaluateAll((all) => {
      document.documentElement.style.fontSize = "200%";
      return all.map((element) => element.scrollWidth - element.clientWidth);
    });
    assert.deepEqual(overflows, [0, 0]);
    await inspect(visitor.frame, "widget-de-large");

    await visitor.say("Hallo");
    await eventually(async () =>
      assert.deepEqual(await panel.boundingBox(), { x: 0, y: 0, ...viewport }),
    );
  });
});
