// Writes the pictures of docs/images. `make pictures` runs each NAME.scene.js of this folder.
import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { writeFileSync } from "node:fs";
import { fileURLToPath } from "node:url";
import { findLayoutFaults } from "../harness/layout.js";

const IMAGES = new URL("../../../docs/images/", import.meta.url);
const ANIMATE = `. tests/scripts/common.sh
  "$TOOLS/pillow/bin/python" tests/pages/pictures/animate.py "$@"`;

/** The options of `openPage` for a laptop with a sharp screen. */
export const LAPTOP = { viewport: { width: 1366, height: 768 }, deviceScaleFactor: 1.5 };

const unsaved = new Map();

// Compressing takes seconds, and would disconnect the pages if it ran during a scene.
process.once("exit", () => {
  for (const [name, { png, seconds }] of unsaved) {
    const small = execFileSync("pngquant", ["--nofs", "--strip", "--speed=1", "-"], { input: png });
    const file = fileURLToPath(new URL(`${name}.png`, IMAGES));
    writeFileSync(file, small);
    if (seconds) execFileSync("bash", ["-c", ANIMATE, "animate", file, ...seconds.map(String)]);
  }
});

/**
 * Saves a PNG as docs/images/NAME.png, with a palette to keep it small. With `seconds`, the PNG is
 * a column of frames, which become an animation with these durations.
 */
export function savePicture(name, png, seconds) {
  unsaved.set(name, { png, seconds });
}

/** Returns a PNG as the address of an image. */
export const encodeImage = (png) => `data:image/png;base64,${png.toString("base64")}`;

/** Saves and returns the picture of a page. Fails on a warning bar, or on text that is cut off. */
export async function takePicture(page, name, options) {
  await page.mouse.move(0, 0);
  await page.evaluate(async () => {
    document.activeElement?.blur();
    document.querySelector(".toast")?.style.setProperty("display", "none");
    await document.fonts.ready;
  });
  const png = await page.screenshot(options);
  assert.deepEqual(await page.evaluate(findLayoutFaults), [], name);
  assert.deepEqual(await page.locator(".notices > :not(.shift-end)").allTextContents(), [], name);
  savePicture(name, png);
  return png;
}

/** Returns the picture of a visitor's panel. Fails if text overlaps or is cut off. */
export async function capturePanel({ page, frame }) {
  await page.mouse.move(0, 0);
  await frame.evaluate(() => document.activeElement?.blur());
  assert.deepEqual(await frame.evaluate(findLayoutFaults), []);
  return page.screenshot({ clip: await page.locator("meridian-chat iframe").boundingBox() });
}

/**
 * Saves rows of PNGs as one picture. Each row fills the width. Its parts have one height, or with
 * `sameWidth` one width.
 */
export async function saveSheet(browser, name, width, rows, { sameWidth = false } = {}) {
  function drawPart(png) {
    const ratio = sameWidth ? 1 : png.readUInt32BE(16) / png.readUInt32BE(20);
    return `<img style="flex: ${ratio * 100} 0 0" src="${encodeImage(png)}">`;
  }

  const page = await browser.newPage({ ...LAPTOP, viewport: { width, height: 1 } });
  await page.setContent(`<style>
      body { display: flex; flex-direction: column; gap: 16px; margin: 0 }
      div { display: flex; align-items: end; gap: 16px }
      img { width: 0; border-radius: 17px; outline: 1px solid #c9c6be; outline-offset: -1px }
    </style>${rows.map((row) => `<div>${row.map(drawPart).join("")}</div>`).join("")}`);
  savePicture(name, await page.screenshot({ fullPage: true, omitBackground: true }));
  await page.close();
}
