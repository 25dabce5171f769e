// Plans run at the lowest priority, so a busy machine starves them. These are no quick tests.
import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { inspect, listViolations, openPage } from "./harness/browser.js";
import { findLayoutFaults } from "./harness/layout.js";
import { Desk } from "./harness/office.js";
import { GATE, test } from "./harness/test.js";
import { Trial } from "./harness/trial.js";
import { TIMEOUT_MS } from "./harness/wait.js";

const PLAN_WAIT = { timeout: 4 * TIMEOUT_MS };
const WIDE = { width: 1366, height: 768 };

async function openStaffing(trial) {
  const desk = new Desk(await openPage(trial.browser, { viewport: WIDE }));
  await desk.page.goto(trial.findAddress("supervisor"));
  await desk.goTo("Staffing");
  return desk;
}

function waitForProposal({ page }) {
  return page.getByRole("button", { name: "Review changes" }).waitFor(PLAN_WAIT);
}

/** Returns the text of the file that an action downloads. */
async function download({ page }, action) {
  const [file] = await Promise.all([page.waitForEvent("download"), action()]);
  return readFileSync(await file.path(), "utf8");
}

async function upload(desk, text) {
  const opened = desk.page.waitForEvent("filechooser");
  await desk.click("Upload a forecast");
  const file = { name: "sale.csv", mimeType: "text/csv", buffer: Buffer.from(text) };
  await (await opened).setFiles(file);
}

test.describe("plans of the example week", () => {
  const trial = new Trial("--one-node");

  test("predicts the week without one of its offices, and with twice the chats", GATE, () => {
    const plan = (...options) => trial.run(["plan", ...options]);

    const { stdout, stderr } = plan("--without", "region=dublin", "-o", "json");
    assert.match(stderr, /^first run: /);
    const { serviceLevel, mismatch } = JSON.parse(stdout);
    assert.equal(mismatch, undefined);
    assert.ok(serviceLevel.change < -10, stdout);

    const sale = JSON.parse(plan("--days", "2", "--busier", "100%", "-o", "json").stdout);
    assert.ok(sale.answeredInTime.change < -4, JSON.stringify(sale));
  });

  test("proposes shifts at the desk, replays a part of them, and saves it", async () => {
    const desk = await openStaffing(trial);
    const { page } = desk;
    const requests = [];
    page.on(
      "request",
      (sent) => sent.url().endsWith("/RunPlan") && requests.push(sent.postDataJSON()),
    );

    await page.getByLabel("Share of chats").fill("82");
    const wait = page.getByLabel("Longest wait, in seconds");
    assert.equal(await wait.getAttribute("placeholder"), "46");
    await wait.fill("30");
    await desk.click("Calculate");
    await desk.goTo("People");
    await desk.goTo("Staffing");
    await waitForProposal(desk);
    assert.deepEqual(
      requests.map(({ staffing }) => staffing.goal),
      [82],
    );
    await page.locator(".needs-grid .marked").first().waitFor();

    // The example week always keeps some short hours, but its proposal depends on today's date.
    const proposal = await page.locator(".proposal").innerText();
    assert.match(proposal, /still lacks .* \(these hours have about/);
    assert.equal(/goal needs nobody else/.test(proposal), /reach(es)? your goal/.test(proposal));
    await inspect(page, "staffing");
    for (const viewport of [{ width: 390, height: 844 }, WIDE]) {
      await page.setViewportSize(viewport);
      await page.locator(viewport === WIDE ? ".rail:not(.bottom)" : ".rail.bottom").waitFor();
      assert.deepEqual(await page.evaluate(findLayoutFaults), []);
    }

    // The link for pins offers the moved people, and nothing that could hide them.
    await desk.click("Keep somebody’s hours, and plan again");
    await desk.dialog.getByRole("checkbox").first().waitFor();
    assert.equal(await desk.dialog.getByLabel("Earliest start").count(), 0);
    await desk.press("Escape");

    // Only the first move stays.
    const ticks = page.locator(".proposal").getByRole("checkbox");
    for (const tick of await ticks.all()) await tick.uncheck();
    await ticks
      .and(page.getByRole("checkbox", { name: /^Move/ }))
      .first()
      .check();
    const stale = page.getByText("still include the unticked changes");
    await stale.waitFor();
    await stale.waitFor({ state: "detached", ...PLAN_WAIT });
    const [move, ...others] = requests.at(-1).staffing.chosen.changes;
    assert.deepEqual(others, []);
    const [{ agentId, name }] = move.people;
    const [schedule] = move.schedules;

    await desk.click("Export");
    const grid = await download(desk, () => desk.pick("as CSV"));
    assert.match(grid, /language,chats,needed,scheduled,proposed\r\n.*,en,[\d.]+,[\d.]+,/);
    await desk.click("Export");
    const file = await download(desk, () => desk.pick("meridian apply"));
    const { stdout, stderr } = trial.run(["apply", "--file=-", "--dry-run"], file);
    assert.match(stdout, new RegExp(`-> ${schedule.id}`), stderr);

    // Saving would undo this change of the person.
    const rename = (name) =>
      trial.run(["apply", "--file=-"], JSON.stringify({ agents: [{ id: agentId, name }] }));
    await desk.click("Review changes");
    await desk.waitForText("Shifts that move", desk.dialog);
    assert.deepEqual(await listViolations(page, "dialog"), []);
    assert.equal(rename("Somebody Else").status, 0);
    await desk.click("Save the shifts");
    await desk.waitForText("Nothing is saved", desk.dialog);
    await desk.press("Escape");

    assert.equal(rename(name).status, 0);
    await desk.click("Review changes");
    await desk.submit();
    await page.getByRole("link", { name: "Open People" }).click();
    await desk.waitForText(schedule.name, page.getByRole("row", { name }));

    // The next plan keeps this person's hours, and has another shrinkage.
    await desk.goTo("Staffing");
    await desk.click("Hours and options");
    await desk.dialog.getByRole("checkbox", { name }).check();
    await desk.dialog.getByLabel("Shrinkage").fill("25");
    await Promise.all([page.waitForRequest("**/RunPlan"), desk.submit()]);
    const { staffing, shrinkage } = requests.at(-1);
    assert.deepEqual([staffing.pinnedAgentIds, shrinkage], [[agentId], 25]);
  });
});

test.describe("plans without a history", () => {
  const trial = new Trial("--one-node", "--no-example");

  test("asks for a forecast, names its faulty line, and plans the example", GATE, async () => {
    const desk = await openStaffing(trial);
    const { page } = desk;
    await desk.click("Calculate");
    await page.getByText("Too few chats are recorded").waitFor(PLAN_WAIT);
    const example = await download(desk, () => desk.click("Download an example forecast"));

    await upload(desk, "day,hour,language,chats\nMon,09:00,en,12\nMon,10:00,German,3\n");
    await page.getByText("Line 3 of the file cannot be read").waitFor(PLAN_WAIT);
    await desk.waitForText("“German” is not the code of a language");

    await upload(desk, example);
    await page.getByRole("button", { name: "Export" }).waitFor(PLAN_WAIT);
    assert.deepEqual(await page.locator(".needs-grid tbody th").allTextContents(), [
      "English",
      "German",
    ]);
    await desk.waitForText("this assumes that a chat takes");
    await desk.waitForText("de (chats in German)");
    await desk.waitForText("this assumes that 15% of each shift is lost");

    await page.getByLabel("Number of chats").selectOption("50");
    await desk.waitForText("Your question has changed");
  });
});
