// Nothing moves under the pointer, and nothing covers the agent's work.
import { randomUUID } from "node:crypto";
import { ScriptedAgent } from "./harness/agent.js";
import { savePictures } from "./harness/browser.js";
import { Office, planShift } from "./harness/office.js";
import { GATE, expect, test } from "./harness/test.js";

const leave = (chat) => chat.call("VisitorService/LeaveChat", { requestId: randomUUID() });

/** Points at an element. The returned function checks that it is still in that place. */
async function aimAt(target) {
  await target.hover();
  const box = await target.boundingBox();
  return async () => expect(await target.boundingBox()).toEqual(box);
}

test.describe("a steady desk", () => {
  const office = new Office();
  const addChat = (name, fields) =>
    office.addChat(`I am ${name}`, { contactDetails: { name }, ...fields });

  test("keeps rows and offers in place, and the toast clear of them", GATE, async () => {
    const [agent] = await office.hire("own", ["Bruno"], planShift("day", -1, 7));
    const desk = await office.startWork(agent);
    const { page } = desk;
    const chats = {};
    for (const name of ["Ana", "Ben", "Cem"]) {
      chats[name] = await addChat(name);
      await desk.accept(name);
    }

    const checkRow = await aimAt(desk.rows.filter({ hasText: "Ben" }));
    await addChat("Dan");
    await leave(chats.Ana);
    await page.getByRole("tab", { name: "Mine 2" }).waitFor();
    await desk.offer.waitFor();
    await checkRow();

    const checkOffer = await aimAt(desk.offer.filter({ hasText: "Dan" }));
    await desk.waitForRows(["Ben", "Cem", "Ana"]);
    await addChat("Eve");
    await expect(desk.offer).toHaveCount(2);
    await checkOffer();

    for (const width of [1280, 390]) {
      await page.setViewportSize({ width, height: 720 });
      await chats.Ben.say("Hello?");
      const covered = await page.locator(".toast").evaluate((toast) => {
        const { left, right, top, bottom } = toast.getBoundingClientRect();
        const parts = document.querySelectorAll(".thread, .composer, .offers, .inbox-list");
        return [...parts]
          .map((part) => part.getBoundingClientRect())
          .filter((box) => box.left < right && left < box.right)
          .filter((box) => box.top < bottom && top < box.bottom).length;
      });
      expect(covered).toBe(0);
      await savePictures(page, `desk-toast-${width}`);
    }
  });

  test("keeps the place of a chat that leaves Waiting or Now", GATE, async () => {
    const desk = await office.signIn("sara", { role: "supervisor" });
    for (const [queue, address, selector] of [
      ["line", "inbox?list=waiting&", ".chat-item"],
      ["needs", "now?", ".need"],
    ]) {
      await office.hire(queue, ["Bruno"], { queue: { service_level_threshold: "1s" } });
      const ana = await addChat("Ana");
      await addChat("Ben");
      await desk.openAddress(`${address}queue=${queue}`);
      const rows = desk.page.locator(selector);
      await expect(rows).toHaveText([/Ana/, /Ben/]);

      const checkRow = await aimAt(rows.filter({ hasText: "Ben" }));
      await leave(ana);
      await addChat("Cem");
      await expect(rows).toHaveText([/Ana/, /Ben/, /Cem/]);
      await expect(desk.page.locator(".has-left")).toHaveText(/Ana/);
      await checkRow();
      await savePictures(desk.page, `desk-steady-${queue}`);

      await desk.press("Escape");
      await expect(rows).toHaveText([/Ben/, /Cem/]);
    }
  });

  test("moves no row for a warning bar, and no agent's tile on Now", async () => {
    const ids = await office.hire("tiles", ["Ada", "Bruno", "Abel"]);
    await addChat("Ana");
    const desk = await office.signIn("sara", {
      role: "supervisor",
      expectedErrors: /status of 400/,
    });
    const { page } = desk;
    async function checkWarning(target) {
      const held = new Promise((resolve) => page.route(/sign-out$/, resolve, { times: 1 }));
      await desk.press("Control+k");
      await desk.pick("Sign out");
      const signOut = await held;
      const checkPlace = await aimAt(target);
      const json = { code: "invalid_argument", message: "Something failed." };
      await signOut.fulfill({ status: 400, json });
      await desk.waitForText("Something failed.");
      await checkPlace();
      await savePictures(page, `desk-warning-${page.viewportSize().width}`);
      await desk.click("Close", page.locator(".notice"));
    }

    await desk.openAddress("inbox?list=waiting&queue=tiles");
    for (const width of [390, 1366]) {
      await page.setViewportSize({ width, height: 720 });
      await expect(page.locator(".rail.bottom")).toHaveCount(Number(width === 390));
      await checkWarning(desk.rows);
    }

    const ada = await ScriptedAgent.signOn(office.cluster, ids[0]);
    await ScriptedAgent.signOn(office.cluster, ids[1]);
    await desk.openAddress("now?queue=tiles");
    const tiles = page.locator(".agent");
    await expect(tiles).toHaveText([/Ada/, /Bruno/]);
    await checkWarning(tiles.first());

    const checkTile = await aimAt(tiles.filter({ hasText: "Bruno" }));
    await ScriptedAgent.signOn(office.cluster, ids[2]);
    await ada.act({ setPresence: { presence: "PRESENCE_BREAK" } });
    await expect(tiles).toHaveText([/Ada.*break/i, /Bruno/]);
    await checkTile();
    await desk.press("Escape");
    await expect(tiles).toHaveText([/Abel/, /Bruno/, /Ada/]);
  });

  test("keeps the status on one line, also with long words", GATE, async () => {
    for (const [locale, from] of [
      ["es", -1],
      ["ar", 30],
    ]) {
      const [agent] = await office.hire(locale, ["Noor"], planShift(locale, from, from + 12));
      const { page } = await office.startWork(agent, { locale });
      const status = page.locator(".inbox > .status");
      await expect(status.locator(".shift")).toHaveText(/\p{N}/u);
      expect((await status.locator(".shift").boundingBox()).height).toBeLessThanOrEqual(20);
      expect((await status.boundingBox()).height).toBe(48);
      await savePictures(page, `desk-status-${locale}`);
    }
  });
});
