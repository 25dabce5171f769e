import assert from "node:assert/strict";
import { mkdirSync } from "node:fs";
import { join } from "node:path";
import puppeteer from "puppeteer-core";
import { PICTURES, findProgram } from "./harness/browser.js";
import { Office } from "./harness/office.js";
import { GATE, onTestEnd, test } from "./harness/test.js";
import { TIMEOUT_MS, eventually } from "./harness/wait.js";

/** Starts Firefox with an empty profile until the test ends. Every host name is the loopback. */
async function launchFirefox() {
  const browser = await puppeteer.launch({
    browser: "firefox",
    executablePath: findProgram("firefox-esr", "firefox"),
    acceptInsecureCerts: true,
    timeout: TIMEOUT_MS,
    extraPrefsFirefox: {
      "network.dns.forceResolve": "127.0.0.1",
      "network.proxy.type": 0,
      "intl.accept_languages": "en-GB, en",
      // Puppeteer turns off the cookie partitioning that every user of Firefox has.
      "network.cookie.cookieBehavior": 5,
    },
  });
  onTestEnd(() => browser.close());
  return browser;
}

/** Opens a window. An uncaught exception in it fails the test. */
async function openWindow(browser, url, viewport) {
  const context = await browser.createBrowserContext();
  const page = await context.newPage();
  const errors = [];
  page.on("pageerror", (error) => errors.push(error.message));
  onTestEnd(() => assert.deepEqual(errors, []));
  page.setDefaultTimeout(TIMEOUT_MS);

  await page.setViewport(viewport);
  await page.goto(url);
  return page;
}

/** Returns the widget's frame once it shows its field. */
function findWidget(page) {
  return eventually(async () => {
    const frame = page.frames().find((frame) => frame.url().includes("/embed/"));
    assert.ok(await frame.$eval("footer textarea", (field) => field.checkVisibility()));
    return frame;
  });
}

function waitForText(target, text) {
  return eventually(async () => {
    const shown = await target.evaluate(() => document.body.innerText);
    assert.ok(shown.includes(text), `"${text}" is not in: ${shown}`);
  });
}

async function say(page, frame, text) {
  await frame.waitForSelector("footer textarea, #composer");
  await frame.focus("footer textarea, #composer");
  await page.keyboard.type(text);
  await page.keyboard.press("Enter");
}

function savePicture(page, name) {
  if (!process.env.PAGES_PICTURES) return;

  mkdirSync(PICTURES, { recursive: true });
  return page.screenshot({ path: join(PICTURES, `${name}.png`) });
}

test.describe("Firefox", GATE, () => {
  const office = new Office({ size: 2, nodeUrls: true });

  test("carries a chat between widget and desk, across a silent node, a page load and a close", async () => {
    const [agentId] = await office.hire("firefox", ["Ana"]);
    const browser = await launchFirefox();
    const deskUrl = `${office.cluster.origin}/desk#key=${await office.createKey(agentId)}`;
    const desk = await openWindow(browser, deskUrl, { width: 1280, height: 720 });
    await desk.locator("body > main .primary").click();
    await desk.waitForSelector(".rail .PRESENCE_AVAILABLE");

    const address = office.website.publish({ origins: [office.cluster.origin] });
    const shop = await openWindow(browser, address, { width: 640, height: 680 });
    await shop.locator("meridian-chat >>> button").click();
    let widget = await findWidget(shop);
    await say(shop, widget, "Where is my parcel?");

    await desk.locator("article .primary").click();
    await say(desk, desk, "It arrives tomorrow.");
    await waitForText(widget, "It arrives tomorrow.");

    const [{ network }] = office.cluster.nodes;
    network.freeze();
    await say(desk, desk, "Before noon.");
    await waitForText(widget, "Before noon.");
    network.cut();
    network.restore();

    await shop.goto(office.website.publish());
    widget = await findWidget(shop);
    await waitForText(widget, "Where is my parcel?");
    await say(shop, widget, "Thank you");
    await waitForText(desk, "Thank you");
    await savePicture(desk, "firefox-desk");

    const [{ chatId }] = await office.listChats();
    await office.cluster.call("VisitorService/LeaveChat", { requestId: "leave", chatId });
    await say(shop, widget, "One more thing");
    await waitForText(desk, "One more thing");
    await waitForText(widget, "It arrives tomorrow.");
    await savePicture(shop, "firefox-widget");
  });
});
