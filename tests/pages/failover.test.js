// Tests the pages on nodes that have addresses of their own, without a proxy.
import assert from "node:assert/strict";
import { NETWORK_ERRORS, openPage } from "./harness/browser.js";
import { IdentityProvider } from "./harness/identity-provider.js";
import { Office } from "./harness/office.js";
import { Visitor } from "./harness/shop.js";
import { GATE, onTestEnd, test } from "./harness/test.js";
import { eventually } from "./harness/wait.js";

const faulty = { expectedErrors: NETWORK_ERRORS };
/** A desk's write is fenced while its session resumes, and then repeated. */
const resuming = { expectedErrors: [NETWORK_ERRORS, /status of 409.*SendMessages$/] };
const PICTURE = `data:image/svg+xml;base64,${btoa('<svg xmlns="http://www.w3.org/2000/svg" width="7" height="7"/>')}`;
/** A page without failover would notice silence only after this time. */
const STREAM_TIMEOUT_MS = 20_000;

/** Returns the names of the hosts that hold a cookie. */
async function listHosts(page, name) {
  const cookies = (await page.context().cookies()).filter((cookie) => cookie.name === name);
  assert.ok(cookies.every(({ httpOnly }) => httpOnly));
  return cookies.map(({ domain }) => domain).sort();
}

/** Returns a function that names the origin of a page's newest stream. */
function recordStreams(page) {
  let origin;
  page.on("response", (response) => {
    if (/\/(Watch\w+|Subscribe)$/.test(response.url())) origin = new URL(response.url()).origin;
  });
  return () => origin;
}

// The third node is on another site, where browsers treat cookies differently.
const hosts = ["eu.chat.test", "us.chat.test", "ap.other.test"];

const waitForCookies = (page, name, expected = hosts) =>
  eventually(async () => assert.deepEqual(await listHosts(page, name), [...expected].sort()));

