// From an empty cluster to three offices. The command line and the API only check the results.
import assert from "node:assert/strict";
import { inspect, openPage, savePictures } from "./harness/browser.js";
import { Desk, LATE_CALLS } from "./harness/office.js";
import { Visitor } from "./harness/shop.js";
import { GATE, expect, test } from "./harness/test.js";
import { Trial } from "./harness/trial.js";

const HOUR_MS = 3_600_000;
const ZONES = { Lisbon: "Europe/Lisbon", Tokyo: "Asia/Tokyo", Denver: "America/Denver" };

/** Returns an office's date and time some hours from now. */
function readClock(office, hours) {
  const time = new Date(Date.now() + hours * HOUR_MS);
  return time.toLocaleString("sv", { timeZone: ZONES[office] }).slice(0, 16).split(" ");
}

test.describe("an empty cluster", GATE, () => {
  const trial = new Trial("--empty");
  const read = async () => (await trial.call("AdminService/GetConfiguration", {})).configuration;

  async function openDesk(link, office) {
    const page = await openPage(trial.browser, {
      viewport: { width: 1280, height: 800 },
      timezoneId: ZONES[office],
      permissions: ["clipboard-read", "clipboard-write"],
      expectedErrors: LATE_CALLS,
    });
    const desk = new Desk(page);
    await page.goto(link);
    await desk.click(/^Sign in as/);
    return desk;
  }

  test("grows to three offices without a terminal, and a new one serves a visitor", async () => {
    const desk = await openDesk(trial.findAddress("link"), "Lisbon");
    const { page, dialog } = desk;
    const strip = page.locator(".day-strip");
    const notices = page.locator(".office-notices > li");
    const findRow = (name) => page.getByRole("group", { name, exact: true });
    const openSection = (name) => page.locator(".settings-list").getByText(name).click();

    async function add(button, Name, fields) {
      await desk.click(button);
      for (const [label, text] of Object.entries({ Name, ...fields }))
        await dialog.getByLabel(label, { exact: true }).fill(text);
      await desk.submit();
    }

    async function save(action = /^Save/) {
      await desk.click("Review and save");
      await desk.click(action, dialog);
      await page.locator(".settings-bar").waitFor({ state: "detached" });
    }

    async function copy(button) {
      const paste = () => page.evaluate(() => navigator.clipboard.readText());
      await page.evaluate(() => navigator.clipboard.writeText("old"));
      await desk.click(button);
      await expect.poll(paste).not.toBe("old");
      return paste();
    }

    async function show(office) {
      await strip.getByRole("link", { name: office }).click();
      await expect(findRow("Name").getByRole("textbox")).toHaveValue(office);
    }

    async function invite(office, name, languages) {
      await show(office);
      await desk.click("Invite people", findRow("Who works here"));
      await dialog.getByLabel("Names and email addresses").fill(name);
      await expect(dialog.getByText(`They speak: ${languages}`)).toBeInViewport();
      await savePictures(page, `invite-${office}`);
      await desk.click("Save", dialog);
      const link = await copy(`Copy the link for ${name}`);
      await desk.press("Escape");
      return link;
    }

    /** Lets an office work for eight hours of every day, beginning some hours from now. */
    async function moveHours(office, hours) {
      await show(office);
      const week = findRow("Weekly hours");
      for (const day of ["Sat", "Sun"]) await week.getByLabel(day).check();
      await week.getByLabel("From").fill(readClock(office, hours)[1]);
      await week.getByLabel("Until").fill(readClock(office, hours + 8)[1]);
    }

    const snippet = await test.step("the first steps make one office", async () => {
      await desk.click("Go to Opening hours");
      await add("Add a schedule", "Office hours");
      await openSection("Queues");
      await add("Add a queue", "Support");
      await openSection("Widget");
      await add("Add a widget", "Bike Shop", { "Your website": trial.findAddress("website") });
      await save();
      await openSection("First steps");
      await add("Add yourself", "Kim Berg");
      return copy("Copy");
    });

    const link = await test.step("she adds two, and invites a person to each", async () => {
      await openSection("Offices");
      await add("Add an office", "Tokyo");
      await add("Add an office", "Denver");
      await strip.locator("input").fill("2027-01-05");
      await expect(strip).toContainText(
        /No office works: 08:00\D+09:00Offices overlap: 16:00\D+17:00/,
      );

      await desk.click("Use their office’s hours", notices.filter({ hasText: "Kim Berg" }));
      await desk.submit();
      // The queue gives up Lisbon's hours, which is no reason for "Save anyway".
      await save("Save");
      await expect(notices).toHaveText([/Nobody works in Denver/, /Nobody works in Tokyo/]);
      await inspect(page, "settings-offices");

      await invite("Denver", "Dana Cole", "English");
      return invite("Tokyo", "Yui Sato", "Japanese, English");
    });

    await expect(notices).toHaveCount(0);
    await expect(strip.locator(".spoken").first()).toHaveText(/^Japanese.1 · English.1$/);
    await savePictures(page, "offices-languages");
    const { agents, queues } = await read();
    assert.deepEqual(
      agents.map(({ region, schedule }) => `${region} ${schedule}`),
      ["denver denver", "main office-hours", "tokyo tokyo"],
    );
    assert.equal(queues[0].schedule, undefined);
    assert.doesNotMatch(trial.run(["doctor"]).stdout, /tokyo|denver/);

    const website = await openPage(trial.browser, { timezoneId: ZONES.Tokyo });
    await test.step("in a gap, the widget names the hour at which Tokyo opens", async () => {
      await moveHours("Lisbon", 8);
      await moveHours("Denver", 14);
      await moveHours("Tokyo", 3);
      const opening = await findRow("Weekly hours").getByLabel("From").inputValue();
      await save();

      await website.goto(trial.findAddress("website"));
      await website.getByLabel("Its snippet").fill(snippet);
      await website.getByRole("button", { name: "Put it on this page" }).click();
      const { frame } = await Visitor.openWidget(website);
      await expect(frame.locator(".statement h2")).toContainText(opening);
    });

    await test.step("the desk and doctor warn of last year's holidays", async () => {
      await moveHours("Tokyo", -2);
      await desk.click("Add a holiday");
      await findRow("Holidays")
        .getByLabel("Date")
        .fill(readClock("Tokyo", -330 * 24)[0]);
      await expect(notices).toHaveText([/Tokyo.*The holidays end with/]);
      await save();

      assert.match(trial.run(["doctor"]).stdout, /schedule tokyo +its holidays end/);
    });

    await test.step("Tokyo serves a visitor while Lisbon sleeps", async () => {
      const yui = await openDesk(link, "Tokyo");
      await yui.click("Start work");
      await yui.waitForPresence("AVAILABLE");
      await website.reload();
      const visitor = await Visitor.openWidget(website);
      await visitor.say("Do you repair e-bikes?");
      await yui.accept("Do you repair e-bikes?");
      await yui.say("We do.");
      await visitor.waitForThread(["Do you repair e-bikes?", "We do."]);
    });
  });
});
