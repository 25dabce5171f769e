// Playwright's `test` with our fixtures. Tests import it from here.
import { randomUUID } from "node:crypto";
import { mkdirSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { test as base, expect } from "@playwright/test";
import { describeLaunch } from "./chromium.js";

export { expect };

/** Marks a test or a suite as a variant, which runs before a release and not in CI. */
export const GATE = { tag: "@gate" };

/** The clean-ups of the running test. A worker runs one test at a time. */
const cleanups = [];

async function runCleanups() {
  const errors = [];
  for (const cleanup of cleanups.splice(0)) {
    try {
      await cleanup();
    } catch (error) {
      errors.push(error);
    }
  }
  if (errors.length) throw errors[0];
}

export const test = base.extend({
  prefersShell: [false, { option: true, scope: "worker" }],
  launchOptions: [
    ({ prefersShell }, use) => use(describeLaunch({ prefersShell })),
    { scope: "worker" },
  ],
  cleanups: [({}, use) => use().then(runCleanups), { auto: true }],
});

/** Runs an action after the current test, even if that fails. The first one given runs first. */
export function onTestEnd(cleanup) {
  cleanups.push(cleanup);
}

/** Returns the path of a temporary directory that exists while the enclosing suite runs. */
export function useDirectory() {
  const directory = join(tmpdir(), `meridian-pages-${randomUUID()}`);
  test.beforeAll(() => mkdirSync(directory, { mode: 0o700 }));
  test.afterAll(() => rmSync(directory, { recursive: true, maxRetries: 5 }));
  return directory;
}
