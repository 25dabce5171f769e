// Measures the pause in a chat while its cluster switches between two builds with other rules. The
// steps are those of `meridian deploy --package`.
// Run it with `make test-release ARGS=upgrade`.
import assert from "node:assert/strict";
import { execFile } from "node:child_process";
import { once } from "node:events";
import { get } from "node:https";
import { join, resolve } from "node:path";
import { text as readText } from "node:stream/consumers";
import { setTimeout as sleep } from "node:timers/promises";
import { promisify } from "node:util";
import { BINARIES } from "../harness/cluster.js";
import { Office } from "../harness/office.js";
import { test } from "../harness/test.js";
import { eventually } from "../harness/wait.js";
import { Chat, findMedian, formatSeconds } from "./chat.js";
import { ROUND_TRIP_MS, Regions } from "./regions.js";

const ROUNDS = Number(process.env.ROUNDS || 5);
const MEDIAN_MAX_MS = 10_000;
const WORST_MAX_MS = 20_000;
/** The delay of a script on an open SSH connection. */
const SSH_MS = 2 * ROUND_TRIP_MS;
const INVOICE = { name: "invoice.txt", mimeType: "text/plain", buffer: Buffer.from("Two charges") };

async function runNodeProgram(binaries, words, cwd) {
  const { stdout } = await promisify(execFile)(join(binaries, "meridian-node"), words, { cwd });
  return stdout.trim();
}

async function describeBuild(name, binaries) {
  return { name, binaries, rules: await runNodeProgram(binaries, ["rules"]) };
}

/** Throws unless the build can use the data of all running nodes. */
async function checkData(cluster, { binaries }) {
  await sleep(SSH_MS);
  const checks = cluster.nodes.map(({ id }) =>
    runNodeProgram(binaries, ["check-data", `--data-dir=data-${id}`], cluster.directory),
  );
  await Promise.all(checks);
}

async function restart(cluster, node, { binaries }) {
  await cluster.kill(node, "SIGTERM");
  await cluster.launch(Object.assign(node, { binaries }));
}

/** Moves the running nodes to a build, and waits until they are ready. */
async function switchNodes(cluster, build) {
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
async function bringBack(cluster, node, { binaries }) {
  await cluster.launch(Object.assign(node, { binaries }));
  await eventually(() => assert.match(node.log, /this replica is rebuilt/));
}

/** Keeps both sides talking until `work` ends. Returns the time of the slowest exchange. */
async function measurePause(chat, work) {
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

/** Starts a node of a build on the directory `restored`. */
async function startRestored(cluster, { flags }, { binaries }) {
  const kept = flags.filter(
    (flag) => !/^--(data-dir|attachments|peer-address|node-url)/.test(flag),
  );
  const own = ["--data-dir=restored", "--attachments=restored-files"];
  const node = { binaries, flags: [...kept, ...own] };
  await cluster.launch(node);
  return node;
}

async function download(cluster, { port }, chatId, number) {
  const query = new URLSearchParams({ chat_id: chatId, number, staff: true });
  const sent = get(`https://127.0.0.1:${port}/attachments?${query}`, {
    ca: cluster.readCertificateFile("ca.pem"),
    cert: cluster.readCertificateFile("admin.pem"),
    key: cluster.readCertificateFile("admin.key"),
  });
  return readText((await once(sent, "response"))[0]);
}

const first = await describeBuild("first", BINARIES);
const next = await describeBuild("next", resolve(process.env.MERIDIAN_NEXT_BIN));
assert.notEqual(first.rules, next.rules, "the builds must have other rules");
const regions = new Regions();

test.describe(`two builds in three regions, ${ROUND_TRIP_MS} ms apart`, () => {
  const { flags, ...options } = regions.clusterOptions;
  const office = new Office({
    ...options,
    flags: (origin, node) => [...flags(origin, node), "--attachments=attachments"],
  });

  test("restore the first one's backup with the next, with attachments", async () => {
    const { cluster } = office;
    await office.hire("files", ["Mei"]);
    const visitor = await office.visit();
    await visitor.say("Hello");
    await visitor.waitForThread(["Hello"]);
    const opened = visitor.page.waitForEvent("filechooser");
    await visitor.click("Attach a file");
    await (await opened).setFiles(INVOICE);
    await visitor.click("Send");
    await visitor.frame.getByRole("link", { name: INVOICE.name }).waitFor();
    const [{ chatId }] = await office.listChats();
    await cluster.run("backup", "create", "backups");

    await cluster.run(
      ...["backup", "restore", "--from=backups", "--attachments=restored-files"],
      ...["--data-dir=restored", "--node-id=1", "--region=eu", "--peer-address=127.0.0.1:7101"],
      `--node-binary=${join(next.binaries, "meridian-node")}`,
    );
    const node = await startRestored(cluster, regions.home, next);
    try {
      const { entries } = await cluster.call("ConversationService/ListMessages", { chatId }, node);
      const { number } = entries.find((entry) => entry.attachment);
      assert.ok(entries.some((entry) => entry.text === "Hello"));
      assert.equal(await download(cluster, node, chatId, number), INVOICE.buffer.toString());
    } finally {
      await cluster.kill(node);
    }
  });

  test("keep a chat going through upgrades and rollbacks", async () => {
    const { cluster } = office;
    const chat = await Chat.start(office);

    const pauses = [];
    for (let round = 1; round <= ROUNDS; round++) {
      for (const build of [next, first]) {
        await regions.leadFromHome(cluster);
        const down = round === Math.ceil(ROUNDS / 2) ? cluster.nodes.at(-1) : undefined;
        if (down) await cluster.kill(down);

        pauses.push(await measurePause(chat, switchNodes(cluster, build)));
        if (down) await bringBack(cluster, down, build);
        await chat.check();

        const note = down ? `, without node ${down.id}` : "";
        console.log(`round ${round}, to the ${build.name}${note}: ${formatSeconds(pauses.at(-1))}`);
      }
    }

    await regions.leadFromHome(cluster);
    pauses.push(await measurePause(chat, switchNodes(cluster, next)));
    cluster.binaries = next.binaries;
    await cluster.apply({ workspace: { name: "Acme Support", occupancy_bias: 1 } });
    await assert.rejects(switchNodes(cluster, first), /check-data/);

    const status = await cluster.call("AdminService/GetClusterStatus");
    assert.deepEqual([status.rules, status.nextRules || ""], [next.rules, ""]);
    for (const { child } of cluster.nodes) assert.equal(child.exitCode, null);
    await chat.exchange();
    await chat.check();

    const count = chat.agent.sent.length + chat.visitor.sent.length;
    const median = findMedian(pauses);
    const worst = Math.max(...pauses);
    console.log("the rollback is refused once the new setting is stored; no node stopped");
    console.log(`${count} messages, none lost or doubled; the agent kept the chat`);
    console.log(`pause: median ${formatSeconds(median)}, worst ${formatSeconds(worst)}`);
    assert.ok(median <= MEDIAN_MAX_MS && worst <= WORST_MAX_MS, "the limits are 10 s and 20 s");
  });
});
