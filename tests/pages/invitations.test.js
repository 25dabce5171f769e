import assert from "node:assert/strict";
import { inspect } from "./harness/browser.js";
import { Office } from "./harness/office.js";
import { Visitor } from "./harness/shop.js";
import { test } from "./harness/test.js";
import { eventually } from "./harness/wait.js";

const DAY_S = 86_400;
const TEXT = "Questions about delivery?";
const RULE = {
  id: "cart",
  pages: ["/cart*"],
  after: "5s",
  min_cart_value: 100,
  texts: [
    { language: "en", text: TEXT },
    { language: "de", text: "Fragen zur Lieferung?" },
  ],
};

/** A visitor in a single-page shop whose clock stands still. */
class Shopper {
  /** The actions that the page has sent to the nodes. */
  actions = [];

  static async arrive(office, { data, ...options } = {}) {
    const policy = `default-src 'none'; script-src ${office.cluster.origin}; frame-src *`;
    const headers = { "content-security-policy": `${policy}; require-trusted-types-for 'script'` };
    const { page } = await office.createDesk(options);
    const card = page.getByRole("complementary");
    const shopper = Object.assign(new Shopper(), { page, card });

    await page.clock.install({ time: Date.now() });
    await page.clock.pauseAt(Date.now() + 60_000);
    page.on("request", (request) =>
      shopper.actions.push(...new URL(request.url()).searchParams.getAll("action")),
    );
    await shopper.load(
      office.website.publish({ data, headers, head: "<header><input aria-label=Search></header>" }),
    );
    return shopper;
  }

  async load(url) {
    await this.page.goto(url);
    await this.page.locator("meridian-chat div[aria-live]").waitFor({ state: "attached" });
  }

  go(path) {
    return this.page.evaluate((path) => history.pushState(null, "", path), path);
  }

  call(name, value) {
    return this.page.evaluate(([name, value]) => meridianChat[name](value), [name, value]);
  }

  /** Lets time pass, and checks that the page has not begun to ask for an invitation. */
  async stayQuietly(ms) {
    const before = await this.listCookies();
    await this.page.clock.runFor(ms);
    assert.deepEqual(await this.listCookies(), before);
    assert.deepEqual(this.actions, []);
  }

  /** Lets time pass until the page calls a node, and returns the result. */
  async stayUntilCall(ms) {
    const answered = this.page.waitForResponse(/invitation\?/);
    await this.page.clock.runFor(ms);
    return (await (await answered).text()).match(/"result":"(\w+)"/)?.[1];
  }

  /** Returns the days for which each cookie of the website lasts. */
  async listCookies() {
    const cookies = await this.page.context().cookies(this.page.url());
    const toDays = (expires) => Math.round((expires - Date.now() / 1000) / DAY_S);
    return Object.fromEntries(cookies.map(({ name, expires }) => [name, toDays(expires)]));
  }

  waitForCookies(expected) {
    return eventually(async () => assert.deepEqual(await this.listCookies(), expected));
  }
}

