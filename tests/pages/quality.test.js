import assert from "node:assert/strict";
import { ScriptedAgent } from "./harness/agent.js";
import { inspect, openPage } from "./harness/browser.js";
import { MailServer } from "./harness/mail.js";
import { Office } from "./harness/office.js";
import { test } from "./harness/test.js";

test.describe("surveys and reviews", () => {
  const mail = new MailServer();
  const office = new Office({ flags: (origin) => mail.listFlags(origin) });

  test("carries low ratings to a supervisor, and a review to the agent", async () => {
    const [brunoId] = await office.hire("support", ["Bruno Costa"], { queue: { survey: "nps" } });
    const bruno = await ScriptedAgent.signOn(office.cluster, brunoId);

    // One visitor answers in the widget.
    const visitor = await office.visit();
    await visitor.say("My parcel is late");
    await bruno.accept();
    await bruno.say("Not my problem");
    await bruno.act({ endChat: { chatId: bruno.chatId } });
    await visitor.frame.getByRole("radio", { name: "0", exact: true }).check();
    await visitor.frame.getByLabel("Comment").fill("<b>Rude</b>");
    await inspect(visitor.frame, "quality-widget");
    await visitor.click("Submit");
    await visitor.waitForText("Thank you!");

    // Another answers by the link in an email, in their language.
    const address = "jo@example.com";
    const chat = await office.addChat("Hallo", {
      languages: ["de"],
      contactDetails: { name: "Jo", email: address },
    });
    await bruno.accept();
    await bruno.say("Guten Tag");
    await bruno.act({ endChat: { chatId: chat.chatId } });
    await chat.call("FileService/EmailTranscript", { requestId: "mail", address });
    const pattern = /https:\S+\/survey\?\S+/;
    const page = await openPage(office.browser, { viewport: { width: 360, height: 640 } });
    await page.goto((await mail.waitForEmail(address, pattern)).text.match(pattern)[0]);
    await page.getByRole("radio", { name: "2" }).check();
    await inspect(page, "quality-link");
    await page.getByRole("button", { name: "Absenden" }).click();
    await page.getByText("Vielen Dank!").waitFor();

    // The supervisor signs in afterwards.
    const sam = await office.signIn("sam", { role: "supervisor" });
    await sam.page.getByRole("img", { name: "Low ratings to follow up: 2" }).waitFor();
    await sam.goTo("Quality");
    await sam.click("Mark as resolved", sam.page.getByRole("row", { name: "CSAT · 2 of 5" }));
    await sam.page.getByRole("link", { name: "Jo" }).waitFor({ state: "detached" });
    await sam.click("Next week");
    await sam.waitForText("The sample changes");
    await sam.waitForText("<b>Rude</b>");
    await inspect(sam.page, "quality-lists");

    await sam.page.getByRole("link", { name: "Open chat" }).click();
    await sam.click("Comment", sam.page.locator(".message", { hasText: "Not my problem" }));
    await sam.dialog.getByLabel("Comment").fill("Offer to trace it");
    await sam.submit();
    for (const [index, name] of ["Yes", "Partly", "No", "Not applicable", "Yes"].entries()) {
      const question = sam.page.locator(".scorecard fieldset").nth(index);
      await question.getByRole("radio", { name, exact: true }).check();
    }
    await sam.page.getByLabel("Summary").fill("Stay friendly");
    await inspect(sam.page, "quality-form");
    await sam.click("Save review");
    await sam.waitForText("61%");
    await sam.click("Mark as resolved");
    await sam.waitForText("Resolved by sam");
    await sam.page.getByRole("img", { name: "Low ratings" }).waitFor({ state: "detached" });

    // The agent reads the review, with the comment at its message.
    const desk = await office.startWork(brunoId);
    const news = desk.page.getByRole("img", { name: "One of your chats has a new review" });
    await news.waitFor();
    await desk.goTo("My reviews");
    await desk.waitForText("Stay friendly");
    assert.equal(await desk.page.getByText("Weekly sample").count(), 0);
    await inspect(desk.page, "quality-own");
    await desk.page.getByRole("link", { name: "Open chat" }).click();
    const message = desk.page.locator(".message", { hasText: "Not my problem" });
    await desk.waitForText("Offer to trace it", message);
    assert.equal(await news.count(), 0);
    await inspect(desk.page, "quality-transcript");
  });

  test("lets an agent follow up a closed chat, and offers them the reply", async () => {
    const [agentId] = await office.hire("returns", ["Ines Prado"]);
    const desk = await office.startWork(agentId, {
      expectedErrors: /status of 40[09].*FollowUpChat/,
    });
    const visitor = await office.visit();
    await visitor.say("Is the lamp in stock?");
    await desk.accept("Is the lamp in stock?");
    await desk.say("Not yet");
    await visitor.waitForText("Not yet");
    const [{ chatId }] = (await office.listChats()).filter(({ queueId }) => queueId === "returns");
    const close = { requestId: "lamp", supervisorId: "sam", chatId };
    await office.cluster.call("SupervisorService/CloseChat", close);

    await desk.page.goto(`${office.cluster.origin}/desk#/inbox?chat=${chatId}`);
    await desk.click("Follow up");
    await desk.waitForText("only if they return to your website", desk.dialog);
    await desk.waitForText("English", desk.dialog);
    await desk.dialog.getByLabel("Message").fill("   ");
    await desk.dialog.getByRole("button", { name: "Send" }).click();
    await desk.dialog.locator("textarea:invalid").waitFor();
    await desk.dialog.getByLabel("Message").fill("The lamp is back");
    await inspect(desk.page, "quality-follow-up", "dialog");
    await desk.submit();

    await desk.click("Follow up");
    await desk.waitForText("This customer already has an open chat", desk.dialog);
    await desk.dialog.getByRole("link", { name: "All chats of this customer" }).click();
    await desk.rows.filter({ hasText: /The lamp is back.*Pending/ }).waitFor();
    await desk.showList("Mine");
    await desk.waitForText("The lamp is back", desk.rows);

    // The widget looks for news when its tab comes to the front.
    await visitor.frame.evaluate(() => dispatchEvent(new Event("visibilitychange")));
    await visitor.waitForText("The lamp is back");
    await visitor.say("I will take two");
    await desk.accept("I will take two");
    await desk.waitForText("The lamp is back", desk.page.getByRole("log"));
  });
});
