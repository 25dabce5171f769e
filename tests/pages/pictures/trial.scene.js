// Pictures `meridian try`, as readers of the tutorials see it.
import { openPage } from "../harness/browser.js";
import { findNoonZone } from "../harness/clock.js";
import { Desk } from "../harness/office.js";
import { Visitor } from "../harness/shop.js";
import { test } from "../harness/test.js";
import { Trial } from "../harness/trial.js";
import { TIMEOUT_MS } from "../harness/wait.js";
import { LAPTOP, takePicture } from "./camera.js";

async function openDesk(trial, address, height = LAPTOP.viewport.height) {
  const viewport = { ...LAPTOP.viewport, height };
  const options = { ...LAPTOP, viewport, timezoneId: "Europe/Dublin" };
  const desk = new Desk(await openPage(trial.browser, options));
  await desk.page.goto(trial.findAddress(address));
  return desk;
}

test.describe("three regions", () => {
  const trial = new Trial("--no-example");

  test("try", async () => {
    const desk = await openDesk(trial, "desk");
    await desk.click("Start work");
    const page = await openPage(trial.browser, {
      ...LAPTOP,
      viewport: { width: 1366, height: 860 },
    });
    await page.goto(trial.firstAddress);

    for (const city of ["Mexico City", "Tokyo", "Vancouver"]) {
      await page.getByLabel("City").selectOption(city);
      await page.getByRole("button", { name: "Ask" }).click();
      await page.locator(".city", { hasText: city }).waitFor();
    }
    await page.locator(".said.ours").waitFor();
    await takePicture(page, "try", { fullPage: true });
  });
});

test.describe("the example team", () => {
  const trial = new Trial("--one-node");

  test("reports", async () => {
    const desk = await openDesk(trial, "supervisor", 980);
    await desk.goTo("Reports");
    await desk.page.locator(".headlines").waitFor();
    await desk.page.getByRole("rowheader", { name: "German" }).first().waitFor();
    await takePicture(desk.page, "reports");
  });

  test("people", async () => {
    const desk = await openDesk(trial, "operator", 600);
    await desk.goTo("People");
    await desk.page.getByRole("row", { name: "Yuki Mori" }).waitFor();
    await takePicture(desk.page, "people");
  });

  test("answer-bot", async () => {
    const viewport = { width: 1120, height: 700 };
    const page = await openPage(trial.browser, {
      ...LAPTOP,
      viewport,
      timezoneId: findNoonZone(),
    });
    await page.goto(trial.findAddress("bot"));
    const visitor = await Visitor.openWidget(page);
    await visitor.say("My parcel has not arrived");
    await visitor.click("Delivery times");
    await visitor.waitForText("That helped");
    await takePicture(page, "answer-bot");
  });

  test("staffing", async () => {
    const desk = await openDesk(trial, "supervisor", 800);
    await desk.goTo("Staffing");
    await desk.page.getByLabel("Share of chats").fill("82");
    await desk.click("Calculate");
    const proposal = desk.page.getByRole("button", { name: "Review changes" });
    await proposal.waitFor({ timeout: 4 * TIMEOUT_MS });
    await takePicture(desk.page, "staffing");
  });
});

test.describe("an empty cluster", () => {
  const trial = new Trial("--empty");

  test("first-steps", async () => {
    const desk = await openDesk(trial, "link");
    await desk.click("Sign in as owner");
    await desk.waitForText("0 of 8 done");
    await takePicture(desk.page, "first-steps");
  });
});
