// The main path in Safari's engine. run.sh gives these tests their display and their host names.
import assert from "node:assert/strict";
import { once } from "node:events";
import { pipeline } from "node:stream";
import { connect, createServer } from "node:tls";
import { Shop } from "../harness/shop.js";
import { onTestEnd, test } from "../harness/test.js";
import { Trial } from "../harness/trial.js";
import { eventually } from "../harness/wait.js";
import { WebKit } from "./driver.js";

/** Opens a website in a new browser, and enters its widget. */
async function openWidget(address) {
  const browser = await WebKit.launch();
  await browser.open(address);
  await browser.click("button[aria-busy]");
  await browser.enterWidget();
  return browser;
}

/**
 * Relays the node's port at 127.0.0.2 until the test ends. The node recognises Safari, but asks
 * WebKitGTK for a client certificate, which opens a dialog there.
 */
async function startRelay(cluster) {
  const port = Number(new URL(cluster.origin).port);
  const files = ["node-1.pem", "node-1.key", "ca.pem"];
  const [cert, key, ca] = files.map((name) => cluster.readCertificateFile(name));
  const relay = createServer({ cert, key, ALPNProtocols: ["h2"] }, (browser) => {
    const node = connect({ host: "127.0.0.1", port, ca, ALPNProtocols: ["h2"] });
    pipeline(browser, node, browser, () => {});
  });

  await once(relay.listen(port, "127.0.0.2"), "listening");
  onTestEnd(() => relay.close());
}

test.describe("meridian try in WebKit", () => {
  const trial = new Trial("--one-node");

  test("signs in at localhost and at 127.0.0.1, and out again", async () => {
    const browser = await WebKit.launch();
    const isSignedIn = () =>
      browser.evaluate(async () => (await fetch(`${location.pathname}/session`)).json());

    for (const name of ["wallboard", "supervisor"]) {
      await browser.open(trial.findAddress(name));
      await eventually(async () => assert.deepEqual(await isSignedIn(), { signedIn: true }));
    }
    await browser.waitForText("Billing");
    await browser.evaluate(async () => (await fetch("/desk/sign-out", { method: "POST" })).ok);
    assert.deepEqual(await isSignedIn(), { signedIn: false });
  });

  test("carries a chat between the widget and the desk, and to the next page", async () => {
    const desk = await WebKit.launch();
    await desk.open(trial.findAddress("desk"));
    await desk.click("button", "Start work");

    const visitor = await openWidget(trial.findAddress("website"));
    await visitor.say("Where is my parcel?");
    await desk.click("button", "Accept");
    await desk.say("It arrives tomorrow.");
    await visitor.waitForText("It arrives tomorrow.");

    await visitor.open(`${trial.findAddress("website")}?next`);
    await visitor.enterWidget();
    await visitor.waitForText("It arrives tomorrow.");
    await visitor.say("Thank you");
    await desk.waitForText("Thank you");
    visitor.savePicture("webkit-try");
  });
});

for (const host of ["chat.example.com", "chat.example.org"]) {
  test.describe(`www.example.com with a node at ${host}, in WebKit`, () => {
    // With a second address, the widget also loads its code for failover.
    const shop = new Shop({ nodeUrls: [host], flags: (origin) => [`--public-url=${origin}`] });
    const publish = () => shop.website.publish({ host: "www.example.com" });

    test("keeps the chat on the next page, and grows the field", async () => {
      const [agent] = await shop.openQueue({ widget: { origins: [new URL(publish()).origin] } });
      await startRelay(shop.cluster);
      const visitor = await openWidget(publish());
      await visitor.say("Where is my parcel?");
      await agent.accept();
      await agent.say("It arrives tomorrow.");
      await visitor.waitForText("It arrives tomorrow.");

      await visitor.open(publish());
      await visitor.enterWidget();
      await visitor.waitForText("It arrives tomorrow.");
      await visitor.say("Thank you");
      await eventually(async () => assert.ok((await agent.listTexts()).includes("Thank you")));

      const measure = () => visitor.evaluate(() => document.querySelector("textarea").offsetHeight);
      const empty = await measure();
      await visitor.type("footer textarea", "Please leave it with my neighbour. ".repeat(3));
      await eventually(async () => assert.ok((await measure()) > empty));
      visitor.savePicture(`webkit-${host}`);
    });
  });
}
