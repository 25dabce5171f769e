import assert from "node:assert/strict";
import { spawn } from "node:child_process";
import { randomInt } from "node:crypto";
import { once } from "node:events";
import { readFileSync, writeFileSync } from "node:fs";
import { get } from "node:https";
import { join } from "node:path";
import { NETWORK_ERRORS } from "./harness/browser.js";
import { formatDefaultSite, startNginx, waitForProxy } from "./harness/nginx.js";
import { Office } from "./harness/office.js";
import { Shop } from "./harness/shop.js";
import { GATE, onTestEnd, test } from "./harness/test.js";

const EXAMPLES = new URL("../../deploy/examples/", import.meta.url);
/** HAProxy's port. Those of nginx follow it. Other tests use higher ports. */
const PORT = randomInt(10_000, 11_990);
const NGINX_PORTS = [PORT + 1, PORT + 2];

/** Runs the example with the cluster's addresses and files. Responses name their node. */
async function startHaproxy(cluster) {
  const folder = join(cluster.directory, "certs");
  const identity = ["node-1.pem", "node-1.key"].map((name) => cluster.readCertificateFile(name));
  writeFileSync(join(folder, "chat.pem"), identity.join(""));
  let text = readFileSync(new URL("haproxy.cfg", EXAMPLES), "utf8")
    .replaceAll("/etc/haproxy", folder)
    .replace(":443", `127.0.0.1:${PORT}`);
  for (const { id, port } of cluster.nodes) {
    text = text.replaceAll(`10.0.0.${id}:7001`, `127.0.0.1:${port}`);
  }
  assert.doesNotMatch(text, /10\.0\.0\./);
  const file = join(folder, "haproxy.cfg");
  writeFileSync(file, `${text}    http-response set-header node %[srv_id]\n`);
  const proxy = spawn("haproxy", ["-n", "100", "-f", file]);
  const exited = once(proxy, "exit");
  onTestEnd(() => {
    proxy.kill();
    return exited;
  });
  await waitForProxy(proxy, PORT);
  cluster.network.pickPort = () => PORT;
}

/** Runs the example with the cluster's addresses and files. Responses name their node's address. */
function startNginxExample(cluster) {
  const folder = join(cluster.directory, "certs");
  let text = readFileSync(new URL("nginx.conf", EXAMPLES), "utf8")
    .replaceAll("/etc/nginx/chat.", `${folder}/node-1.`)
    .replaceAll(/\/(etc|var\/log)\/nginx/g, folder)
    .replaceAll("chat.example.com", "chat.test")
    .replace("listen 443", `add_header node $upstream_addr; listen 127.0.0.1:${NGINX_PORTS[0]}`);
  for (const { id, port } of cluster.nodes) {
    text = text.replaceAll(`10.0.0.${id}:7001`, `127.0.0.1:${port}`);
  }
  assert.doesNotMatch(text, /10\.0\.0\./);
  return startNginx(cluster, NGINX_PORTS[0], text);
}

/** The longest time from a node's freeze until messages flow again. */
const FREEZE_MAX_MS = 10_000;
const expectedErrors = new RegExp(`${NETWORK_ERRORS.source}|status of 502`);

/** Returns the node that answers a request from this address of the local machine. */
async function findNode(cluster, localAddress) {
  const port = cluster.network.pickPort();
  const options = { ca: cluster.readCertificateFile("ca.pem"), localAddress, agent: false };
  const [response] = await once(get(`https://127.0.0.1:${port}/favicon.ico`, options), "response");
  response.resume();

  const name = response.headers.node;
  return cluster.nodes.find(({ id, port }) => name === `${id}` || name.endsWith(`:${port}`));
}

/** Checks that one node answers the browsers of many addresses. */
async function assertAllUse(cluster, id) {
  for (let host = 1; host <= 12; host++) {
    assert.equal((await findNode(cluster, `127.0.0.${host}`)).id, id);
  }
}

