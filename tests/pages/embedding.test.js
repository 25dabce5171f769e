import assert from "node:assert/strict";
import { generateKeyPairSync } from "node:crypto";
import { describe, it } from "node:test";
import { inspect, openPage, recordDownloads } from "./harness/browser.js";
import { Shop, Visitor } from "./harness/shop.js";
import { SIGNING_WIDGET as widget, signVisitor } from "./harness/tokens.js";
import { eventually } from "./harness/wait.js";

describe("the widget on a website", () => {
  const shop = new Shop();

  it("keeps its size budget and stores nothing before the first message", async (test) => {
    await shop.openQueue();
    const page = await openPage(test, shop.browser);
    const checkLoader = recordDownloads(page, /widget\.js/);
    const checkWidget = recordDownloads(page);
    await page.goto(shop.website.publish());
    assert.equal(page.frames().length, 1);
    await inspect(page, "widget-button");
    const visitor = await Visitor.openWidget(page);
    await visitor.waitForText("How can we help?");
    await checkLoader(test, { kilobytes: 5, requests: 1 });
    await checkWidget(test, { kilobytes: 40, requests: 16 });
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
    assert.deepEqual(await page.context().cookies(), []);
  });

  it("follows the visitor to the next page and counts unread messages", async (test) => {
    const {
      visitor: { page, launcher },
      agent,
    } = await shop.startChat(test);
    await page.waitForFunction(() => document.cookie);
    await page.goto(shop.website.publish());
    await agent.say("Still there?");
    await launcher.getByText("1").waitFor();
    await inspect(page, "widget-unread");
    await (await Visitor.openWidget(page)).waitForThread(["Hello", "Still there?"]);
    await launcher.getByText("1").waitFor({ state: "detached" });
  });

  it("starts one chat from two tabs", async (test) => {
    await shop.openQueue();
    const first = await shop.visit(test);
    const tab = await first.page.context().newPage();
    await tab.goto(first.page.url());
    const both = [first, await Visitor.openWidget(tab)];
    await Promise.all(both.map((visitor) => visitor.say("Hello")));
    await Promise.all(both.map((visitor) => visitor.waitForThread(["Hello", "Hello"])));
    assert.equal((await shop.listChats()).length, 1);
  });

  it("survives hostile styles and a swapped body", async (test) => {
    const head = `<style>
      * { font-size: 3px !important; transform: scale(0.5) !important; }
      html { transform: none !important; }
      html > *, iframe, button { display: none !important; visibility: hidden !important; }
    </style>`;
    const { visitor } = await shop.startChat(test, { site: { head } });
    await visitor.page.evaluate(() => (document.body = document.createElement("body")));
    await visitor.say("Still here");
    await visitor.waitForThread(["Hello", "Still here"]);
    assert.equal((await visitor.page.locator("iframe").boundingBox()).width, 380);
  });

  it("works on an isolated page with a strict content security policy", async (test) => {
    const { origin } = shop.cluster;
    const headers = {
      "content-security-policy": `default-src 'none'; script-src ${origin}; frame-src ${origin}; require-trusted-types-for 'script'`,
      "cross-origin-embedder-policy": "require-corp",
      "cross-origin-opener-policy": "same-origin",
    };
    const { visitor } = await shop.startChat(test, { site: { headers } });
    assert.ok(await visitor.page.evaluate(() => crossOriginIsolated));
  });

  it("cannot be framed by another website", async (test) => {
    await shop.openQueue({ widget: { origins: ["https://other.test"] } });
    const page = await shop.browse(test, { expectedErrors: /frame-ancestors/ });
    const [request] = await Promise.all([
      page.waitForEvent("requestfailed"),
      page.getByRole("button").click(),
    ]);
    assert.match(request.failure().errorText, /BLOCKED/);
    assert.ok(await page.locator("iframe").isHidden());
  });

  it("rejects a forged or expired identity", async (test) => {
    await shop.openQueue({ widget });
    const otherKeys = generateKeyPairSync("ec", { namedCurve: "P-256" });
    for (const flaw of [{ key: otherKeys.privateKey }, { seconds: -3600 }]) {
      const site = { data: { visitor: signVisitor("ana", flaw) } };
      const visitor = await shop.visit(test, { site, expectedErrors: /status of 401/ });
      await visitor.waitForText("We cannot confirm who you are");
      await visitor.say("Hello");
      await eventually(async () => assert.equal(await visitor.field.inputValue(), "Hello"));
      if (flaw.key) await inspect(visitor.frame, "widget-refused");
    }
    assert.deepEqual(await shop.listChats(), []);
  });
});
