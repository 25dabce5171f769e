// A desk that stays open through an upgrade cannot load the rest of its modules, so it must say so.
import { cpSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { NETWORK_ERRORS, inspect } from "./harness/browser.js";
import { Office } from "./harness/office.js";
import { expect, test } from "./harness/test.js";

const expectedErrors = [NETWORK_ERRORS, /status of 40[49]/];

/** Restarts the only node with another version of the pages. */
async function upgrade(cluster) {
  const pages = join(cluster.directory, "pages");
  cpSync(new URL("../../node/helpdesk/bundle", import.meta.url), pages, { recursive: true });
  writeFileSync(join(pages, "new.js"), "");

  const [node] = cluster.nodes;
  await cluster.kill(node);
  await cluster.launch({ ...node, flags: [...node.flags, `--pages-dir=${pages}`] });
}

test.describe("the desk during an upgrade", () => {
  const office = new Office();

  test("offers a reload, which keeps the chat and its draft", async () => {
    const [agent] = await office.hire("support", ["Bruno"]);
    const desk = await office.startWork(agent, { expectedErrors });
    const { page } = desk;
    const notice = page.locator(".notice", { hasText: "new version" });
    await office.addChat("Hello");
    await desk.accept("Hello");
    await desk.field.fill("Half a sentence");

    // A module that the network loses is no sign of an upgrade.
    await page.route("**/manage-team-page.js", (route) => route.abort());
    await desk.goTo("Team");
    await desk.waitForText("The server does not answer");
    await expect(notice).toHaveCount(0);
    await page.goBack();

    await upgrade(office.cluster);
    await expect(notice).toBeVisible();
    await inspect(page, "desk-new-version", ".notices");

    await Promise.all([page.waitForEvent("load"), desk.click("Reload the page", notice)]);
    await desk.waitForThread(["Hello"]);
    await expect(desk.field).toHaveValue("Half a sentence");
    await expect(notice).toHaveCount(0);
  });
});
