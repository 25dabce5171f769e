// A shop's sign-out empties the widget on all pages of the browser, however they name the visitor.
/* global meridianChat */
import assert from "node:assert/strict";
import { ALL_COOKIES, savePictures, useProfile } from "./harness/browser.js";
import { describeLaunch } from "./harness/chromium.js";
import { Shop, Visitor, expectEmptyWidget } from "./harness/shop.js";
import { GATE, onTestEnd, test } from "./harness/test.js";
import { SIGNING_WIDGET as widget, signVisitor } from "./harness/tokens.js";
import { eventually } from "./harness/wait.js";

const onLoad = (code) => `<script>addEventListener("load", () => ${code})</script>`;

/** The options of a page that names a visitor by a token, for each way to do so. */
const WAYS = {
  "the tag": (visitor) => ({ data: { visitor } }),
  "identify()": (token) => ({ head: onLoad(`meridianChat.identify("${token}")`) }),
  "a function": (token) => ({
    head: `<script>readToken = async () => "${token}"</script>`,
    data: { "visitor-function": "readToken" },
  }),
  "the cookie": () => ({}),
};

/** Returns the widget's text and draft. Playwright loses the frames of a page that was frozen. */
async function readWidgetText(page) {
  const session = await page.context().newCDPSession(page);
  const { frameTree } = await session.send("Page.getFrameTree");
  const frameId = frameTree.childFrames[0].frame.id;
  const world = await session.send("Page.createIsolatedWorld", { frameId });
  const { result } = await session.send("Runtime.evaluate", {
    contextId: world.executionContextId,
    expression: "document.body.innerText + document.querySelector('textarea').value",
  });
  return result.value;
}

