// Follows docs/start/your-team.md: from an empty cluster and one link to an answered chat.
import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { inspect, openPage } from "./harness/browser.js";
import { Desk, LATE_CALLS } from "./harness/office.js";
import { Visitor } from "./harness/shop.js";
import { test } from "./harness/test.js";
import { Trial } from "./harness/trial.js";
import { eventually } from "./harness/wait.js";

const TUTORIAL = readFileSync(new URL("../../docs/start/your-team.md", import.meta.url), "utf8");
const [, PEOPLE] = TUTORIAL.match(/```text\n(.*?)```/s);
const WELCOME = "Welcome to the Bike Shop!";

test.describe("an empty cluster", () => {
  const trial = new Trial("--empty");

  /** Puts the snippet on the trial's website, in a browser profile of its own. */
  async function visit(snippet) {
    const page = await openPage(trial.browser);
    await page.goto(trial.findAddress("website"));
    await page.getByLabel("Its snippet").fill(snippet);
    await page.getByRole("button", { name: "Put it on this page" }).click();
    return Visitor.openWidget(page);
  }

  test("leads its operator to a first chat, without a terminal", async () => {
    const page = await openPage(trial.browser, {
      viewport: { width: 1280, height: 800 },
      permissions: ["clipboard-read", "clipboard-write"],
      expectedErrors: LATE_CALLS,
    });
    const desk = new Desk(page);
    const { dialog } = desk;
    const fill = (label, text) => dialog.getByLabel(label, { exact: true }).fill(text);
    const openSection = (name) => page.locator(".settings-list").getByText(name).click();
    const readClipboard = () => page.evaluate(() => navigator.clipboard.readText());
    const greeting = page.getByRole("group", { name: "Greeting" }).getByRole("textbox");

    async function save() {
      await desk.click("Review and save");
      await desk.submit();
      await page.locator(".settings-bar").waitFor({ state: "detached" });
    }

    async function waitForSteps(count) {
      await openSection("First steps");
      await desk.waitForText(`${count} of 8 done`);
    }

    await page.goto(trial.findAddress("link"));
    await desk.click("Sign in as owner");
    await desk.waitForText("0 of 8 done");
    await desk.click("Enter the name");
    await fill("Name", "Bike Shop");
    await desk.click("Add", dialog);
    await desk.click("Save", dialog);
    await desk.waitForText("1 of 8 done");

    await desk.click("Go to Opening hours");
    await desk.click("Add a schedule");
    await fill("Name", "Office hours");
    await desk.submit();
    await openSection("Queues");
    await desk.click("Add a queue");
    await fill("Name", "Support");
    await desk.submit();
    await page
      .getByRole("combobox", { name: "Opening hours" })
      .selectOption("Whenever its people work");
    await save();
    await waitForSteps(3);
    await inspect(page, "first-steps");

    await desk.click("Add several people");
    await dialog.getByLabel("Names and email addresses").fill(PEOPLE);
    await desk.click("Save", dialog);
    await desk.click("Copy all", dialog);
    await eventually(async () => {
      assert.equal((await readClipboard()).match(/\/desk#link=/g)?.length, 5);
      const mailbox = await (await fetch(trial.findAddress("mailbox"))).text();
      for (const address of PEOPLE.match(/[\w.]+@[\w.]+/g)) assert.ok(mailbox.includes(address));
    });
    await desk.press("Escape");
    // The name has the focus, even if the window is so low that the form scrolls.
    const viewport = page.viewportSize();
    await page.setViewportSize({ ...viewport, height: 600 });
    await desk.click("Add yourself");
    await dialog.getByLabel("Name", { exact: true }).and(page.locator(":focus")).fill("Kim Berg");
    await desk.submit();
    await page.setViewportSize(viewport);
    await desk.waitForText("5 of 8 done");

    await desk.click("Go to Widget");
    await desk.click("Add a widget");
    await fill("Name", "Bike Shop");
    await fill("Your website", trial.findAddress("website"));
    await desk.submit();
    await greeting.fill(WELCOME);
    await save();
    await waitForSteps(6);

    await desk.click("Start work");
    await desk.waitForPresence("AVAILABLE");
    await desk.click("Copy");
    const snippet = await eventually(async () => {
      assert.match(await readClipboard(), /widget\.js/);
      return readClipboard();
    });
    const visitor = await visit(snippet);
    await visitor.say("Do you repair e-bikes?");
    await desk.accept("Do you repair e-bikes?");
    await desk.say("We do.");
    await visitor.waitForThread(["Do you repair e-bikes?", "We do."]);
    await desk.openAddress("settings?section=start");
    await desk.waitForText("8 of 8 done");

    await openSection("Widget");
    await greeting.fill("Spring sale!");
    await save();
    const newcomer = await visit(snippet);
    await newcomer.waitForText("Spring sale!");

    await openSection("History");
    const newest = page.getByRole("listitem").filter({ hasText: /Kim Berg.*Spring sale!/s });
    await desk.click("Undo", newest);
    await desk.submit();
    const creation = page.getByRole("listitem").filter({ hasText: /Widget.*New.*Sites/s });
    assert.doesNotMatch(await creation.innerText(), /invitation/);
    await newcomer.page.reload();
    await (await Visitor.openWidget(newcomer.page)).waitForText(WELCOME);

    assert.match(trial.run(["config", "show"]).stdout, /^regions:\n- id: main$/m);
  });
});
