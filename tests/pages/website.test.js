// Tests the widget among a website's navigation and dialogs. guide.test.js has the calls and events.
import assert from "node:assert/strict";
import puppeteer from "puppeteer-core";
import { openPage } from "./harness/browser.js";
import { publishExample } from "./harness/guide.js";
import { Shop, Visitor } from "./harness/shop.js";
import { GATE, onTestEnd, test } from "./harness/test.js";
import { TIMEOUT_MS, eventually } from "./harness/wait.js";

/** A dialog as libraries build it: a backdrop above the widget, and a script that keeps the focus. */
const LIBRARY_DIALOG = `
  <div id="modal" role="dialog" aria-modal="true" tabindex="-1"
    style="position: fixed; inset: 0; z-index: 1055; background: #0008">
    <button id="ask" onclick="meridianChat.open()">Chat with us</button>
  </div>
  <script>addEventListener("focusin", ({ target }) => modal.contains(target) || ask.focus())</script>`;

test.describe("the widget while the website goes on", GATE, () => {
  const shop = new Shop();

  test("shows a badge on a page that returns from the back/forward cache", async ({
    launchOptions,
  }) => {
    const [agent] = await shop.openQueue();
    // Playwright turns this cache off, and cannot follow a page into it.
    const { executablePath, args } = launchOptions;
    const browser = await puppeteer.launch({
      executablePath,
      args: ["--no-sandbox", ...args],
      pipe: true,
      timeout: TIMEOUT_MS,
    });
    onTestEnd(() => browser.close());
    const [page] = await browser.pages();
    page.setDefaultTimeout(TIMEOUT_MS);
    await page.goto(shop.website.publish());
    await page.waitForSelector("meridian-chat >>> button");
    await page.evaluate(() => (window.isCached = true));

    await page.goto(shop.website.publish());
    await page.locator("meridian-chat >>> button").click();
    await page.waitForSelector("meridian-chat[open]");
    const frame = await page.waitForFrame((frame) => frame.url().includes("/embed/"));
    await frame.locator("footer textarea").fill("Hello");
    await page.keyboard.press("Enter");
    await agent.accept();
    await frame.waitForFunction(() => document.body.innerText.includes("Bruno joined"));
    await page.keyboard.press("Escape");
    await page.waitForSelector("meridian-chat:not([open])");

    await page.evaluate(() => history.back());
    await eventually(async () => assert.ok(await page.evaluate(() => window.isCached)));
    await agent.say("Still there?");
    await eventually(async () => assert.equal(await page.title(), "(1) Shop"));
  });

  test("tells the agent the page of the newest message", async () => {
    const { visitor, agent } = await shop.startChat();
    const first = visitor.page.url();
    await visitor.page.evaluate(() => history.pushState(null, "", "/lamps/7?secret=1#top"));
    await visitor.say("Is this one in stock?");
    await visitor.waitForThread(["Hello", "Is this one in stock?"]);

    const { chat } = await shop.cluster.call("SupervisorService/GetChat", { chatId: agent.chatId });
    assert.deepEqual([chat.pageUrl, chat.latestPageUrl], [first, `${shop.website.origin}/lamps/7`]);
  });

  test("is usable above a library's dialog, and frees the page when that closes", async () => {
    await shop.openQueue();
    const page = await openPage(shop.browser);
    await page.goto(publishExample(shop, LIBRARY_DIALOG));
    await page.click("#ask");
    const visitor = await Visitor.findWidget(page);
    await visitor.field.click();
    await page.keyboard.type("Hello\n");
    await visitor.waitForThread(["Hello"]);

    await page.mouse.click(300, 300);
    await page.waitForSelector("#ask:focus");
    await page.click("#ask");
    await visitor.field.click();
    await page.evaluate(() => (modal.hidden = true));
    await page.click("h1");
    assert.ok(await visitor.field.isVisible());
  });

  test("hides its button by an attribute", async () => {
    await shop.openQueue();
    const page = await shop.browse({ site: { data: { button: "hidden" } } });
    const launcher = page.locator("meridian-chat button");
    await launcher.waitFor({ state: "attached" });
    assert.ok(await launcher.isHidden());

    await page.evaluate(() => meridianChat.showButton());
    assert.ok(await launcher.isVisible());
  });

  test("breaks the line with Enter on a phone", async () => {
    await shop.openQueue();
    const viewport = { width: 390, height: 720 };
    const visitor = await shop.visit({ viewport, isMobile: true, hasTouch: true });
    await visitor.field.pressSequentially("Main St 1\nOslo");
    await visitor.click("Send");
    await visitor.waitForThread(["Main St 1\nOslo"]);
  });

  test("serves its type definitions", async () => {
    const page = await openPage(shop.browser);
    const response = await page.goto(`${shop.cluster.origin}/meridian-chat.d.ts`);
    assert.match(await response.text(), /declare var meridianChat/);
  });
});
