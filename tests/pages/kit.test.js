// The desk's shell and its shared components.
import assert from "node:assert/strict";
import { inspect } from "./harness/browser.js";
import { loadModules } from "./harness/modules.js";
import { Office } from "./harness/office.js";
import { GATE, test } from "./harness/test.js";

/** Draws `Wait` for waits of these ages with a target of two minutes. It runs in the page. */
function drawWaits([{ h, render, Wait, now }, ages]) {
  return ages.map(([seconds, countsStaffedHours]) => {
    const [startedAt, soonAt, lateAt] = [0, 90, 120].map((offset) =>
      new Date(now.value + 1000 * (offset - seconds)).toISOString(),
    );
    const box = document.createElement("div");
    render(h(Wait, { wait: { startedAt, soonAt, lateAt, countsStaffedHours } }), box);
    return `${box.querySelector("svg").classList[1]} ${box.textContent}`;
  });
}

test.describe("the desk's kit", GATE, () => {
  const office = new Office();

  test("shows a wait with units, and its urgency by shape and in words", async () => {
    const { page } = await office.createDesk();
    async function draw(ages) {
      const modules = await loadModules(page, "preact", "./desk/kit/kit.js", "./desk/clock.js");
      return page.evaluate(drawWaits, [modules, ages]);
    }

    await page.goto(`${office.cluster.origin}/desk`);
    const ages = [[-5], [89], [90], [120], [1085, true], [3900], [162_000]];
    assert.deepEqual(await draw(ages), [
      "icon-clock 0s",
      "icon-clock 1m 29s",
      "icon-hourglass 1m 30s soon late",
      "icon-triangle-alert 2m 00s late",
      "icon-triangle-alert 18m late",
      "icon-triangle-alert 1h 05m late",
      "icon-triangle-alert 1d 21h late",
    ]);

    await page.goto(`${office.cluster.origin}/desk?language=ja`);
    assert.deepEqual(await draw([[65]]), ["icon-clock 1分 05秒"]);
  });

  test("names keys as the reader's keyboard does", async () => {
    for (const [platform, keys] of [
      ["Win32", "Strg K"],
      ["MacIntel", "⌘ K"],
    ]) {
      const prepare = (page) =>
        page.addInitScript(
          (value) => Object.defineProperty(navigator, "platform", { value }),
          platform,
        );
      const { page } = await office.signIn("sam", {
        role: "supervisor",
        locale: "de",
        prepare,
      });
      await page.locator(".rail").getByRole("button", { name: "Befehle" }).hover();
      await page.locator(`.tooltip[data-text="Befehle"][data-keys="${keys}"]`).waitFor();
    }
  });

  test("keeps offers and the account's menu at hand on another page", async () => {
    const [agentId] = await office.hire("orders", ["Ines Prado"]);
    const desk = await office.startWork(agentId);
    const { page } = desk;
    await desk.goTo("My reviews");
    await desk.waitForText("No reviews yet");

    await office.addChat("Where is my lamp?");
    await page.locator(".rail").getByRole("img", { name: "New chat" }).waitFor();
    await desk.accept("Where is my lamp?");
    await page.locator('.rail [aria-current=page][aria-label="Inbox"]').waitFor();

    await page.locator(".rail .account").press("Enter");
    await page.getByRole("menu").waitFor();
    await inspect(page, "desk-menu");
    await desk.press("ArrowUp");
    await page.locator(":focus", { hasText: /^Sign out$/ }).waitFor();
    await desk.press("Home", "Enter");
    await desk.waitForPresence("BREAK");
    await page.locator(".account:focus").waitFor();
  });
});
