// Tests what a page view costs the nodes, and that saving on it harms neither visitors nor staff.
import assert from "node:assert/strict";
import { randomUUID } from "node:crypto";
import { once } from "node:events";
import { request } from "node:https";
import { json } from "node:stream/consumers";
import { NETWORK_ERRORS, openPage } from "./harness/browser.js";
import { STUB, TAG, publishExample } from "./harness/guide.js";
import { Office } from "./harness/office.js";
import { Visitor } from "./harness/shop.js";
import { GATE, expect, onTestEnd, test } from "./harness/test.js";
import { eventually } from "./harness/wait.js";
import { holdTimeouts } from "./harness/website.js";

test.describe("a passer-by", () => {
  const office = new Office({ size: 3, nodeUrls: true });
  let nodes;
  test.beforeAll(async () => {
    nodes = office.cluster.nodes;
    const widget = { id: "shop", origins: [office.website.origin], queues: ["lamps"] };
    await office.hire("lamps", ["Bruno"], {
      workspace: { widgets: [{ ...widget, color: "#7a1f5c" }] },
    });
  });
  test.afterEach(() => {
    for (const { network } of nodes) {
      network.cut();
      network.restore();
    }
  });

  const countConnections = (kind) =>
    nodes.reduce((sum, { network }) => sum + network.connections[kind], 0);
  const findButton = (page) => page.locator("meridian-chat button");

  async function viewFirstPage(site) {
    const page = await openPage(office.browser, { expectedErrors: NETWORK_ERRORS });
    await holdTimeouts(page);
    await page.goto(office.website.publish(site));
    await findButton(page).waitFor();
    return page;
  }

  /** Opens a page whose tags are cached. Only the last node's settings are. */
  async function viewLaterPage(breakFirstNode) {
    const page = await viewFirstPage({ origins: [nodes[2].origin] });
    for (const { origin } of nodes) await page.addScriptTag({ url: `${origin}/widget.js` });
    breakFirstNode(nodes[0].network);
    await page.goto(office.website.publish(), { waitUntil: "domcontentloaded" });
    await page.waitForFunction(() => window.meridianChat);
    return page;
  }

  test("asks only one node for the button", async () => {
    const before = countConnections("opened");
    await viewFirstPage();

    assert.equal(countConnections("opened") - before, nodes.length + 1);
  });

  test("keeps no connection, and needs none for the next page", async () => {
    const page = await viewFirstPage({ origins: [nodes[0].origin] });
    // Other idle connections stay for longer than this.
    await expect.poll(() => countConnections("open"), { timeout: 20_000 }).toBe(0);

    const before = countConnections("opened");
    await page.goto(office.website.publish({ origins: [nodes[0].origin] }));
    await findButton(page).waitFor();
    assert.equal(countConnections("opened"), before);
  });

  for (const fault of ["freeze", "refuse"]) {
    test(`gets button and chat in time if a cached tag's node does ${fault}`, GATE, async () => {
      const page = await viewLaterPage((network) => network[fault]());
      // The other second is for the round trips.
      await page.evaluate(() => window.passTime(1000));
      await expect(findButton(page)).toHaveCSS("background-color", "rgb(122, 31, 92)");

      const visitor = await Visitor.openWidget(page);
      await visitor.say("Hello");
      await visitor.waitForThread(["Hello"]);
    });
  }

  const formatTags = () =>
    nodes.map(({ origin }) => TAG.replace("https://chat.shop.example", origin)).join("");

  test("gets the page's load event and a chat while a node drops packets", async () => {
    const page = await openPage(office.browser, { expectedErrors: NETWORK_ERRORS });
    const ended = [];
    for (const event of ["requestfinished", "requestfailed"])
      page.on(event, (request) => ended.push(request.url()));
    nodes[0].network.freeze();

    await page.goto(publishExample(office, "", { snippet: STUB + formatTags() }));
    assert.ok(!ended.includes(`${nodes[0].origin}/widget.js`), "the load event did not wait");
    const visitor = await Visitor.openWidget(page);
    await visitor.say("Hello");
    await visitor.waitForThread(["Hello"]);
    assert.equal(ended.filter((url) => url === `${nodes[1].origin}/widget.js`).length, 1);
  });

  test("gets the button if a consent manager runs the stub after the tags", GATE, async () => {
    const page = await openPage(office.browser);
    const snippet = formatTags().replaceAll("<link", '<link onload="this.title = 1"');
    await page.goto(publishExample(office, "", { snippet }));
    await expect(page.locator("link[title]")).toHaveCount(nodes.length);

    await page.addScriptTag({ content: STUB.replace(/<\/?script>/g, "") });
    await findButton(page).waitFor();
  });

  test("does not wait for a far node's frame because its tag was cached", GATE, async () => {
    const page = await viewFirstPage({ origins: [nodes[0].origin] });
    await page.addScriptTag({ url: `${nodes[1].origin}/widget.js` });
    nodes[0].network.freeze();

    await findButton(page).click();
    await page.evaluate(() => window.passTime(250));
    const { frame } = await Visitor.findWidget(page);
    assert.equal(new URL(frame.url()).origin, nodes[1].origin);
  });
});

test.describe("a node that is full of visitors", () => {
  const PLACES = 40;
  const office = new Office({ flags: () => [`--max-connections=${PLACES}`] });

  /** Calls as a widget does, on a new connection from an address of its own. */
  async function callAsVisitor(number, method, body, token) {
    const { cluster } = office;
    const path = `/embed/shop/api/livechat.v1.VisitorService/${method}`;
    const sent = request(`https://127.0.0.1:${cluster.nodes[0].port}${path}`, {
      method: "POST",
      headers: {
        "content-type": "application/json",
        "sec-fetch-site": "same-origin",
        ...(token && { authorization: `Bearer ${token}` }),
      },
      ca: cluster.readCertificateFile("ca.pem"),
      localAddress: `127.0.1.${number}`,
      agent: false,
    });
    onTestEnd(() => void sent.destroy());
    const [response] = await once(sent.end(JSON.stringify(body)), "response");
    return response.on("error", () => {});
  }

  test("still lets an agent sign in and answer", GATE, async () => {
    const [agentId] = await office.hire("lamps", ["Bruno"]);
    const key = await office.createKey(agentId);
    const start = { requestId: randomUUID(), queueId: "lamps", languages: ["en"], topic: "Hello" };
    const started = await callAsVisitor(1, "StartChat", start);
    const { chatId } = (await json(started)).chat;

    const token = started.headers["meridian-browser"];
    let streams = 0;
    for (let number = 1; number <= PLACES; number++) {
      const { statusCode } = await eventually(() =>
        callAsVisitor(number, "WatchChat", { chatId }, token),
      );
      if (statusCode === 200) streams++;
    }

    const desk = await office.createDesk();
    await desk.page.goto(`${office.cluster.origin}/desk#key=${key}`);
    await desk.startWork();
    await desk.offer.waitFor();
    assert.equal(streams, 0.9 * PLACES);
  });
});
