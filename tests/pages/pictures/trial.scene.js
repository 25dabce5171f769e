// Pictures `meridian try`, as readers of the tutorials see it.
import { describe, it } from "node:test";
import { openPage } from "../harness/browser.js";
import { findNoonZone } from "../harness/clock.js";
import { Desk } from "../harness/office.js";
import { Visitor } from "../harness/shop.js";
import { Trial } from "../harness/trial.js";
import { TIMEOUT_MS } from "../harness/wait.js";
import { LAPTOP, takePicture } from "./camera.js";

async function openDesk(test, trial, address, height = LAPTOP.viewport.height) {
  const viewport = { ...LAPTOP.viewport, height };
  const options = { ...LAPTOP, viewport, timezoneId: "Europe/Dublin" };
  const desk = new Desk(await openPage(test, trial.browser, options));
  await desk.page.goto(trial.findAddress(address));
  return desk;
}

describe("the example team", () => {
  const trial = new Trial();

  it("reports", async (test) => {
    const desk = await openDesk(test, trial, "supervisor", 980);
    await desk.goTo("Reports");
    await desk.page.locator(".headlines").waitFor();
    await desk.page.getByRole("rowheader", { name: "German" }).first().waitFor();
    await takePicture(desk.page, "reports");
  });

  it("people", async (test) => {
    const desk = await openDesk(test, trial, "operator", 600);
    await desk.goTo("People");
    await desk.page.getByRole("row", { name: "Yuki Mori" }).waitFor();
    await takePicture(desk.page, "people");
  });

  it("answer-bot", async (test) => {
    const viewport = { width: 1120, height: 700 };
    const page = await openPage(test, trial.browser, {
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

  it("staffing", async (test) => {
    const desk = await openDesk(test, trial, "supervisor", 800);
    await desk.goTo("Staffing");
    await desk.page.getByLabel("Share of chats").fill("82");
    await desk.click("Calculate");
    const proposal = desk.page.getByRole("button", { name: "Review changes" });
    await proposal.waitFor({ timeout: 4 * TIMEOUT_MS });
    await takePicture(desk.page, "staffing");
  });
});

describe("an empty cluster", () => {
  const trial = new Trial("--empty");

  it("first-steps", async (test) => {
    const desk = await openDesk(test, trial, "link");
    await desk.click("Sign in as owner");
    await desk.waitForText("0 of 8 done");
    await takePicture(desk.page, "first-steps");
  });
});
