import assert from "node:assert/strict";
import { generateKeyPairSync } from "node:crypto";
import { readFileSync } from "node:fs";
import { ALL_COOKIES, NO_COOKIES, inspect, openPage, useProfile } from "./harness/browser.js";
import { findNoonZone } from "./harness/clock.js";
import { bundleReact } from "./harness/guide.js";
import { Shop, Visitor, listCookieNames } from "./harness/shop.js";
import { GATE, expect, test } from "./harness/test.js";
import { SIGNING_WIDGET as widget, signVisitor } from "./harness/tokens.js";
import { eventually } from "./harness/wait.js";

test.describe("the widget on a website", () => {
  const shop = new Shop();

  test("stores nothing before the first message", async () => {
    await shop.openQueue();
    const page = await openPage(shop.browser);
    await page.goto(shop.website.publish());
    assert.equal(page.frames().length, 1);
    await inspect(page, "widget-button");
    const visitor = await Visitor.openWidget(page);
    await visitor.waitForText("How can we help?");
    assert.deepEqual(await page.context().storageState({ indexedDB: true }), {
      cookies: [],
      origins: [],
    });
    assert.deepEqual(await shop.listChats(), []);

    await visitor.say("Hello");
    await visitor.waitForThread(["Hello"]);
    const cookies = (await page.context().cookies()).map((cookie) => [
      cookie.name,
      cookie.httpOnly,
      cookie.partitionKey,
    ]);
    assert.deepEqual(cookies.sort(), [
      ["__Host-chat-shop", true, "https://shop.test"],
      ["meridian-chat-shop", false, undefined],
    ]);

    await visitor.click("Menu");
    await visitor.click("End the chat");
    await visitor.waitForText("Write again to start a new chat");
    await visitor.click("Menu");
    await visitor.click("Clear the chat from this browser");
    await eventually(() => assert.ok(visitor.frame.isDetached()));
    await (await Visitor.findWidget(page)).waitForText("How can we help?");
    assert.deepEqual(await listCookieNames(page), ["meridian-sign-out-shop"]);
  });

  for (const kind of ["normal", "private"]) {
    test(`takes chat, panel and draft to a subdomain in a ${kind} window`, GATE, async () => {
      const browser = kind === "normal" ? useProfile(shop.cluster, ALL_COOKIES) : shop.browser;
      const { visitor } = await shop.startChat({ browser, site: { host: "www.shop.test" } });
      const { page } = visitor;
      await visitor.field.fill("Half a sen");
      await page.goto(shop.website.publish({ host: "pay.shop.test" }));
      const followed = await Visitor.findWidget(page);
      await followed.waitForThread(["Hello"]);
      assert.equal(await followed.field.inputValue(), "Half a sen");
      assert.equal(await page.evaluate(() => document.activeElement.tagName), "BODY");
      const stored = followed.frame.evaluate(() => sessionStorage.length).catch(() => "blocked");
      assert.equal(await stored, kind === "normal" ? 1 : "blocked");
      // The cookie works, so the frame has deleted its copy of the token.
      const copies = followed.frame.evaluate(() => localStorage.length).catch(() => 0);
      assert.equal(await copies, 0);
    });
  }

  test("keeps a draft from before the first message", GATE, async () => {
    await shop.openQueue();
    const { page, field } = await shop.visit();
    await field.fill("Half a sen");
    await page.waitForFunction(() => document.cookie);
    await page.goto(shop.website.publish());
    assert.equal(await (await Visitor.findWidget(page)).field.inputValue(), "Half a sen");
  });

  test("counts unread messages on the button and in the tab's title", GATE, async () => {
    const { visitor, agent } = await shop.startChat();
    const { page, launcher } = visitor;
    await visitor.click("Minimise");
    await launcher.waitFor();
    await agent.say("Still there?");
    await launcher.getByText("1").waitFor();
    assert.equal(await page.title(), "(1) Shop");
    await inspect(page, "widget-unread");

    await (await Visitor.openWidget(page)).waitForThread(["Hello", "Still there?"]);
    await launcher.getByText("1").waitFor({ state: "detached" });
    assert.equal(await page.title(), "Shop");
  });

  test("counts a message that arrives while a busy website minimises the panel", async () => {
    // This listener precedes the loader's, which therefore never confirms the click.
    const prepare = (page) =>
      page.addInitScript(() =>
        addEventListener("message", (event) => {
          if (event.data.type === "close") event.stopImmediatePropagation();
        }),
      );
    const { visitor, agent } = await shop.startChat({ prepare });

    await visitor.click("Minimise");
    await agent.say("Still there?");
    await visitor.waitForThread(["Hello", "Still there?"]);
    await expect(visitor.page).toHaveTitle("(1) Shop");
  });

  test("shows a badge for an answer in a chat that closed in the meantime", GATE, async () => {
    const { visitor, agent } = await shop.startChat({ timezoneId: findNoonZone() });
    const context = visitor.page.context();
    await visitor.page.close();
    await agent.say("It is refunded");
    await agent.act({ endChat: { chatId: agent.chatId } });

    const page = await context.newPage();
    await page.goto(shop.website.publish({ host: "help.shop.test" }));
    await page.locator("meridian-chat button").getByText("1").waitFor();
    const marked = page.waitForResponse(/MarkRead/);
    const returned = await Visitor.openWidget(page);
    await returned.waitForThread(["Hello", "It is refunded"]);
    await returned.waitForText("Today");
    assert.ok((await marked).ok());
    await expect(page).toHaveTitle("Shop");
  });

  test("keeps one chat for the life of the page if all cookies are blocked", GATE, async () => {
    const [agent] = await shop.openQueue();
    const visitor = await shop.visit({ browser: useProfile(shop.cluster, NO_COOKIES) });
    for (const text of ["One", "Two", "Three"]) await visitor.say(text);
    await visitor.waitForText("Please keep this page open");
    await agent.accept();
    await agent.say("Four");
    await visitor.waitForThread(["One", "Two", "Three", "Four"]);
    assert.equal((await shop.listChats()).length, 1);

    await agent.act({ endChat: { chatId: agent.chatId } });
    await visitor.waitForText("The chat has ended");
    await visitor.say("Five");
    await visitor.waitForThread(["One", "Two", "Three", "Four", "Five"]);
    assert.deepEqual(await visitor.page.context().cookies(), []);
  });

  test("leaves a page unharmed that React hydrates as a whole", GATE, async () => {
    await shop.openQueue();
    const { origin } = shop.cluster;
    const page = await openPage(shop.browser);
    const body = `<main>Shop</main><script async="" src="${origin}/widget.js?widget=shop"></script>`;
    await page.goto(
      shop.website.serve(
        `<!doctype html><html><head><title>Shop</title></head><body>${body}</body></html>`,
      ),
    );
    await page.locator("meridian-chat button").waitFor();
    await page.evaluate(bundleReact());

    const isHydrated = await page.evaluate((src) => {
      const h = React.createElement;
      const served = document.querySelector("main");
      return new Promise((resolve) => {
        const ref = (main) => resolve(main === served);
        const body = h("body", null, h("main", { ref }, "Shop"), h("script", { async: true, src }));
        ReactDOM.hydrateRoot(
          document,
          h("html", null, h("head", null, h("title", null, "Shop")), body),
        );
      });
    }, `${origin}/widget.js?widget=shop`);
    assert.ok(isHydrated);
    await (await Visitor.openWidget(page)).waitForText("How can we help?");
  });

  test("reads its options from the script's address", GATE, async () => {
    await shop.openQueue();
    const site = { data: { widget: "" }, query: "?widget=shop&language=sv" };
    const visitor = await shop.visit({ site });
    await visitor.waitForText("Hur kan vi hjälpa till?");
    assert.match(await visitor.launcher.textContent(), /Chatta/);
  });

  test("says in the console why it shows no button", GATE, async () => {
    await shop.openQueue();
    const page = await openPage(shop.browser, { expectedErrors: /^Meridian chat: / });
    for (const [site, reason] of [
      [{ data: { widget: "" } }, /needs data-widget/],
      [{ data: { widget: "shpo" } }, /shpo/],
      [{ host: "other.test" }, /other\.test.*origins/],
    ]) {
      const [line] = await Promise.all([
        page.waitForEvent("console"),
        page.goto(shop.website.publish(site)),
      ]);
      assert.match(line.text(), reason);
      assert.equal(await page.locator("meridian-chat").count(), 0);
    }
  });

  test("says in the console that an optimiser has copied it to the website", async () => {
    const page = await openPage(shop.browser, { expectedErrors: /^Meridian chat: |\/launcher/ });
    const loader = readFileSync(
      new URL("../../node/helpdesk/pages/widget.js", import.meta.url),
      "utf8",
    );
    const copy = shop.website.serve(
      loader,
      { "content-type": "text/javascript" },
      "/min/widget.js",
    );
    for (const tag of [
      `<script async src="${copy}" data-widget="shop"></script>`,
      `<script src="${copy}"></script>`,
      `<script data-widget="shop">${loader}</script>`,
    ]) {
      await Promise.all([
        page.waitForEvent("console", (line) => /a copy; exclude widget\.js/.test(line.text())),
        page.goto(shop.website.serve(`<!doctype html><h1>Shop</h1>${tag}`)),
      ]);
      assert.equal(await page.locator("meridian-chat").count(), 0);
    }
  });

  test("starts one chat from two tabs", GATE, async () => {
    await shop.openQueue();
    const first = await shop.visit();
    const tab = await first.page.context().newPage();
    await tab.goto(first.page.url());
    const both = [first, await Visitor.openWidget(tab)];
    await Promise.all(both.map((visitor) => visitor.say("Hello")));
    await Promise.all(both.map((visitor) => visitor.waitForThread(["Hello", "Hello"])));
    assert.equal((await shop.listChats()).length, 1);
  });

  test("survives hostile styles and a swapped body", GATE, async () => {
    const head = `<style>
      * { font-size: 3px !important; transform: scale(0.5) !important; }
      html { transform: none !important; }
      html > *, iframe, button { visibility: hidden !important; }
      iframe, button, dialog, :not(:defined) { display: none !important; }
    </style>`;
    const { visitor } = await shop.startChat({ site: { head } });
    await visitor.page.evaluate(() => (document.body = document.createElement("body")));
    await visitor.page.addStyleTag({ content: "html > * { display: none !important }" });
    await visitor.say("Still here");
    await visitor.waitForThread(["Hello", "Still here"]);
    assert.equal((await visitor.page.locator("iframe").boundingBox()).width, 380);
  });

  test("returns with its draft if the site replaces the body", GATE, async () => {
    const { visitor } = await shop.startChat();
    await visitor.field.fill("Half a sen");
    await visitor.page.evaluate(() => (document.body = document.createElement("body")));
    const returned = await Visitor.findWidget(visitor.page);
    await returned.waitForThread(["Hello"]);
    assert.equal(await returned.field.inputValue(), "Half a sen");
  });

  test("works on an isolated page with a strict content security policy", GATE, async () => {
    const { origin } = shop.cluster;
    const headers = {
      "content-security-policy": `default-src 'none'; script-src ${origin}; frame-src ${origin}; require-trusted-types-for 'script'`,
      "cross-origin-embedder-policy": "require-corp",
      "cross-origin-opener-policy": "same-origin",
    };
    const { visitor } = await shop.startChat({ site: { headers } });
    assert.ok(await visitor.page.evaluate(() => crossOriginIsolated));
  });

  test("keeps its field on a phone's screen if the website is too wide", async () => {
    await shop.openQueue();
    const head = `<meta name="viewport" content="width=device-width, initial-scale=1">
      <style>main { width: 900px }</style>`;
    const viewport = { width: 390, height: 720 };
    const page = await shop.browse({ site: { head }, viewport, isMobile: true });
    const visitor = await Visitor.openWidget(page, (button) => button.dispatchEvent("click"));

    const readSize = () => ({ width: innerWidth, height: innerHeight });
    const { y, height } = await page.locator("iframe").boundingBox();
    assert.equal(y + height, viewport.height);

    await visitor.say("Hello");
    await eventually(async () =>
      assert.deepEqual(await visitor.frame.evaluate(readSize), viewport),
    );
  });

  test("cannot be framed by another website", async () => {
    await shop.openQueue({ widget: { origins: ["https://other.test"] } });
    const page = await openPage(shop.browser, { expectedErrors: /frame-ancestors/ });
    const [request] = await Promise.all([
      page.waitForEvent("requestfailed"),
      page.goto(shop.website.serve(`<iframe src="${shop.cluster.origin}/embed/shop"></iframe>`)),
    ]);
    assert.match(request.failure().errorText, /BLOCKED/);
  });

  test("rejects a forged or expired identity", GATE, async () => {
    await shop.openQueue({ widget });
    const otherKeys = generateKeyPairSync("ec", { namedCurve: "P-256" });
    for (const flaw of [{ key: otherKeys.privateKey }, { seconds: -3600 }]) {
      const site = { data: { visitor: signVisitor("ana", flaw) } };
      const visitor = await shop.visit({ site, expectedErrors: /status of 401/ });
      await visitor.waitForText("We cannot confirm who you are");
      await visitor.say("Hello");
      await expect(visitor.field).toHaveValue("Hello");
      if (flaw.key) await inspect(visitor.frame, "widget-refused");
    }
    assert.deepEqual(await shop.listChats(), []);
  });
});
