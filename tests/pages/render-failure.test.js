// An exception while rendering shows a way back, and loses no draft.
import { inspect, openPage } from "./harness/browser.js";
import { Office } from "./harness/office.js";
import { GATE, expect, test } from "./harness/test.js";

const expectedErrors = /A planted bug/;
const DRAFT = "Half a sentence";

/** Makes a method of formatting throw. Returns a function that ends this. */
async function plantBug(target, type = "Date", method = "toLocaleTimeString") {
  const undo = await target.evaluateHandle(
    ([type, method]) => {
      const { prototype } = window[type];
      const original = prototype[method];
      prototype[method] = () => {
        throw new Error("A planted bug");
      };
      return () => void (prototype[method] = original);
    },
    [type, method],
  );
  return () => undo.evaluate((run) => run());
}

test.describe("an exception while rendering", () => {
  const office = new Office();

  test("leaves the desk its list and its draft", async () => {
    const [agent] = await office.hire("desk", ["Bruno"]);
    const desk = await office.startWork(agent, { expectedErrors });
    const visitor = await office.addChat("Hello");
    await desk.accept("Hello");
    await desk.chooseMode("Note");
    await desk.field.fill(DRAFT);

    const removeBug = await plantBug(desk.page);
    await visitor.say("Anybody?");
    const copy = desk.page.getByLabel("Your draft");
    await expect(copy).toHaveValue(DRAFT);
    await expect(copy).toBeFocused();
    await expect(desk.rows).toHaveCount(1);
    await inspect(desk.page, "desk-failure");

    await desk.page.setViewportSize({ width: 390, height: 844 });
    await desk.click("Back to the inbox");
    await desk.rows.click();
    await desk.click("Try again");
    await inspect(desk.page, "desk-failure-phone");

    await removeBug();
    await desk.click("Try again");
    await desk.waitForThread(["Hello", "Anybody?"]);
    await expect(desk.field).toHaveValue(DRAFT);
    await expect(desk.field).toHaveAccessibleName("Note");
  });

  test("leaves the widget its draft", GATE, async () => {
    const { agent, visitor } = await office.startChat({ expectedErrors });
    await visitor.field.fill(DRAFT);

    const removeBug = await plantBug(visitor.frame);
    await agent.say("One moment");
    await visitor.waitForText("That did not work");
    await expect(visitor.field).toHaveValue(DRAFT);
    await inspect(visitor.frame, "widget-failure");

    await removeBug();
    await visitor.click("Try again");
    await visitor.waitForText("One moment");
    await expect(visitor.field).toHaveValue(DRAFT);
  });

  test("hides the wallboard's figures until they render again", GATE, async () => {
    const { cluster } = office;
    const page = await openPage(office.browser, { expectedErrors });
    await page.goto(`${cluster.origin}/wall#key=${await cluster.createKey("wall", "wallboard")}`);
    await page.locator(".board").waitFor();

    const removeBug = await plantBug(page, "Number", "toLocaleString");
    await expect(page.getByRole("alert")).toContainText("could not be shown");
    await inspect(page, "wall-failure");

    await removeBug();
    await page.locator(".board").waitFor();
  });
});
