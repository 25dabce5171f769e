// Pictures the offices of the example team, while a manager tries other hours for one.
import { readFileSync } from "node:fs";
import { Office } from "../harness/office.js";
import { test } from "../harness/test.js";
import { LAPTOP, takePicture } from "./camera.js";

const TEAM = new URL("../../../deploy/examples/team.yaml", import.meta.url);
const CITIES = { Europe: "Lisbon", Americas: "Denver", "Asia-Pacific": "Tokyo" };

test.describe("three offices", () => {
  const office = new Office();

  test("settings-offices", async () => {
    const team = readFileSync(TEAM, "utf8");
    await office.cluster.apply(team.replace(/(?<=name: )[\w-]+/g, (name) => CITIES[name] ?? name));
    const viewport = { ...LAPTOP.viewport, height: 836 };
    const desk = await office.signIn("lena", {
      ...LAPTOP,
      viewport,
      role: "operator",
      timezoneId: "Europe/Lisbon",
    });
    const { page } = desk;
    await desk.openAddress("settings?section=offices&id=eu");
    await desk.waitForText("Invite people");
    await page.getByRole("group", { name: "Weekly hours" }).getByLabel("From").fill("09:00");
    await page.locator(".day-strip input").fill("2027-01-12");
    await takePicture(page, "settings-offices");
  });
});
