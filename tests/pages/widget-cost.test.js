// Counts the widget's waits for the leader, and its trips to a node that it could leave.
import { existsSync, mkdirSync, writeFileSync } from "node:fs";
import { dirname, join } from "node:path";
import { startCounting, useMetricsPort } from "./harness/counts.js";
import { MailServer } from "./harness/mail.js";
import { Shop, Visitor } from "./harness/shop.js";
import { GATE, expect, test, useDirectory } from "./harness/test.js";
import { SIGNING_WIDGET, signVisitor } from "./harness/tokens.js";
import { expectTrips } from "./harness/traffic.js";

/** Read marks, outgoing email and closed pages cause these writes, and no action waits for them. */
const SIDE_WRITES = ["mark_read", "claim_deliveries", "report_attempts", "visitor_gone"];

/** Stops the refresh that a waiting widget repeats twice a minute. A slow run would count it. */
function stopRefreshes(page) {
  return page.addInitScript(() => {
    const repeat = setInterval;
    globalThis.setInterval = (action, ms) => (ms < 30_000 ? repeat(action, ms) : 0);
  });
}

/** Chooses an item of the widget's menu. */
async function pickFromMenu(visitor, name) {
  await visitor.click("Menu");
  await visitor.frame.locator(".menu").getByRole("button", { name }).click();
}

test.describe("the cost of the widget", () => {
  const formatMetricsFlag = useMetricsPort();
  const mail = new MailServer();
  const attachments = useDirectory();
  // The node's first sweep of its files also waits for the leader, and then deletes this one.
  const orphan = join(attachments, "chats/unknown/file");
  test.beforeAll(() => {
    mkdirSync(dirname(orphan), { recursive: true });
    writeFileSync(orphan, "");
  });
  // With an address of its own, the node also starts the code for failover.
  const shop = new Shop({
    nodeUrls: true,
    flags: (origin) => [
      formatMetricsFlag(),
      ...mail.listFlags(origin),
      `--attachments=${attachments}`,
    ],
  });
  test.beforeAll(async () => {
    // The sweep begins after the cluster's first audited change.
    await shop.openQueue({ names: [] });
    await expect.poll(() => existsSync(orphan)).toBe(false);
  });

  /** Checks that an action causes exactly these waits. */
  async function expectWaits(expected, action) {
    const check = await startCounting(shop, SIDE_WRITES);
    await action();
    await check(expected);
  }

  test("opens in three trips although it probes the nodes", GATE, async () => {
    await shop.openQueue();
    const page = await shop.browse();
    const button = page.locator("meridian-chat button");
    await button.waitFor();

    const trips = [
      ["/embed/shop"],
      ["/embed/main.js", "/words/embed/en.js"],
      ["/node", "/GetWidget", "/EstimateWait", "/GetFileOptions"],
    ];
    const open = () => button.click().then(() => Visitor.findWidget(page));
    await expectTrips(page, trips, open, /\/node$/);
  });

  test("waits once for each action of a new and of a returning visitor", GATE, async () => {
    const widget = { ...SIGNING_WIDGET, pre_chat_form: ["email"] };
    const [agent] = await shop.openQueue({ widget });
    const expectedErrors = /status of 40[13]/;
    let visitor;
    await expectWaits({}, async () => {
      visitor = await shop.visit({ prepare: stopRefreshes, expectedErrors });
    });
    const { page } = visitor;
    const texts = [];
    async function say(text) {
      await visitor.say(text);
      await visitor.waitForThread([...texts, text]);
      texts.push(text);
    }

    await visitor.frame.getByLabel("Email address").fill("ana@example.com");
    await expectWaits({ start_chat: 1 }, () => say("Hello"));
    await pickFromMenu(visitor, "Language");
    await expectWaits({ choose_language: 1 }, () =>
      visitor.frame.getByRole("button", { name: /Deutsch|German/ }).click(),
    );
    await agent.accept();
    await agent.say("Welcome");
    texts.push("Welcome");
    await visitor.waitForThread(texts);
    await expectWaits({ send_messages: 1 }, () => say("My lamp"));
    await pickFromMenu(visitor, "by email");
    await visitor.click("Change");
    await expectWaits({ update_contact: 1 }, () =>
      visitor.submit("Email address", "lima@example.com"),
    );
    await expectWaits({ send_verification_code: 1 }, () => visitor.click("Confirm this address"));
    const [code] = (await mail.waitForEmail("lima@example.com", /\b\d{6}\b/)).text.match(
      /\b\d{6}\b/,
    );
    await expectWaits({ verify_email: 1 }, () => visitor.submit("Code", code));
    await visitor.click("Back");
    await expectWaits({ leave_chat: 1 }, () => pickFromMenu(visitor, "End the chat"));
    await visitor.frame.getByLabel("5 of 5").check();
    await expectWaits({ record_feedback: 1 }, () => visitor.click("Submit"));

    // The visitor returns. Only the page's load reads the thread.
    await expectWaits({ read: 1 }, async () => {
      await page.goto(shop.website.publish());
      visitor = await Visitor.findWidget(page);
      await visitor.waitForThread(texts);
    });
    await expectWaits({ start_chat: 1 }, () => say("Me again"));

    await expectWaits({ adopt_chat: 1 }, async () => {
      const loaded = page.waitForResponse(/GetWidget$/);
      await page.evaluate((token) => meridianChat.identify(token), signVisitor("ana"));
      await loaded;
    });
  });

  test("waits once to send a file and to sign out", GATE, async () => {
    const { visitor } = await shop.startChat({ prepare: stopRefreshes });
    const { page } = visitor;
    await expectWaits({ send_messages: 1 }, async () => {
      const chooser = page.waitForEvent("filechooser");
      await visitor.click("Attach a file");
      await (await chooser).setFiles({ name: "a.txt", mimeType: "", buffer: Buffer.from("A") });
      await visitor.click("Send");
      await visitor.frame.getByRole("link", { name: "a.txt" }).waitFor();
    });

    await expectWaits({ revoke_browser: 1 }, () => page.evaluate(() => meridianChat.reset()));
  });
});
