import assert from "node:assert/strict";
import { cpSync, renameSync, rmSync } from "node:fs";
import { join } from "node:path";
import { NETWORK_ERRORS } from "./harness/browser.js";
import { BINARIES } from "./harness/cluster.js";
import { Office } from "./harness/office.js";
import { test } from "./harness/test.js";

const faulty = { expectedErrors: new RegExp(`${NETWORK_ERRORS.source}|status of 4`) };
const LOST = ["Lost 1", "Lost 2", "Lost 3", "Lost 4"];

/** Replaces the only node by that of a new cluster, which `command` creates. */
async function replaceCluster(cluster, ...command) {
  const [node] = cluster.nodes;
  await cluster.kill(node);
  await cluster.run(
    ...command,
    ...["--data-dir=next", "--node-id=1", "--region=eu", "--peer-address=127.0.0.1:1"],
    `--node-binary=${join(BINARIES, "meridian-node")}`,
  );
  rmSync(join(cluster.directory, "data-1"), { recursive: true });
  renameSync(join(cluster.directory, "next"), join(cluster.directory, "data-1"));
  await cluster.launch(node);
  await cluster.run("wait", "cluster", "--for", "healthy");
}

/** Writes as the visitor, but not through their page. */
function write(cluster, chatId, texts) {
  const messages = texts.map((text) => ({ text }));
  const request = { chatId, senderId: texts[0], firstSequence: 1, messages };
  return cluster.call("ConversationService/SendMessages", request);
}

test.describe("open pages after their cluster was replaced", () => {
  const office = new Office();

  test("load a restored conversation that is shorter, and go on sending", async () => {
    const { cluster } = office;
    await office.hire("restored", ["Bruno"]);
    const visitor = await office.visit(faulty);
    await visitor.say("Hello");
    await visitor.waitForThread(["Hello"]);
    await cluster.run("backup", "create", "backups");
    for (const text of LOST) await visitor.say(text);
    await visitor.waitForThread(["Hello", ...LOST]);

    await replaceCluster(cluster, "backup", "restore", "--from=backups", "--replace-cluster");
    await visitor.waitForThread(["Hello"]);
    await visitor.say("Again");
    await visitor.waitForThread(["Hello", "Again"]);
  });

  test("load a recovered conversation that has grown past their position", async () => {
    const { cluster } = office;
    const [agent] = await office.hire("recovered", ["Bruno"]);
    const desk = await office.startWork(agent, faulty);
    const visitor = await office.visit(faulty);
    await visitor.say("Hello");
    await desk.accept("Hello");
    const [{ chatId }] = await office.listChats();

    // The copy stands for a survivor that lags.
    const [node] = cluster.nodes;
    await cluster.kill(node);
    const survivor = join(cluster.directory, "survivor");
    cpSync(join(cluster.directory, "data-1"), survivor, { recursive: true });
    await cluster.launch(node);
    await write(cluster, chatId, LOST);
    for (const page of [visitor, desk]) await page.waitForThread(["Hello", ...LOST]);
    await desk.field.fill("A draft");

    const next = Array.from({ length: 12 }, (_, index) => `Next ${index}`);
    cluster.network.freeze();
    await replaceCluster(
      cluster,
      "cluster",
      "recover",
      "--from=survivor",
      "--accept-loss",
      "--yes",
    );
    await write(cluster, chatId, next);
    cluster.network.restore();
    for (const page of [visitor, desk]) await page.waitForThread(["Hello", ...next]);
    assert.equal(await desk.field.inputValue(), "A draft");
  });
});
