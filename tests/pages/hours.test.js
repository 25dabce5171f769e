// Opening hours at the desk: warnings of likely mistakes, and the choice among a calendar's days.
import assert from "node:assert/strict";
import { inspect } from "./harness/browser.js";
import { Office } from "./harness/office.js";
import { test } from "./harness/test.js";

const FILE = {
  schedules: [
    {
      id: "berlin",
      name: "Berlin office",
      time_zone: "Europe/Berlin",
      week: [{ days: ["mon", "tue", "wed", "thu", "fri"], from: "09:00", to: "17:00" }],
    },
  ],
  queues: [{ id: "sales", name: "Sales", schedule: "berlin" }],
};

const [FIRST, SECOND, THIRD] = [30, 40, 50].map((days) =>
  new Date(Date.now() + days * 86_400_000).toISOString().slice(0, 10),
);

function buildCalendar() {
  const compact = (date) => date.replaceAll("-", "");
  const events = [
    `SUMMARY:Unity Day\nDTSTART;VALUE=DATE:${compact(FIRST)}\nTRANSP:TRANSPARENT\nCATEGORIES:Holidays`,
    `SUMMARY:Repentance Day (regional holiday)\nDTSTART;VALUE=DATE:${compact(SECOND)}`,
    `SUMMARY:Closed from noon\nDTSTART;TZID=GMT Standard Time:${compact(THIRD)}T110000\nDURATION:PT6H`,
  ];
  const body = events.map((event) => `BEGIN:VEVENT\n${event}\nEND:VEVENT\n`).join("");
  return `BEGIN:VCALENDAR\n${body}END:VCALENDAR\n`;
}

async function importCalendar(desk, text) {
  const chooser = desk.page.waitForEvent("filechooser");
  await desk.click("Import a calendar");
  const file = { name: "holidays.ics", mimeType: "text/calendar", buffer: Buffer.from(text) };
  await (await chooser).setFiles(file);
}

test.describe("opening hours", () => {
  const office = new Office();
  test.beforeAll(() => office.cluster.apply(FILE));

  async function readSchedule() {
    const { configuration } = await office.cluster.call("AdminService/GetConfiguration");
    return configuration.schedules.find(({ id }) => id === "berlin");
  }

  test("warns of a slip, and closes on the days that a person chooses", async () => {
    const expectedErrors = /status of 400.*(ListCalendarDays|EditSettings)/;
    const desk = await office.signIn("olga", { role: "operator", expectedErrors });
    const { page, dialog } = desk;
    const findDay = (name) => page.getByRole("checkbox", { name });
    await desk.openAddress("settings?section=hours&id=berlin");
    await desk.waitForText("Queues: Sales");

    const week = page.getByRole("group", { name: "Weekly hours" });
    await week.getByLabel("Until").fill("05:00");
    await desk.waitForText("ends the next day", week);
    await desk.click("Review and save");
    await desk.waitForText("09:00–05:00 lasts 20 hrs. Did you mean 09:00–17:00?", dialog);
    await desk.click("Cancel", dialog);
    await week.getByLabel("Until").fill("18:00");

    await desk.click("Add a break");
    const breaks = page.getByRole("group", { name: "Breaks" });
    await breaks.getByLabel("Sun").check();
    await desk.click("Review and save");
    await desk.waitForText("A break must lie within a shift", breaks);
    await breaks.getByLabel("Sun").uncheck();

    await importCalendar(desk, "<html>");
    await desk.waitForText("This is not a complete calendar");
    await importCalendar(desk, buildCalendar());
    await findDay(/Repentance Day.*Only in some regions/).waitFor();
    await inspect(page, "settings-hours");
    await desk.click("Add the ticked days (2)");
    await desk.click("Review and save");
    await desk.waitForText("Closed from noon", dialog);
    await desk.submit();
    const { holidays, closures } = await readSchedule();
    assert.deepEqual(holidays, [FIRST]);
    assert.deepEqual(closures, [
      { from: `${THIRD}T12:00`, to: `${THIRD}T18:00`, reason: "Closed from noon" },
    ]);

    // People has the same editor.
    await desk.click("People");
    await page.getByRole("link", { name: "Shifts and holidays" }).click();
    await desk.click("Berlin office");
    await importCalendar(desk, buildCalendar());
    assert.ok(await findDay(/Unity Day.*Already in the schedule/).isDisabled());
    await findDay(/Repentance Day/).check();
    await desk.click("Add the ticked days (1)");
    await dialog.getByLabel("Reason").fill("Party");
    await dialog.getByRole("group", { name: "Shifts" }).getByLabel("Until").fill("06:00");
    await desk.click("Save");
    await desk.waitForText("Did you mean 09:00–18:00?", dialog);
    await inspect(page, "people-hours", "dialog");
    assert.equal((await readSchedule()).week[0].to, "18:00");

    await desk.submit();
    const saved = await readSchedule();
    assert.deepEqual(saved.holidays, [FIRST, SECOND]);
    assert.deepEqual([saved.week[0].to, saved.closures[0].reason], ["06:00", "Party"]);
  });
});
