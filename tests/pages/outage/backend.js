// The example backend of an earlier release, with the Python package of that release. Its input
// stands in for a helpdesk's webhooks, and its output names each new owner of a ticket.
import assert from "node:assert/strict";
import { spawn } from "node:child_process";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { onTestEnd } from "../harness/test.js";
import { eventually } from "../harness/wait.js";

export class Backend {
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
    const words = [script, cluster.directory, join(example, "backend.py")];
    return new Backend(spawn("bash", words, { env, stdio: ["pipe", "pipe", "inherit"] }));
  }

  constructor(child) {
    this.#process = child;
    child.stdout.on("data", (data) => (this.#output += data));
    onTestEnd(() => child.kill("SIGKILL"));
  }

  /** Sends a webhook, and waits until the backend has printed a line. */
  #send(webhook, line) {
    this.#process.stdin.write(`${webhook}\n`);
    return eventually(() => assert.ok(this.#output.includes(`${line}\n`), this.#output));
  }

  /** Gives Hanna a ticket, and leaves one waiting while she has a break and Pablo is away. */
  async routeFirstTickets() {
    await this.#send("available hanna", "hanna: available");
    await this.#send("ticket T-1 de", "T-1 belongs to hanna");
    await this.#send("break hanna", "hanna: break");
    await this.#send("ticket T-2 es\nticket T-2 es", "T-2 is known already");
  }

  /** Checks that both tickets are still there, and that no owner has changed meanwhile. */
  async checkTickets() {
    await this.#send("ticket T-1 de", "T-1 is known already");
    await this.#send("available pablo", "T-2 belongs to pablo");
    await this.#send("ticket T-3 de", "T-3 belongs to pablo");
    await this.#send("solved T-1", "T-1 belongs to nobody");

    assert.deepEqual(this.#output.match(/.* belongs to .*/g), [
      "T-1 belongs to hanna",
      "T-2 belongs to pablo",
      "T-3 belongs to pablo",
      "T-1 belongs to nobody",
    ]);
  }
}
