// Measures the time until messages flow again after the loss of the region that serves a visitor
// and an agent, and leads. The nodes have default settings. Run it with `make test-failover`.
import assert from "node:assert/strict";
import { randomInt } from "node:crypto";
import { setTimeout as sleep } from "node:timers/promises";
import { Office } from "../harness/office.js";
import { test } from "../harness/test.js";
import { Chat, findMedian, formatSeconds } from "./chat.js";
import { ROUND_TRIP_MS, Regions } from "./regions.js";

const ROUNDS = Number(process.env.ROUNDS || 10);
const FAULTS = (process.env.FAULTS || "killed frozen dropped").split(" ");
const MEDIAN_MAX_MS = 5000;
const WORST_MAX_MS = 10_000;

/** Returns the time from the fault until a later message has arrived in each direction. */
async function measureOutage(regions, chat, injectFault) {
  const { cluster } = chat;
  const term = await regions.leadFromHome(cluster);
  const sides = [chat.agent, chat.visitor];
  await Promise.all(sides.map((side) => side.returnTo(regions.home)));
  await chat.exchange();

  const status = await cluster.call("AdminService/GetClusterStatus");
  assert.equal(status.term, term, "there is no election without a fault");
  for (const side of sides) assert.equal(side.origin, regions.home.origin, side.name);

  // Each round is a first fault. The gate `stall` times a second one, which meets a patient page.
  await Promise.all(sides.map((side) => side.announceNewNetwork()));

  // The fault hits these messages before, during or after their commit.
  await chat.sayBoth();
  await sleep(randomInt(2 * ROUND_TRIP_MS));
  const began = performance.now();
  const repair = injectFault();
  try {
    await chat.exchange();
    const outageMs = performance.now() - began;

    cluster.prefer(cluster.nodes.find((node) => node !== regions.home));
    await chat.exchange();
    await chat.check();
    return outageMs;
  } finally {
    await repair();
  }
}

const regions = new Regions();

test.describe(`three regions, ${ROUND_TRIP_MS} ms apart`, () => {
  const office = new Office(regions.clusterOptions);

  test("keep a chat going after the loss of its region", async () => {
    const faults = regions.listFaults(office.cluster);
    assert.ok(Number.isInteger(ROUNDS) && ROUNDS > 0, "ROUNDS must be a positive number");
    for (const name of FAULTS) assert.ok(faults[name], `FAULTS: use ${Object.keys(faults)}`);
    const chat = await Chat.start(office);

    const outages = Object.fromEntries(FAULTS.map((name) => [name, []]));
    for (let round = 1; round <= ROUNDS; round++) {
      for (const name of FAULTS) {
        const outageMs = await measureOutage(regions, chat, faults[name]);
        outages[name].push(outageMs);
        console.log(`round ${round}, ${name}: ${formatSeconds(outageMs)}`);
      }
    }

    // The last repair must not bring back a message either.
    await regions.leadFromHome(office.cluster);
    await chat.check();
    const count = chat.agent.sent.length + chat.visitor.sent.length;
    console.log(`${count} messages, none lost or doubled; the agent kept the chat`);

    const tooSlow = [];
    for (const [name, times] of Object.entries(outages)) {
      const median = findMedian(times);
      const worst = Math.max(...times);
      console.log(`${name}: median ${formatSeconds(median)}, worst ${formatSeconds(worst)}`);
      // A node that still answers its browsers first waits for its peers to return.
      const medianMax = name === "isolated" ? WORST_MAX_MS : MEDIAN_MAX_MS;
      if (median > medianMax || worst > WORST_MAX_MS) tooSlow.push(name);
    }
    assert.deepEqual(tooSlow, [], "the limits are 5 s in the median and 10 s at worst");
  });
});
