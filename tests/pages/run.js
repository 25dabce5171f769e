// Runs the given test files, or all. `node --test` sorts them by name, and would end on a long one.
import { readdirSync } from "node:fs";
import { run } from "node:test";
import { spec } from "node:test/reporters";

/** These files start first, in this order. */
const LONGEST = [
  "week",
  "layout",
  "plan",
  "proxy",
  "faults",
  "failover",
  "widget",
  "firefox",
  "embedding",
  "no-cookies",
  "desk",
];
const CONCURRENCY = 2;

/** @param {string[]} files */
function sortLongestFirst(files) {
  const longest = LONGEST.map((name) => `${name}.test.js`).filter((file) => files.includes(file));
  return [...new Set([...longest, ...files])];
}

const given = process.argv.slice(2);
const all = readdirSync(".").filter((name) => name.endsWith(".test.js"));
run({ files: sortLongestFirst(given.length ? given : all), concurrency: CONCURRENCY })
  .on("test:fail", () => (process.exitCode = 1))
  .pipe(new spec())
  .pipe(process.stdout);
