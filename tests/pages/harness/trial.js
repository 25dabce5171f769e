import assert from "node:assert/strict";
import { spawn, spawnSync } from "node:child_process";
import { once } from "node:events";
import { mkdtempSync, rmdirSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { BINARIES } from "./cluster.js";
import { test } from "./test.js";
import { eventually } from "./wait.js";

const MERIDIAN = join(BINARIES, "meridian");

/** `meridian try` with its example week, and a browser, for the enclosing suite. */
export class Trial {
  /** The program's directory for temporary files. */
  directory;
  #printed = "";
  #status;

  /** Takes further options of the command. */
  constructor(...options) {
    test.beforeAll(async ({ browser }) => {
      this.directory = mkdtempSync(join(tmpdir(), "meridian-pages-"));
      this.program = spawn(MERIDIAN, ["try", ...options], {
        env: { ...process.env, TMPDIR: this.directory },
      });
      this.exited = once(this.program, "exit");
      for (const output of [this.program.stdout, this.program.stderr])
        output.on("data", (data) => (this.#printed += data));
      this.browser = browser;

      await eventually(() => assert.match(this.#printed, /Ctrl-C/));
      [, this.endpoints, this.token] = this.#printed.match(/ENDPOINTS=(\S+) MERIDIAN_TOKEN=(\S+)/);
      [this.endpoint] = this.endpoints.split(",");
      [this.firstAddress] = this.#printed.match(/http\S+/);
      if (this.endpoint !== this.endpoints) this.#status = await (await this.control()).json();
    });
    test.afterAll(async () => {
      this.program.kill();
      await this.exited;
      rmdirSync(this.directory);
    });
  }

  /** Returns a page's address, such as that of "desk". */
  findAddress(name) {
    if (this.#status) return this.#status.addresses[name];
    return this.#printed.match(new RegExp(`^${name} +(http.*)`, "m"))[1];
  }

  /** Asks for the status of three regions as their page does, after an action if one is given. */
  control(action, headers) {
    return fetch(new URL("/try/status", this.firstAddress), {
      ...(action && { method: "POST", body: JSON.stringify(action) }),
      headers: { authorization: `Bearer ${this.token}`, ...headers },
    });
  }

  /** Runs the command line as an operator. Returns its status and its output. */
  run(words, input) {
    const env = { ...process.env, MERIDIAN_ENDPOINTS: this.endpoints, MERIDIAN_TOKEN: this.token };
    return spawnSync(MERIDIAN, words, { env, input, encoding: "utf8" });
  }

  /** Calls a method as an operator. */
  async call(method, request) {
    const response = await fetch(`${this.endpoint}/livechat.v1.${method}`, {
      method: "POST",
      headers: { authorization: `Bearer ${this.token}`, "content-type": "application/json" },
      body: JSON.stringify(request),
    });
    assert.equal(response.status, 200, await response.clone().text());
    return response.json();
  }
}
