// Measures the pause in a chat while its cluster switches between two builds with other rules.
// Run it with `make test-release ARGS=upgrade`.
import assert from "node:assert/strict";
import { resolve } from "node:path";
import { BINARIES } from "../harness/cluster.js";
import { Office } from "../harness/office.js";
import { test } from "../harness/test.js";
import {
  bringBack,
  describeBuild,
  download,
  measurePause,
  restore,
  switchNodes,
} from "./builds.js";
import { Chat, findMedian, formatSeconds } from "./chat.js";
import { ROUND_TRIP_MS, Regions } from "./regions.js";

const ROUNDS = Number(process.env.ROUNDS || 5);
const MEDIAN_MAX_MS = 10_000;
const WORST_MAX_MS = 20_000;
const INVOICE = { name: "invoice.txt", mimeType: "text/plain", buffer: Buffer.from("Two charges") };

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

    const node = await restore(cluster, "backups", next);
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
