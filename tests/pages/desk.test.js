import assert from "node:assert/strict";
import { randomUUID } from "node:crypto";
import { readFileSync } from "node:fs";
import { ScriptedAgent } from "./harness/agent.js";
import { inspect, savePictures } from "./harness/browser.js";
import { Office, planShift } from "./harness/office.js";
import { GATE, test } from "./harness/test.js";
import { eventually } from "./harness/wait.js";

async function download(page, start) {
  const [file] = await Promise.all([page.waitForEvent("download"), start()]);
  return readFileSync(await file.path(), "utf8");
}

test.describe("the desk", () => {
  const office = new Office({
    flags: (origin) => [
      "--attachments=attachments",
      "--messages-per-second=100",
      // No server listens there, so email stays in the outbox.
      "--smtp=smtp://127.0.0.1:1",
      "--email-from=chat@acme.example",
      `--public-url=${origin}`,
    ],
  });

  test("talks with a visitor in the widget", async () => {
    const [bruno] = await office.hire("support", ["Bruno Costa"], { queue: { wrap_up: "10m" } });
    const desk = await office.signIn(bruno);
    const { page } = desk;
    await desk.waitForText("Hello, Bruno Costa");
    await inspect(page, "desk-start");
    await desk.startWork();
    await inspect(page, "desk-empty");

    const visitor = await office.visit();
    const [question, answer, note] = ["Is <b>this</b> on?", "It is.", "A regular customer"];
    await visitor.say(question);
    await desk.accept(question);
    await visitor.waitForText("seen");
    await eventually(async () => {
      await visitor.field.press("x");
      await page.getByText("is typing").waitFor({ timeout: 1000 });
    });
    await desk.chooseMode("Note");
    await desk.say(note);
    await desk.chooseMode("Reply");
    await desk.say(answer);
    await visitor.waitForThread([question, answer]);
    await desk.waitForText("· read");
    await visitor.say("My password is tulip");
    await desk.click("Remove", page.locator(".message", { hasText: "tulip" }));
    await desk.submit();
    await desk.waitForThread([question, note, answer, "Message removed"]);
    await visitor.waitForThread([question, answer, "Message removed"]);

    await desk.attach("receipt.txt", Buffer.from("Paid"));
    await desk.waitForText("receipt.txt");
    await desk.say("Your receipt");
    await visitor.waitForText("receipt.txt");
    const link = page.getByRole("link", { name: "receipt.txt" });
    assert.equal(await download(page, () => link.click()), "Paid");

    await desk.act("Close");
    await desk.submit();
    await visitor.waitForText("How did we do?");
    await desk.waitForText(/\d+s left/, page.locator(".situation"));
    await desk.field.fill("Sent the receipt");
    await inspect(page, "desk-wrap-up");
    const transcript = await download(page, () => desk.pickMore("Save transcript with notes"));
    assert.match(transcript, /A regular customer.*It is\./s);

    await desk.pickMore("Email transcript");
    await desk.dialog.getByLabel("Email address").fill("ana@shop.example");
    await desk.submit();
    await desk.waitForText("The transcript is on its way");

    // The unfinished note must not turn into a message when the visitor returns.
    await visitor.say("One more thing");
    await page.getByRole("heading", { name: "Live" }).waitFor();
    await desk.click("Add note");
    await desk.waitForText("Sent the receipt", page.locator("[role=log] .internal"));
  });

  test("shows an idle agent their queues, recent chats and colleagues", GATE, async () => {
    const [stranger] = await office.hire("elsewhere", ["Zoe Adler"]);
    const zoe = await ScriptedAgent.signOn(office.cluster, stranger);
    const foreign = await office.addChat("A chat of Zoe");
    await zoe.accept();
    await foreign.call("VisitorService/LeaveChat", { requestId: randomUUID() });

    const [bruno, teammate] = await office.hire("orders", ["Bruno Costa", "Mei Tanaka"], {
      queue: { name: "Web orders" },
    });
    const mei = await ScriptedAgent.signOn(office.cluster, teammate);
    await mei.act({ setPresence: { presence: "PRESENCE_BREAK" } });
    // A large team's list is cut short, so the agent's own queues come first.
    const { colleagues } = await office.cluster.call("PageService/GetDesk", { agentId: bruno });
    assert.equal(colleagues[0].agentId, teammate);

    const desk = await office.startWork(bruno);
    const { page } = desk;
    const findCard = (name) => page.getByRole("region", { name });
    const nicknames = [];
    for (const [topic, visitorId] of [
      ["Where is my parcel?", "1"],
      ["Can I pay by card?", "2"],
      ["It has arrived", "1"],
    ]) {
      await office.addChat(topic, { visitorId });
      await desk.accept(topic);
      nicknames.push(await page.locator(".chat-head h1").textContent());
      await desk.act("Close");
      await desk.submit();
      await desk.click("Back to the inbox");
      await desk.waitForText(topic, findCard("Recent chats"));
    }
    assert.notEqual(nicknames[0], nicknames[1]);
    assert.equal(nicknames[0], nicknames[2]);
    const listed = await findCard("Recent chats").locator("strong").allTextContents();
    assert.deepEqual(listed, nicknames.toReversed());

    // The page Team follows without a click.
    await desk.press("b");
    await desk.waitForPresence("BREAK");
    await desk.goTo("Team");
    await findCard("Your queues").waitFor();
    await zoe.act({ setPresence: { presence: "PRESENCE_BREAK" } });
    await office.addChat("Hello?");
    await office.addChat("Anybody there?");
    await office.addBacklogChat("Please write back");
    await eventually(async () => {
      const cells = await findCard("Your queues").locator("tbody tr > *").allTextContents();
      assert.match(cells.join(), /^Web orders,2 longest [\dms ]+,1 longest [\dms ]+$/);
    });
    await desk.waitForText(/Zoe Adler\s*On a break/, findCard("Also at work"));
    await inspect(page, "desk-team");

    await desk.goTo("Inbox");
    await desk.click("Show closed chats");
    await desk.waitForRows(nicknames.toReversed());
    await page.getByRole("link", { name: "pay by card" }).click();
    await page.getByRole("heading", { name: nicknames[1] }).waitFor();
    await desk.waitForText("Can I pay by card?", page.locator(".bubble"));
    await desk.click("My reviews");
    await page.getByRole("heading", { name: "My reviews" }).waitFor();
  });

  test("keeps the last button while a closed chat's other actions load", async () => {
    const [agentId] = await office.hire("closing", ["Bruno"]);
    const desk = await office.startWork(agentId);
    const requested = new Promise((resolve) => desk.page.route("**/closed.js", resolve));
    await office.addChat("Goodbye");
    await desk.accept("Goodbye");
    await desk.act("Close");
    await desk.submit();

    const close = desk.page.getByRole("button", { name: "Back to the inbox" });
    const button = await close.elementHandle();
    await (await requested).continue();
    await desk.page.getByRole("button", { name: "Follow up" }).waitFor();
    assert.equal(await button.textContent(), "Back to the inbox");
  });

  test("stops work when an operator signs the agent off", GATE, async () => {
    const [agentId] = await office.hire("forgotten", ["Bruno"]);
    const desk = await office.startWork(agentId);
    await office.addChat("Anybody there?");
    await desk.accept("Anybody there?");

    const request = { requestId: randomUUID(), agentId };
    await office.cluster.call("SupervisorService/SignOffAgent", request);
    await desk.waitForText("Hello, Bruno");

    await desk.startWork();
    await desk.accept("Anybody there?");
  });

  test("loads older messages", GATE, async () => {
    const [bruno] = await office.hire("long", ["Bruno Costa"]);
    const visitor = await office.addChat("Hello");
    const texts = Array.from({ length: 220 }, (_, index) => `Line ${index}`);
    for (let sent = 0; sent < texts.length; sent += 20) {
      await visitor.call("ConversationService/SendMessages", {
        senderId: "long",
        firstSequence: sent + 1,
        messages: texts.slice(sent, sent + 20).map((text) => ({ text })),
      });
    }
    const desk = await office.startWork(bruno);
    await desk.offer.locator(".primary").click();
    // One of the newest 50 entries says that the agent has joined.
    await desk.waitForThread(texts.slice(-49));
    await desk.click("Show older messages");
    await desk.waitForThread(texts.slice(-99));
  });

  test("orders the chats, and shows the visitor and the reasons", GATE, async () => {
    const settings = { queue: { name: "Billing", sticky: "1h" }, ...planShift("day", -5.5, 2.5) };
    const [bruno] = await office.hire("billing", ["Bruno Costa"], settings);
    const desk = await office.startWork(bruno);
    const { page } = desk;
    const known = {
      visitorId: "4711",
      contactDetails: { name: "Ana Lima", email: "ana@shop.example", emailVerified: true },
      languages: ["pt-BR", "en"],
      time_zone: "America/Sao_Paulo",
      pageUrl: "https://acme.example/bills",
    };
    const earlier = await office.addChat("How do I change my card?", known);
    await desk.accept("change my card");
    await desk.field.fill("Under Account");
    await earlier.call("VisitorService/LeaveChat", { requestId: randomUUID() });
    await desk.waitForText("This chat is no longer yours");
    assert.equal(await desk.field.inputValue(), "Under Account");
    await inspect(page, "desk-chat-over");
    await desk.click("Back to the inbox");

    await office.addChat("Can I pay yearly?");
    await desk.accept("pay yearly");
    await desk.say("Yes, and it saves you 10%.");
    const caller = { contactDetails: { phone: "+49 30 901820" }, languages: ["de"] };
    const joerg = await office.addChat("Guten Tag", caller);
    await desk.accept("Guten Tag");
    const ana = await office.addChat("Hi! My invoice shows two charges for May.", known);
    await desk.accept("two charges");
    await joerg.say("Wo finde ich die Rechnung?");
    await desk.say("Hello Ana, I see both. One was refunded this morning.");
    await desk.chooseMode("Note");
    await desk.say("Refund 4471. The old card was charged as well.");
    await desk.chooseMode("Reply");
    await desk.waitForText("Refund 4471", page.getByRole("log"));
    await ana.call("ConversationService/MarkRead", { number: 3 });
    await page.getByRole("link", { name: "acme.example/bills" }).waitFor();
    await ana.say("Obrigada! Can you send me the receipt?", {
      pageUrl: "https://acme.example/may",
    });
    await page.getByRole("link", { name: "acme.example/may" }).waitFor();
    await desk.waitForText("send me the receipt", page.getByRole("log"));
    await eventually(async () => {
      const names = await page.locator(".chat-item strong").allTextContents();
      assert.match(names.join(), /^\w+ \w+ \d\d,\+49 30 901820,Ana Lima$/);
      assert.equal(await page.title(), "1 unread · Meridian");
    });
    await office.addChat("We need our VAT number on the invoices", { time_zone: "Europe/Dublin" });
    await desk.offer.waitFor();
    await desk.waitForText("You spoke with this customer last");
    await desk.waitForText(/\d:\d\d, Sao Paulo/);
    await page.getByRole("group", { name: "Shift" }).waitFor();
    await inspect(page, "desk-busy");

    await desk.click(/^Show the earlier chat/);
    await desk.waitForText("How do I change my card?", page.locator("#thread .earlier"));
    await savePictures(page, "desk-earlier-chat");
    await desk.field.fill("A draft for Ana");
    await desk.press("Alt+ArrowUp");
    await desk.waitForThread(["Guten Tag", "Wo finde ich die Rechnung?"]);
    assert.equal(await desk.field.inputValue(), "");
    await desk.press("Alt+ArrowDown");
    assert.equal(await desk.field.inputValue(), "A draft for Ana");

    // A message does not take the agent off their page.
    await desk.goTo("Inbox");
    await joerg.say("Hallo?");
    await desk.waitForText("Hallo?", page.locator(".chat-item"));
    assert.equal(await desk.field.count(), 0);
    await desk.click(/Ana Lima/);

    // A phone shows the offer and the field, also above its keyboard.
    for (const height of [500, 844]) {
      await page.setViewportSize({ width: 390, height });
      await page.getByRole("button", { name: /^Chats/ }).waitFor();
      for (const part of [desk.offer.locator(".primary"), page.locator(".composer")]) {
        const box = await part.boundingBox();
        assert.ok(box.y >= 0 && box.y + box.height <= height + 1, JSON.stringify(box));
      }
    }
    await inspect(page, "desk-phone");
    await desk.click("Ana Lima");
    await desk.waitForText("ana@shop.example", desk.dialog);
    await inspect(page, "desk-phone-customer", "dialog");
    await desk.click("Close", desk.dialog);
    await desk.click(/^Chats/);
    await inspect(page, "desk-phone-list");
    await desk.click(/Ana Lima/);

    await page.setViewportSize({ width: 320, height: 720 });
    await page.evaluate(() => (document.documentElement.style.fontSize = "200%"));
    await inspect(page, "desk-narrow");
    assert.equal(await page.evaluate(() => document.documentElement.scrollWidth), 320);
  });

  test("works by keyboard alone", async () => {
    const queue = {
      wrap_up: "10m",
      reoffer_after: "1h",
      decline_reasons: ["Too busy", "Wrong topic"],
    };
    const [agent] = await office.hire("keys", ["Kim"], { queue });
    const desk = await office.signIn(agent);
    const { page } = desk;
    const type = (text) => page.keyboard.type(text);
    // The page's stopwatch moves only on demand, so the age of an offer is exact.
    const setStopwatch = (ms) => page.evaluate((ms) => void (performance.now = () => ms), ms);
    await desk.waitForText("Hello, Kim");
    await desk.press("Tab", "Enter");
    await desk.waitForPresence("AVAILABLE");

    await setStopwatch(0);
    const declined = await office.addChat("Any jobs?");
    await desk.offer.waitFor();
    await setStopwatch(399);
    await desk.press("a", "Escape");
    await setStopwatch(400);
    await desk.press("d");
    await desk.dialog.waitFor();
    await desk.press("ArrowDown");
    await inspect(page, "desk-decline", "dialog");
    await desk.press("Enter");
    await desk.offer.waitFor({ state: "detached" });
    const { events } = await declined.call("SupervisorService/ExplainChat");
    assert.equal(
      events.find(({ kind }) => kind === "CHAT_EVENT_KIND_DECLINED").detail,
      "Wrong topic",
    );

    const visitor = await office.addChat("Help");
    await desk.offer.waitFor();
    await setStopwatch(800);
    await desk.press("a");
    await desk.waitForThread(["Help"]);
    await type("/wa\n\n");
    await desk.press("Control+m");
    await type("bad\n");
    await desk.press("Control+m");
    await type("he #1\n");
    await desk.waitForThread(["Help", "One moment, please.", "bad", "he #1"]);
    await visitor.waitForThread(["Help", "One moment, please.", "he #1"]);

    await desk.press("Escape", "b");
    await desk.waitForPresence("BREAK");
    await desk.press("Escape", "e");
    await desk.dialog.waitFor();
    await desk.press("Enter");
    await desk.waitForText("Wrap-up");
    await desk.dialog.waitFor({ state: "detached" });
    await desk.press("?");
    await inspect(page, "desk-keys", "dialog");
    await desk.press("Space", "Escape", "?");
    assert.equal(await desk.dialog.count(), 0, "single keys are off");
    await desk.press("Control+k");
    await inspect(page, "desk-palette");
    await type("done\n");
    await desk.waitForText("This chat is no longer yours");
    await desk.press("Control+k");
    await type("back to\n");
    await desk.waitForText("You get no new chats");
    await inspect(page, "desk-break");
    await desk.press("Control+k");
    await type("stop\n");
    await desk.waitForText("Hello, Kim");
  });

  test("asks a colleague, and hands a chat over and back", async () => {
    const agents = await office.hire("returns", ["Ines", "Mei"]);
    const ines = await office.startWork(agents[0]);
    const visitor = await office.addChat("It broke");
    await ines.accept("It broke");
    const mei = await office.startWork(agents[1]);

    await ines.click("More");
    await ines.pick("Ask a colleague");
    await ines.pick("Mei");
    await ines.dialog.getByRole("textbox").fill("Under warranty?");
    await inspect(ines.page, "desk-ask", "dialog");
    await ines.submit();
    await mei.waitForText("Under warranty?", mei.offer);
    await mei.accept("It broke");
    await mei.say("Two years");
    await ines.waitForThread(["It broke", "Two years"]);
    await inspect(mei.page, "desk-adviser");
    await mei.click("Leave");
    await mei.waitForText("This chat is no longer yours");

    await ines.press("Escape", "c");
    await ines.pick("Mei");
    await ines.dialog.getByLabel("Join the conversation").check();
    await ines.submit();
    await mei.accept("It broke");
    await mei.say("Mei here");
    await mei.click("Leave");
    await mei.waitForText("This chat is no longer yours");

    await ines.press("Escape", "h");
    await ines.pick("Mei");
    await ines.submit();
    await ines.say("Mei will help");
    await visitor.waitForThread(["It broke", "Mei here", "Mei will help"]);
    await mei.accept("It broke");
    await ines.waitForText(/This chat is no longer yours\. Mei.* is handling/);
    await ines.waitForText("You cannot reply here now");

    await mei.say("Replaced");
    await mei.click("Transfer");
    await mei.pick("Ines");
    await mei.dialog.getByLabel("I leave now").check();
    await mei.submit();
    await ines.offer.filter({ hasText: "Transferred chat" }).waitFor();
    await ines.accept("It broke");
    await ines.say("Bye");
    await ines.waitForThread([
      "It broke",
      "Two years",
      "Mei here",
      "Mei will help",
      "Replaced",
      "Bye",
    ]);
    await visitor.waitForThread(["It broke", "Mei here", "Mei will help", "Replaced", "Bye"]);
  });

  test("rings for an offer, and explains that it ran out", GATE, async () => {
    const queue = { offer_timeout: "5s", max_missed_offers: 1, reoffer_after: "1h" };
    const [agent] = await office.hire("missed", ["Otto"], { queue });
    const desk = await office.signIn(agent);
    const listNotifications = await desk.recordNotifications("default");
    await desk.startWork();
    await office.addChat("Anybody?");
    await desk.waitForText("You missed offers");
    await desk.waitForText("The offer is no longer open");
    assert.equal(await desk.offer.count(), 0);
    assert.match((await listNotifications()).join(), /^New chat,You missed/);
    await inspect(desk.page, "desk-not-responding");
    await desk.click("Take chats again");
    await desk.waitForPresence("AVAILABLE");
  });

  test("offers overtime off shift, and reminds of a break", GATE, async () => {
    const settings = { workspace: { break_after: "1s" }, ...planShift("late", 5, 9) };
    const [agent] = await office.hire("night", ["Noor"], settings);
    const desk = await office.startWork(agent);
    await office.addChat("Still there?");
    await desk.waitForText("You are off shift");
    await inspect(desk.page, "desk-off-shift");
    await desk.click("Work overtime");
    await desk.accept("Still there?");
    await desk.waitForText("Time for a break");
    await desk.click("Take a break");
    await desk.waitForPresence("BREAK");
  });

  for (const [locale, direction, accept, question] of [
    ["ar-EG", "rtl", "قبول", "أين طلبي AC-4471؟"],
    ["de-DE", "ltr", "Annehmen", "Wo bleibt meine Bestellung?"],
    ["ja-JP", "ltr", "対応する", "注文した商品が届きません"],
  ]) {
    test(`speaks ${locale}`, GATE, async () => {
      const [agent] = await office.hire(locale.toLowerCase(), ["Sam"], planShift("mid", -2, 6));
      const desk = await office.startWork(agent, { locale });
      await office.addChat(question, { time_zone: "Africa/Cairo" });
      await desk.accept(question);
      await desk.say("It ships today!");
      await office.addChat("איפה ההזמנה שלי?", { time_zone: "Asia/Jerusalem" });
      await desk.waitForText(accept, desk.offer);
      await desk.waitForThread([question, "It ships today!"]);
      assert.equal(await desk.page.locator("html").getAttribute("dir"), direction);
      await (direction === "rtl" ? inspect : savePictures)(desk.page, `desk-${locale}`);
    });
  }
});