test.describe("pages that change their node", () => {
  const office = new Office({ size: 3, nodeUrls: hosts, flags: () => ["--attachments=files"] });
  let eu, us, ap;
  test.beforeAll(async () => {
    [eu, us, ap] = office.cluster.nodes;
    us.network.delayMs = 60;
    ap.network.delayMs = 110;
  });
  test.afterEach(() => [eu, us, ap].forEach(({ network }) => network.restore()));

  /** Opens the website. Its `load` event waits for the tag of a silent node. */
  async function browse(site) {
    const page = await openPage(office.browser, faulty);
    await page.goto(office.website.publish(site), { waitUntil: "domcontentloaded" });
    return page;
  }

  async function startChat(queueId, options) {
    const [agentId] = await office.hire(queueId, ["Bruno"], options);
    const desk = await office.startWork(agentId, resuming);
    const visitor = await Visitor.openWidget(await browse({ origins: [eu.origin] }));
    await visitor.say("Hello");
    await desk.accept("Hello");
    await waitForCookies(desk.page, "__Host-desk");
    await waitForCookies(visitor.page, "__Host-chat-shop");
    return { desk, visitor };
  }

  test("gives a new visitor a chat if the first node is silent, and keeps it", GATE, async () => {
    await office.hire("dark", ["Bruno"]);
    eu.network.freeze();
    const page = await browse();
    const visitor = await Visitor.openWidget(page);
    await visitor.say("Hello");
    await visitor.waitForThread(["Hello"]);
    await waitForCookies(page, "__Host-chat-shop", hosts.slice(1));
    assert.equal(await page.locator("meridian-chat").count(), 1);

    // The first node returns without the cookie, and the website forgets where the chat was.
    await page.goto("about:blank");
    eu.network.refuse();
    eu.network.restore();
    await page.context().clearCookies({ name: "meridian-chat-shop" });
    await page.goto(office.website.publish({ origins: [eu.origin] }));
    const returned = await Visitor.openWidget(page);
    assert.ok(returned.frame.url().startsWith(eu.origin));
    await returned.waitForThread(["Hello"]);
    await waitForCookies(page, "__Host-chat-shop");

    await page.evaluate(() => meridianChat.reset());
    await waitForCookies(page, "__Host-chat-shop", []);
  });

  test("opens the chat if the button's node fell silent before the click", GATE, async () => {
    await office.hire("click", ["Bruno"]);
    const page = await browse({ origins: [eu.origin] });
    await page.locator("meridian-chat button").waitFor();
    eu.network.freeze();

    const visitor = await Visitor.openWidget(page);
    await visitor.say("Hello");
    await visitor.waitForThread(["Hello"]);

    // The draft is stored with the frame's origin, so the next page must choose the same.
    await visitor.field.fill("A draft");
    eu.network.restore();
    await page.goto(office.website.publish({ origins: [eu.origin] }));
    assert.equal(await (await Visitor.findWidget(page)).field.inputValue(), "A draft");
  });

  test("carries a chat with files, pictures and links past silent nodes", GATE, async () => {
    const { desk, visitor } = await startChat("silent", { agent: { picture: PICTURE } });
    const findStream = recordStreams(visitor.page);
    eu.network.freeze();
    us.network.freeze();
    const frozenAt = Date.now();

    // The visitor only listens, so nothing but the silence can move the widget.
    await desk.say("See https://help.example/a");
    await visitor.frame.getByRole("link", { name: "https://help.example/a" }).waitFor();
    assert.ok(Date.now() - frozenAt < STREAM_TIMEOUT_MS);
    assert.equal(findStream(), ap.origin);
    const avatar = visitor.frame.locator(".message .avatar");
    await eventually(async () => assert.equal(await avatar.evaluate((at) => at.naturalWidth), 7));

    await desk.attach("note.txt");
    await desk.field.press("Enter");
    const download = visitor.page.waitForEvent("download");
    await visitor.frame.getByRole("link", { name: "note.txt" }).click();
    assert.equal((await download).suggestedFilename(), "note.txt");
    await desk.waitForPresence("AVAILABLE");

    eu.network.restore();
    await eventually(async () => {
      await visitor.frame.evaluate(() => dispatchEvent(new Event("online")));
      assert.equal(findStream(), eu.origin, "the widget returns to the nearest node");
    });
  });

  test("lets no sibling subdomain use a session, and takes a ticket once", async () => {
    const [agentId] = await office.hire("sibling", ["Bruno"]);
    const expectedErrors = /CORS policy|net::ERR_|status of 40[13]/;
    const desk = await office.signIn(agentId, { expectedErrors });
    const { page } = desk;
    await waitForCookies(page, "__Host-desk");

    /** Returns the status that the server sent. The page itself may not see it. */
    async function post(from, url, body = "{}") {
      const session = await from.context().newCDPSession(from);
      const urls = new Map();
      const statuses = new Map();
      session.on("Network.requestWillBeSent", (sent) => urls.set(sent.request.url, sent.requestId));
      session.on("Network.responseReceivedExtraInfo", (got) =>
        statuses.set(got.requestId, got.statusCode),
      );
      await session.send("Network.enable");
      const ticket = await from.evaluate(
        ([url, body]) =>
          fetch(url, { method: "POST", body, credentials: "include" }).then(
            (response) => response.headers.get("meridian-ticket") ?? "",
            () => "unreadable",
          ),
        [url, body],
      );
      const status = await eventually(() => statuses.get(urls.get(url)) ?? assert.fail(url));
      return { status, ticket };
    }

    const whoAmI = `${us.origin}/desk/api/livechat.v1.PageService/WhoAmI`;
    assert.equal((await post(page, whoAmI)).status, 200);
    const { ticket } = await post(page, `${eu.origin}/desk/ticket`);
    const [{ value }] = await page.context().cookies(eu.origin);
    assert.ok(!ticket.includes(value));

    const sibling = await page.context().newPage();
    // The last one differs from a node's origin only in its port.
    for (const host of ["evil.chat.test", "a.eu.chat.test", "eu.chat.test"]) {
      await sibling.goto(office.website.serve("<p>").replace("shop.test", host));
      for (const [url, body] of [
        [whoAmI],
        [`${us.origin}/desk/ticket`],
        [`${us.origin}/desk/sign-out`],
        [`${us.origin}/desk/redeem`, ticket],
        [`${us.origin}/embed/shop/ticket`],
      ]) {
        assert.deepEqual(
          await post(sibling, url, body),
          { status: 403, ticket: "unreadable" },
          url,
        );
      }
    }

    assert.equal((await post(page, `${us.origin}/wall/redeem`, ticket)).status, 401);
    assert.equal((await post(page, `${eu.origin}/desk/redeem`, ticket)).status, 401);
    assert.equal((await post(page, `${us.origin}/desk/redeem`, ticket)).status, 204);
    assert.equal((await post(page, `${us.origin}/desk/redeem`, ticket)).status, 401);
  });

  test("moves a wallboard to the nearest node, and on when that fails", GATE, async () => {
    const key = await office.cluster.createKey("wall", "wallboard");
    const page = await openPage(office.browser, faulty);
    // The page compares the nodes only once. A busy machine must not make a far one look nearest.
    for (const { network } of [us, ap]) {
      network.delayMs += 150;
      onTestEnd(() => (network.delayMs -= 150));
    }

    const findStream = recordStreams(page);
    await page.goto(`${us.origin}/wall#key=${key}`);
    await eventually(() => assert.equal(findStream(), eu.origin));

    eu.network.refuse();
    await eventually(() => assert.notEqual(findStream(), eu.origin));
    await page.locator("main.board:not(.stale)").waitFor();
  });

  test("loses and repeats nothing if the node that leads and serves is killed", async () => {
    await office.cluster.moveLeader(eu);
    const { desk, visitor } = await startChat("killed");
    const texts = ["Hello", "0", "1", "2", "3", "4"];
    for (const text of texts.slice(1)) {
      await visitor.say(text);
      if (text === "1") await office.cluster.kill(eu);
    }
    await desk.waitForThread(texts);
    await desk.say("All here");
    await visitor.waitForThread([...texts, "All here"]);

    await visitor.page.goto(office.website.publish());
    await (await Visitor.openWidget(visitor.page)).waitForThread([...texts, "All here"]);
  });

  test("forgets the origin of a removed node", GATE, async () => {
    if (office.cluster.nodes.includes(eu)) await office.cluster.kill(eu);
    await office.cluster.run("cluster", "members", "delete", `${eu.id}`, "--yes");
    // A page that loads before the list changes still probes the dead node.
    const page = await openPage(office.browser, faulty);

    await eventually(async () => {
      await page.goto(`${us.origin}/wall`);
      const nodes = await page.locator("html").getAttribute("data-nodes");
      assert.equal(nodes, `${ap.origin} ${us.origin}`);
    });
  });
});

