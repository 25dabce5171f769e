import assert from "node:assert/strict";
import { spawnSync } from "node:child_process";
import { X509Certificate, createHash } from "node:crypto";
import { existsSync, mkdirSync, mkdtempSync, readFileSync, writeFileSync } from "node:fs";
import { delimiter, join } from "node:path";
import { fileURLToPath } from "node:url";
import { gzipSync } from "node:zlib";
import { chromium } from "playwright-core";
import { chromiumSwitches } from "../node_modules/playwright-core/lib/server/chromium/chromiumSwitches.js";
import { TARGET } from "./cluster.js";
import { TIMEOUT_MS } from "./wait.js";

export const PICTURES = process.env.PAGES_PICTURES ?? join(TARGET, "pictures");

const AXE = readFileSync(new URL("../node_modules/axe-core/axe.min.js", import.meta.url), "utf8");

const ALL_RULES = { rules: { "target-size": { enabled: true } } };
const COLOUR_RULES = { runOnly: ["color-contrast", "link-in-text-block"] };

/** Chromium logs every failed request. Tests that inject faults expect these lines. */
export const NETWORK_ERRORS = /net::ERR_|status of 50[34]/;

/** Each window would load the address bar's popups, which cost more than most tests. */
const UNUSED_FEATURES = ["WebUIOmniboxPopup", "WebUIOmniboxAimPopup"];

/** Returns the path of a program in PATH, by the first of its names that is there. */
export function findProgram(...names) {
  const folders = process.env.PATH.split(delimiter);
  const paths = names.flatMap((name) => folders.map((folder) => join(folder, name)));
  return paths.find(existsSync) ?? assert.fail(`${names[0]} is missing: run \`make setup-slow\``);
}

/** Returns the path of Chromium or Chrome. The installer looks for it with the same script. */
export function findBrowser() {
  const script = fileURLToPath(new URL("../../scripts/find-browser.sh", import.meta.url));
  const { stdout } = spawnSync("bash", [script], { encoding: "utf8" });
  return stdout.trim() || assert.fail("Chromium or Chrome is missing: run `make setup-tests`");
}

/** Starts Chromium with an empty profile. It trusts the keys of the cluster's nodes. */
export function launchBrowser(cluster) {
  return chromium.launch(describeLaunch(cluster));
}

/** The preferences of users who block all cookies and site data, and of those who block none. */
export const NO_COOKIES = { default_content_setting_values: { cookies: 2 } };
export const ALL_COOKIES = { cookie_controls_mode: 0 };

/** Returns a browser for `openPage` with a profile. Other pages are in private windows. */
export function useProfile(cluster, preferences) {
  const profile = mkdtempSync(join(cluster.directory, "profile-"));
  mkdirSync(join(profile, "Default"));
  writeFileSync(join(profile, "Default", "Preferences"), JSON.stringify({ profile: preferences }));
  return {
    newContext: (options) =>
      chromium.launchPersistentContext(profile, { ...describeLaunch(cluster), ...options }),
  };
}

/** Returns the options that start Chromium for a cluster. */
export function describeLaunch(cluster) {
  const keys = (cluster?.nodes ?? []).map(({ id }) => {
    const { publicKey } = new X509Certificate(cluster.readCertificateFile(`node-${id}.pem`));
    return createHash("sha256")
      .update(publicKey.export({ type: "spki", format: "der" }))
      .digest("base64");
  });
  // Chromium reads only the last such switch, so it must repeat Playwright's features.
  const disableFeatures = chromiumSwitches().find((name) => name.startsWith("--disable-features="));
  return {
    executablePath: findBrowser(),
    chromiumSandbox: process.getuid?.() !== 0,
    args: [
      ...["--disable-gpu", "--disable-quic", "--no-first-run", "--disable-background-networking"],
      ...["--disable-component-update", "--disable-sync", "--no-proxy-server"],
      "--disable-audio-output",
      [disableFeatures, ...UNUSED_FEATURES].join(),
      // With frames in other processes, a click right after a layout change can hit the wrong frame.
      "--disable-site-isolation-trials",
      "--host-resolver-rules=MAP *.test 127.0.0.1, MAP * ~NOTFOUND, EXCLUDE localhost, EXCLUDE 127.0.0.1",
      `--ignore-certificate-errors-spki-list=${keys}`,
    ],
  };
}

/**
 * Opens a page with its own cookies until the test ends. An exception, a policy violation or a
 * console error fails the test, unless it matches `expectedErrors`. Playwright gets other options.
 */
export async function openPage(test, browser, { expectedErrors, ...options } = {}) {
  const context = await browser.newContext({
    locale: "en-GB",
    timezoneId: "Europe/Berlin",
    reducedMotion: "reduce",
    ...options,
  });
  context.setDefaultTimeout(TIMEOUT_MS);
  const errors = [];
  context.on("weberror", (event) => errors.push(event.error().stack));
  context.on(
    "console",
    (line) => line.type() === "error" && errors.push(`${line.text()} ${line.location().url}`),
  );
  await context.addInitScript(() =>
    addEventListener("securitypolicyviolation", (event) =>
      console.error(`violated ${event.violatedDirective}: ${event.blockedURI}`),
    ),
  );
  test.after(async () => {
    const unexpected = errors.filter((error) => !expectedErrors?.test(error));
    await context.close();
    // Node hides this failure behind an earlier one, which it often explains.
    for (const error of unexpected) test.diagnostic(error);
    assert.deepEqual(unexpected, []);
  });
  return context.newPage();
}

/** Returns axe's findings in a page or a frame, or in its element that matches `selector`. */
export async function listViolations(target, selector, rules = ALL_RULES) {
  if (!(await target.evaluate(() => "axe" in window))) await target.evaluate(AXE);
  return target.evaluate(
    async ({ selector, rules }) => {
      const options = { ...rules, preload: false, iframes: false, resultTypes: ["violations"] };
      const { violations } = await axe.run(selector ?? document, options);
      return violations.flatMap(({ id, nodes }) =>
        nodes.map((node) => `${id}: ${node.html}: ${node.failureSummary}`),
      );
    },
    { selector, rules },
  );
}

/** Runs axe on a page or a frame and saves its picture, by day and by night. */
export async function inspect(target, name) {
  const page = target.page?.() ?? target;
  const pictured = target === page ? page : await target.frameElement();
  for (const [time, colorScheme] of Object.entries({ night: "dark", day: "light" })) {
    await page.emulateMedia({ colorScheme });
    await pictured.screenshot({ path: join(PICTURES, `${name}-${time}.png`), caret: "initial" });
    // Only the colours differ by night.
    const findings = await listViolations(
      target,
      null,
      time === "night" ? COLOUR_RULES : ALL_RULES,
    );
    assert.deepEqual(findings, [], `${name} by ${time}:\n${findings.join("\n")}`);
  }
}

/**
 * Records the files that a page loads from now on, except API calls. The returned function checks
 * their count and their gzipped size.
 */
export function recordDownloads(page, pattern = /\/assets\/|\/(desk|wall|embed\/\w+)$/) {
  const responses = [];
  page.on(
    "response",
    (response) => pattern.test(new URL(response.url()).pathname) && responses.push(response),
  );
  return async (test, { kilobytes, requests }) => {
    let bytes = 0;
    for (const response of responses) bytes += gzipSync(await response.body(), { level: 9 }).length;
    const summary = `${bytes} bytes in ${responses.length} requests`;
    test.diagnostic(summary);
    assert.ok(bytes > 0 && bytes <= kilobytes * 1000 && responses.length <= requests, summary);
  };
}
