import assert from "node:assert/strict";
import { Shop, Visitor, expectEmptyWidget, listCookieNames } from "./harness/shop.js";
import { GATE, test } from "./harness/test.js";
import { SIGNING_WIDGET as widget, signVisitor } from "./harness/tokens.js";
import { eventually } from "./harness/wait.js";

/** Replaces the body and runs its tag again, as Turbo does. Calls `reset` before the tag runs. */
function swapPage(page, { token, reset = false }) {
  return page.evaluate(
    async ([token, reset]) => {
      const tag = document.createElement("script");
      tag.src = document.querySelector("script[data-widget]").src;
      Object.assign(tag.dataset, { widget: "shop" }, token && { visitor: token });
      const ran = new Promise((resolve) => (tag.onload = resolve));
      document.body = document.createElement("body");
      document.body.append(tag);
      await Promise.all([reset && meridianChat.reset(), ran]);
    },
    [token, reset],
  );
}

test.describe("the visitor's identity", () => {
  const shop = new Shop();

  /** Returns a visitor with a message and a draft. */
  async function writeAs(token, options) {
    await shop.openQueue({ widget });
    const site = { data: token && { visitor: token } };
    const visitor = await shop.visit({ site, ...options });
    await visitor.say("Private words");
    await visitor.waitForThread(["Private words"]);
    await visitor.field.fill("A private draft");
    return visitor;
  }

  test("shows the next user of a single-page shop nothing after reset()", async () => {
    const { page } = await writeAs(signVisitor("alice-1"));
    await swapPage(page, { token: signVisitor("bob-1"), reset: true });
    assert.deepEqual(await listCookieNames(page), ["meridian-sign-out-shop"]);

    const bob = await expectEmptyWidget(page);
    const request = page.waitForRequest(/StartChat/);
    await bob.say("I am Bob");
    const claims = (await request).headers()["meridian-visitor"].split(".")[1];
    assert.equal(JSON.parse(Buffer.from(claims, "base64url")).sub, "bob-1");
    await bob.waitForThread(["I am Bob"]);
    assert.equal((await shop.listChats()).length, 2);
  });

  test("empties the widget if the page has another token, even without reset()", GATE, async () => {
    const { page, frame } = await writeAs(signVisitor("alice-2"));
    await page.evaluate((token) => meridianChat.identify(token), signVisitor("bob-2"));
    await eventually(() => assert.ok(frame.isDetached()));
    await expectEmptyWidget(page);
  });

  test("does not sign in again from a tag that outlives the sign-out", async () => {
    const token = signVisitor("alice-3");
    const { page } = await writeAs(token);
    await page.evaluate(() => meridianChat.reset());
    await expectEmptyWidget(page);

    await swapPage(page, {});
    await swapPage(page, { token });
    await expectEmptyWidget(page);
  });

  for (const [way, signIn] of Object.entries({
    "on the next page": (page, visitor) => page.goto(shop.website.publish({ data: { visitor } })),
    "by identify()": (page, token) => page.evaluate((token) => meridianChat.identify(token), token),
  })) {
    test(`continues the chat after a sign-in ${way}`, GATE, async () => {
      const { page } = await writeAs(undefined, { expectedErrors: /status of 40[13]/ });
      const token = signVisitor(way, { name: "Ana Lima" });
      await signIn(page, token);
      await eventually(async () =>
        assert.equal((await shop.listChats())[0].contactDetails?.name, "Ana Lima"),
      );

      const visitor = await Visitor.findWidget(page);
      await visitor.waitForThread(["Private words"]);
      await visitor.click("Send");
      await visitor.waitForThread(["Private words", "A private draft"]);
      assert.equal((await shop.listChats()).length, 1);

      const elsewhere = await shop.visit({ site: { data: { visitor: token } } });
      await elsewhere.waitForThread(["Private words", "A private draft"]);
    });
  }

  test("asks the website for a new token when one is rejected", GATE, async () => {
    await shop.openQueue({ widget });
    const head = `<script>tokens = []; fetchToken = async () => tokens.pop() ?? "${signVisitor("cleo")}"</script>`;
    const site = { head, data: { "visitor-function": "fetchToken" } };
    const visitor = await shop.visit({ site, expectedErrors: /status of 401/ });
    await visitor.say("Hello");
    await visitor.waitForThread(["Hello"]);

    const rejected = visitor.page.waitForResponse((response) => response.status() === 401);
    await visitor.page.evaluate(
      (expired) => {
        tokens.push(expired, expired);
        meridianChat.refresh();
      },
      signVisitor("cleo", { seconds: -3600 }),
    );
    await rejected;
    await visitor.say("Still me");
    await visitor.waitForThread(["Hello", "Still me"]);
  });

  test("asks only a few times if the website returns another token each time", GATE, async () => {
    await shop.openQueue({ widget });
    const tokens = Array.from({ length: 8 }, () => signVisitor("dan"));
    const head = `<script>tokens = ${JSON.stringify(tokens)}; fetchToken = () => tokens.pop()</script>`;
    const visitor = await shop.visit({
      site: { head, data: { "visitor-function": "fetchToken" } },
    });
    await visitor.say("Hello");
    await visitor.waitForThread(["Hello"]);
    assert.ok(await visitor.page.evaluate(() => tokens.length >= 4));
  });

  test("completes a sign-out on the next page if the site leaves at once", GATE, async () => {
    const { page } = await writeAs(undefined, { expectedErrors: /net::ERR_/ });
    shop.cluster.network.refuse();
    await page.evaluate(() => void meridianChat.reset());
    await page.goto("about:blank");
    shop.cluster.network.restore();
    await page.goto(shop.website.publish());
    await expectEmptyWidget(page);
    assert.deepEqual(await listCookieNames(page), ["meridian-sign-out-shop"]);
  });
});
