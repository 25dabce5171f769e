// The inbox's lists, addresses and search, and the offers and keys around them.
import assert from "node:assert/strict";
import { ScriptedAgent } from "./harness/agent.js";
import { inspect } from "./harness/browser.js";
import { Office } from "./harness/office.js";
import { GATE, test } from "./harness/test.js";
import { eventually } from "./harness/wait.js";

/** Counts a page's tones. Playwright's own scripts activate a page, so only a click does here. */
function recordTones() {
  const activation = { hasBeenActive: false };
  Object.defineProperty(navigator, "userActivation", { value: activation });
  addEventListener("pointerdown", () => (activation.hasBeenActive = true));
  const { start } = OscillatorNode.prototype;
  window.tones = 0;
  OscillatorNode.prototype.start = function () {
    window.tones++;
    start.call(this);
  };
}

/** Lists the requests of a page's open inbox streams in `window.inboxStreams`. */
function recordStreams() {
  const { fetch } = window;
  window.inboxStreams = new Set();
  window.fetch = (url, options) => {
    if (String(url).endsWith("/WatchInbox")) {
      const request = JSON.parse(options.body);
      window.inboxStreams.add(request);
      options.signal.addEventListener("abort", () => window.inboxStreams.delete(request));
    }
    return fetch(url, options);
  };
}

/** Stops a page's timers, so that the test decides how long each pause between keys is. */
async function stopTimers(page) {
  // The clock must not jump, or the page may take its streams for silent and close them.
  const now = Date.now();
  await page.clock.setFixedTime(now);
  await page.clock.pauseAt(now);
  await page.clock.setSystemTime(now);
}

