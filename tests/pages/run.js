// Runs the given test files, or all. `node --test` sorts them by name, and would end on a long one.
import { readdirSync } from "node:fs";
import { run } from "node:test";
import { spec } from "node:test/reporters";

/** These files start first, in this order. */
const LONGEST = ["week", "proxy", "faults", "failover", "widget", "firefox", "embedding", "desk"];
const CONCURRENCY = 2;

function listAllFiles() {
  const longest = LONGEST.map((name) => `${name}.test.js`);
  const all = readdirSync(".").filter((name) => name.endsWith(".test.js"));
  return [...new Set([...longest, ...all])];
}

const given = process.argv.slice(2);
run({ files: given.length ? given : listAllFiles(), concurrency: CONCURRENCY })
  .on("test:fail", () => (process.exitCode = 1))
  .pipe(new spec())
  .pipe(process.stdout);
