import assert from "node:assert/strict";
import { NETWORK_ERRORS, inspect } from "./harness/browser.js";
import { Office } from "./harness/office.js";
import { GATE, expect, onTestEnd, test } from "./harness/test.js";
import { eventually } from "./harness/wait.js";

/** Pastes or drops a picture into the field. `texts` are further formats, by media type. */
function offerPicture(desk, eventType, name, texts = {}) {
  return desk.field.evaluate(
    async (field, { eventType, name, texts }) => {
      const drawing = new OffscreenCanvas(240, 120).getContext("2d");
      drawing.fillStyle = "#d9ae52";
      drawing.fillRect(0, 0, 240, 120);
      const data = new DataTransfer();
      data.items.add(new File([await drawing.canvas.convertToBlob()], name, { type: "image/png" }));
      for (const [type, text] of Object.entries(texts)) data.setData(type, text);

      const options = { bubbles: true, cancelable: true, clipboardData: data, dataTransfer: data };
      const Kind = eventType === "paste" ? ClipboardEvent : DragEvent;
      return field.dispatchEvent(new Kind(eventType, options));
    },
    { eventType, name, texts },
  );
}

/** Returns the left edges of some words in an element's text. */
function locateWords(locator, words) {
  return locator.evaluate((element, words) => {
    const walker = document.createTreeWalker(element, NodeFilter.SHOW_TEXT);
    const nodes = [];
    while (walker.nextNode()) nodes.push(walker.currentNode);
    return words.map((word) => {
      const node = nodes.find(({ data }) => data.includes(word));
      const range = new Range();
      range.setStart(node, node.data.indexOf(word));
      range.setEnd(node, node.data.indexOf(word) + word.length);
      return range.getBoundingClientRect().left;
    });
  }, words);
}

