import assert from "node:assert/strict";
import { existsSync, mkdirSync, mkdtempSync, readFileSync, writeFileSync } from "node:fs";
import { delimiter, join } from "node:path";
import { gzipSync } from "node:zlib";
import { chromium } from "@playwright/test";
import { TARGET } from "./cluster.js";
import { expect, onTestEnd } from "./test.js";

export const PICTURES = process.env.PAGES_PICTURES ?? join(TARGET, "pictures");

const AXE = readFileSync(
  new URL("../../../node_modules/axe-core/axe.min.js", import.meta.url),
  "utf8",
);

const ALL_RULES = { rules: { "target-size": { enabled: true } } };
const COLOUR_RULES = { runOnly: ["color-contrast", "link-in-text-block"] };

/** Chromium logs every failed request. Tests that inject faults expect these lines. */
export const NETWORK_ERRORS = /net::ERR_|status of 50[34]/;

/** Returns the path of a program in PATH, by the first of its names that is there. */
export function findProgram(...names) {
  const folders = process.env.PATH.split(delimiter);
  const paths = names.flatMap((name) => folders.map((folder) => join(folder, name)));
  return paths.find(existsSync) ?? assert.fail(`${names[0]} is missing: run \`make setup-slow\``);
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
    newContext: (options) => chromium.launchPersistentContext(profile, options),
  };
}

/**
 * Opens a page with its own cookies until the test ends. An exception, a policy violation or a
 * console error fails the test, unless it matches `expectedErrors`. Playwright gets other options.
 */
export async function openPage(browser, { expectedErrors, ...options } = {}) {
  const context = await browser.newContext({
    locale: "en-GB",
    timezoneId: "Europe/Berlin",
    reducedMotion: "reduce",
    ...options,
  });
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
  onTestEnd(async () => {
    const unexpected = errors.filter((error) => !expectedErrors?.test(error));
    await context.close();
    expect.soft(unexpected, "the errors in the console").toEqual([]);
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

/** Saves pictures of a page or a frame, by night and by day, if PAGES_PICTURES names a folder. */
export async function savePictures(target, name) {
  if (!process.env.PAGES_PICTURES) return;

  const page = target.page?.() ?? target;
  const pictured = target === page ? page : await target.frameElement();
  for (const [time, colorScheme] of Object.entries({ night: "dark", day: "light" })) {
    await page.emulateMedia({ colorScheme });
    await pictured.screenshot({ path: join(PICTURES, `${name}-${time}.png`), caret: "initial" });
  }
}

/**
 * Runs axe on a page or a frame, by night and by day. That is slow, so inspect each view once. For
 * a variant of a view, give the `selector` of the part that differs.
 */
export async function inspect(target, name, selector) {
  const page = target.page?.() ?? target;
  if (selector) await target.locator(selector).first().waitFor();
  await savePictures(target, name);

  // Only the colours differ by night.
  for (const [colorScheme, rules] of Object.entries({ dark: COLOUR_RULES, light: ALL_RULES })) {
    await page.emulateMedia({ colorScheme });
    expect(await listViolations(target, selector, rules), `${name}, ${colorScheme}`).toEqual([]);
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
  return async ({ kilobytes, requests }) => {
    let bytes = 0;
    for (const response of responses) bytes += gzipSync(await response.body(), { level: 9 }).length;
    const summary = `${bytes} bytes in ${responses.length} requests`;
    console.log(summary);
    assert.ok(bytes > 0 && bytes <= kilobytes * 1000 && responses.length <= requests, summary);
  };
}
