import assert from "node:assert/strict";
import { spawn } from "node:child_process";
import { once } from "node:events";
import { readdirSync } from "node:fs";
import { inspect, openPage } from "./harness/browser.js";
import { BINARIES } from "./harness/cluster.js";
import { Visitor } from "./harness/shop.js";
import { test } from "./harness/test.js";
import { Trial } from "./harness/trial.js";
import { eventually } from "./harness/wait.js";

test.describe("make try", () => {
  test("reports no error after Ctrl-C", async () => {
    const words = ["--old-file=build", "try", `BIN=${BINARIES}`, "TRY=--no-example"];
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
  });
});

test.describe.serial("meridian try", () => {
  const trial = new Trial();

  test("lets one browser be agent, supervisor, wallboard and visitor", async () => {
    const context = (await openPage(trial.browser)).context();
    const tabs = [];
    for (const name of ["desk", "supervisor", "wallboard", "website"]) {
      tabs.push(await context.newPage());
      await tabs.at(-1).goto(trial.findAddress(name));
    }
    const [desk, supervisor, wallboard, website] = tabs;
    await inspect(website, "example-website");
    await supervisor.getByRole("button", { name: "Filter by presence" }).click();
    await supervisor.getByRole("menuitemradio", { name: "Offline" }).click();
    await supervisor.getByText("Mei Tan").first().waitFor();
    await desk.getByRole("button", { name: "Start work" }).click();
    // Safari keeps no secure cookie at http://localhost, so the desk must work without it.
    await context.clearCookies({ name: "__Host-desk" });

    await website.getByRole("button", { name: "Add a lamp" }).click();
    await website.getByRole("button", { name: "No, thanks" }).click();
    const reloaded = website.waitForEvent("load");
    await website.getByRole("button", { name: "Be a new visitor" }).click();
    await reloaded;
    assert.doesNotMatch(await website.evaluate(() => document.cookie), /meridian-invited/);

    const visitor = await Visitor.openWidget(website);
    const question = await website.locator("q").first().textContent();
    await visitor.say(question);
    await desk.getByRole("button", { name: "Accept" }).click();
    await desk.getByText("Payments").first().waitFor();
    await desk.locator("textarea").fill("Welcome");
    await desk.keyboard.press("Enter");
    await visitor.waitForThread([question, "Welcome"]);
    await desk.getByRole("button", { name: "Attach a file" }).waitFor();
    await wallboard.getByText("100%").first().waitFor();
    assert.equal(await wallboard.getByText("1 / 2").count(), 0, "the bot is not staff");
  });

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
    const [{ chatId }] = (await trial.call("SupervisorService/ListChats", {})).chats;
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

  test("gives both questions that its website suggests a topic", async () => {
    const page = await openPage(trial.browser);
    await page.goto(trial.findAddress("website"));

    const [charge, lamp] = await page.locator("q").allTextContents();
    const match = (text) => trial.run(["topics", "test", text]).stdout;
    assert.match(match(charge), /^topic 'payments'; prefers skill 'payments'/);
    assert.match(match(lamp), /^topic 'repairs'/);
    assert.match(match("Hello"), /^no topic/);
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
    await assert.rejects(fetch(board));
  });
});
