// Records the README's story: a chat passes from Tokyo to Lisbon, and then outlives Lisbon's node.
import { readFileSync } from "node:fs";
import { NETWORK_ERRORS, openPage } from "../harness/browser.js";
import { Visitor } from "../harness/shop.js";
import { expect, test } from "../harness/test.js";
import { Acme, LISBON, TOKYO } from "./acme.js";
import { LAPTOP, capturePanel, encodeImage, savePicture } from "./camera.js";

const PROBLEM = "My new lamp keeps blinking.";
const SUMMARY = "The lamp is faulty. Replace it for free.";
/** The left part of each frame. The visitor's panel has the same height. */
const PANE = { width: 600, height: 540 };
/** A desk repeats the calls that are fenced while it resumes on another node. */
const FAILOVER_ERRORS = [NETWORK_ERRORS, /status of 409/];

const FONT = readFileSync(
  new URL("../../../node/helpdesk/bundle/vendor/inter-latin-wght-normal.woff2", import.meta.url),
);
const STYLE = `
  @font-face { font-family: Inter; font-weight: 100 900; src: url(data:font/woff2;base64,${FONT.toString("base64")}) }
  body { margin: 0; background: #f5f4f0; color: #18211f; font: 15px/20px Inter }
  section { display: grid; grid-template: 12px 44px 28px ${PANE.height}px / ${PANE.width}px 380px; column-gap: 16px; padding: 20px }
  nav, h1 { grid-column: span 2; margin: 0 }
  nav { display: flex; gap: 6px }
  nav > * { flex: 1; height: 4px; border-radius: 2px; background: #d6d3cb }
  nav > .seen { background: #0a6174 }
  h1 { font: 600 25px/36px Inter; white-space: nowrap }
  p { margin: 0; color: #5c6562; font-weight: 500 }
  div { display: grid; align-content: space-evenly; overflow: hidden; border-radius: 17px; outline: 1px solid #c9c6be; background: #0d1517 }
  img { width: 100% }`;

/** Saves the frames as docs/images/recording.png. Each has a caption above two real screens. */
async function saveRecording(browser, frames) {
  const drawPane = (pngs) =>
    `<div>${pngs.map((png) => `<img src="${encodeImage(png)}">`).join("")}</div>`;
  const sections = frames.map(({ caption, label, screen, panel }, index) => {
    const marks = frames.map((_, other) => `<i class="${other <= index ? "seen" : ""}"></i>`);
    return `<section><nav>${marks.join("")}</nav><h1>${caption}</h1>
      <p>${label}</p><p>Hana’s chat on the website</p>${drawPane(screen)}${drawPane([panel])}</section>`;
  });

  const page = await browser.newPage({
    ...LAPTOP,
    viewport: { width: PANE.width + 436, height: 1 },
  });
  await page.setContent(`<!doctype html><style>${STYLE}</style>${sections.join("")}`);
  await page.evaluate(() => document.fonts.ready);
  const seconds = frames.map((frame) => frame.seconds);
  savePicture("recording", await page.screenshot({ fullPage: true }), seconds);
  await page.close();
}

async function captureDesk({ page }) {
  await page.mouse.move(0, 0);
  await page.evaluate(() => document.activeElement?.blur());
  await expect(page.locator(".toast, .notices > :not(.shift-end)")).toHaveCount(0);
  return [await page.screenshot()];
}

/** Returns the wallboard's line about the nodes, which the frame enlarges, and its map. */
async function captureWallboard(page) {
  const { x, y, width, height } = await page.getByText("nodes up").boundingBox();
  const clip = { x: x + width / 2 - 170, y, width: 340, height };
  return [await page.screenshot({ clip }), await page.locator(".map").screenshot()];
}

