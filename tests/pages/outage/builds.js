// Moves a cluster from one build to another, by the steps of `meridian deploy --package`.
import assert from "node:assert/strict";
import { execFile } from "node:child_process";
import { once } from "node:events";
import { get } from "node:https";
import { join } from "node:path";
import { text as readText } from "node:stream/consumers";
import { setTimeout as sleep } from "node:timers/promises";
import { promisify } from "node:util";
import { eventually } from "../harness/wait.js";
import { ROUND_TRIP_MS } from "./regions.js";

/** The delay of a script on an open SSH connection. */
const SSH_MS = 2 * ROUND_TRIP_MS;

async function runNodeProgram(binaries, words, cwd) {
  const { stdout } = await promisify(execFile)(join(binaries, "meridian-node"), words, { cwd });
  return stdout.trim();
}

export async function describeBuild(name, binaries) {
  return { name, binaries, rules: await runNodeProgram(binaries, ["rules"]) };
}

/** Throws unless the build can use the data of all running nodes. */
export async function checkData(cluster, { binaries }) {
  await sleep(SSH_MS);
  const checks = cluster.nodes.map(({ id }) =>
    runNodeProgram(binaries, ["check-data", `--data-dir=data-${id}`], cluster.directory),
  );
  await Promise.all(checks);
}

export async function restart(cluster, node, { binaries }) {
  await cluster.kill(node, "SIGTERM");
  await cluster.launch(Object.assign(node, { binaries }));
}

/** Moves the running nodes to a build, and waits until they are ready. */
export async function switchNodes(cluster, build) {
  const { rules } = build;
  for (const node of cluster.nodes) {
    await cluster.call("AdminService/BeginUpgrade", { rules, dryRun: true }, node);
  }
  await checkData(cluster, build);

  await cluster.run("cluster", "upgrade", `--rules=${rules}`, "--yes");
  await checkData(cluster, build);
  await sleep(SSH_MS);
  await Promise.all(cluster.nodes.map((node) => restart(cluster, node, build)));

  await eventually(async () => {
    const status = await cluster.call("AdminService/GetClusterStatus");
    assert.deepEqual([status.rules, status.nextRules || ""], [rules, ""]);
  });
  await cluster.run("wait", "cluster", "--for", "ready");
}

/** Starts a node that missed the barrier on the new build, and waits until it has rebuilt. */
export async function bringBack(cluster, node, { binaries }) {
  await cluster.launch(Object.assign(node, { binaries }));
  await eventually(() => assert.match(node.log, /this replica is rebuilt/));
}

/** Keeps both sides talking until `work` ends. Returns the time of the slowest exchange. */
export async function measurePause(chat, work) {
  let isDone = false;
  let pauseMs = 0;
  async function talk() {
    while (!isDone) {
      const began = performance.now();
      await chat.exchange();
      pauseMs = Math.max(pauseMs, performance.now() - began);
    }
  }

  await Promise.all([talk(), work.finally(() => (isDone = true))]);
  return pauseMs;
}

/** Restores a backup with a build, and starts that node beside the cluster. */
export async function restore(cluster, backup, { name, binaries }) {
  const [data, files] = [`--data-dir=restored-${name}`, `--attachments=restored-${name}-files`];
  await cluster.run(
    ...["backup", "restore", `--from=${backup}`, data, files],
    ...["--node-id=1", "--region=eu", "--peer-address=127.0.0.1:7101"],
    `--node-binary=${join(binaries, "meridian-node")}`,
  );

  const { flags } = cluster.nodes.find(({ id }) => id === 1);
  const kept = flags.filter(
    (flag) => !/^--(data-dir|attachments|peer-address|node-url)/.test(flag),
  );
  const node = { binaries, flags: [...kept, data, files] };
  await cluster.launch(node);
  return node;
}

export async function download(cluster, { port }, chatId, number) {
  const query = new URLSearchParams({ chat_id: chatId, number, staff: true });
  const sent = get(`https://127.0.0.1:${port}/attachments?${query}`, {
    ca: cluster.readCertificateFile("ca.pem"),
    cert: cluster.readCertificateFile("admin.pem"),
    key: cluster.readCertificateFile("admin.key"),
  });
  return readText((await once(sent, "response"))[0]);
}