test.describe("text at the desk", () => {
  const office = new Office({
    flags: () => ["--attachments=attachments", "--messages-per-second=100"],
  });

  async function startChat(queueId, { queue, chat, ...options } = {}) {
    const [agent] = await office.hire(queueId, ["Bruno"], { queue });
    const desk = await office.startWork(agent, options);
    const visitor = await office.addChat("Hello", chat);
    await desk.accept("Hello");
    return { desk, visitor };
  }

  test("shows where links lead, and keeps directions apart", async () => {
    const chat = { contactDetails: { name: "Ana\u2069\u202e Lima" } };
    const { desk, visitor } = await startChat("links", { chat });
    const log = desk.page.getByRole("log");
    const disguised = "https://evil.example/#/elpmaxe.pohs//:sptth";
    await visitor.say(`\u202e${disguised}`);
    await visitor.say("See https://shop.example/größen, (https://shop.example/Router_(model)).");
    await visitor.say("https://shop.example@evil.example/pay or https://ѕhop.example/ readme.md");
    await visitor.say("www.example.com/help www.shop.example javascript:alert(1)");
    await visitor.say("Order 77\nאיפה ההזמנה שלי?");

    await eventually(async () => {
      const links = await log
        .getByRole("link")
        .evaluateAll((all) => all.map((link) => [link.textContent, link.href]));
      assert.deepEqual(links, [
        [disguised, disguised],
        ["https://shop.example/größen", "https://shop.example/gr%C3%B6%C3%9Fen"],
        ["https://shop.example/Router_(model)", "https://shop.example/Router_(model)"],
        ["https://evil.example/pay", "https://evil.example/pay"],
        ["https://xn--hop-ehd.example/", "https://xn--hop-ehd.example/"],
        ["www.example.com/help", "https://www.example.com/help"],
      ]);
    });
    const [host, fragment] = await locateWords(log, ["evil", "elpmaxe"]);
    assert.ok(host < fragment, "the link reads from the left");
    await desk.waitForText("Order 77", log);
    const [order, number, hebrew, mark] = await locateWords(log, ["Order", "77", "איפה", "?"]);
    assert.ok(order < number && mark < hebrew, "each line has its own direction");
    assert.doesNotMatch(await desk.page.locator("body").textContent(), /[\u202a-\u202e]/);
    await inspect(desk.page, "desk-links", "#thread");

    await desk.say(`שלום ${"ההזמנה בדרך ".repeat(10)}`);
    await desk.waitForText("שלום", desk.rows);
    const [start] = await locateWords(desk.rows, ["שלום"]);
    const row = await desk.rows.boundingBox();
    assert.ok(row.x < start && start < row.x + row.width, "the row shows the reply's start");
  });

  test("folds long messages, and stays quick", GATE, async () => {
    const { desk, visitor } = await startChat("flood");
    const log = desk.page.getByRole("log");
    for (let count = 0; count < 60; count++) await visitor.say("http://a ".repeat(1800));
    await expect(log.locator(".unfold")).toHaveCount(60);
    await log.locator("a").first().waitFor();
    // Time depends on the machine, but the number of elements is its cause.
    assert.ok((await log.locator("*").count()) < 3000);
    await desk.say("Please stop");
    await desk.waitForText("Please stop", log);

    await visitor.say(`${"Line\n".repeat(40)}The end`);
    const last = log.locator(".message", { hasText: "Line" });
    assert.doesNotMatch(await last.textContent(), /The end/);
    await desk.click("Show all", last);
    await desk.waitForText("The end", last);
  });

  test("sends long text whole or not at all, and respects input methods", GATE, async () => {
    const { desk, visitor } = await startChat("writing");
    await desk.field.fill("確認");
    await desk.field.dispatchEvent("keydown", { key: "Enter", keyCode: 229 });
    await desk.field.dispatchEvent("keydown", { key: "Enter", isComposing: true });
    assert.equal(await desk.field.inputValue(), "確認");

    const long = `${"word ".repeat(1200)}end`;
    await desk.field.clear();
    await desk.page.keyboard.insertText(long);
    await desk.press("Enter");
    const tooLong = "語".repeat(5500);
    await desk.say(tooLong);
    await desk.waitForText("Characters to remove: 39.");
    assert.equal(await desk.field.inputValue(), tooLong);
    await inspect(desk.page, "desk-too-long", "main.chat");
    await desk.say("Bye");
    await visitor.waitForThread(["Hello", long, "Bye"]);
  });

  test("attaches screenshots but not cells, and explains refusals", GATE, async () => {
    const { desk } = await startChat("files", { expectedErrors: NETWORK_ERRORS });
    const attached = desk.page.locator(".draft-file");
    const cells = { "text/plain": "Ana\t40", "text/html": "<table><td>Ana<td>40</table>" };
    assert.ok(await offerPicture(desk, "paste", "image.png", cells), "the browser pastes the text");
    await offerPicture(desk, "paste", "screen.png");
    await offerPicture(desk, "drop", "dropped.png");
    await attached.filter({ hasText: "dropped.png" }).locator("img").waitFor();
    assert.deepEqual(await attached.allTextContents(), ["screen.png", "dropped.png"]);

    await desk.attach("film.mov", Buffer.alloc(21 << 20));
    await desk.waitForText(/film\.mov is larger than [\d.]+ MB/);
    await desk.attach("setup.exe");
    await desk.waitForText(/The type of setup\.exe is not allowed\. Allowed: .*\.pdf/);
    await inspect(desk.page, "desk-file-rejected", "main.chat");

    const { network } = office.cluster;
    onTestEnd(() => network.restore());
    await desk.click("Remove dropped.png");
    network.freeze();
    await desk.click("Send");
    await desk.say("That is the button");
    network.restore();
    const log = desk.page.getByRole("log");
    await desk.waitForText("That is the button", log);
    assert.match(
      (await log.locator(".bubble").allTextContents()).join(),
      /^Hello,screen\.png.*,That/,
    );
    const picture = log.locator("img");
    await eventually(async () => assert.equal(await picture.evaluate((i) => i.naturalWidth), 240));
    await inspect(desk.page, "desk-picture", "#thread");
  });

  test("saves an unfinished note when the wrap-up ends", GATE, async () => {
    const { desk, visitor } = await startChat("notes", { queue: { wrap_up: "3s" } });
    async function listNotes(chat) {
      const { entries = [] } = await chat.call("ConversationService/ListNotes", { staff: {} });
      return entries.map(({ text }) => text);
    }
    await desk.chooseMode("Note");
    await desk.field.fill("Promised a refund of");
    await desk.act("Close");
    await desk.submit();
    await desk.waitForText("Your note was saved");
    await desk.say("40 euros");
    await desk.waitForThread(["Hello", "Promised a refund of", "40 euros"]);
    assert.deepEqual(await listNotes(visitor), ["Promised a refund of", "40 euros"]);
    await inspect(desk.page, "desk-note-saved", "main.chat");

    await office.hire("notes", ["Bruno"], { queue: { wrap_up: "10m" } });
    const second = await office.addChat("Hello again");
    await desk.accept("Hello again");
    await desk.act("Close");
    await desk.submit();
    await desk.field.fill("Nothing to do");
    await desk.click("Done");
    await eventually(async () => assert.deepEqual(await listNotes(second), ["Nothing to do"]));
  });

  test("notifies of messages while it is in the background", GATE, async () => {
    const { desk, visitor } = await startChat("hidden");
    const listNotifications = await desk.recordNotifications("granted");
    await visitor.say("Are you there?");
    await eventually(async () => assert.deepEqual(await listNotifications(), ["New message"]));

    await desk.page.evaluate(() => void (document.hasFocus = () => true));
    await visitor.say("There you are");
    await desk.waitForText("There you are", desk.page.getByRole("log"));
    assert.equal((await listNotifications()).length, 1);
  });
});
