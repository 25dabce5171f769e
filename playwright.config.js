// The browser tests of CI. tests/pages/harness/test.js chooses the browser.
import { availableParallelism } from "node:os";
import { join } from "node:path";
import { defineConfig } from "@playwright/test";
import { TARGET } from "./tests/pages/harness/cluster.js";
import { TIMEOUT_MS } from "./tests/pages/harness/wait.js";

/** These files depend on Chromium's cookies, profiles, fonts, connections or caches. */
const WHOLE_BROWSER =
  "{embedding,failover,identity,layout,no-cookies,passers-by,serving,sign-out,try,website,week}.test.js";

/** Plans run at the lowest priority, so other tests would starve them. They therefore come last. */
const PLANS = "plan.test.js";

export default defineConfig({
  testDir: "tests/pages",
  projects: [
    { name: "chromium", testMatch: WHOLE_BROWSER },
    // The headless shell has the same engine, and opens a page with much less work.
    {
      name: "shell",
      testIgnore: [WHOLE_BROWSER, PLANS, "pages/unit/*"],
      use: { prefersShell: true },
    },
    { name: "plans", testMatch: PLANS },
  ],
  // The tests are plain JavaScript, so Babel need not translate them.
  build: { external: ["**/*.js"] },
  outputDir: join(TARGET, "playwright"),
  // Tests often wait for a timer, so one more worker keeps the processors busy.
  workers: Math.min(availableParallelism() + 1, 6),
  retries: 0,
  forbidOnly: Boolean(process.env.CI),
  reporter: "list",
  reportSlowTests: { max: 10, threshold: 10_000 },
  // Each wait has its own limit, which fails first and says more.
  timeout: 10 * TIMEOUT_MS,
  globalTimeout: 45 * 60_000,
  expect: { timeout: TIMEOUT_MS },
  use: { actionTimeout: TIMEOUT_MS, navigationTimeout: TIMEOUT_MS },
});