test.describe("a hand-over and a lost region", () => {
  const acme = new Acme({ size: 3, day: "Mon", time: "17:47", zone: TOKYO });
  const { office } = acme;

  /** The desk is as narrow as on a tablet, so that it fits beside the visitor's panel. */
  async function startWork(name, timezoneId) {
    const desk = await acme.signIn(name, { timezoneId, expectedErrors: FAILOVER_ERRORS });
    await desk.startWork();
    await desk.page.setViewportSize(PANE);
    return desk;
  }

  async function openWallboard() {
    const page = await openPage(office.browser, {
      ...LAPTOP,
      deviceScaleFactor: 3,
      viewport: { width: 800, height: 1200 },
      colorScheme: "dark",
      timezoneId: LISBON,
      expectedErrors: NETWORK_ERRORS,
    });
    const key = await office.cluster.createKey("wall", "wallboard");
    await page.goto(`${office.cluster.origin}/wall#key=${key}`);
    return page;
  }

  test("recording", async () => {
    const { cluster } = office;
    // All browsers reach the cluster through its first node.
    const [lisbon] = cluster.nodes;
    const yui = await startWork("yui", TOKYO);
    const hana = await Visitor.openWidget(
      await acme.browse({
        customer: { sub: "4711", name: "Hana Whitlock" },
        viewport: { width: 640, height: PANE.height + 40 },
        timezoneId: "Asia/Seoul",
        expectedErrors: NETWORK_ERRORS,
      }),
    );

    const frames = [];
    async function addFrame(seconds, caption, label, screen) {
      frames.push({ seconds, caption, label, screen, panel: await capturePanel(hana) });
    }
    async function answer(desk, text) {
      await desk.say(text);
      await hana.waitForText(text);
      await expect(desk.page.locator(".message").last()).toContainText("read");
    }

    await hana.say(PROBLEM);
    await yui.accept(PROBLEM);
    await answer(yui, "Sorry! Which order was that?");
    const [atYui, atInes] = ["Yui’s desk in Tokyo", "Inês’s desk in Lisbon"];
    await addFrame(
      3,
      "A visitor asks for help, and Yui in Tokyo answers.",
      atYui,
      await captureDesk(yui),
    );

    await acme.moveClock("Mon", "17:51", TOKYO);
    const ines = await startWork("ines", LISBON);
    await yui.page.clock.setSystemTime(acme.clock.now());
    await hana.say("AC-2000");
    await yui.waitForText("AC-2000");
    await yui.click("Plan hand-over");
    await yui.page.getByLabel("summary · Hana").fill(SUMMARY);
    await addFrame(
      3.5,
      "Yui’s shift is ending, so she hands the chat to the next office.",
      atYui,
      await captureDesk(yui),
    );

    await yui.click("Hand over 1 chat");
    await ines.accept(SUMMARY);
    await answer(ines, "You get a new one. Same address?");
    await addFrame(
      4.5,
      "Inês in Lisbon takes over, and Hana has nothing to repeat.",
      atInes,
      await captureDesk(ines),
    );

    await cluster.moveLeader(lisbon);
    const wall = await openWallboard();
    await wall.getByText("3 of 3 · leader in Lisbon").waitFor();
    await hana.field.fill("Yes, the same");
    await addFrame(
      3,
      "Each of the three regions has a node with a copy of the chat.",
      "The wallboard",
      await captureWallboard(wall),
    );

    await cluster.kill(lisbon);
    await wall.getByText(/2 of 3 · leader in (Tokyo|Denver)/).waitFor();
    await hana.say("Yes, the same address. Thank you!");
    await expect(hana.frame.locator(".message").last()).toContainText(/Thank you.*seen/);
    await addFrame(
      4,
      "Now Lisbon’s node is killed, and another region takes the lead.",
      "The wallboard",
      await captureWallboard(wall),
    );

    await answer(ines, "Done. It ships today.");
    await addFrame(
      5,
      "The chat goes on through the other regions, and no message is lost.",
      atInes,
      await captureDesk(ines),
    );

    await saveRecording(office.browser, frames);
  });
});
