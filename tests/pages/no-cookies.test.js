// Tests the widget in a browser that gives its frame storage but no cookie, as Safari did.
import assert from "node:assert/strict";
import { once } from "node:events";
import { readFileSync } from "node:fs";
import { createServer, request } from "node:https";
import { pipeline } from "node:stream";
import { ALL_COOKIES, NETWORK_ERRORS, useProfile } from "./harness/browser.js";
import { Shop, Visitor } from "./harness/shop.js";
import { GATE, onTestEnd, test } from "./harness/test.js";
import { eventually } from "./harness/wait.js";

/** Removes the cookies from a node's responses until the test ends. */
async function dropCookies(cluster, node) {
  const [ca, cert, key] = ["ca.pem", `node-${node.id}.pem`, `node-${node.id}.key`].map((name) =>
    cluster.readCertificateFile(name),
  );
  const proxy = createServer({ cert, key }, (incoming, outgoing) => {
    const { method, headers, url: path } = incoming;
    const options = { host: "127.0.0.1", port: node.port, ca, method, headers, path };
    const forwarded = request(options, (response) => {
      // `pipeline` throws if the browser has given up on the request meanwhile.
      if (outgoing.destroyed) return response.destroy();

      delete response.headers["set-cookie"];
      outgoing.writeHead(response.statusCode, response.headers);
      pipeline(response, outgoing, () => {});
    });
    forwarded.on("error", () => outgoing.destroy());
    incoming.pipe(forwarded);
  });
  await once(proxy.listen(0, "127.0.0.1"), "listening");

  const { network } = node;
  const { pickPort } = network;
  network.pickPort = () => proxy.address().port;
  onTestEnd(() => {
    network.pickPort = pickPort;
    network.restore();
    proxy.close();
    proxy.closeAllConnections();
  });
}

const readToken = (frame) => frame.evaluate(() => localStorage.getItem("/embed/shop"));

test.describe("the widget's token", GATE, () => {
  const shop = new Shop({ size: 2, nodeUrls: true, flags: () => ["--attachments=files"] });

  test("keeps the chat without cookies: on other pages, tabs and nodes", async () => {
    const { cluster, website } = shop;
    const [eu, us] = cluster.nodes;
    for (const node of cluster.nodes) await dropCookies(cluster, node);
    const site = { origins: [eu.origin] };
    const browser = useProfile(cluster, ALL_COOKIES);
    const started = await shop.startChat({ browser, site, expectedErrors: NETWORK_ERRORS });
    const { agent } = started;
    let { visitor } = started;
    const { page } = visitor;

    await agent.act({ endChat: { chatId: agent.chatId } });
    await visitor.waitForText("The chat has ended");
    await visitor.say("Again");
    await agent.accept();
    const chooser = page.waitForEvent("filechooser");
    await visitor.click("Attach a file");
    await (await chooser).setFiles({ name: "a.txt", mimeType: "", buffer: Buffer.from("Paid") });
    await visitor.click("Send");
    await visitor.frame.getByRole("link", { name: "a.txt" }).waitFor();
    await visitor.field.fill("Half a sen");

    await page.goto(website.publish(site));
    visitor = await Visitor.findWidget(page);
    await visitor.waitForText("Hello");
    assert.equal(await visitor.field.inputValue(), "Half a sen");
    const download = page.waitForEvent("download");
    await visitor.frame.getByRole("link", { name: "a.txt" }).click();
    assert.equal(readFileSync(await (await download).path(), "utf8"), "Paid");

    // Neither a cookie nor the website holds the token.
    const cookies = await page.context().cookies();
    assert.deepEqual(
      cookies.map(({ name }) => name),
      ["meridian-chat-shop"],
    );
    const seen = await page.evaluate(() =>
      JSON.stringify([document.cookie, localStorage, sessionStorage]),
    );
    assert.doesNotMatch(seen, /mbrowser/);

    // The other node's host has a copy, which the website cannot replace.
    const store = await eventually(async () => {
      const frame = page.frame({ url: `${us.origin}/embed/shop/store` });
      assert.equal(await readToken(frame), await readToken(visitor.frame));
      return frame;
    });
    await page.evaluate((src) => {
      const frame = Object.assign(document.createElement("iframe"), { src, name: "hostile" });
      document.body.append(frame);
      return new Promise((resolve) => (frame.onload = resolve));
    }, store.url());
    const hostile = page.frame("hostile");
    await hostile.evaluate(() => addEventListener("message", () => (window.isDelivered = true)));
    await page.evaluate(() => frames.hostile.postMessage("planted", "*"));
    await hostile.waitForFunction(() => window.isDelivered);
    const token = await readToken(hostile);
    assert.match(token, /^mbrowser\./);

    // The open page moves to the other node, and a new tab loads its frame from there.
    eu.network.refuse();
    await visitor.say("Still here");
    await eventually(async () => assert.ok((await agent.listTexts()).includes("Still here")));
    const tab = await page.context().newPage();
    await page.close();
    await agent.say("Good");
    await tab.goto(website.publish({ origins: [us.origin] }));
    await tab.locator("meridian-chat button").getByText("1").waitFor();
    visitor = await Visitor.openWidget(tab);
    assert.ok(visitor.frame.url().startsWith(us.origin));
    await visitor.waitForText("Good");

    // The sign-out deletes this copy, and revokes the one at the first node.
    await tab.evaluate(() => meridianChat.reset());
    assert.equal(await readToken((await Visitor.openWidget(tab)).frame), null);
    eu.network.restore();
    await tab.goto(website.publish(site));
    visitor = await Visitor.openWidget(tab);
    await eventually(async () => assert.equal(await readToken(visitor.frame), null));
    await visitor.waitForThread([]);
  });
});
