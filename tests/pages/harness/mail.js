import assert from "node:assert/strict";
import { spawn } from "node:child_process";
import { createInterface } from "node:readline";
import { fileURLToPath } from "node:url";
import { test } from "./test.js";
import { eventually } from "./wait.js";

const SCRIPT = fileURLToPath(new URL("mail_server.py", import.meta.url));

/** A real SMTP server for the enclosing suite. Create it before the cluster. */
export class MailServer {
  /** The received emails, each with `to`, `headers`, `text`, `html` and the names of `files`. */
  emails = [];

  constructor() {
    let child;
    test.beforeAll(async () => {
      child = spawn("/usr/bin/python3", [SCRIPT], { stdio: ["ignore", "pipe", "inherit"] });
      createInterface(child.stdout).on("line", (line) => {
        if (this.port) this.emails.push(JSON.parse(line));
        else this.port = Number(line);
      });
      await eventually(() => assert.ok(this.port, "the mail server has not started"));
    });
    test.afterAll(() => child?.kill());
  }

  /** Returns the flags that make a node at `origin` send its email here. */
  listFlags(origin) {
    return [
      `--smtp=smtp://127.0.0.1:${this.port}`,
      "--email-from=help@acme.example",
      `--public-url=${origin}`,
    ];
  }

  /** Waits for an email to an address whose text matches a pattern. */
  waitForEmail(address, pattern) {
    return eventually(() => {
      const found = this.emails.find(({ to, text }) => to === address && pattern.test(text));
      return found ?? assert.fail(`no ${pattern} to ${address} in ${JSON.stringify(this.emails)}`);
    });
  }
}
