// Tests that a visitor's words choose the agent, and that all pages agree on the language.
import assert from "node:assert/strict";
import { randomUUID } from "node:crypto";
import { inspect, savePictures } from "./harness/browser.js";
import { MailServer } from "./harness/mail.js";
import { Office, planShift } from "./harness/office.js";
import { GATE, expect, test } from "./harness/test.js";
import { eventually } from "./harness/wait.js";

const HELP = "help@acme.example";
const SPANISH = "Hola, mi pedido no ha llegado todavía y quiero saber dónde está";

test.describe("the language of a visitor's words", () => {
  const office = new Office();

  /** Returns the desks of Ben, who speaks English, and of Sol, who speaks Spanish. */
  async function hireTeam(name) {
    const each = ["en", "es"].map((language) => ({ languages: [{ language, level: "native" }] }));
    const [ben, sol] = await office.hire(name, ["Ben", "Sol"], { each });
    return [await office.startWork(ben), await office.startWork(sol)];
  }

  /** Returns the output of `meridian chats explain` for the only chat. */
  async function explainChat() {
    const [{ chatId }] = await office.listChats();
    return office.cluster.runWithInput("", "chats", "explain", chatId);
  }

  const findReasons = (desk) => desk.page.locator(".reason");

  test("brings a Spanish question in an English browser to the Spanish speaker", async () => {
    const [, sol] = await hireTeam("words");
    const visitor = await office.visit({ locale: "en-US" });
    await visitor.say(SPANISH);
    await sol.accept("mi pedido");

    await visitor.waitForText("We will answer in Spanish, the language of your message");
    await expect(findReasons(sol).filter({ hasText: "Spanish" })).toHaveText([
      "You speak Spanish",
      "Spanish · from their messages",
    ]);
    assert.match(await explainChat(), /languages +es \(from the visitor's messages\), en-US/);
    await savePictures(visitor.page, "language-widget");
    await savePictures(sol.page, "language-why-you");
  });

  test("leaves an English question with a pasted error to the English speaker", GATE, async () => {
    const [ben] = await hireTeam("pasted");
    const visitor = await office.visit({ locale: "en-US" });
    await visitor.say(
      "Why do I get this message when I try to pay for my order? " +
        "No se ha podido procesar el pago con la tarjeta indicada. Inténtelo de nuevo más tarde.",
    );
    await ben.accept("this message");

    await expect(findReasons(ben).last()).toContainText("from their browser");
    assert.match(await explainChat(), /languages +en-US \(from the visitor's browser\)/);
  });

  test("keeps the language that the visitor has chosen", GATE, async () => {
    const [ben] = await hireTeam("chosen");
    const visitor = await office.visit({ locale: "en-US" });
    await visitor.click("Menu");
    await visitor.click("Language");
    await visitor.frame.getByRole("button", { name: /English/ }).click();
    await visitor.say(SPANISH);
    await ben.accept("mi pedido");

    await expect(findReasons(ben).last()).toHaveText("English · their own choice");
    assert.match(await explainChat(), /languages +en \(from the visitor's choice\)/);
  });

  test("moves the chat from an owner who has not begun to answer", GATE, async () => {
    const [ben, sol] = await hireTeam("later");
    const visitor = await office.visit({ locale: "en-US" });
    await visitor.say("Hola");
    await ben.accept("Hola");
    await visitor.say(SPANISH);

    await sol.accept("Hola");
    await sol.waitForText(SPANISH, sol.page.getByRole("log"));
    assert.doesNotMatch(await explainChat(), /transferred/);
  });

  test("offers one click to an owner who has begun to type", GATE, async () => {
    const [ben, sol] = await hireTeam("typed");
    const visitor = await office.visit({ locale: "en-US" });
    await visitor.say("Hola");
    await ben.accept("Hola");
    const typed = ben.page.waitForResponse(/SetTyping$/);
    await ben.field.pressSequentially("Hello");
    await typed;
    await visitor.say(SPANISH);

    await ben.waitForText("The customer’s language is Spanish");
    await inspect(ben.page, "language-transfer");
    await ben.click("Transfer to a speaker of Spanish");
    await sol.accept("Hola");
    await visitor.waitForText("Sol joined");
  });
});

test.describe("the language of an email", () => {
  const mail = new MailServer();
  const office = new Office({
    flags: (origin) => [...mail.listFlags(origin), `--email-reply-to=${HELP}`],
  });

  const speak = (language) => ({ languages: [{ language, level: "native" }] });
  const openAddress = (queue) => ({ support_addresses: [{ address: HELP, queue }] });

  function receive(body, ...headers) {
    const lines = [
      `From: ${randomUUID()}@example.com`,
      `To: ${HELP}`,
      `Message-ID: <${randomUUID()}@example.com>`,
      "Content-Type: text/plain; charset=utf-8",
      ...headers,
      "",
      body,
    ];
    const message = Buffer.from(lines.join("\r\n")).toString("base64");
    return office.cluster.call("EmailService/ReceiveEmail", { message });
  }

  test("is reported although nobody speaks it, and the email is served", GATE, async () => {
    const workspace = openAddress("german");
    const [ben] = await office.hire("german", ["Ben"], { agent: speak("en"), workspace });
    const desk = await office.startWork(ben);
    await receive("Meine Bestellung ist noch nicht angekommen, und ich möchte wissen, wo sie ist.");

    await desk.click("Next email");
    await desk.waitForText("Meine Bestellung", desk.page.getByRole("log"));
    await eventually(async () => {
      const query = { groupBy: ["REPORT_DIMENSION_LANGUAGE"] };
      const { rows = [] } = await office.cluster.call("ReportService/GetReport", query);
      assert.deepEqual(
        rows.map(({ key }) => key.language),
        ["de"],
      );
    });
  });

  test("has the form of its header, so Taipei need not wait for Shanghai", GATE, async () => {
    const { agent: later, schedules } = planShift("shanghai", 9, 17);
    const each = [speak("zh-TW"), { ...speak("zh-CN"), ...later }];
    const workspace = openAddress("chinese");
    const [mei] = await office.hire("chinese", ["Mei", "Wei"], { each, schedules, workspace });
    const desk = await office.startWork(mei);
    await receive("我的訂單還沒有送到，請問現在在哪裡？", "Content-Language: zh-TW");

    const [{ languages }] = await office.listChats();
    assert.deepEqual(languages, ["zh-TW"]);
    await desk.click("Next email");
    await desk.waitForText("我的訂單", desk.page.getByRole("log"));
  });
});
