// The example backend of an earlier release, with the Python package of that release. Its input
// plays the helpdesk, and its output names each new owner of a ticket.
import assert from "node:assert/strict";
import { spawn } from "node:child_process";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { onTestEnd } from "../harness/test.js";
import { eventually } from "../harness/wait.js";

export class Backend {
  #cluster;
  #process;
  #output = "";

  /** Follows the guide of the release whose files are in `sources`. */
  static async start(cluster, sources, endpoints) {
    const example = join(sources, "cli/python/examples/helpdesk");
    await cluster.apply(readFileSync(join(example, "config.yaml"), "utf8"));

    const scope = ["--queue=tickets", "--namespace=helpdesk"];
    const env = {
      ...process.env,
      OLD_CLIENT: join(sources, "cli/python"),
      MERIDIAN_ENDPOINTS: endpoints,
      MERIDIAN_CA: join(cluster.directory, "certs/ca.pem"),
      TICKETS_KEY: await cluster.createKey("helpdesk-tickets", "visitor", ...scope),
      TEAM_KEY: await cluster.createKey("helpdesk-team", "agent", "--for=team:helpdesk"),
    };
    const script = join(import.meta.dirname, "../../scripts/python-client.sh");
    const words = [script, cluster.directory, join(example, "backend.py"), "keyboard"];
    const child = spawn("bash", words, { env, stdio: ["pipe", "pipe", "inherit"] });
    return new Backend(cluster, child);
  }

  constructor(cluster, child) {
    this.#cluster = cluster;
    this.#process = child;
    child.stdout.on("data", (data) => (this.#output += data));
    onTestEnd(() => child.kill("SIGKILL"));
  }

  #type(line) {
    this.#process.stdin.write(`${line}\n`);
  }

  /** Waits until the cluster has exactly these open tickets, with these owners. */
  #waitForOwners(owners) {
    return eventually(async () => {
      const list = { queueId: "tickets" };
      const { chats = [] } = await this.#cluster.call("SupervisorService/ListChats", list);
      const open = chats.filter(({ phase }) => phase !== "CHAT_PHASE_CLOSED");
      const found = open.map(({ reference, phase, agentId }) => [
        reference,
        phase === "CHAT_PHASE_ACTIVE" ? agentId : null,
      ]);
      assert.deepEqual(Object.fromEntries(found), owners);
    });
  }

  /** Gives Hanna a ticket, and leaves one waiting while she has a break and Pablo is away. */
  async routeFirstTickets() {
    this.#type("available hanna\nticket T-1 de");
    await this.#waitForOwners({ "T-1": "hanna" });

    this.#type("break hanna");
    await eventually(async () => {
      const { agents } = await this.#cluster.call("SupervisorService/ListAgents");
      assert.equal(agents.find(({ agentId }) => agentId === "hanna").presence, "PRESENCE_BREAK");
    });

    this.#type("ticket T-2 es");
    await this.#waitForOwners({ "T-1": "hanna", "T-2": null });
  }

  /** Checks that both tickets are still there, and that no owner has changed meanwhile. */
  async checkTickets() {
    await this.#waitForOwners({ "T-1": "hanna", "T-2": null });
    this.#type("available pablo");
    await this.#waitForOwners({ "T-1": "hanna", "T-2": "pablo" });
    this.#type("ticket T-3 de\nclosed T-1");
    await this.#waitForOwners({ "T-2": "pablo", "T-3": "pablo" });

    assert.deepEqual(this.#output.match(/.* belongs to .*/g), [
      "T-1 belongs to hanna",
      "T-2 belongs to pablo",
      "T-3 belongs to pablo",
    ]);
  }
}
