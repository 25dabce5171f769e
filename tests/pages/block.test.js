import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { inspect } from "./harness/browser.js";
import { Office } from "./harness/office.js";

const BLOCKED = "Chat is not available to you";

describe("blocks", () => {
  const office = new Office();

  it("lets an agent end and block, tells the visitor, and undoes the block", async (test) => {
    const [agent] = await office.hire("abuse", ["Anna Berg"]);
    const desk = await office.startWork(test, agent);
    const visitor = await office.visit(test);
    await visitor.say("You are useless");
    await desk.accept("You are useless");

    await desk.click("More");
    await desk.pick("End and block");
    await desk.dialog.getByLabel("Reason").fill("Insults");
    await inspect(desk.page, "desk-block");
    await desk.submit();

    await visitor.waitForText(BLOCKED);
    assert.equal(await visitor.field.count(), 0);
    await inspect(visitor.page, "widget-blocked");
    const fresh = await office.browse(test);
    await fresh.locator("meridian-chat button").click();
    await fresh.frameLocator("meridian-chat iframe").getByText(BLOCKED).waitFor();

    await desk.press("Control+k");
    await desk.pick("Blocked visitors");
    await desk.waitForText("Insults", desk.dialog);
    await inspect(desk.page, "desk-blocks");
    await desk.pick("Insults");
    await desk.submit();

    await visitor.page.reload();
    await visitor.page.frameLocator("meridian-chat iframe").locator("footer textarea").waitFor();
  });
});