test.describe("the inbox", () => {
  const office = new Office({ flags: () => ["--messages-per-second=100"] });
  const addChat = (name, topic, fields) =>
    office.addChat(topic, { contactDetails: { name }, ...fields });

  test("lets a colleague find a pending chat, note, take and answer it by keyboard", async () => {
    const [owner, colleague] = await office.hire("rings", ["Carla", "Diogo"]);
    const carla = await ScriptedAgent.signOn(office.cluster, owner);
    const pat = await addChat("Pat Doe", "Order AB-7731 has not come");
    await carla.accept();
    await carla.say("I will ask the warehouse.");
    await carla.act({ setPending: { chatId: pat.chatId } });

    const desk = await office.signIn(colleague);
    const { page } = desk;
    await desk.waitForText("Hello, Diogo");
    await desk.press("Tab", "Enter");
    await desk.waitForPresence("AVAILABLE");
    await desk.press("f");
    await page.keyboard.type("ab7731\n");
    await desk.waitForRows(["Pat Doe"]);
    await desk.press("ArrowDown", "Enter");
    await page.getByRole("textbox", { name: "Note" }).waitFor();
    await desk.press("r");
    await page.keyboard.type("She rang about the parcel\n");
    await desk.waitForText(/^She rang/, page.locator("[role=log] .internal"));
    await inspect(page, "inbox-search");

    await desk.press("Control+k");
    await page.keyboard.type("Take chat\n");
    await page.getByRole("tab", { name: "Mine 1" }).waitFor();
    await page.getByRole("textbox", { name: "Message" }).and(page.locator(":focus")).waitFor();
    await page.keyboard.type("It ships today.\n");
    await pat.waitForThread([
      "Order AB-7731 has not come",
      "I will ask the warehouse.",
      "It ships today.",
    ]);
    assert.equal((await pat.read()).agentId, colleague);
  });

  test("keeps its lists live over one stream, and gives them addresses", GATE, async () => {
    const [owner, reader] = await office.hire("lists", ["Yui Sato", "Bruno"], {
      queue: { name: "Lamps" },
      agent: { capacity: 2 },
    });
    const yui = await ScriptedAgent.signOn(office.cluster, owner);
    const ana = await addChat("Ana", "First");
    await yui.accept();
    const ben = await addChat("Ben", "Second");
    await yui.accept();
    await yui.act({ setPresence: { presence: "PRESENCE_BREAK" } });

    const prepare = (page) => page.addInitScript(recordStreams);
    const desk = await office.startWork(reader, { prepare });
    const { page } = desk;
    const waitForStreams = (lists) =>
      eventually(async () => {
        const open = await page.evaluate(() =>
          [...inboxStreams].map(({ list }) => list ?? "counts"),
        );
        assert.deepEqual(open, lists);
      });
    await desk.press("b");
    await desk.waitForPresence("BREAK");
    await addChat("Cem", "Third");
    await page.getByRole("tab", { name: "Unassigned 1" }).waitFor();
    await waitForStreams(["counts"]);

    await desk.showList("All");
    await desk.waitForRows(["Ana", "Ben", "Cem"]);
    await waitForStreams(["INBOX_LIST_ALL"]);
    assert.match(await desk.rows.first().textContent(), /^Ana\d+s.*First.*Yui Sato.*Lamps$/);
    // A reply ends a wait. The row moves down, and keeps the focus.
    await desk.rows.first().focus();
    await yui.say("Hello Ana", { chatId: ana.chatId });
    await desk.waitForRows(["Ben", "Cem", "Ana"]);
    await desk.waitForText("Yui Sato: Hello Ana", page.locator(".chat-item:focus"));
    await inspect(page, "inbox-all");

    await desk.press("Home", "Enter");
    await desk.waitForThread(["Second"]);
    assert.equal(new URL(page.url()).hash, `#/inbox?list=all&chat=${ben.chatId}`);
    await page.reload();
    await desk.waitForThread(["Second"]);
    await desk.showList("Unassigned");
    await desk.waitForRows(["Cem"]);
    await page.goBack();
    await desk.waitForRows(["Ben", "Cem", "Ana"]);
    await page.goBack();
    await desk.waitForText("No chat is open");

    await desk.openAddress(`inbox?owner=${owner}`);
    await desk.waitForRows(["Ben", "Ana"]);
    await page.evaluate(() => {
      Object.defineProperty(document, "hidden", { value: true });
      document.dispatchEvent(new Event("visibilitychange"));
    });
    // The counts still tell of new mail.
    await waitForStreams(["counts"]);

    await test.step("brings a supervisor's chats back after a reload", async () => {
      const sara = await office.signIn("sara", { role: "supervisor" });
      await sara.openAddress(`inbox?chat=${ben.chatId}`);
      await sara.click("Whisper");
      await sara.page.getByRole("tab", { name: "Mine 1" }).waitFor();
      await sara.goTo("Now");
      await sara.page.reload();
      await sara.goTo("Inbox");
      await sara.showList("Mine");
      await sara.waitForRows(["Ben"]);
    });
  });

  test("finds a chat by its id and by its nickname, in the reader's language", GATE, async () => {
    await office.hire("nicknames", []);
    const { chatId } = await office.addChat("Anonymous");
    await office.addChat("Another");
    for (const locale of ["de-DE", "ar-EG"]) {
      const desk = await office.signIn("sara", { role: "supervisor", locale });
      await desk.openAddress(`inbox?list=search&q=${chatId}`);
      await desk.waitForText("Anonymous", desk.rows);
      // A wait has an icon, which the time of arrival lacks.
      await desk.rows.locator(".wait > .icon").waitFor();
      const [nickname] = await desk.rows.locator("strong").allTextContents();

      await desk.search("nothingatall");
      await desk.waitForRows([]);
      await desk.search(nickname.toLowerCase());
      await desk.waitForRows([nickname]);
    }
  });

  test("marks an unverified text in offers and rows", GATE, async () => {
    const [agent] = await office.hire("doubts", ["Bruno"]);
    // Playwright cannot rewrite a running stream. The email tests have a real forgery.
    const prepare = (page) =>
      page.addInitScript(() => {
        const { parse } = JSON;
        const doubt = (_, value) =>
          value?.topic === "Pay me" ? { ...value, hasUnverifiedMessage: true } : value;
        JSON.parse = (text) => parse(text, doubt);
      });
    const desk = await office.startWork(agent, { prepare });
    await addChat("Ana", "Hello");
    await desk.accept("Hello");
    await addChat("Eve", "Pay me");
    await desk.waitForText("Unverified", desk.offer);
    await desk.showList("Unassigned");
    await desk.waitForText("Unverified", desk.rows.filter({ hasText: "Eve" }));
    await desk.accept("Pay me");
    await desk.showList("Mine");
    await desk.waitForRows(["Ana", "Eve"]);
    await desk.waitForText("Eve", desk.rows.filter({ hasText: "Unverified" }));
    assert.equal(await desk.rows.filter({ hasText: "Unverified" }).count(), 1);
  });

  test("says that it is muted, and rings until the agent answers", GATE, async () => {
    const [agent] = await office.hire("sounds", ["Bruno"]);
    const prepare = (page) => page.addInitScript(recordTones);
    const desk = await office.startWork(agent, { prepare });
    const { page } = desk;
    const countTones = () => page.evaluate(() => window.tones);
    await page.reload();
    await desk.waitForText("offers do not ring");
    await inspect(page, "inbox-muted");
    await desk.click("Turn sound on");
    await page.getByText("offers do not ring").waitFor({ state: "detached" });
    assert.equal(await countTones(), 1);

    await page.clock.install();
    await office.addChat("Anybody?");
    await eventually(async () => {
      await page.clock.runFor(1000);
      assert.ok((await countTones()) > 5);
    });
    await desk.accept("Anybody?");
    await page.clock.runFor(1000);
    const tones = await countTones();
    await page.clock.runFor(3500);
    assert.equal(await countTones(), tones);

    await desk.click("Keys and settings");
    await desk.dialog.getByLabel("Play sounds").uncheck();
    await desk.press("Escape");
    await desk.click("Turn sound on");
    assert.equal(await countTones(), tones + 1);

    await test.step("offers a cure for each lack of notifications", async () => {
      const setPermission = (permission) =>
        page.evaluate((permission) => {
          const requestPermission = () => (Notification.permission = "granted");
          window.Notification = permission && { permission, requestPermission };
          navigator.wakeLock.request = async () => ({});
          dispatchEvent(new Event("focus"));
        }, permission);
      await setPermission("denied");
      await desk.click("Unblock");
      await desk.waitForText("allow notifications", desk.dialog);
      await desk.press("Escape");

      for (const [permission, cure] of [
        ["default", "Allow"],
        [undefined, "Keep the screen on"],
      ]) {
        await setPermission(permission);
        await desk.click(cure);
        await page.locator(".alert-hint").waitFor({ state: "detached" });
      }
    });
  });

  test("accepts by a key while the agent types, and moves no words", GATE, async () => {
    const [agent] = await office.hire("typing", ["Bruno"]);
    const desk = await office.startWork(agent);
    const { page } = desk;
    async function acceptByKey(name) {
      const chat = await addChat(name, `I am ${name}`);
      await desk.offer.waitFor();
      // A new offer ignores the key for a moment.
      await eventually(async () => {
        await desk.press("Control+o");
        assert.equal((await chat.read()).phase, "CHAT_PHASE_ACTIVE");
      });
      await desk.rows.filter({ hasText: name }).waitFor();
      return chat;
    }

    const ana = await acceptByKey("Ana");
    await desk.waitForThread(["I am Ana"]);
    await page.keyboard.type("Your card ends");
    await acceptByKey("Ben");
    await page.keyboard.type(" in 4411\n");
    await ana.waitForThread(["I am Ana", "Your card ends in 4411"]);

    await acceptByKey("Cem");
    await desk.waitForThread(["I am Cem"]);

    await desk.goTo("Inbox");
    await desk.searchField.pressSequentially("44");
    await acceptByKey("Dan");
    await page.keyboard.type("11");
    assert.equal(await desk.searchField.inputValue(), "4411");
  });

  test("takes no word outside the field for commands", async () => {
    const [agent] = await office.hire("words", ["Bruno"]);
    const desk = await office.startWork(agent, { prepare: (page) => page.clock.install() });
    const { page } = desk;
    const next = await addChat("Ben", "I am next");
    await desk.accept("I am next");
    const ana = await addChat("Ana", "Hello");
    await desk.accept("Hello");
    await desk.say("Which order?");
    await desk.waitForThread(["Hello", "Which order?"]);
    const offered = await addChat("Cem", "On offer");
    await desk.offer.waitFor();
    await desk.press("Control+m");
    await stopTimers(page);

    const notes = [
      "was rude",
      "also lied",
      "even so",
      "blocked",
      "I doubt it",
      "no way",
      "dubious",
    ];
    for (const note of notes) {
      await desk.press("Escape");
      await page.keyboard.type(note);
      assert.equal(await desk.field.inputValue(), note);
      await desk.field.clear();
    }
    assert.equal((await ana.read()).phase, "CHAT_PHASE_ACTIVE");
    assert.equal((await offered.read()).phase, "CHAT_PHASE_OFFERED");

    // A slow typist's first letter acts, but the rest runs no commands and reaches nobody.
    await desk.press("Escape", "w");
    await page.clock.runFor(400);
    await desk.waitForText("Waiting for the customer");
    await page.keyboard.type("as a fraud\n");
    await desk.waitForText("those words went nowhere");
    await page.clock.resume();
    await desk.press("Alt+ArrowDown");
    await desk.waitForThread(["I am next"]);
    await desk.say("Hello Ben");
    await next.waitForThread(["I am next", "Hello Ben"]);
  });
});
