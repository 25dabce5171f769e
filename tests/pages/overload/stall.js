// Tests in a real browser that a stall leaves no lasting traffic, and times a second fault during
// the pages' patience. Run it with `make test-release ARGS=stall`.
import assert from "node:assert/strict";
import { setTimeout as sleep } from "node:timers/promises";
import { Office } from "../harness/office.js";
import { test } from "../harness/test.js";
import { eventually } from "../harness/wait.js";
import { Chat, formatSeconds } from "../outage/chat.js";

const STALL_MS = 12_000;
const MINUTE_MS = 60_000;
/** The longest time until a page leaves a node that freezes soon after a stall. */
const SECOND_FAULT_MAX_MS = 15_000;

async function stall(nodes) {
  for (const { child } of nodes) child.kill("SIGSTOP");
  await sleep(STALL_MS);
  for (const { child } of nodes) child.kill("SIGCONT");
}

/** Returns the number of requests that each side makes in a minute. */
function countRequests(sides) {
  async function count({ view: { page } }) {
    let requests = 0;
    const add = () => requests++;
    page.on("request", add);
    await sleep(MINUTE_MS);
    page.off("request", add);
    return requests;
  }
  return Promise.all(sides.map(count));
}

/** Waits until a side leaves its node, and checks the time that this takes. */
async function timeMove(side) {
  const { origin, name } = side;
  const began = performance.now();
  await eventually(() => assert.notEqual(side.origin, origin));

  const tookMs = performance.now() - began;
  console.log(`== second fault: the idle ${name} moves after ${formatSeconds(tookMs)}`);
  assert.ok(tookMs < SECOND_FAULT_MAX_MS);
}

test.describe("a desk and a widget whose nodes stall", () => {
  const office = new Office({ size: 3, nodeUrls: true });

  test("return to their streams, and still leave a node that fails", async () => {
    const { cluster } = office;
    const chat = await Chat.start(office);
    const sides = [chat.agent, chat.visitor];
    await chat.exchange();
    // The read marks and the desk's side panels follow the messages.
    await sleep(10_000);

    const before = await countRequests(sides);
    await stall(cluster.nodes);
    await sleep(MINUTE_MS);
    const after = await countRequests(sides);
    for (const [at, { name }] of sides.entries())
      console.log(`== idle ${name}: ${before[at]} requests a minute before, ${after[at]} after`);
    assert.ok(after.every((count, at) => count <= before[at]));

    await stall(cluster.nodes);
    await chat.exchange();
    await sleep(5000);
    const node = cluster.nodes.find(({ origin }) => origin === chat.agent.origin);
    const affected = sides.filter(({ origin }) => origin === node.origin);
    node.child.kill("SIGSTOP");
    await Promise.all(affected.map(timeMove));
    node.child.kill("SIGCONT");

    await chat.exchange();
    await chat.check();
  });
});
