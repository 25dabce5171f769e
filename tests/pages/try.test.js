import assert from "node:assert/strict";
import { spawn } from "node:child_process";
import { randomUUID } from "node:crypto";
import { once } from "node:events";
import { readdirSync } from "node:fs";
import { get } from "node:http";
import { NETWORK_ERRORS, inspect, openPage } from "./harness/browser.js";
import { BINARIES } from "./harness/cluster.js";
import { findLayoutFaults } from "./harness/layout.js";
import { Desk } from "./harness/office.js";
import { Visitor } from "./harness/shop.js";
import { GATE, expect, test } from "./harness/test.js";
import { Trial } from "./harness/trial.js";
import { eventually } from "./harness/wait.js";

/** A desk repeats the calls that are fenced while it resumes on another node. */
const FAILOVER_ERRORS = new RegExp(`${NETWORK_ERRORS.source}|status of 409`);
/** The city that is nearest to each office, and a language that only this office speaks. */
const OFFICES = {
  dublin: { name: "Dublin", city: "London", language: "German" },
  denver: { name: "Denver", city: "Vancouver", language: "Spanish" },
  singapore: { name: "Singapore", city: "Tokyo", language: "Japanese" },
};

async function followLink(page, name) {
  const opened = page.context().waitForEvent("page");
  await page.getByRole("link", { name }).click();
  return opened;
}

test.describe("make try", () => {
  test("reports no error after Ctrl-C", async () => {
    const words = ["--old-file=build", "try", `BIN=${BINARIES}`, "TRY=--one-node --no-example"];
    const make = spawn("make", words, { cwd: new URL("../..", import.meta.url), detached: true });
    const closed = once(make, "close");
    let printed = "";
    for (const output of [make.stdout, make.stderr]) output.on("data", (data) => (printed += data));

    try {
      await eventually(() => assert.match(printed, /Ctrl-C/));
    } finally {
      // A terminal signals the whole process group.
      process.kill(-make.pid, "SIGINT");
    }
    await closed;
    assert.doesNotMatch(printed, /\*\*\*/);
    assert.match(printed, /^http:\S+\/metrics$/m);
  });
});