test.describe("a sign-out", () => {
  const shop = new Shop();
  const expectedErrors = /status of 40[13]/;
  let people = 0;
  const createPerson = () => `person-${++people}`;

  /** Returns a visitor with a message and a draft. */
  async function writeOn(site, options) {
    await shop.openQueue({ widget });
    const visitor = await shop.visit({ site, expectedErrors, ...options });
    await visitor.say("Private words");
    await visitor.waitForThread(["Private words"]);
    await visitor.field.fill("A private draft");
    return visitor;
  }

  async function openTab(page, site) {
    const tab = await page.context().newPage();
    await tab.goto(shop.website.publish(site));
    return tab;
  }

  /** Loads a page without a token, which calls `reset`. */
  async function signOut(page, host) {
    await page.goto(shop.website.publish({ host }));
    await page.evaluate(() => meridianChat.reset());
  }

  /** Checks that the next customer's message starts a chat of their own, which has no name. */
  async function expectNewCustomer(page) {
    const next = await expectEmptyWidget(page);
    const request = page.waitForRequest(/StartChat/);
    await next.say("I am next");
    assert.equal((await request).headers()["meridian-visitor"], undefined);
    await next.waitForThread(["I am next"]);
  }

  for (const [way, name] of Object.entries(WAYS)) {
    test(`empties the other tabs of a visitor named by ${way}`, async () => {
      const person = createPerson();
      // Each page has a token of its own, and the second never opens the chat before the sign-out.
      const { page, frame } = await writeOn(name(signVisitor(person)));
      const unopened = await openTab(page, { ...name(signVisitor(person)), host: "www.shop.test" });
      await savePictures(page, "sign-out-before");
      await signOut(await page.context().newPage(), "account.shop.test");

      await eventually(() => assert.ok(frame.isDetached()));
      await expectEmptyWidget(unopened);
      await expectEmptyWidget(page);
      await savePictures(page, "sign-out-after");
      await expectNewCustomer(page);
    });

    test(`empties a page from the HTTP cache that names a visitor by ${way}`, async () => {
      const { page } = await writeOn(name(signVisitor(createPerson())));
      await signOut(page);

      await page.goBack();
      const entry = await page.evaluate(() => performance.getEntriesByType("navigation")[0]);
      assert.deepEqual([entry.type, entry.transferSize], ["back_forward", 0]);
      await expectNewCustomer(page);
    });

    test(`empties a frozen page that names a visitor by ${way}`, GATE, async ({ playwright }) => {
      const ignoreDefaultArgs = ["--disable-back-forward-cache"];
      const browser = await playwright.chromium.launch({ ...describeLaunch(), ignoreDefaultArgs });
      const { page } = await writeOn(name(signVisitor(createPerson())), { browser });
      onTestEnd(() => browser.close());
      await page.evaluate(() => (globalThis.isSamePage = true));
      await signOut(page);

      // A page from the back/forward cache fires no `load`.
      await page.evaluate(() => history.back());
      await eventually(async () => assert.ok(await page.evaluate(() => globalThis.isSamePage)));
      await page.evaluate(() => meridianChat.open());
      await eventually(async () => {
        assert.ok(await page.evaluate(() => !!document.querySelector("meridian-chat[open]")));
        const text = await readWidgetText(page);
        assert.match(text, /How can we help/);
        assert.doesNotMatch(text, /private/i);
      });
    });
  }

  test("keeps the next customer signed in, also after Back", async () => {
    const { page } = await writeOn(WAYS["the tag"](signVisitor(createPerson())));
    await signOut(page);
    await page.goto(shop.website.publish(WAYS["the tag"](signVisitor(createPerson()))));
    const next = await expectEmptyWidget(page);
    await next.say("I am Bob");
    await next.waitForThread(["I am Bob"]);
    await next.field.fill("Bob's draft");

    await page.goto(shop.website.serve("<!doctype html><title>Payment</title>"));
    await page.goBack();
    const returned = await Visitor.openWidget(page);
    await returned.waitForThread(["I am Bob"]);
    assert.equal(await returned.field.inputValue(), "Bob's draft");
  });

  test("lets an emptied tab name a visitor again, but only by a new token", GATE, async () => {
    const person = createPerson();
    const old = signVisitor(person);
    const site = { data: { "visitor-function": "readToken" } };
    const prepare = (page) => page.addInitScript(`readToken = () => globalThis.token ?? "${old}"`);
    const { page, frame } = await writeOn(site, { prepare });
    await signOut(await page.context().newPage());
    await eventually(() => assert.ok(frame.isDetached()));

    await page.evaluate(() => meridianChat.refresh());
    const visitor = await expectEmptyWidget(page);

    await page.evaluate((token) => (globalThis.token = token), signVisitor(person));
    await page.evaluate(() => meridianChat.refresh());
    await visitor.waitForThread(["Private words"]);

    await page.evaluate((old) => meridianChat.identify(old), old);
    await eventually(() => assert.ok(visitor.frame.isDetached()));
    await expectEmptyWidget(page);
  });

  test("lets the page that called reset() name the same token again", GATE, async () => {
    const token = signVisitor(createPerson());
    await shop.openQueue({ widget });
    const page = await shop.browse();
    await page.evaluate((token) => meridianChat.identify(token), token);
    const visitor = await Visitor.openWidget(page);
    await visitor.say("Private words");
    await visitor.waitForThread(["Private words"]);

    await page.evaluate(() => meridianChat.reset());
    await page.evaluate((token) => meridianChat.identify(token), token);
    await (await Visitor.openWidget(page)).waitForThread(["Private words"]);
  });

  test("drops the draft of a tab that was on another website", GATE, async () => {
    // Outside a private window, each tab keeps its draft in a storage of its own.
    const { page } = await writeOn({}, { browser: useProfile(shop.cluster, ALL_COOKIES) });
    await page.goto("about:blank");
    await signOut(await page.context().newPage());

    await page.goto(shop.website.publish());
    await expectNewCustomer(page);
  });

  test("by the widget's menu empties the other tabs", GATE, async () => {
    const { page, frame } = await writeOn({});
    const visitor = await Visitor.openWidget(await openTab(page));
    for (const name of ["Menu", "End the chat"]) await visitor.click(name);
    await visitor.waitForText("Write again to start a new chat");
    for (const name of ["Menu", "Clear the chat from this browser"]) await visitor.click(name);

    await eventually(() => assert.ok(frame.isDetached()));
    await expectNewCustomer(page);
  });
});