test.describe("invitations to chat", () => {
  const office = new Office();
  const full = { "cart-value": "150" };

  function hire(uninvited_share) {
    const origins = [office.website.origin];
    const widget = { id: "shop", origins, queues: ["sales"], invitations: [RULE], uninvited_share };
    const agent = { languages: [{ language: "en", level: "native" }], capacity: 1 };
    return office.hire("sales", ["Ana"], { workspace: { widgets: [widget] }, agent });
  }

  test("invites at the right moment, and reports the conversions", async () => {
    const [ana] = await hire("0%");
    const buyer = await Shopper.arrive(office);
    let desk;

    await test.step("waits for the page, the cart, the time and a free person", async () => {
      await buyer.go("/cart");
      await buyer.call("setCartValue", 99);
      await buyer.stayQuietly(10_000);
      await buyer.go("/cart/payment");
      await buyer.call("setCartValue", 100);
      await buyer.stayQuietly(10_000);
      await buyer.go("/lamps");
      await buyer.stayQuietly(10_000);
      await buyer.go("/cart");
      await buyer.stayQuietly(4000);
      assert.equal(await buyer.stayUntilCall(2000), "later");
      await buyer.waitForCookies({});

      desk = await office.startWork(ana);
      await buyer.page.getByLabel("Search").focus();
      assert.equal(await buyer.stayUntilCall(11_000), "invited");
      await buyer.card.getByText(TEXT).waitFor();
      assert.equal(await buyer.page.evaluate(() => document.activeElement.localName), "input");
      assert.equal(buyer.page.frames().length, 1);
    });

    await test.step("leaves at the checkout, and does not return within a week", async () => {
      await buyer.go("/cart#/checkout");
      await buyer.card.waitFor({ state: "detached" });
      await buyer.waitForCookies({ "meridian-invited-shop": 7, "meridian-draw-shop": 1 });

      buyer.actions.length = 0;
      await buyer.load(office.website.publish({ data: full }));
      await buyer.go("/cart");
      await buyer.stayQuietly(10_000);
      await buyer.call("reportConversion");
      await buyer.waitForCookies({ "meridian-invited-shop": 7 });
    });

    await test.step("waits for consent, fits a phone, and remembers a no for longer", async () => {
      const viewport = { width: 320, height: 568 };
      const data = { ...full, invitations: "off" };
      const phone = await Shopper.arrive(office, { data, viewport, hasTouch: true });
      await phone.go("/cart");
      await phone.stayQuietly(10_000);
      await phone.call("allowInvitations", true);
      await phone.card.waitFor();

      await phone.page.clock.resume();
      await inspect(phone.page, "invitation-phone");
      await phone.card.getByRole("button", { name: "No, thanks" }).tap();
      await phone.card.waitFor({ state: "detached" });
      await phone.waitForCookies({ "meridian-invited-shop": 30, "meridian-draw-shop": 1 });
    });

    await test.step("shows nothing to the uninvited share", async () => {
      await hire("100%");
      const other = await Shopper.arrive(office, { data: full });
      await other.go("/cart");
      assert.equal(await other.stayUntilCall(6000), "uninvited");
      await other.waitForCookies({ "meridian-invited-shop": 7, "meridian-draw-shop": 1 });
      assert.equal(await other.card.count(), 0);

      await other.load(office.website.publish({ data: { converted: "true" } }));
      await other.waitForCookies({ "meridian-invited-shop": 7 });
      await hire("0%");
    });

    await test.step("opens the chat with its text, and leaves other pages then", async () => {
      const [talker, slow] = await Promise.all(
        [1, 2].map(() => Shopper.arrive(office, { data: full })),
      );
      for (const shopper of [talker, slow]) {
        await shopper.go("/cart");
        await shopper.stayUntilCall(6000);
        await shopper.card.waitFor();
      }

      await talker.page.clock.resume();
      await talker.card.getByRole("button", { name: "Start a chat" }).press("Enter");
      const visitor = await Visitor.findWidget(talker.page);
      await visitor.waitForText(TEXT);
      await visitor.say("Yes, to Oslo");
      await desk.accept("Yes, to Oslo");
      await desk.waitForText(TEXT, desk.page.locator("#thread"));
      await visitor.waitForThread([TEXT, "Yes, to Oslo"]);

      assert.equal(await slow.stayUntilCall(16_000), "later");
      await slow.card.waitFor({ state: "detached" });
    });

    await test.step("compares both groups on the Reports page", async () => {
      const { page } = await office.signIn("mei", { role: "supervisor" });
      await page.getByRole("button", { name: "Reports" }).click();
      const report = page.getByRole("region", { name: "Invitations to chat" });
      await report.waitFor();

      assert.deepEqual(await report.getByRole("cell").allInnerTexts(), [
        "4",
        "1",
        "1",
        "25%\n1 of 4\n4.6% to 69.9%",
        "100%\n1 of 1\n20.7% to 100%",
        "Too few visitors to compare",
      ]);
    });
  });
});
