// Tests that busy nodes come back from a pause or a burst, although all pages retry at once.
// Run it as root with `make test-overload`.
//
// Each node has a CPU quota of its own, so it gains nothing if another stops. The test measures the
// nodes under its load and sets the quota from that, so they are equally busy on any machine.
import assert from "node:assert/strict";
import { setTimeout as sleep } from "node:timers/promises";
import { Cluster } from "../harness/cluster.js";
import { eventually } from "../harness/wait.js";
import { Agent, Ledger, QUEUE, startVisitor } from "./people.js";
import { Quotas, readCpuSeconds } from "./quotas.js";
import { Browsers } from "./tab.js";

/** With many more, this process would be slower than the nodes, and so would spare them. */
const CONVERSATIONS = Number(process.env.CONVERSATIONS || 250);
const ROUNDS = Number(process.env.ROUNDS || 1);
const CHATS_PER_AGENT = 3;
const NODE_COUNT = 3;
/** The share of its quota that the busiest node uses before the trouble. */
const BUSY_SHARE = 0.85;
/**
 * The default of nodes with a machine each. On loopback they would assume no delay at all, and a
 * heartbeat would time out within one pause of the quota, which lasts up to 100 ms.
 */
const ROUND_TRIP_FLAG = "--round-trip-ms=250";

/** Delivery is normal if this share of the messages arrives within `IN_TIME_MS`. */
const NORMAL_SHARE = 0.99;
const IN_TIME_MS = 2000;
const STEP_MS = 5000;
/** Delivery must stay normal for this long after its limit, while the pages' patience runs out. */
const AFTERMATH_MS = 45_000;
/** A visitor of the burst leaves after this time, and closes the page after twice as long. */
const VISIT_MS = 10_000;
/** The nodes can take a rate of arrivals if this share of them gets a chat within `IN_TIME_MS`. */
const TAKEN_SHARE = 0.9;

const formatShare = (share) => `${(100 * share).toFixed(1)} %`;

/** A cluster under the load of its pages. */
class Trial {
  ledger = new Ledger();
  #tabs = new Set();

  constructor(cluster, quotas) {
    Object.assign(this, { cluster, quotas, browsers: new Browsers(cluster) });
    for (const node of cluster.nodes) quotas.add(node);
  }

