import assert from "node:assert/strict";
import { spawn } from "node:child_process";
import { randomInt } from "node:crypto";
import { once } from "node:events";
import { readFileSync, writeFileSync } from "node:fs";
import { connect } from "node:net";
import { join } from "node:path";
import { describe, it } from "node:test";
import { NETWORK_ERRORS } from "./harness/browser.js";
import { Shop } from "./harness/shop.js";
import { eventually } from "./harness/wait.js";

const EXAMPLE = new URL("../../deploy/examples/haproxy.cfg", import.meta.url);
/** The proxy's port. The metrics ports follow it. Other tests use higher ports. */
const PORT = randomInt(10_000, 11_990);

/** Runs the example with the cluster's addresses and files. Responses name their node. */
async function startProxy(test, cluster) {
  const folder = join(cluster.directory, "certs");
  const identity = ["node-1.pem", "node-1.key"].map((name) => cluster.readCertificateFile(name));
  writeFileSync(join(folder, "chat.pem"), identity.join(""));
  let text = readFileSync(EXAMPLE, "utf8")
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
  const output = { log: "" };
  proxy.stderr.on("data", (data) => (output.log += data));
  await eventually(() => {
    assert.equal(proxy.exitCode, null, output.log);
    return once(connect(PORT, "127.0.0.1").end(), "connect");
  });
  cluster.network.pickPort = () => PORT;
  return output;
}

describe("the example proxy", () => {
  let nodes = 0;
  const flags = () => [
    `--metrics-listen=127.0.0.1:${PORT + ++nodes}`,
    "--trusted-proxies=127.0.0.1",
  ];
  const shop = new Shop({ size: 3, flags });

  it("moves a chat to another node", async (test) => {
    const proxy = await startProxy(test, shop.cluster);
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
