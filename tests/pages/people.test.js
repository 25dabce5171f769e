import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { inspect } from "./harness/browser.js";
import { MailServer } from "./harness/mail.js";
import { Office } from "./harness/office.js";
import { GATE, test } from "./harness/test.js";

const TEAM = new URL("../../deploy/examples/team.yaml", import.meta.url);

const days = ["mon", "tue", "wed", "thu", "fri", "sat", "sun"];
const speak = (language) => [{ language, level: "native" }];

const FILE = {
  workspace: { name: "Acme Support" },
  regions: [{ id: "ap", name: "Asia", time_zone: "Asia/Tokyo", schedule: "tokyo-day" }],
  schedules: [
    {
      id: "tokyo-day",
      name: "Day shift",
      time_zone: "Asia/Tokyo",
      week: [{ days, from: "09:00", to: "17:00" }],
    },
  ],
  queues: [{ id: "sales", name: "Sales" }],
  teams: [
    {
      id: "tokyo",
      name: "Tokyo",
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

test.describe("the team editor", () => {
  const office = new Office();

  test("changes people, hours and replies, and a file does not undo that", async () => {
    const { cluster } = office;
    await cluster.apply(FILE);
    const read = async () => (await cluster.call("AdminService/GetConfiguration")).configuration;
    const desk = await office.signIn("sara", { role: "supervisor" });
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
      .getByRole("row", { name: /Zoë Mori Tokyo Day shift.* 12:30 Sales Japanese Link not used/ })
      .waitFor();
    await inspect(page, "people");

    // Min is the only Korean speaker. The times are those of her region.
    const day = new Date(Date.now() + 3 * 86_400_000).toISOString().slice(0, 10);
    await desk.click("Add absence", page.getByRole("row", { name: "Min Park" }));
    await fill("From", `${day}T09:00`);
    await fill("Until", `${day}T18:00`);
    await desk.click("Save");
    await desk.waitForText(/Sales · Korean .*09:00.12:00/, dialog);
    await inspect(page, "people-gap", "dialog");
    assert.equal((await read()).absences, undefined);
    await desk.submit();
    assert.equal(Date.parse((await read()).absences[0].startsAt), Date.parse(`${day}T00:00Z`));

    await openTab("Shifts and holidays");
    await desk.click("Day shift");
    await desk.click("Add a holiday");
    await fill("Date", day);
    await desk.click("Save");
    await desk.waitForText("Sales · Japanese", dialog);
    await desk.submit();
    const holidays = (await read()).schedules.map((schedule) => schedule.holidays);
    assert.deepEqual(holidays, [[day], [day], [day]]);

    await openTab("Teams");
    await desk.click("Tokyo");
    await fill("Chats at once", "4");
    await inspect(page, "people-team", "dialog");
    await desk.submit();
    assert.ok((await read()).agents.every(({ capacity }) => capacity === 4));

    // A change of the same reply stops the form. A change of another one does not.
    await desk.click("Answers");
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

    await desk.click("People");
    await desk.click("Zoë Mori");
    await desk.click("Delete");
    await desk.waitForText("Remove Zoë Mori?", dialog);
    await desk.submit();
    await page.getByRole("row", { name: "Zoë Mori" }).waitFor({ state: "detached" });

    const advice = /team tokyo: the change of capacity .*saved_reply hello: .*--overwrite/s;
    await assert.rejects(cluster.apply(FILE), ({ stderr }) => advice.test(stderr));
    await cluster.run("apply", "--file=config.yaml", "--overwrite", "--yes");
    const { agents, absences } = await read();
    assert.deepEqual([agents[0].capacity, absences.length], [2, 1]);
  });

  test("adds many people, skips the known ones, and renews their links", GATE, async () => {
    await office.cluster.apply(FILE);
    const desk = await office.signIn("sara", { role: "supervisor" });
    const { page, dialog } = desk;
    const pasted = dialog.getByLabel("Names and email addresses");
    const lines = ["Ren Ito", "Aiko, aiko@a.example", "佐藤 愛子", "A. Iko <AIKO@a.example>"];
    await desk.click("People");
    await desk.click("Add several people");

    await pasted.fill([...lines, "Kim, kim@a"].join("\n"));
    await dialog.getByLabel("Team").selectOption("tokyo");
    await desk.click("Save");
    await dialog.getByRole("alert").getByText("kim@a").waitFor();
    await pasted.fill(lines.join("\n"));
    await inspect(page, "people-many", "dialog");
    await desk.click("Save");
    await desk.waitForText("Done: 2 of 2", dialog);
    await inspect(page, "people-links", "dialog");
    await desk.press("Escape");

    const { configuration } = await office.cluster.call("AdminService/GetConfiguration");
    const names = configuration.agents.map(({ id, name, team }) => `${id} ${name} ${team}`);
    assert.deepEqual(names.slice(0, 3), [
      "agent 佐藤 愛子 tokyo",
      "aiko Aiko Sato tokyo",
      "aiko.2 Aiko tokyo",
    ]);
    assert.equal(names.length, 5);

    await desk.click("Sign-in links");
    await dialog.getByLabel("佐藤 愛子").uncheck();
    await desk.click("Create links");
    await desk.waitForText("Done: 1 of 1", dialog);
    await dialog.getByRole("button", { name: "Copy the link for Aiko" }).waitFor();
  });

  test("lets an operator confirm addresses that a former supervisor entered", GATE, async () => {
    const { cluster } = office;
    await cluster.apply({ ...FILE, agents: [{ id: "sara", name: "Sara", team: "tokyo" }] });
    const sara = await office.signIn("sara", { role: "supervisor" });
    await sara.click("People");
    await sara.click("Add several people");
    const lines = ["Yui, yui@a.example", "Nobody, sara@home.example"];
    await sara.dialog.getByLabel("Names and email addresses").fill(lines.join("\n"));
    await sara.dialog.getByLabel("Team").selectOption("tokyo");
    await sara.click("Save");
    await sara.waitForText("Done: 2 of 2", sara.dialog);
    await sara.page.close();

    const desk = await office.signIn("kim", { role: "operator" });
    const { page, dialog } = desk;
    await desk.click("People");
    await desk.click("Sara");
    await desk.click("Delete");
    await desk.waitForText("Remove Sara?", dialog);
    await dialog.locator(".primary").click();
    await desk.waitForText("until an operator confirms their address", dialog);
    await inspect(page, "people-losses", "dialog");
    await desk.submit();

    await desk.click("Check the addresses");
    await dialog.getByLabel("sara@home.example").uncheck();
    await inspect(page, "people-suspended", "dialog");
    await desk.click("Confirm addresses");
    await dialog.getByRole("button", { name: "Copy the link for Yui" }).waitFor();
    await page.getByText("wait for your confirmation").waitFor({ state: "detached" });
    const { accounts } = await cluster.call("AccountService/ListAccounts");
    const find = (id) => accounts.find(({ name }) => name === id);
    assert.deepEqual([find("yui").email, find("nobody")], ["yui@a.example", undefined]);
  });
});

test.describe("the example team", () => {
  const mail = new MailServer();
  const office = new Office({ flags: (origin) => mail.listFlags(origin) });
  test.beforeAll(() => office.cluster.apply(readFileSync(TEAM, "utf8")));

  const expectedErrors = /status of (40[039]|412)/;
  const findRow = ({ page }, name) => page.getByRole("row", { name: new RegExp(`^${name} `) });
  const findList = ({ dialog }, name) => dialog.getByRole("combobox", { name, exact: true });
  const findText = ({ dialog }, name) => dialog.getByRole("textbox", { name, exact: true });
  const listButtons = (scope) => scope.getByRole("button").allTextContents();

  /** Submits the open form, and waits for an error that belongs to a control. */
  async function expectError(desk, control, text) {
    await desk.dialog.locator(".primary").click();
    const error = desk.dialog.getByRole("alert").filter({ hasText: text });
    const id = await error.getAttribute("id");
    assert.equal(await control.getAttribute("aria-describedby"), id);
  }

  async function takeLink(desk) {
    const link = await findText(desk, "Sign-in link").inputValue();
    await desk.press("Escape");
    return link;
  }

  test("gets access from an operator, and shows a supervisor only what works", GATE, async () => {
    const operator = await office.signIn("kim", { role: "operator", expectedErrors });
    await operator.click("People");
    await operator.click("Sign-in link", findRow(operator, "Ana"));
    const address = operator.dialog.getByLabel("Email");
    await address.fill("ana");
    await expectError(operator, address, "Enter a complete address");
    await address.fill("ana@acme.example");
    await findList(operator, "Role").selectOption("Supervisor");
    await inspect(operator.page, "people-access", "dialog");
    await operator.click("Create link");
    await takeLink(operator);
    await mail.waitForEmail("ana@acme.example", /#link=/);
    await operator.waitForText("ana@acme.example", findRow(operator, "Ana Supervisor"));
    await inspect(operator.page, "people-operator");

    await operator.page.getByRole("link", { name: "Supervisors" }).click();
    await operator.click("Add a supervisor");
    const name = operator.dialog.getByLabel("Sign-in name");
    await name.fill("bruno");
    await expectError(operator, name, "in use");
    await name.fill("maria");
    await operator.click("Create link");

    const maria = await office.createDesk({ expectedErrors });
    await maria.page.goto(await takeLink(operator));
    await maria.click("Sign in as maria");
    await maria.click("People");
    await maria.waitForText("ask an operator");
    assert.deepEqual(await listButtons(findRow(maria, "Bruno")), ["Bruno", "Add absence"]);
    assert.equal(await maria.page.getByRole("link", { name: "Supervisors" }).count(), 0);
    await maria.click("Email a link", findRow(maria, "Ana"));
    await maria.waitForText("already in their mailbox", maria.dialog);
    await maria.press("Escape");
    await maria.click("Ana");
    await findList(maria, "Team").waitFor();
    assert.equal(await maria.dialog.getByRole("button", { name: "Delete" }).count(), 0);

    await operator.click("Sign-in link", findRow(operator, "maria"));
    await operator.click("End access");
    await operator.waitForText("Sign maria out", operator.dialog);
    await maria.page.close();
    await operator.submit();
    await findRow(operator, "maria").waitFor({ state: "detached" });
    const { records } = await office.cluster.call("AccessService/ListAuditRecords");
    const own = records.filter(({ actor }) => actor === "operator:kim");
    assert.equal(own.length, 3, JSON.stringify(own));
  });

  test("shows names and lists, keeps what is a person's own, and places errors", async () => {
    const desk = await office.signIn("sara", { role: "supervisor", expectedErrors });
    const { page, dialog } = desk;
    await desk.click("Filter by presence");
    await desk.pick("Offline");
    await desk.waitForText("Aiko", page.locator(".region", { hasText: "Asia-Pacific" }));
    await desk.click("People");
    await desk.click("Carla");
    await dialog.getByLabel("Chats at once").fill("0");
    await expectError(desk, dialog.getByLabel("Chats at once"), "from 1 to 1,000");
    await dialog.getByLabel("Chats at once").fill("2");
    await desk.click("Add a language");
    const language = findList(desk, "Language").last();
    await language.selectOption({ label: "English" });
    await expectError(desk, language, "listed twice");
    await inspect(page, "people-error", "dialog");
    await language.selectOption({ label: "Norwegian" });

    // The node knows every language on offer.
    const tags = await language.evaluate((list) => [...list.options].map(({ value }) => value));
    const queues = tags.map((tag, index) => ({ id: `q${index}`, languages: [tag] }));
    await office.cluster.call("AdminService/ApplyConfiguration", {
      requestId: "1",
      dryRun: true,
      put: { queues },
    });

    for (const label of ["Tokyo", "Denver"]) await findList(desk, "Team").selectOption({ label });
    await desk.submit();
    const { configuration } = await office.cluster.call("AdminService/GetConfiguration");
    const carla = configuration.agents.find(({ id }) => id === "carla");
    const spoken = carla.languages.map(({ language }) => language);
    assert.deepEqual(spoken, ["pt-PT", "en", "no"]);
    assert.deepEqual([carla.capacity, carla.skills], [2, [{ skill: "billing", level: 7 }]]);
    assert.match(`${carla.region} ${carla.schedule}`, /^us denver.break-\d$/);
    await desk.waitForText("Americas day shift", findRow(desk, "Carla Denver"));

    // A person without a team takes the settings of their first one.
    await desk.click("Abby");
    await findList(desk, "Team").selectOption("");
    await desk.submit();
    await findRow(desk, "Abby Denver").waitFor({ state: "detached" });
    await desk.click("Abby");
    await findList(desk, "Team").selectOption({ label: "Tokyo" });
    await desk.submit();
    await desk.waitForText("Asia-Pacific day shift", findRow(desk, "Abby Tokyo"));

    await page.getByRole("link", { name: "Shifts and holidays" }).click();
    await desk.click("Europe day shift");
    await dialog.getByLabel("Until").fill("11:00");
    await desk.click("Save");
    await desk.waitForText(
      "The team Lisbon has breaks",
      dialog.getByRole("group", { name: "Shifts" }),
    );
    await desk.click("Cancel");

    await desk.click("Add a schedule");
    await expectError(desk, findText(desk, "Name"), "Fill in this field");
    await findText(desk, "Name").fill("Late shift");
    await findList(desk, "Time zone").selectOption("Europe/Oslo");
    await desk.click("Add a shift");
    await dialog.locator(".entry").last().getByLabel("Fri").check();
    await desk.click("Save");
    await desk.waitForText("overlaps another", dialog.locator(".entry").last());
    await inspect(page, "people-schedule", "dialog");
    await desk.click("Remove this entry", dialog.locator(".entry").last());
    await desk.submit();
    await page.getByRole("row", { name: /^Late shift Mon–Fri .* Oslo \(Central/ }).waitFor();

    await desk.click("Answers");
    await desk.click("Add a saved reply");
    await dialog.getByLabel("Shortcut").fill("hi");
    await findText(desk, "Text").fill("Hi {{name}}");
    await expectError(desk, findText(desk, "Text"), "Use only these variables");
  });
});