/** Tests that a chat goes on after each fault of its node. A killed node does not return. */
function testFaults(shop, startProxy) {
  /** Starts a chat whose agent uses another node than its visitor. */
  async function startChat() {
    const { cluster } = shop;
    await startProxy(cluster);
    const node = await findNode(cluster, "127.0.0.1");

    cluster.prefer(cluster.nodes.find((other) => other !== node));
    return { node, ...(await shop.startChat({ expectedErrors })) };
  }

  async function talk(visitor, agent) {
    // A page that only listens is the last to notice a fault.
    await agent.say("Still there?");
    await visitor.waitForThread(["Hello", "Still there?"]);
    await visitor.say("Yes");
    await visitor.waitForThread(["Hello", "Still there?", "Yes"]);
  }

  test("sends all browsers to the nearest node", async () => {
    await startProxy(shop.cluster);
    await assertAllUse(shop.cluster, 1);
  });

  test("leaves a frozen node within seconds", async () => {
    const { node, visitor, agent } = await startChat();
    // The time of an election is not the proxy's.
    await shop.cluster.moveLeader(shop.cluster.nodes[0]);
    onTestEnd(async () => {
      node.child.kill("SIGCONT");
      await shop.cluster.run("wait", "cluster", "--for", "ready");
    });

    node.child.kill("SIGSTOP");
    const began = performance.now();
    await talk(visitor, agent);

    const outageMs = Math.round(performance.now() - began);
    console.log(`${outageMs} ms`);
    assert.ok(outageMs < FREEZE_MAX_MS, `${outageMs} ms`);
  });

  test("leaves a drained node", async () => {
    const { node, visitor, agent } = await startChat();
    onTestEnd(() => shop.cluster.run("cluster", "drain", `${node.id}`, "--undo"));

    const moved = visitor.page.waitForResponse(
      (response) => response.url().endsWith("/WatchConversation") && response.ok(),
    );
    await shop.cluster.run("cluster", "drain", `${node.id}`, "--within=1s");
    await moved;
    await talk(visitor, agent);
  });

  test("leaves a killed node for the nearer backup", GATE, async () => {
    const { node, visitor, agent } = await startChat();

    await shop.cluster.kill(node);
    await talk(visitor, agent);
    await assertAllUse(shop.cluster, 2);
  });
}

// The nodes have no metrics port, as the package's is out of a proxy's reach.
test.describe("the example for HAProxy", () => {
  const flags = () => ["--trusted-proxies=127.0.0.1"];
  const shop = new Shop({ size: 3, flags });

  test("brings open streams back to the nearest node", GATE, async () => {
    const { cluster } = shop;
    await startHaproxy(cluster);
    const { visitor } = await shop.startChat({ expectedErrors });
    const waitForStream = (node) =>
      visitor.page.waitForResponse(
        (response) =>
          response.url().endsWith("/WatchConversation") &&
          response.ok() &&
          response.headers().node === node,
      );

    await Promise.all([waitForStream("2"), cluster.run("cluster", "drain", "1", "--within=1s")]);
    await Promise.all([waitForStream("1"), cluster.run("cluster", "drain", "1", "--undo")]);
  });

  testFaults(shop, startHaproxy);
});

test.describe("the example for nginx", () => {
  const flags = () => ["--trusted-proxies=127.0.0.1", "--attachments=files"];
  const shop = new Shop({ size: 3, flags });

  test("takes a large file", GATE, async () => {
    await startNginxExample(shop.cluster);
    const { visitor, agent } = await shop.startChat({ expectedErrors });
    const status = await visitor.frame.evaluate(async (chatId) => {
      const url = `${location.pathname}/api/attachments?chat_id=${chatId}&name=a.mov`;
      return (await fetch(url, { method: "POST", body: new Uint8Array(20_000_000) })).status;
    }, agent.chatId);
    assert.equal(status, 200);
  });

  testFaults(shop, startNginxExample);
});

test.describe("nginx with its defaults", () => {
  const office = new Office();

  /** Lets a visitor and an agent talk. Returns the number of their polls. */
  async function talk(queueId) {
    const [agentId] = await office.hire(queueId, ["Bruno"]);
    const counts = { polls: 0, sessions: 0 };
    function countRequest(request) {
      const ticket = request.headers()["meridian-poll"] ?? "";
      if (ticket) counts.polls++;
      if (request.url().endsWith("/Subscribe") && ticket.length <= 1) counts.sessions++;
    }
    const prepare = (page) => page.on("request", countRequest);
    // nginx stops before the pages close.
    const expectedErrors = /ERR_CONNECTION_(CLOSED|RESET)/;
    const desk = await office.startWork(agentId, { prepare, expectedErrors });
    const sessions = counts.sessions;
    const visitor = await office.visit({ expectedErrors });
    prepare(visitor.page);

    await visitor.say("Hello");
    await desk.accept("Hello");
    await desk.say("Hi");
    await visitor.waitForThread(["Hello", "Hi"]);
    await visitor.say("Thanks");
    await desk.waitForThread(["Hello", "Hi", "Thanks"]);
    assert.equal(counts.sessions, sessions, "the desk keeps its session");
    return counts.polls;
  }

  test("streams through one", GATE, async () => {
    const { cluster } = office;
    const [port] = NGINX_PORTS;
    await startNginx(cluster, port, formatDefaultSite(cluster, port, cluster.nodes[0].port));

    assert.equal(await talk("one"), 0);
  });

  // The inner one removes the header that keeps the outer one from buffering.
  test("polls through two in a row", async () => {
    const { cluster } = office;
    const [outer, inner] = NGINX_PORTS;
    const sites =
      formatDefaultSite(cluster, outer, inner) +
      formatDefaultSite(cluster, inner, cluster.nodes[0].port);
    await startNginx(cluster, outer, sites);

    assert.ok((await talk("two")) > 0);
  });
});
