// Three regions on one machine, and the faults of the first. Needs a network namespace of its own.
import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { networkInterfaces } from "node:os";
import { Forwarder } from "../harness/forwarder.js";
import { test } from "../harness/test.js";
import { eventually } from "../harness/wait.js";

export const ROUND_TRIP_MS = 220;
const IDS = [1, 2, 3];
/** The node in the browsers' region. */
const HOME = 1;

/** The delayed links between nodes, and between the browsers and the far nodes. */
export class Regions {
  #links = [];
  #nodes = new Map();

  /** Connects the regions for the enclosing suite. Create them before the cluster. */
  constructor() {
    test.beforeAll(() => this.#start());
    test.afterAll(() => this.#stop());
  }

  async #start() {
    assert.deepEqual(networkInterfaces(), {}, "this drops packets: run `make test-failover`");
    execFileSync("ip", ["link", "set", "lo", "up"]);

    for (const from of IDS) {
      for (const to of IDS.filter((id) => id !== from)) {
        const link = await Forwarder.start(() => this.#nodes.get(to)?.peerPort);
        this.#links.push(Object.assign(link, { from, to, delayMs: ROUND_TRIP_MS / 2 }));
      }
    }
  }

  /** Returns the options of `Cluster.start` that connect its nodes through the links. */
  get clusterOptions() {
    return {
      size: IDS.length,
      nodeUrls: true,
      tuned: false,
      flags: (_, node) => this.#addNode(node),
    };
  }

  #addNode(node) {
    this.#nodes.set(node.id, node);
    if (node.id === HOME) this.home = node;
    else node.network.delayMs = ROUND_TRIP_MS / 2;

    const links = this.#links.filter(({ from }) => from === node.id);
    return links.map(({ to, port }) => `--peer-address-override=${to}=127.0.0.1:${port}`);
  }

  /** Returns each fault by name. A fault returns the function that repairs it. */
  listFaults(cluster) {
    const { home } = this;
    const links = this.#links.filter(({ from, to }) => from === HOME || to === HOME);
    return {
      killed() {
        const killed = cluster.kill(home);
        return () => killed.then(() => cluster.launch(home));
      },
      frozen() {
        home.child.kill("SIGSTOP");
        return () => home.child.kill("SIGCONT");
      },
      dropped: () => dropPackets([home.network, ...links]),
      // The browsers still reach their node.
      isolated: () => dropPackets(links),
    };
  }

  /** Waits until every node is ready and the home node leads. Returns its term. */
  async leadFromHome(cluster) {
    await cluster.run("wait", "cluster", "--for", "ready");
    await eventually(() => cluster.run("cluster", "leader", `--move-to=${HOME}`));

    cluster.prefer(this.home);
    const { leaderId, term } = await cluster.call("AdminService/GetClusterStatus");
    assert.equal(Number(leaderId), HOME);
    return term;
  }

  #stop() {
    for (const link of this.#links) link.stop();
  }
}

/** Drops all packets to and from these forwarders. Returns the function that ends it. */
function dropPackets(forwarders) {
  const rules = forwarders.flatMap(({ port }) =>
    ["sport", "dport"].map((end) => `-A INPUT -p tcp --${end} ${port} -j DROP`),
  );
  replaceRules(rules);
  return () => replaceRules([]);
}

function replaceRules(rules) {
  execFileSync("iptables-restore", { input: ["*filter", ...rules, "COMMIT\n"].join("\n") });
}