test.describe.serial("meridian try", () => {
  // The tutorial reads no report, and the example week takes long to generate.
  const trial = new Trial("--no-example");

  test("follows the first tutorial in one browser", async () => {
    test.slow();
    const { office, nextOffice } = await (await trial.control()).json();
    const [own, next] = [OFFICES[office], OFFICES[nextOffice]];
    const page = await openPage(trial.browser, { expectedErrors: FAILOVER_ERRORS });
    const button = (name) => page.getByRole("button", { name, exact: true });
    await page.goto(trial.firstAddress);
    const desk = new Desk(await followLink(page, "Open your desk"));
    const website = await followLink(page, "Open the website");
    let visitor;

    await test.step("answer a chat", async () => {
      await inspect(website, "example-website");
      await desk.click("Start work");
      // Safari keeps no secure cookie at http://localhost, so the desk must work without it.
      await page.context().clearCookies({ name: "__Host-desk" });

      await website.getByRole("button", { name: "Add a lamp" }).click();
      await website.getByRole("button", { name: "No, thanks" }).click();
      const reloaded = website.waitForEvent("load");
      await website.getByRole("button", { name: "Be a new visitor" }).click();
      await reloaded;
      assert.doesNotMatch(await website.evaluate(() => document.cookie), /meridian-invited/);

      visitor = await Visitor.openWidget(website);
      const question = await website.locator("q").first().textContent();
      await visitor.say(question);
      await desk.accept(question);
      await desk.waitForText("Payments");
      await desk.say("Welcome");
      await visitor.waitForThread([question, "Welcome"]);
      await desk.page.getByRole("button", { name: "Attach a file" }).waitFor();
    });

    await test.step("ask from another city", async () => {
      async function ask(city, language, route) {
        await page.getByLabel("City").selectOption(city);
        await page.getByLabel("Language").selectOption({ label: language });
        await button("Ask").click();
        await expect(page.locator(".route")).toContainText(new RegExp(`From ${city} to ${route}`));
      }

      await ask(own.city, next.language, `.* in ${next.name}.*and speaks ${next.language}`);
      for (const { name, city } of [own, next])
        await ask(city, "English", `.* in ${name}.*time zone nearest to ${city}`);
      await page.getByText("Your parcel arrives tomorrow.").waitFor();
      await inspect(page, "try");
      await page.setViewportSize({ width: 390, height: 780 });
      assert.deepEqual(await page.evaluate(findLayoutFaults), []);
    });

    await test.step("lose a region", async () => {
      const row = page.locator(".nodes li", { hasText: own.name });
      await expect(row).toContainText("Your desk");
      await button(`Stop ${own.name}`).click();
      await expect(button(`Stop ${next.name}`)).toBeDisabled();
      await desk.say("Still here");
      await visitor.waitForText("Still here");

      await page.reload();
      await page.getByText("leads, and chats go on").waitFor();
      await button(`Start ${own.name}`).click();
      await expect(button(`Stop ${next.name}`)).toBeEnabled();
    });

    await test.step("hand over", async () => {
      await button("Bring the hand-over forward").click();
      await desk.click("Plan hand-over");
      await desk.click("Hand over 1 chat");
      await visitor.waitForText("has the whole conversation");
      await visitor.waitForText("will take it from here");
      await button("Restore your shift").click();
      await expect(page.getByText(/^\dh \d+m left/)).toBeVisible();
    });

    await test.step("look around", async () => {
      const supervisor = await followLink(page, "Supervisor");
      // Now opens on the supervisor's own office, while Ana's depends on the hour.
      await supervisor.getByRole("combobox", { name: "Office" }).selectOption("All offices");
      await supervisor.getByText("Ana Costa").first().waitFor();
      const wallboard = await followLink(page, "Wallboard");
      await wallboard.getByText("3 of 3").waitFor();
      // Ana and two colleagues of each open office are at work. The bot is not staff.
      await wallboard
        .getByText(/\d \/ [57]/)
        .first()
        .waitFor();
      assert.match(trial.run(["cluster", "status"]).stdout, /dublin[^]*denver[^]*singapore/);
    });
  });

  test("gives both questions that its website suggests a topic", async () => {
    const page = await openPage(trial.browser);
    await page.goto(trial.findAddress("website"));

    const [charge, lamp] = await page.locator("q").allTextContents();
    const match = (text) => trial.run(["topics", "test", text]).stdout;
    assert.match(match(charge), /^topic 'payments'; prefers skill 'payments'/);
    assert.match(match(lamp), /^topic 'repairs'/);
    assert.match(match("Hello"), /^no topic/);
  });

  test("lets only its own page stop a region, and only one", async () => {
    const stop = async (region, headers) =>
      (await trial.control({ action: "stop", region }, headers)).status;
    assert.equal(await stop("dublin", { origin: "https://a.example" }), 403);
    assert.equal(await stop("dublin", { authorization: "Bearer guess" }), 401);
    assert.equal((await trial.control(undefined, { authorization: "" })).status, 401);
    // After DNS rebinding, a request names the other website as its host.
    const rebound = get(trial.firstAddress, { family: 4, headers: { host: "a.example" } });
    assert.equal((await once(rebound, "response"))[0].resume().statusCode, 403);

    assert.equal(await stop("denver"), 200);
    assert.equal(await stop("dublin"), 409);
  });

  test("checks access, and leaves nothing behind", async () => {
    const board = new URL(
      "/livechat.v1.PageService/WatchWallboard",
      trial.findAddress("supervisor"),
    );
    assert.equal((await fetch(board)).status, 401);
    trial.program.kill("SIGINT");
    await trial.exited;
    assert.deepEqual(readdirSync(trial.directory), []);
    for (const address of [board, ...trial.endpoints.split(",")])
      await assert.rejects(fetch(address));
  });
});

