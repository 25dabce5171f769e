import assert from "node:assert/strict";
import { setTimeout as sleep } from "node:timers/promises";
import { NETWORK_ERRORS, inspect } from "./harness/browser.js";
import { Shop, Visitor } from "./harness/shop.js";
import { GATE, test } from "./harness/test.js";
import { eventually } from "./harness/wait.js";

const faulty = { expectedErrors: NETWORK_ERRORS };
const flags = () => ["--messages-per-second=1000"];
const listNumbers = (length) => Array.from({ length }, (_, index) => `${index}`);

test.describe("the widget on a bad network", () => {
  const shop = new Shop({ flags });

  test("notices a freeze of 30 s and catches up", GATE, async () => {
    const { visitor, agent } = await shop.startChat(faulty);
    shop.cluster.network.freeze();
    const freeze = sleep(30_000);
    await agent.say("Are you there?");
    await visitor.say("In a tunnel");
    await visitor.waitForText("waiting for the network");
    await visitor.waitForText("Reconnecting");
    await inspect(visitor.frame, "widget-reconnecting");
    await freeze;
    shop.cluster.network.restore();
    await visitor.waitForThread(["Hello", "Are you there?", "In a tunnel"]);
    await visitor.frame.getByText("Reconnecting").waitFor({ state: "detached" });
  });

  test("stores a message once if its answer is lost", async () => {
    const [agent] = await shop.openQueue();
    const visitor = await shop.visit(faulty);
    await visitor.frame.evaluate(() => {
      const [original, seen] = [fetch, new Set()];
      window.fetch = async (url, options) => {
        const response = await original(url, options);
        if (seen.has(url) || !/StartChat|SendMessages/.test(url)) return response;
        seen.add(url);
        throw new TypeError("the answer is lost");
      };
    });
    for (const text of listNumbers(3)) await visitor.say(text);
    await visitor.waitForThread(listNumbers(3));
    await agent.accept();
    assert.deepEqual(await agent.listTexts(), listNumbers(3));
  });

  test("replaces a stream that is alive and delivers nothing", GATE, async () => {
    await shop.openQueue();
    const visitor = await shop.visit(faulty);
    await visitor.frame.evaluate(() => {
      const original = fetch;
      window.fetch = (url, options) => {
        if (!url.endsWith("WatchConversation")) return original(url, options);
        window.fetch = original;
        const pull = async (stream) => {
          await new Promise((resolve) => setTimeout(resolve, 200));
          options.signal.throwIfAborted();
          stream.enqueue(new TextEncoder().encode("event: alive\ndata: {}\n\n"));
        };
        return new Response(new ReadableStream({ pull }));
      };
    });
    for (const text of listNumbers(2)) await visitor.say(text);
    await visitor.waitForThread(listNumbers(2));
  });

  test("delays its return from a busy node until the visitor writes", async () => {
    await shop.openQueue();
    const visitor = await shop.visit(faulty);
    await visitor.frame.evaluate(() => {
      const original = fetch;
      Math.random = () => 0.5;
      window.streams = [];
      window.fetch = async (url, options) => {
        if (url.endsWith("WatchConversation")) {
          streams.push(options.signal);
          if (streams.length > 1) return original(url, options);
          return new Response('event: alive\ndata: {"intervalMs":600000}\n\n');
        }

        const response = await original(url, options);
        // Any other call that succeeds would also end the wait.
        if (streams.length === 1 && !url.endsWith("SendMessages")) await new Promise(() => {});
        return response;
      };
    });
    await visitor.say("0");
    await visitor.frame.waitForFunction(() => streams.length);
    const earlyStreams = await visitor.frame.evaluate(async () => {
      // An ordinary retry would follow within 250 ms.
      await new Promise((resolve) => setTimeout(resolve, 1000));
      return streams.length;
    });
    assert.equal(earlyStreams, 1);

    await visitor.say("1");
    await visitor.waitForThread(listNumbers(2));
    // A stream that lags behind a write also returns, but only after an abort.
    assert.equal(await visitor.frame.evaluate(() => streams[0].aborted), false);
  });

  test("does not take a busy node's slow start for a buffering proxy", async () => {
    await shop.openQueue();
    const visitor = await shop.visit(faulty);
    await visitor.frame.evaluate(() => {
      const original = fetch;
      let streams = 0;
      Math.random = () => 0;
      window.fetch = async (url, options) => {
        if (!url.endsWith("WatchConversation")) return original(url, options);
        if (!streams++) return new Response('event: alive\ndata: {"intervalMs":15000}\n\n');

        // Without the announcement, the widget would poll after 5 s.
        if (streams === 2) await new Promise((resolve) => setTimeout(resolve, 5500));
        return original(url, options);
      };
    });

    const returned = visitor.page.waitForResponse(/WatchConversation$/);
    await visitor.say("Hello");
    assert.equal((await returned).request().headers()["meridian-poll"], undefined);
    await visitor.waitForThread(["Hello"]);
  });

  test("keeps a stream whose node has announced a longer silence", GATE, async () => {
    await shop.openQueue();
    const visitor = await shop.visit(faulty);
    await visitor.frame.evaluate(() => {
      const original = fetch;
      const event = new TextEncoder().encode('event: alive\ndata: {"intervalMs":4000}\n\n');
      window.lifetime = new Promise((resolve) => {
        window.fetch = (url, options) => {
          if (!url.endsWith("WatchConversation")) return original(url, options);
          window.fetch = original;
          const openedAt = performance.now();
          const start = (stream) => {
            stream.enqueue(event);
            options.signal.addEventListener("abort", () => {
              resolve(performance.now() - openedAt);
              stream.error(options.signal.reason);
            });
          };
          return new Response(new ReadableStream({ start }));
        };
      });
    });
    await visitor.say("Hello");
    // Without the announcement, the widget gives up after 4.5 s.
    assert.ok((await visitor.frame.evaluate(() => window.lifetime)) > 7000);
    await visitor.waitForThread(["Hello"]);
  });

  test("shows the newest messages after a long break, and the others on demand", GATE, async () => {
    const { visitor, agent } = await shop.startChat(faulty);
    shop.cluster.network.refuse();
    const texts = listNumbers(220);
    for (let start = 0; start < texts.length; start += 20) {
      await agent.say("", { messages: texts.slice(start, start + 20).map((text) => ({ text })) });
    }
    shop.cluster.network.restore();
    for (let shown = 50; shown < texts.length; shown += 50) {
      await visitor.waitForThread(texts.slice(-shown));
      await visitor.click("Earlier messages");
    }
    await visitor.waitForThread(["Hello", ...texts]);
  });

  test("sends all that missed the end of a chat to the next one, in order", GATE, async () => {
    const { visitor, agent } = await shop.startChat({
      expectedErrors: /net::ERR_|status of 400/,
    });
    shop.cluster.network.refuse();
    for (const text of listNumbers(3)) await visitor.say(text);
    await agent.act({ endChat: { chatId: agent.chatId } });
    shop.cluster.network.restore();
    await visitor.say("3");
    await visitor.waitForThread(["Hello", ...listNumbers(4)]);
    await agent.accept();
    assert.deepEqual(await agent.listTexts(), listNumbers(4));
  });

  test("sends on the next page what this one could not, and stores it once", GATE, async () => {
    const { visitor, agent } = await shop.startChat(faulty);
    await visitor.frame.evaluate(() => {
      const original = fetch;
      window.fetch = async (url, options) => {
        if (url.endsWith("SendMessages")) await original(url, options);
        throw new TypeError("the answer is lost");
      };
    });
    shop.cluster.network.cut();
    for (const text of listNumbers(3)) await visitor.say(text);
    await eventually(async () => assert.deepEqual(await agent.listTexts(), ["Hello", "0"]));

    await visitor.page.goto(shop.website.publish());
    await (await Visitor.findWidget(visitor.page)).waitForThread(["Hello", ...listNumbers(3)]);
  });

  test("says that a storage limit stopped a message, and keeps it for another try", async () => {
    const { visitor, agent } = await shop.startChat(faulty);
    // The real budget takes megabytes of text to use up.
    await visitor.frame.evaluate(() => {
      const original = fetch;
      window.fetch = async (url, options) => {
        if (!url.endsWith("SendMessages")) return original(url, options);
        window.fetch = original;
        const details = [{ debug: { reason: "LIMIT_EXCEEDED" } }, { debug: { retryDelay: "60s" } }];
        return Response.json({ code: "resource_exhausted", details }, { status: 429 });
      };
    });

    await visitor.say("My order is 77");
    await visitor.waitForText(/Not sent\. .* Please try again in 1 min/);
    await visitor.waitForText("My order is 77");
    assert.deepEqual(await agent.listTexts(), ["Hello"]);

    await visitor.click("Try again");
    await visitor.waitForThread(["Hello", "My order is 77"]);
  });
});
