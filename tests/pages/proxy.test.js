import assert from "node:assert/strict";
import { spawn } from "node:child_process";
import { randomInt } from "node:crypto";
import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { describe, it } from "node:test";
import { NETWORK_ERRORS } from "./harness/browser.js";
import { formatDefaultSite, startNginx, waitForProxy } from "./harness/nginx.js";
import { Office } from "./harness/office.js";
import { Shop } from "./harness/shop.js";
import { eventually } from "./harness/wait.js";

const EXAMPLES = new URL("../../deploy/examples/", import.meta.url);
/** HAProxy's port. The metrics ports and those of nginx follow it. Other tests use higher ports. */
const PORT = randomInt(10_000, 11_990);
const NGINX_PORTS = [PORT + 4, PORT + 5];

/** Runs the example with the cluster's addresses and files. Responses name their node. */
async function startHaproxy(test, cluster) {
  const folder = join(cluster.directory, "certs");
  const identity = ["node-1.pem", "node-1.key"].map((name) => cluster.readCertificateFile(name));
  writeFileSync(join(folder, "chat.pem"), identity.join(""));
  let text = readFileSync(new URL("haproxy.cfg", EXAMPLES), "utf8")
    .replaceAll("/etc/haproxy", folder)
    .replace(":443", `127.0.0.1:${PORT}`);
  for (const { id, port } of cluster.nodes) {
    text = text.replace(`10.0.0.${id}:7001 port 9101`, `127.0.0.1:${port} port ${PORT + id}`);
  }
  assert.doesNotMatch(text, /10\.0\.0\./);
  const file = join(folder, "haproxy.cfg");
  writeFileSync(file, `${text}    http-response set-header node %[srv_id]\n`);
  const proxy = spawn("haproxy", ["-n", "100", "-f", file]);
  test.after(() => proxy.kill());
  const output = await waitForProxy(proxy, PORT);
  cluster.network.pickPort = () => PORT;
  return output;
}

/** Runs the example with the cluster's addresses and files. Responses name their node's address. */
function startNginxExample(test, cluster) {
  const folder = join(cluster.directory, "certs");
  let text = readFileSync(new URL("nginx.conf", EXAMPLES), "utf8")
    .replaceAll("/etc/nginx/chat.", `${folder}/node-1.`)
    .replaceAll(/\/(etc|var\/log)\/nginx/g, folder)
    .replaceAll("chat.example.com", "chat.test")
    .replace("listen 443", `add_header node $upstream_addr; listen 127.0.0.1:${NGINX_PORTS[0]}`);
  for (const { id, port } of cluster.nodes) {
    text = text.replace(`10.0.0.${id}:7001`, `127.0.0.1:${port}`);
  }
  assert.doesNotMatch(text, /10\.0\.0\./);
  return startNginx(test, cluster, NGINX_PORTS[0], text);
}

describe("the example for HAProxy", () => {
  let nodes = 0;
  const flags = () => [
    `--metrics-listen=127.0.0.1:${PORT + ++nodes}`,
    "--trusted-proxies=127.0.0.1",
  ];
  const shop = new Shop({ size: 3, flags });

  it("moves a chat to another node", async (test) => {
    const proxy = await startHaproxy(test, shop.cluster);
    const expectedErrors = new RegExp(`${NETWORK_ERRORS.source}|status of 502`);
    const { visitor, agent } = await shop.startChat(test, { expectedErrors });
    const id = await visitor.frame.evaluate(async () =>
      (await fetch("/favicon.ico")).headers.get("node"),
    );
    await shop.cluster.kill(shop.cluster.nodes.find((node) => node.id === Number(id)));
    await visitor.say("Still there?");
    await visitor.waitForThread(["Hello", "Still there?"]);
    await agent.say("Yes");
    await visitor.waitForThread(["Hello", "Still there?", "Yes"]);
    await eventually(() => assert.match(proxy.log, /is DOWN.* 2 active/));
  });
});

describe("the example for nginx", () => {
  const flags = () => ["--trusted-proxies=127.0.0.1", "--attachments=files"];
  const shop = new Shop({ size: 3, flags });

  it("takes a large file, and moves a chat to another node", async (test) => {
    await startNginxExample(test, shop.cluster);
    const expectedErrors = new RegExp(`${NETWORK_ERRORS.source}|status of 502`);
    const { visitor, agent } = await shop.startChat(test, { expectedErrors });
    const upload = await visitor.frame.evaluate(async (chatId) => {
      const url = `${location.pathname}/api/attachments?chat_id=${chatId}&name=a.mov`;
      const response = await fetch(url, { method: "POST", body: new Uint8Array(20_000_000) });
      return { status: response.status, node: response.headers.get("node") };
    }, agent.chatId);
    assert.equal(upload.status, 200);

    await shop.cluster.kill(shop.cluster.nodes.find(({ port }) => upload.node.endsWith(port)));
    await visitor.say("Still there?");
    await visitor.waitForThread(["Hello", "Still there?"]);
    await agent.say("Yes");
    await visitor.waitForThread(["Hello", "Still there?", "Yes"]);
  });
});

describe("nginx with its defaults", () => {
  const office = new Office();

  /** Lets a visitor and an agent talk. Returns the number of their polls. */
  async function talk(test, queueId) {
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
    const desk = await office.startWork(test, agentId, { prepare, expectedErrors });
    const sessions = counts.sessions;
    const visitor = await office.visit(test, { expectedErrors });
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

  it("streams through one", async (test) => {
    const { cluster } = office;
    const [port] = NGINX_PORTS;
    await startNginx(test, cluster, port, formatDefaultSite(cluster, port, cluster.nodes[0].port));

    assert.equal(await talk(test, "one"), 0);
  });

  // The inner one removes the header that keeps the outer one from buffering.
  it("polls through two in a row", async (test) => {
    const { cluster } = office;
    const [outer, inner] = NGINX_PORTS;
    const sites =
      formatDefaultSite(cluster, outer, inner) +
      formatDefaultSite(cluster, inner, cluster.nodes[0].port);
    await startNginx(test, cluster, outer, sites);

    assert.ok((await talk(test, "two")) > 0);
  });
});
