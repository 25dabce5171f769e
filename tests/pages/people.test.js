import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { inspect } from "./harness/browser.js";
import { Office } from "./harness/office.js";

const days = ["mon", "tue", "wed", "thu", "fri", "sat", "sun"];
const speak = (language) => [{ language, level: "native" }];

const FILE = {
  workspace: { name: "Acme Support" },
  regions: [{ id: "ap", time_zone: "Asia/Tokyo", schedule: "tokyo-day" }],
  schedules: [
    { id: "tokyo-day", time_zone: "Asia/Tokyo", week: [{ days, from: "09:00", to: "17:00" }] },
  ],
  queues: [{ id: "sales" }],
  teams: [
    {
      id: "tokyo",
      region: "ap",
      schedule: "tokyo-day",
      languages: speak("ja"),
      queues: ["sales"],
      capacity: 2,
      breaks: [
        { days, from: "12:00", to: "12:30" },
        { days, from: "12:30", to: "13:00" },
      ],
    },
  ],
  agents: [
    { id: "aiko", name: "Aiko Sato", team: "tokyo" },
    { id: "ren", name: "Ren Ito", team: "tokyo" },
    { id: "min", name: "Min Park", team: "tokyo", languages: speak("ko") },
  ],
  saved_replies: [
    { id: "bye", text: "Goodbye" },
    { id: "hello", text: "Hello" },
  ],
};

describe("the team editor", () => {
  const office = new Office();

  it("changes people, hours and replies, and a file does not undo that", async (test) => {
    const { cluster } = office;
    await cluster.apply(FILE);
    const read = async () => (await cluster.call("AdminService/GetConfiguration")).configuration;
    const desk = await office.signIn(test, "sara", { role: "supervisor" });
    const { page, dialog } = desk;
    const fill = (label, value) => dialog.getByLabel(label, { exact: true }).last().fill(value);
    const openTab = (name) => page.getByRole("link", { name }).click();
    await desk.click("People");

    await desk.click("Add a person");
    await fill("Name", "Zoë Mori");
    await dialog.getByLabel("Team").selectOption("tokyo");
    await desk.click("Add a skill");
    await fill("Skill", "returns");
    await desk.click("Save");
    assert.match(await dialog.getByLabel("Sign-in link", { exact: true }).inputValue(), /\/desk/);
    await desk.press("Escape");
    await page
      .getByRole("row", { name: /Zoë Mori zoe.mori tokyo sales Japanese .* 12:30/ })
      .waitFor();
    await inspect(page, "people");

    // Min is the only Korean speaker. The times are those of her region.
    const day = new Date(Date.now() + 3 * 86_400_000).toISOString().slice(0, 10);
    await desk.click("Add absence", page.getByRole("row", { name: "Min Park" }));
    await fill("From", `${day}T09:00`);
    await fill("Until", `${day}T18:00`);
    await desk.click("Save");
    await desk.waitForText(/sales · Korean .*09:00.12:00/, dialog);
    await inspect(page, "people-gap");
    assert.equal((await read()).absences, undefined);
    await desk.submit();
    assert.equal(Date.parse((await read()).absences[0].startsAt), Date.parse(`${day}T00:00Z`));

    await openTab("Shifts and holidays");
    await desk.click("tokyo-day");
    await desk.click("Add a holiday");
    await fill("Date", day);
    await desk.click("Save");
    await desk.waitForText("sales · Japanese", dialog);
    await desk.submit();
    const holidays = (await read()).schedules.map((schedule) => schedule.holidays);
    assert.deepEqual(holidays, [[day], [day], [day]]);

    await openTab("Teams");
    await desk.click("tokyo");
    await fill("Chats at once", "4");
    await inspect(page, "people-team");
    await desk.submit();
    assert.ok((await read()).agents.every(({ capacity }) => capacity === 4));

    // A change of the same reply stops the form. A change of another one does not.
    await openTab("Saved replies");
    await desk.click("hello");
    await cluster.apply({ saved_replies: [{ id: "hello", text: "Hi" }] });
    await desk.click("Save");
    await desk.waitForText("Somebody else has changed this", dialog);
    await desk.click("Cancel");
    await page.getByRole("row", { name: "hello Hi" }).waitFor();
    await desk.click("hello");
    await dialog.getByRole("textbox", { name: "Text" }).fill("Welcome");
    await cluster.apply({ saved_replies: [{ id: "bye", text: "See you" }] });
    await desk.submit();
    const texts = (await read()).savedReplies.map(({ text }) => text);
    assert.deepEqual(texts, ["See you", "Welcome"]);

    await openTab("People");
    await desk.click("Zoë Mori");
    await desk.click("Delete");
    await desk.waitForText("Remove Zoë Mori?", dialog);
    await desk.submit();
    await page.getByRole("row", { name: "Zoë Mori" }).waitFor({ state: "detached" });

    const advice = /team tokyo: the change of capacity .*saved_reply hello: .*--overwrite/s;
    await assert.rejects(cluster.apply(FILE), ({ stderr }) => advice.test(stderr));
    await cluster.run("apply", "--file=config.yaml", "--overwrite");
    const { agents, absences } = await read();
    assert.deepEqual([agents[0].capacity, absences.length], [2, 1]);
  });
});