  #openTab(path) {
    const tab = this.browsers.open(path);
    this.#tabs.add(tab);
    return tab;
  }

  async startConversations() {
    const { cluster, ledger } = this;
    const agents = Array.from({ length: Math.ceil(CONVERSATIONS / CHATS_PER_AGENT) }, (_, at) => ({
      id: `agent-${at}`,
      name: `Agent ${at}`,
      region: "eu",
      languages: [{ language: "en", level: "native" }],
      queues: [QUEUE],
      // The spare slot takes the visitors of a burst.
      capacity: CHATS_PER_AGENT + 1,
    }));
    const widget = { id: "shop", origins: ["https://shop.test"], queues: [QUEUE] };
    const week = [{ days: ["mon"], from: "09:00", to: "17:00" }];
    await cluster.apply({
      workspace: { name: "Acme Support", widgets: [widget] },
      regions: [{ id: "eu", time_zone: "UTC", schedule: "office" }],
      schedules: [{ id: "office", time_zone: "UTC", week }],
      queues: [{ id: QUEUE }],
      agents,
    });

    for (const { id: agentId } of agents) {
      const key = await cluster.createKey(agentId, "agent", `--for=${agentId}`);
      await Agent.start({ tab: this.#openTab("/desk"), ledger, agentId, key });
    }
    for (let count = 0; count < CONVERSATIONS; count++)
      await startVisitor(this.#openTab("/embed/shop"), ledger);
    await eventually(() => assert.equal(ledger.conversations.size, CONVERSATIONS));
    ledger.isStarting = false;
  }

  /** Returns the cores that the busiest node uses during an action. */
  async measureCores(action = () => sleep(2 * STEP_MS)) {
    const read = () => this.cluster.nodes.map(({ child }) => readCpuSeconds(child.pid));
    const before = read();
    const began = performance.now();
    await action();

    const used = read().map((seconds, at) => seconds - before[at]);
    return Math.max(...used) / ((performance.now() - began) / 1000);
  }

  /** Sets a quota of which the busiest node uses `BUSY_SHARE`, or a little more. */
  async calibrate() {
    await sleep(STEP_MS);

    // A throttled node works in larger batches, and so needs less than a free one.
    for (let attempt = 0; attempt < 12; attempt++) {
      const used = await this.measureCores();
      const { cores } = this.quotas;
      if (used < BUSY_SHARE * cores || used > (BUSY_SHARE + 0.08) * cores) {
        this.quotas.limit(used / (BUSY_SHARE + 0.04));
        continue;
      }

      const inTime = this.findShareInTime(performance.now() - 2 * STEP_MS);
      console.log(
        `before: ${formatShare(used / cores)} of ${cores.toFixed(3)} cores for each node, ` +
          `${formatShare(inTime)} in time`,
      );
      return;
    }
    assert.fail("the nodes' use of the CPU does not settle");
  }

  /**
   * Lets visitors arrive at a rate per second, however slowly the nodes serve them. Returns the
   * share of them who got a chat in time.
   */
  async offerArrivals(rate, durationMs) {
    const began = performance.now();
    const outcomes = [];
    for (let count = 0; count < (rate * durationMs) / 1000; count++) {
      // Arrivals that are due come together, or a slow turn of this process would lower the rate.
      const earlyMs = began + (1000 * count) / rate - performance.now();
      if (earlyMs > 0) await sleep(earlyMs);

      const tab = this.#openTab("/embed/shop");
      const visit = startVisitor(tab, this.ledger);
      const left = Promise.all([visit, sleep(VISIT_MS)]).then(([leave]) => leave());
      Promise.race([left.catch(() => {}), sleep(2 * VISIT_MS)]).then(() => this.#closeTab(tab));
      outcomes.push(Promise.race([visit.catch(() => {}), sleep(IN_TIME_MS)]));
    }
    return (await Promise.all(outcomes)).filter(Boolean).length / outcomes.length;
  }

  /**
   * Returns a rate of arrivals per second that is just too high for the nodes. Their use of the CPU
   * cannot predict it, because full nodes take ever more by working in larger batches.
   */
  async findCapacity() {
    for (let rate = 4; rate < 500; rate *= 1.2) {
      // The cost of a visit includes its end.
      if ((await this.offerArrivals(rate, 1.5 * VISIT_MS)) < TAKEN_SHARE) return rate;
    }
    assert.fail("the arrivals cost the nodes nothing");
  }

  /** Returns the share that arrived in time, of the messages that were sent in a period. */
  findShareInTime(from, to = performance.now() - IN_TIME_MS) {
    const all = [...this.ledger.messages.values()];
    const sent = all.filter(({ sentAt }) => sentAt >= from && sentAt < to);
    return (
      sent.filter(({ sentAt, shownAt }) => shownAt - sentAt <= IN_TIME_MS).length / sent.length
    );
  }

  /** Prints the load of each step. Returns the time after which delivery stayed normal. */
  async watchRecovery(durationMs) {
    const began = performance.now();
    const readCounts = () => ({ ...this.browsers.counts, moves: this.ledger.moves });
    const steps = [];
    while (performance.now() < began + durationMs) {
      const from = performance.now();
      const before = readCounts();
      const loop = performance.eventLoopUtilization();
      const cores = await this.measureCores(() => sleep(STEP_MS));
      const to = performance.now();
      const rates = Object.entries(readCounts()).map(([name, count]) => [
        `${name}/s`,
        Math.round((1000 * (count - before[name])) / (to - from)),
      ]);
      // If this process is always busy, the delays are its own and say little about the nodes.
      const driver = formatShare(performance.eventLoopUtilization(loop).utilization);
      const load = { cores: cores.toFixed(3), driver, ...Object.fromEntries(rates) };
      steps.push({ from, to, load });
    }
    await sleep(IN_TIME_MS);

    console.table(
      steps.map(({ from, to, load }) => ({
        second: Math.round((from - began) / 1000),
        "in time": formatShare(this.findShareInTime(from, to)),
        ...load,
      })),
    );
    const normal = steps.find(({ from, to }) =>
      [to, steps.at(-1).to].every((end) => this.findShareInTime(from, end) >= NORMAL_SHARE),
    );
    return normal ? normal.from - began : Infinity;
  }

  /** Returns the polls of one step. No proxy is in the way, so each page should have a stream. */
  async countPolls() {
    const before = this.browsers.counts.polls;
    await sleep(STEP_MS);
    return this.browsers.counts.polls - before;
  }

  /** Waits for the messages that were sent so far, and returns the number that never arrive. */
  async countLost() {
    const sent = [...this.ledger.messages.values()];
    const count = () => sent.filter(({ shownAt }) => !shownAt).length;
    for (let second = 0; second < 30 && count(); second++) await sleep(1000);
    return count();
  }

  async kill(node) {
    node.port = undefined;
    await this.cluster.kill(node);
  }

  #closeTab(tab) {
    tab.close();
    this.#tabs.delete(tab);
  }

  closeTabs() {
    for (const tab of this.#tabs) this.#closeTab(tab);
  }
}

/**
 * A scenario may `prepare` its cluster once. Each round calls `cause`, which returns when the
 * trouble ends. Delivery must be normal `limitMs` later.
 */
const SCENARIOS = {
  restart: {
    limitMs: 45_000,
    async cause(trial) {
      const { cluster, quotas } = trial;
      const { nodes } = cluster;
      await Promise.all(nodes.map((node) => trial.kill(node)));
      const launches = nodes.map((node) => {
        // The other nodes know only its old port.
        const peerFlag = `--peer-listen=127.0.0.1:${node.peerPort}`;
        node.flags = node.flags.map((flag) => (flag.startsWith("--peer-listen") ? peerFlag : flag));
        const launched = cluster.launch(node);
        quotas.add(node);
        return launched;
      });
      await Promise.all(launches);
    },
  },

  stall: {
    limitMs: 45_000,
    async prepare(trial) {
      await trial.kill(await trial.cluster.findLeader());
      // The pages must have forgotten this failover, or they would meet the stall prepared.
      await sleep(50_000);
    },
    async cause({ cluster }) {
      for (const { child } of cluster.nodes) child.kill("SIGSTOP");
      await sleep(12_000);
      for (const { child } of cluster.nodes) child.kill("SIGCONT");
    },
  },

  burst: {
    limitMs: 60_000,
    async cause(trial) {
      const rate = 2 * (await trial.findCapacity());
      const began = performance.now();
      const loop = performance.eventLoopUtilization();
      const taken = await trial.offerArrivals(rate, 120_000);

      const driver = performance.eventLoopUtilization(loop).utilization;
      console.log(
        `during the burst of ${rate.toFixed(0)} arrivals a second: ${formatShare(taken)} of the ` +
          `chats and ${formatShare(trial.findShareInTime(began))} of the messages in time; ` +
          `driver ${formatShare(driver)}`,
      );
      assert.ok(taken < TAKEN_SHARE, "the burst did not overload the nodes");
      assert.ok(driver < 0.95, "this process was the bottleneck; set CONVERSATIONS lower");
    },
  },
};

/** Plays one round, prints its outcome, and returns true if it has passed. */
async function runRound(name, trial) {
  const { limitMs, cause } = SCENARIOS[name];
  await trial.calibrate();
  await cause(trial);
  const recoveryMs = await trial.watchRecovery(limitMs + AFTERMATH_MS);
  const polls = await trial.countPolls();
  const lost = await trial.countLost();

  const { messages, doubled, reassigned, signedOff } = trial.ledger;
  const seconds = Math.round(recoveryMs / 1000);
  const recovery = Number.isFinite(seconds) ? `normal after ${seconds} s` : "never normal";
  console.log(
    `== ${name}: ${recovery} (limit ${limitMs / 1000} s); ${messages.size} messages, ` +
      `${lost} lost, ${doubled} doubled; ${reassigned.size} chats left their owner; ` +
      `${signedOff.size} agents signed off; ${polls} polls at the end`,
  );
  const faults = lost + doubled + reassigned.size + signedOff.size + polls;
  return seconds <= limitMs / 1000 && faults === 0;
}

/** Plays the rounds of a scenario on a new cluster, until one fails. Returns true if none does. */
async function runScenario(name, quotas) {
  quotas.limit(1);
  const flags = () => [ROUND_TRIP_FLAG];
  const cluster = await Cluster.start({ size: NODE_COUNT, flags, nodeUrls: true, tuned: false });
  const trial = new Trial(cluster, quotas);
  try {
    await trial.startConversations();
    await SCENARIOS[name].prepare?.(trial);
    for (let round = 1; round <= ROUNDS; round++) if (!(await runRound(name, trial))) return false;
    return true;
  } finally {
    trial.closeTabs();
    await cluster.stop();
  }
}

const names = process.env.SCENARIOS ? process.env.SCENARIOS.split(" ") : Object.keys(SCENARIOS);
for (const name of names) assert.ok(SCENARIOS[name], `SCENARIOS: use ${Object.keys(SCENARIOS)}`);

// The pages create thousands of errors a second, whose stack traces would slow this process.
Error.stackTraceLimit = 0;
const quotas = new Quotas(NODE_COUNT);
process.once("exit", () => quotas.remove());
for (const signal of ["SIGINT", "SIGTERM"]) process.once(signal, () => process.exit(1));

const failed = [];
for (const name of names) if (!(await runScenario(name, quotas))) failed.push(name);
console.log(failed.length ? `failed: ${failed.join(", ")}` : "passed");
process.exit(failed.length ? 1 : 0);
