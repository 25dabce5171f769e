// Counts the widget's bytes, its trips to the node, and its waits for the leader.
import assert from "node:assert/strict";
import { openPage, recordDownloads } from "./harness/browser.js";
import { startCounting, useMetricsPort } from "./harness/counts.js";
import { MailServer } from "./harness/mail.js";
import { Shop, Visitor } from "./harness/shop.js";
import { test } from "./harness/test.js";
import { SIGNING_WIDGET, signVisitor } from "./harness/tokens.js";
import { eventually } from "./harness/wait.js";

/** Read marks, outgoing email and closed pages cause these writes, and no action waits for them. */
const SIDE_WRITES = ["mark_read", "claim_deliveries", "report_attempts", "visitor_gone"];
/** The paths that each trip requests: the frame, its modules, and the calls. */
const TRIPS = [/^\/embed\/shop$/, /^\/assets\//, /^\/embed\/shop\/(api\/|node$)/];

/** Stops the refresh that a waiting widget repeats twice a minute. A slow run would count it. */
function stopRefreshes(page) {
  return page.addInitScript(() => {
    const repeat = setInterval;
    globalThis.setInterval = (action, ms) => (ms < 30_000 ? repeat(action, ms) : 0);
  });
}

/** Changes the chat as the widget's forms do. */
function changeChat({ frame }, method, fields) {
  return frame.evaluate(
    async ([method, fields]) => {
      const main = document.querySelector("script[src$='/embed/main.js']").src;
      await (await import(new URL("state.js", main))).changeChat(method, fields);
    },
    [method, fields],
  );
}

test.describe("the cost of the widget", () => {
  const formatMetricsFlag = useMetricsPort();
  const mail = new MailServer();
  // With an address of its own, the node also serves the code for failover.
  const shop = new Shop({
    nodeUrls: true,
    flags: (origin) => [
      formatMetricsFlag(),
      ...mail.listFlags(origin),
      "--attachments=attachments",
    ],
  });

  /** Checks that an action causes exactly these waits. */
  async function expectWaits(expected, action) {
    const check = await startCounting(shop, SIDE_WRITES);
    await action();
    await check(expected);
  }

  test("loads at most 7 kB closed and 85 kB open, and opens in three trips", async () => {
    await shop.openQueue();
    const options = { locale: "de-DE" };
    const first = await openPage(shop.browser, options);
    const checkClosed = recordDownloads(first, /widget\.js|launcher/);
    const checkOpen = recordDownloads(first);
    await first.goto(shop.website.publish());
    await first.locator("meridian-chat button").waitFor();
    const needed = new Set();
    first.on("request", (request) => needed.add(new URL(request.url()).pathname));
    await Visitor.openWidget(first);
    await checkClosed({ kilobytes: 7, requests: 2 });
    await checkOpen({ kilobytes: 85, requests: 34 });
    const trips = TRIPS.map((pattern) => [...needed].filter((path) => pattern.test(path)));
    assert.deepEqual(trips.flat().sort(), [...needed].sort());

    // A trip is answered once all its requests are there, so none can depend on another.
    const second = await shop.browse(options);
    await second.locator("meridian-chat button").waitFor();
    const requested = new Set();
    const gates = trips.map((paths) => {
      const gate = { paths };
      gate.opened = new Promise((resolve) => (gate.open = resolve));
      return gate;
    });
    await second.route("**/*", async (route) => {
      const { pathname } = new URL(route.request().url());
      requested.add(pathname);
      await gates.find(({ paths }) => paths.includes(pathname))?.opened;
      await route.continue();
    });
    await second.locator("meridian-chat button").click();
    for (const { paths, open } of gates) {
      await eventually(() =>
        assert.deepEqual(
          paths.filter((path) => !requested.has(path)),
          [],
        ),
      );
      open();
    }
    await Visitor.findWidget(second);
    await second.unrouteAll({ behavior: "ignoreErrors" });
  });

  test("waits once for each action of a new and of a returning visitor", async () => {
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
    await expectWaits({ choose_language: 1 }, () =>
      changeChat(visitor, "ChooseLanguage", { language: "de" }),
    );
    await agent.accept();
    await agent.say("Welcome");
    texts.push("Welcome");
    await visitor.waitForThread(texts);
    await expectWaits({ send_messages: 1 }, () => say("My lamp"));
    await expectWaits({ update_contact: 1 }, () =>
      changeChat(visitor, "SetContactDetails", { email: "lima@example.com" }),
    );
    await expectWaits({ send_verification_code: 1 }, () =>
      changeChat(visitor, "SendVerificationCode"),
    );
    const [code] = (await mail.waitForEmail("lima@example.com", /\b\d{6}\b/)).text.match(
      /\b\d{6}\b/,
    );
    await expectWaits({ verify_email: 1 }, () => changeChat(visitor, "VerifyEmail", { code }));
    await expectWaits({ leave_chat: 1 }, () => changeChat(visitor, "LeaveChat"));
    await expectWaits({ record_feedback: 1 }, () => changeChat(visitor, "RateChat", { rating: 5 }));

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

  test("waits once to send a file and to sign out", async () => {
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