test.describe("the other pages of meridian try", GATE, () => {
  const trial = new Trial();

  test("starts with a week of example chats, and says so", async () => {
    const page = await openPage(trial.browser, { viewport: { width: 1440, height: 1180 } });
    await page.goto(trial.findAddress("supervisor"));
    await page.getByRole("button", { name: "Reports" }).click();
    await page.getByText("Example data").waitFor();
    await page.getByRole("link", { name: /^Received [1-9]\d+/ }).waitFor();
    await page.getByText("too little history to compare").waitFor();
    await page.getByRole("rowheader", { name: "Billing", exact: true }).waitFor();
    await inspect(page, "reports-example");

    await page.getByLabel("Period").selectOption("Yesterday");
    await page.getByRole("link", { name: /^Received [1-9].* was [1-9]/ }).waitFor();
  });

  test("lets its operator give a person access", async () => {
    const page = await openPage(trial.browser);
    await page.goto(trial.findAddress("operator"));
    await page.getByRole("button", { name: "People" }).click();
    await page
      .getByRole("row", { name: /^Jonas/ })
      .getByText("Sign-in link")
      .click();
    await page.getByRole("button", { name: "Create link" }).click();
    await page.goto(await page.getByLabel("Sign-in link", { exact: true }).inputValue());
    await page.getByRole("button", { name: "Sign in as jonas" }).click();
    await page.getByText("Hello, Jonas Richter").waitFor();
  });

  test("shows the visitor's email, and takes replies", async () => {
    const start = { requestId: randomUUID(), queueId: "website", languages: ["en"] };
    const { chatId } = (await trial.call("VisitorService/StartChat", start)).chat;
    // Only a chat with a reply has a transcript.
    await trial.call("SupervisorService/SuperviseChat", {
      requestId: randomUUID(),
      supervisorId: "sam",
      chatId,
      mode: "SUPERVISION_MODE_BARGE",
    });
    await trial.call("ConversationService/SendMessages", {
      chatId,
      staff: { actor: "sam" },
      senderId: randomUUID(),
      firstSequence: 1,
      messages: [{ text: "Welcome" }],
    });
    const address = "kim@example.com";
    await trial.call("VisitorService/SetContactDetails", {
      requestId: "a",
      chatId,
      email: address,
    });

    const mailbox = await openPage(trial.browser);
    await mailbox.goto(trial.findAddress("mailbox"));
    await trial.call("FileService/EmailTranscript", { requestId: "b", chatId, address });
    const email = mailbox.locator("article", { hasText: "Your chat with" });
    await email.frameLocator("iframe").getByText("Welcome").waitFor();
    await email.getByLabel("Your reply").fill("Order 77");
    await email.getByRole("button", { name: "Reply" }).click();
    await email.getByText("Your reply is in the chat.").waitFor();
    await inspect(mailbox, "mailbox");

    const opened = mailbox.context().waitForEvent("page");
    await email.frameLocator("iframe").getByRole("link", { name: "Continue the chat" }).click();
    await (await opened).getByText("Order 77").waitFor();

    const foreign = await fetch(trial.findAddress("mailbox"), {
      headers: { origin: "https://a.example" },
    });
    assert.equal(foreign.status, 403);

    const { token } = trial;
    const receive = (key, input) => trial.run(["email", "receive", "--token", key], input).status;
    const unknown = "To: reply@acme.example\n\nHello";
    assert.equal(receive(token, `Auto-Submitted: auto-replied\n${unknown}`), 0);
    assert.equal(receive(token, "no email"), 0);
    assert.equal(receive(token, unknown), 0);
    assert.equal(receive(token, ""), 0);
    assert.equal(trial.run(["email", "receive", "--mistyped"], unknown).status, 75);
    assert.equal(receive(`${token}0`, unknown), 75);
  });

  test("shows the answer bot on a page of its own", async () => {
    const page = await openPage(trial.browser);
    await page.goto(trial.findAddress("bot"));
    const visitor = await Visitor.openWidget(page);
    await visitor.say("My parcel has not arrived");
    await visitor.click("Delivery times");
    await visitor.waitForText("Orders arrive within three working days.");
    await inspect(page, "example-bot");
  });
});
