import assert from "node:assert/strict";
import { spawn, spawnSync } from "node:child_process";
import { once } from "node:events";
import { mkdtempSync, readdirSync, rmdirSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { after, before, describe, it } from "node:test";
import { inspect, launchBrowser, openPage } from "./harness/browser.js";
import { BINARIES } from "./harness/cluster.js";
import { Visitor } from "./harness/shop.js";
import { eventually } from "./harness/wait.js";

describe("meridian try", () => {
  const TMPDIR = mkdtempSync(join(tmpdir(), "meridian-pages-"));
  let [printed, program, exited, browser] = [""];
  const findAddress = (name) => printed.match(new RegExp(`^${name} +(http.*)`, "m"))[1];

  before(async () => {
    program = spawn(join(BINARIES, "meridian"), ["try"], { env: { ...process.env, TMPDIR } });
    exited = once(program, "exit");
    for (const output of [program.stdout, program.stderr])
      output.on("data", (data) => (printed += data));
    browser = await launchBrowser();
    await eventually(() => assert.match(printed, /Ctrl-C/));
  });
  after(async () => {
    program.kill();
    await Promise.all([exited, browser?.close()]);
    rmdirSync(TMPDIR);
  });

  it("lets one browser be agent, supervisor, wallboard and visitor", async (test) => {
    const context = (await openPage(test, browser)).context();
    const tabs = [];
    for (const name of ["desk", "supervisor", "wallboard", "website"]) {
      tabs.push(await context.newPage());
      await tabs.at(-1).goto(findAddress(name));
    }
    const [desk, supervisor, wallboard, website] = tabs;
    await inspect(website, "example-website");
    await supervisor.getByText("Mei Tan").first().waitFor();
    await desk.getByRole("button", { name: "Start work" }).click();

    await website.getByRole("button", { name: "Add a lamp" }).click();
    await website.getByRole("button", { name: "No, thanks" }).click();
    const reloaded = website.waitForEvent("load");
    await website.getByRole("button", { name: "Be a new visitor" }).click();
    await reloaded;
    assert.doesNotMatch(await website.evaluate(() => document.cookie), /meridian-invited/);

    const visitor = await Visitor.openWidget(website);
    await visitor.say("Hello");
    await desk.getByRole("button", { name: "Accept" }).click();
    await desk.locator("textarea").fill("Welcome");
    await desk.keyboard.press("Enter");
    await visitor.waitForThread(["Hello", "Welcome"]);
    await desk.getByRole("button", { name: "Attach a file" }).waitFor();
    await wallboard.getByText("100%").first().waitFor();
  });

  it("starts with a week of example chats, and says so", async (test) => {
    const page = await openPage(test, browser, { viewport: { width: 1440, height: 1180 } });
    await page.goto(findAddress("supervisor"));
    await page.getByRole("button", { name: "Reports" }).click();
    await page.getByText("Example data").waitFor();
    await page.getByRole("link", { name: /^Received [1-9]\d+/ }).waitFor();
    await page.getByText("too little history to compare").waitFor();
    await inspect(page, "reports-example");

    await page.getByLabel("Period").selectOption("Yesterday");
    await page.getByRole("link", { name: /^Received [1-9].* was [1-9]/ }).waitFor();
  });

  it("plans the example week without one of its offices", () => {
    const [, endpoint, token] = printed.match(/MERIDIAN_ENDPOINTS=(\S+) MERIDIAN_TOKEN=(\S+)/);
    const env = { ...process.env, MERIDIAN_ENDPOINTS: endpoint, MERIDIAN_TOKEN: token };
    const plan = (...options) =>
      spawnSync(join(BINARIES, "meridian"), ["plan", ...options], { env, encoding: "utf8" });

    const { stdout, stderr } = plan("--without", "region=dublin", "-o", "json");
    assert.match(stderr, /^first run: /);
    const { serviceLevel, mismatch } = JSON.parse(stdout);
    assert.equal(mismatch, undefined);
    assert.ok(serviceLevel.change < -10, stdout);
    assert.match(plan("--days", "1").stderr, /a plan needs 200 chats/);
  });

  it("shows the visitor's email, and takes replies", async (test) => {
    const [, endpoint, token] = printed.match(/MERIDIAN_ENDPOINTS=(\S+) MERIDIAN_TOKEN=(\S+)/);
    const call = async (method, request) => {
      const response = await fetch(`${endpoint}/livechat.v1.${method}`, {
        method: "POST",
        headers: { authorization: `Bearer ${token}`, "content-type": "application/json" },
        body: JSON.stringify(request),
      });
      assert.equal(response.status, 200, await response.clone().text());
      return response.json();
    };
    const [{ chatId }] = (await call("SupervisorService/ListChats", {})).chats;
    const address = "kim@example.com";
    await call("VisitorService/SetContactDetails", { requestId: "a", chatId, email: address });

    const mailbox = await openPage(test, browser);
    await mailbox.goto(findAddress("mailbox"));
    await call("FileService/EmailTranscript", { requestId: "b", chatId, address });
    const email = mailbox.locator("article", { hasText: "Your chat with" });
    await email.frameLocator("iframe").getByText("Welcome").waitFor();
    await email.getByLabel("Your reply").fill("Order 77");
    await email.getByRole("button", { name: "Reply" }).click();
    await email.getByText("Your reply is in the chat.").waitFor();
    await inspect(mailbox, "mailbox");

    const opened = mailbox.context().waitForEvent("page");
    await email.frameLocator("iframe").getByRole("link", { name: "Continue the chat" }).click();
    await (await opened).getByText("Order 77").waitFor();

    const foreign = await fetch(findAddress("mailbox"), {
      headers: { origin: "https://a.example" },
    });
    assert.equal(foreign.status, 403);

    const receive = (key, input) => {
      const command = ["email", "receive", "--endpoint", endpoint, "--token", key];
      return spawnSync(join(BINARIES, "meridian"), command, { input }).status;
    };
    const unknown = "To: reply@acme.example\n\nHello";
    assert.equal(receive(token, `Auto-Submitted: auto-replied\n${unknown}`), 0);
    assert.equal(receive(token, "no email"), 65);
    assert.equal(receive(token, unknown), 67);
    assert.equal(receive(`${token}0`, unknown), 75);
  });

  it("shows the answer bot on a page of its own", async (test) => {
    const page = await openPage(test, browser);
    await page.goto(findAddress("bot"));
    const visitor = await Visitor.openWidget(page);
    await visitor.say("My parcel has not arrived");
    await visitor.click("Delivery times");
    await visitor.waitForText("Orders arrive within three working days.");
    await inspect(page, "example-bot");
  });

  it("checks access, and leaves nothing behind", async () => {
    const board = new URL("/livechat.v1.PageService/WatchWallboard", findAddress("supervisor"));
    assert.equal((await fetch(board)).status, 401);
    program.kill("SIGINT");
    await exited;
    assert.deepEqual(readdirSync(TMPDIR), []);
    await assert.rejects(fetch(board));
  });
});