test.describe("a desk that changes its node, with an identity provider", () => {
  const provider = new IdentityProvider({ "company-0@acme.example": ["agent"] });
  test.beforeAll(() => provider.start());
  test.afterAll(() => provider.stop());
  let oidcFlags;
  const office = new Office({
    size: 3,
    nodeUrls: hosts,
    flags: (shared) => [...(oidcFlags ??= provider.register(shared)), "--oidc-domain=acme.example"],
  });

  test("signs in by OIDC from any node, and out on all, even a dark one", GATE, async () => {
    const [eu, us] = office.cluster.nodes;
    await office.hire("company", ["Bruno"]);
    const desk = await office.createDesk({
      expectedErrors: [NETWORK_ERRORS, /status of 401/],
    });
    const { page } = desk;
    await page.goto(`${us.origin}/desk`);
    await desk.click("Use your company account");
    await page.getByRole("link", { name: "company-0" }).click();
    await desk.waitForText("Hello, Bruno");
    await waitForCookies(page, "__Host-desk", ["chat.test", ...hosts]);

    await page.goto(`${eu.origin}/desk`);
    await desk.waitForText("Hello, Bruno");
    eu.network.refuse();
    await desk.click("Sign out");
    await page.getByRole("button", { name: "Use your company account" }).waitFor();
    assert.ok(!page.url().startsWith(eu.origin));
    assert.ok((await listHosts(page, "__Host-desk")).includes(hosts[0]));
    assert.ok(!(await listHosts(page, "__Host-desk")).includes(hosts[1]));

    eu.network.restore();
    await page.goto(`${eu.origin}/desk`);
    await page.getByRole("button", { name: "Use your company account" }).waitFor();
  });
});
