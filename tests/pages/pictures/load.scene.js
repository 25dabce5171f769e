// Pictures the report of a load test on three nodes.
import assert from "node:assert/strict";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { openPage } from "../harness/browser.js";
import { Cluster } from "../harness/cluster.js";
import { onTestEnd, test } from "../harness/test.js";
import { LAPTOP, takePicture } from "./camera.js";

/** Light enough for unoptimised nodes. */
const SCENARIO = `
name = "A lunchtime rush"
about = "Arrivals rise threefold in all regions. People who are already talking must not notice."
thresholds = ["deliver.p95 <= 500ms", "ap.start.p95 <= 1s", "timed_out.percent <= 0%"]
time = { span = "1h", duration = "1m", client_speed = 30.0, warm_up = "8s", cooldown = "2s" }
arrivals = { chats = 70, shape = "flat" }
bursts = [{ name = "rush", after = "25m", duration = "12m", times = 3.0 }]
agents = { count = 140, shifts = "always" }
[messages]
`;

test("load", async ({ browser }) => {
  const cluster = await Cluster.start({ size: 3 });
  onTestEnd(() => cluster.stop());
  writeFileSync(join(cluster.directory, "rush.toml"), SCENARIO);
  // On a busy machine, the picture shows a failed threshold.
  await cluster
    .run("load", "--scenario=rush.toml", "--html=report.html")
    .catch((error) => assert.match(error.stderr, /thresholds failed/));

  const page = await openPage(browser, { ...LAPTOP, viewport: { width: 1088, height: 768 } });
  await page.goto(`file://${cluster.directory}/report.html`);
  await page.locator(".charts svg").first().waitFor();

  const { y } = await page.locator("section", { hasText: "Calls served" }).boundingBox();
  await takePicture(page, "load", { fullPage: true, clip: { x: 0, y: 0, width: 1088, height: y } });
});
