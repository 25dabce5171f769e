import assert from "node:assert/strict";
import { ScriptedAgent } from "./harness/agent.js";
import { inspect } from "./harness/browser.js";
import { Office } from "./harness/office.js";
import { GATE, expect, test } from "./harness/test.js";
import { eventually } from "./harness/wait.js";

/** @returns {Promise<string>} Everything that the browser keeps for the desk. */
const readStorage = ({ page }) =>
  page.evaluate(() => JSON.stringify([{ ...localStorage }, { ...sessionStorage }]));

test.describe("the open chat", () => {
  const office = new Office();

  async function startChat(queueId, { queue, ...options } = {}) {
    const [agent, colleague] = await office.hire(queueId, ["Bruno", "Mei"], { queue });
    const desk = await office.startWork(agent, options);
    const visitor = await office.addChat("Hello");
    await desk.accept("Hello");
    return { desk, visitor, agent, colleague };
  }

  test("keeps a draft and its mode until its writer signs out", async () => {
    const { desk, visitor, colleague } = await startChat("drafts", {
      expectedErrors: /status of 40[13]/,
    });
    const { page } = desk;
    for (const [mode, name] of [
      ["Reply", "Message"],
      ["Note", "Note"],
    ]) {
      await desk.chooseMode(mode);
      await desk.field.fill(`Half a\n${mode}`);
      // The mode must come with the draft, also in a tab that never knew it.
      await page.evaluate((id) => sessionStorage.removeItem(`desk.audience.${id}`), visitor.chatId);
      await page.reload();
      await desk.waitForThread(["Hello"]);
      const field = page.getByRole("textbox", { name, exact: true });
      assert.equal(await field.inputValue(), `Half a\n${mode}`);
    }

    await desk.say("Sent at last");
    await desk.waitForThread(["Hello", "Sent at last"]);
    await desk.chooseMode("Reply");
    await expect(desk.field).toHaveValue("Half a\nReply");
    await desk.field.clear();
    assert.doesNotMatch(await readStorage(desk), /Half a|Sent at last/);

    await desk.field.fill("A secret");
    assert.match(await readStorage(desk), /A secret/);
    const left = await page.evaluate(() => ({ ...localStorage }));
    await desk.press("Control+k");
    await desk.pick("Sign out");
    await desk.page.locator(".handover").getByRole("button", { name: "Sign out" }).click();
    await page.getByLabel("Access key").waitFor();
    assert.doesNotMatch(await eventually(() => readStorage(desk)), /A secret/);

    // A session that has only expired leaves its drafts behind.
    await page.evaluate((left) => void Object.assign(localStorage, left), left);
    await page.getByLabel("Access key").fill(await office.createKey(colleague));
    await desk.press("Enter");
    await desk.waitForText("Hello, Mei");
    assert.doesNotMatch(await readStorage(desk), /A secret/);
  });

  test("removes the drafts when their writer ends this browser's session", GATE, async () => {
    const { desk } = await startChat("sessions", { expectedErrors: /status of 40[13]/ });
    await desk.field.fill("A secret");
    assert.match(await readStorage(desk), /A secret/);

    await desk.press("Control+k");
    await desk.pick("Sessions");
    await desk.click("End session");
    await desk.page.getByLabel("Access key").waitFor();
    // The form may show before the page reloads, which interrupts a read.
    assert.doesNotMatch(await eventually(() => readStorage(desk)), /A secret/);
  });

  test("keeps the addresses of pasted links, and lets a phone make new lines", GATE, async () => {
    const permissions = ["clipboard-read", "clipboard-write"];
    const { desk, visitor } = await startChat("paste", { permissions });
    const link = (words, href = "https://a.example/x") =>
      `<a title="Go" href="${href}">${words}</a>`;
    for (const [html, text, pasted] of [
      [
        `See ${link("our <b>guide</b>")}.`,
        "See our guide.",
        "See our guide (https://a.example/x).",
      ],
      [`here or ${link("here")}`, "here or here", "here or here (https://a.example/x)"],
      [
        `<p>${link("Q&amp;A", "https://a.example/?a=1&amp;b=2")}</p>${link("Ask", "mailto:h@a.example")}`,
        "Q&A\n\nAsk",
        "Q&A (https://a.example/?a=1&b=2)\n\nAsk (h@a.example)",
      ],
      [link("a.example/x"), "a.example/x", "a.example/x"],
      [link("Run", "javascript:alert(1)"), "Run", "Run"],
    ]) {
      await desk.page.evaluate(
        (forms) => {
          const blobs = Object.entries(forms).map(([type, form]) => [
            type,
            new Blob([form], { type }),
          ]);
          return navigator.clipboard.write([new ClipboardItem(Object.fromEntries(blobs))]);
        },
        { "text/html": html, "text/plain": text },
      );
      // The module for pasting loads with the first chat.
      await eventually(async () => {
        await desk.field.clear();
        await desk.press("Control+v");
        assert.equal(await desk.field.inputValue(), pasted);
      });
    }

    await desk.page.setViewportSize({ width: 390, height: 844 });
    await desk.field.and(desk.page.locator("[enterkeyhint=enter]")).clear();
    await desk.page.keyboard.type("One\nTwo");
    await desk.click("Send");
    await visitor.waitForThread(["Hello", "One\nTwo"]);
  });

  test("lets a colleague read a chat, add a note, and take it once it is free", async () => {
    const [owner, reader] = await office.hire("taking", ["Bruno", "Mei"]);
    const bruno = await ScriptedAgent.signOn(office.cluster, owner);
    const contactDetails = { name: "Ana Lima", email: "ana@shop.example" };
    const visitor = await office.addChat("Where is order 77?", { contactDetails });
    await bruno.accept();
    const other = await office.addChat("And my voucher?", { contactDetails });
    await bruno.accept();

    const desk = await office.startWork(reader);
    const { page } = desk;
    const marks = [];
    page.on("request", (request) => /MarkRead/.test(request.url()) && marks.push(request));
    await desk.openAddress(`inbox?chat=${other.chatId}`);
    await desk.waitForText("Bruno is handling this chat");
    await desk.field.and(page.locator(":read-write")).fill("A draft that waits");

    await desk.click(/Where is order 77\?.*Unverified address/);
    await desk.waitForThread(["Where is order 77?"]);
    await desk.say("She rang about this");
    await visitor.say("Hello?");
    await desk.waitForText("Hello?", page.getByRole("log"));
    await desk.waitForText("She rang about this", page.locator("[role=log] .internal"));
    await desk.waitForRows([]);
    assert.deepEqual(marks, []);

    await bruno.act({ setPending: { chatId: visitor.chatId } });
    await page.getByRole("button", { name: "Take chat" }).waitFor();
    await inspect(page, "desk-take");
    await desk.press("Escape", "w");
    await page.getByRole("textbox", { name: "Message" }).waitFor();
    await desk.field.fill("It ships today");
    await desk.click("Send");
    await visitor.waitForThread(["Where is order 77?", "Hello?", "It ships today"]);

    await desk.click(/And my voucher\?.*Unverified address/);
    await desk.waitForThread(["And my voucher?"]);
    assert.equal(await desk.field.inputValue(), "A draft that waits");
  });

  test("still owes an answer to a message that crosses a reply", GATE, async () => {
    const { desk, visitor } = await startChat("crossing");
    const cross = (route) => visitor.say("And my refund?").then(() => route.continue());
    await desk.page.route(/SendMessages/, cross, { times: 1 });
    await desk.say("Welcome");
    await desk.waitForThread(["Hello", "And my refund?", "Welcome"]);
    assert.equal((await visitor.read()).status, "CHAT_STATUS_OPEN");
  });

  test("says why a full agent cannot take a chat", GATE, async () => {
    const [agent] = await office.hire("full", ["Bruno"], { agent: { capacity: 1 } });
    const desk = await office.startWork(agent);
    await office.addChat("The first");
    await desk.accept("The first");
    const { chatId } = await office.addChat("The second");
    await desk.openAddress(`inbox?chat=${chatId}`);
    await desk.waitForText("You have no free slot");
    assert.equal(await desk.page.getByRole("button", { name: "Take chat" }).count(), 0);
  });

  test("gives a silent owner more time with one click", GATE, async () => {
    const { desk, visitor } = await startChat("silent", { queue: { reply_timeout: "1s" } });
    await desk.click("I need 10 more minutes");
    await desk.waitForText("You have more time");
    assert.ok((await visitor.read()).customerWait.postponed);
    await inspect(desk.page, "desk-postponed", "main.chat");
  });

  test("says that a silent owner was replaced, and by whom", GATE, async () => {
    const { desk, colleague } = await startChat("replaced", {
      queue: { reply_timeout: "3s" },
    });
    await desk.field.fill("Sorry for the wait");
    await (await ScriptedAgent.signOn(office.cluster, colleague)).accept();
    await desk.waitForText("Bruno did not reply in time, so Mei took over");
    await desk.waitForText("This chat is no longer yours");
    assert.equal(await desk.field.inputValue(), "Sorry for the wait");
  });

  test("offers the choices for a chat that went quiet", GATE, async () => {
    const { desk, visitor } = await startChat("quiet", { queue: { reply_timeout: "1s" } });
    await desk.say("One moment");
    const bar = desk.page.locator(".situation", { hasText: "Nobody has written since" });
    await bar.waitFor();
    await inspect(desk.page, "desk-quiet", "main.chat");
    await desk.click("Wait", bar);
    await eventually(async () => assert.equal((await visitor.read()).phase, "CHAT_PHASE_PENDING"));
  });
});
