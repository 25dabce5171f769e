// Finds the system's Chromium, and chooses its switches. No browser is downloaded.
import assert from "node:assert/strict";
import { spawnSync } from "node:child_process";
import { existsSync } from "node:fs";
import { fileURLToPath } from "node:url";
import { listKeyHashes } from "./cluster.js";

const SHELL = "/usr/bin/chromium-headless-shell";

const DISABLED_FEATURES = [
  // Chromium reads only the last such switch, so this repeats the features that Playwright disables.
  ...["AvoidUnnecessaryBeforeUnloadCheckSync", "BoundaryEventDispatchTracksNodeRemoval"],
  ...["DestroyProfileOnBrowserClose", "DialMediaRouteProvider", "GlobalMediaControls"],
  ...["HttpsUpgrades", "LensOverlay", "MediaRouter", "OptimizationHints", "PaintHolding"],
  ...["RenderDocument", "ThirdPartyStoragePartitioning", "Translate"],
  // Each window would load the address bar's popups, which cost more than most tests.
  ...["WebUIOmniboxPopup", "WebUIOmniboxAimPopup"],
  // Each context would start a second renderer, which it rarely uses.
  "SpareRendererForSitePerProcess",
];

/** Returns the path of Chromium or Chrome. The installer looks for it with the same script. */
export function findBrowser() {
  const script = fileURLToPath(new URL("../../scripts/find-browser.sh", import.meta.url));
  const { stdout } = spawnSync("bash", [script], { encoding: "utf8" });
  return stdout.trim() || assert.fail("Chromium or Chrome is missing: run `make setup-tests`");
}

/** Returns the path of Chromium's headless shell, unless it is missing or CHROME names a browser. */
function findShell() {
  return !process.env.CHROME && existsSync(SHELL) && SHELL;
}

/** Returns the options that start Chromium. It trusts the nodes of this worker's clusters. */
export function describeLaunch({ prefersShell = false } = {}) {
  return {
    executablePath: (prefersShell && findShell()) || findBrowser(),
    chromiumSandbox: process.getuid?.() !== 0,
    args: [
      ...["--disable-gpu", "--disable-quic", "--no-first-run", "--disable-background-networking"],
      ...["--disable-component-update", "--disable-sync", "--no-proxy-server"],
      "--disable-audio-output",
      `--disable-features=${DISABLED_FEATURES}`,
      // A page closes before optimised code repays its compilation.
      "--js-flags=--no-turbofan --no-maglev",
      // With frames in other processes, a click right after a layout change can hit the wrong frame.
      "--disable-site-isolation-trials",
      "--host-resolver-rules=MAP *.test 127.0.0.1, MAP * ~NOTFOUND, EXCLUDE localhost, EXCLUDE 127.0.0.1",
      `--ignore-certificate-errors-spki-list=${listKeyHashes()}`,
    ],
  };
}
