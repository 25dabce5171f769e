// Counts a node's waits for the leader, from its metrics.
import assert from "node:assert/strict";
import { once } from "node:events";
import { get } from "node:https";
import { text as readText } from "node:stream/consumers";
import { Forwarder } from "./forwarder.js";
import { test } from "./test.js";
import { eventually } from "./wait.js";

/** Timers and sign-ins cause these writes, and no action waits for them. */
const BACKGROUND_WRITES = ["tick", "change_account", "visitor_seen"];

let metricsPort;

/** Finds a free port for the enclosing suite. Returns a function that gives the node's flag. */
export function useMetricsPort() {
  test.beforeAll(async () => {
    const spare = await Forwarder.start(() => {});
    metricsPort = spare.port;
    spare.stop();
  });
  return () => `--metrics-listen=127.0.0.1:${metricsPort}`;
}

/** Reads the node's counts of linearizable reads, as `read`, and of writes by command. */
export async function readCounts({ cluster }) {
  const [ca, cert, key] = ["ca.pem", "admin.pem", "admin.key"].map((name) =>
    cluster.readCertificateFile(name),
  );
  const scrape = get(`https://127.0.0.1:${metricsPort}/metrics`, { ca, cert, key });
  const text = await readText((await once(scrape, "response"))[0]);

  const counts = { read: Number(text.match(/^meridian_linearizable_reads_total.* (\d+)$/m)[1]) };
  const writes = /^meridian_write_duration_seconds_count.*command="(\w+)".* (\d+)$/gm;
  for (const [, command, count] of text.matchAll(writes)) {
    counts[command] = (counts[command] ?? 0) + Number(count);
  }
  return counts;
}

/** Returns a function that waits until the node has counted exactly these further waits. */
export async function startCounting(office, ignored = []) {
  const before = await readCounts(office);
  return (expected) =>
    eventually(async () => {
      const added = Object.entries(await readCounts(office))
        .map(([name, count]) => [name, count - (before[name] ?? 0)])
        .filter(([name, count]) => count && ![...BACKGROUND_WRITES, ...ignored].includes(name));
      assert.deepEqual(Object.fromEntries(added), expected);
    });
}
