import assert from "node:assert/strict";
import { inspect, openPage } from "./harness/browser.js";
import { MailServer } from "./harness/mail.js";
import { Shop, Visitor } from "./harness/shop.js";
import { GATE, test } from "./harness/test.js";

test.describe("email in the widget", () => {
  const mail = new MailServer();
  const shop = new Shop({
    flags: (origin) => [
      ...mail.listFlags(origin),
      "--email-reply-to=help@acme.example",
      "--attachments=attachments",
    ],
  });

  /** Waits for an email to an address, and returns the part of its text that matches. */
  async function waitForEmail(address, pattern) {
    return (await mail.waitForEmail(address, pattern)).text.match(pattern)[0];
  }

  test("asks for an address if nobody works, and confirms it by a code", async () => {
    await shop.openQueue({ names: [], absent: [{ id: "away", name: "Away" }] });
    const visitor = await shop.visit({ expectedErrors: /status of 400/ });
    const { frame } = visitor;
    await visitor.say("Where is my parcel?");
    await visitor.waitForText("We cannot answer right now");
    await visitor.submit("Email address", "anna@example");
    await visitor.waitForText("Please enter a whole address");
    assert.equal(await frame.getByLabel("Email address").inputValue(), "anna@example");
    await inspect(frame, "widget-address");

    await visitor.submit("Email address", "anna@example.com");
    await visitor.waitForText("by email to anna@example.com");
    await inspect(frame, "widget-address-given");
    await visitor.click("Confirm this address");
    const code = await waitForEmail("anna@example.com", /\b\d{6}\b/);
    await visitor.submit("Code", code === "000000" ? "111111" : "000000");
    await visitor.waitForText("This is not the code");
    await inspect(frame, "widget-code");

    await visitor.submit("Code", code);
    await visitor.waitForText("Confirmed");
    assert.ok((await shop.listChats())[0].contactDetails.emailVerified);
  });

  test("emails the transcript", GATE, async () => {
    const { visitor, agent } = await shop.startChat();
    await agent.say("It is refunded");
    await visitor.click("Menu");
    await visitor.click("Email the transcript");
    await visitor.frame.getByLabel("Email address").fill("ana@example.com");
    await inspect(visitor.frame, "widget-email");
    await visitor.click("Submit");
    await visitor.waitForText("We will email you the transcript");
    await waitForEmail("ana@example.com", /It is refunded/);
  });

  test("labels an email in the thread, because a stranger may have sent it", GATE, async () => {
    const [agent] = await shop.openQueue({ workspace: { email_unread_after: "1s" } });
    const visitor = await shop.visit();
    await visitor.say("Hello");
    await agent.accept();
    await visitor.click("Menu");
    await visitor.click("Get the answer by email");
    await visitor.submit("Email address", "eva@example.com");
    await visitor.waitForText("by email to eva@example.com");
    await visitor.page.goto("about:blank");
    await agent.say("Which account is it?");

    const { headers } = await mail.waitForEmail("eva@example.com", /Which account/);
    const head = [
      "From: eva@example.com",
      `To: ${headers["reply-to"]}`,
      "Message-ID: <1@evil.example>",
    ];
    await shop.cluster.runWithInput(
      [...head, "", "Use my new one"].join("\r\n"),
      "email",
      "receive",
    );
    await visitor.page.goto(shop.website.publish());
    const returned = await Visitor.openWidget(visitor.page);
    await returned.waitForThread(["Hello", "Which account is it?", "Use my new one"]);
    const [typed, mailed] = await returned.frame.locator(".mine").allTextContents();
    assert.match(typed, /^YouHello/);
    assert.match(mailed, /^Received by emailUse my new one/);
    await inspect(returned.frame, "widget-by-email");
  });

  test("continues a chat from an email's link on a phone, also after its end", GATE, async () => {
    const [agent] = await shop.openQueue({ workspace: { email_unread_after: "1s" } });
    const visitor = await shop.visit();
    await visitor.say("Where is my parcel?");
    await agent.accept();
    await visitor.click("Menu");
    await visitor.click("Get the answer by email");
    await visitor.submit("Email address", "ben@example.com");
    await visitor.waitForText("by email to ben@example.com");
    await visitor.page.close();
    await agent.say("What is the order number?");

    const link = await waitForEmail("ben@example.com", /https:\S+#link=\S+/);
    const page = await openPage(shop.browser, {
      viewport: { width: 375, height: 667 },
      isMobile: true,
      hasTouch: true,
      expectedErrors: /status of 401/,
    });
    await page.goto(link);
    const phone = await Visitor.findWidget(page);
    await phone.say("AC-4471");
    const texts = ["Where is my parcel?", "What is the order number?", "AC-4471"];
    await phone.waitForThread(texts);
    await inspect(page, "widget-link");

    await agent.act({ endChat: { chatId: agent.chatId } });
    await phone.waitForText("The chat has ended");
    await phone.say("One more thing");
    await agent.accept();
    await agent.say("Yes?");
    await phone.waitForThread([...texts, "One more thing", "Yes?"]);
    assert.deepEqual(await page.context().cookies(), []);

    await page.goto(link.replace(/.{8}$/, "AAAAAAAA"));
    await page.getByText("link has expired").waitFor();
    await phone.waitForThread([]);
    await inspect(page, "widget-link-expired");
  });

  test("shows an address that the staff typed only to the holder of its link", async () => {
    const [agent] = await shop.openQueue({ workspace: { email_unread_after: "1s" } });
    const visitor = await shop.visit();
    await visitor.say("Where is my parcel?");
    await agent.accept();
    await visitor.click("Menu");
    await visitor.click("Get the answer by email");
    const field = visitor.frame.getByLabel("Email address");
    await field.fill("kim@exmaple.com");
    await field.press("Enter");
    await visitor.waitForText("by email to kim@exmaple.com");

    const change = { requestId: "typed", chatId: agent.chatId, email: "kim@example.com" };
    await shop.cluster.call("ContactService/UpdateContact", { ...change, staff: { actor: "sam" } });
    await visitor.waitForText("We will answer here, and by email if you have left.");
    await inspect(visitor.page, "widget-address-hidden");
    await visitor.click("Change");
    assert.equal(await field.inputValue(), "");
    await visitor.page.close();
    await agent.say("What is the order number?");

    const page = await openPage(shop.browser, {});
    await page.goto(await waitForEmail("kim@example.com", /https:\S+#link=\S+/));
    const holder = await Visitor.findWidget(page);
    await holder.click("Menu");
    await holder.click("Get the answer by email");
    await holder.waitForText("by email to kim@example.com");
  });
});
