// Writes the pictures of docs/images. `make pictures` runs each NAME.scene.js here.
import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { writeFileSync } from "node:fs";
import { findLayoutFaults } from "../harness/layout.js";

const IMAGES = new URL("../../../docs/images/", import.meta.url);

/** The options of `openPage` for a laptop with a sharp screen. */
export const LAPTOP = { viewport: { width: 1366, height: 768 }, deviceScaleFactor: 1.5 };

/** Saves a PNG as docs/images/NAME.png. A palette makes it about a third of the size. */
export function savePicture(name, png) {
  const small = execFileSync("pngquant", ["--nofs", "--strip", "--speed=1", "-"], { input: png });
  writeFileSync(new URL(`${name}.png`, IMAGES), small);
}

/** Saves the picture of a page, and fails if text overlaps or is cut off. Playwright gets `options`. */
export async function takePicture(page, name, options) {
  await page.mouse.move(0, 0);
  await page.evaluate(() => (document.activeElement?.blur(), document.fonts.ready));
  savePicture(name, await page.screenshot(options));
  assert.deepEqual(await page.evaluate(findLayoutFaults), [], name);
}
