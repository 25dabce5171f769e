// Plays Thursday to Monday with three offices, and compares Tokyo's page Now with the test's own
// notes. Each chat is noted under the row and the column in which its supervisor should find it.
// The report of the hand-overs is then compared with the team's ledger.
import assert from "node:assert/strict";
import { inspect, savePictures } from "../harness/browser.js";
import { findLayoutFaults } from "../harness/layout.js";
import {
  checkClosedHours,
  checkHandoverCommand,
  checkHandoverTab,
} from "../harness/office-report.js";
import { expect, test } from "../harness/test.js";
import { OFFICES, ThreeOffices } from "../harness/three-offices.js";
import { eventually } from "../harness/wait.js";

const LAPTOP = { width: 1440, height: 900 };
const PHONE = { width: 390, height: 844 };
const [PROMISES, SOLE, OTHER] = ["Promises handed", "Email that only we", "Other email"];
const DUE_COLUMNS = ["Late", "Due by 11:00", "11:00–13:00", "13:00–18:00"];
const GOES = ["accepted", "waiting", "not offered yet"];
const STAYS = ["do not fit", "no speaker", "nobody at work", "declined", "by choice"];
const JAPANESE = { language: "ja" };
/** The supervisor may not read this queue, so its chats are in no note. */
const LEGAL = { queueId: "legal" };

test.describe("an office's day", () => {
  const team = new ThreeOffices("Thu", "17:30", "tokyo");
  const inTokyo = (day, time) => team.findTime(day, time, "tokyo");

  /** The chats that the next look at Now must count. */
  let notes = [];
  const select = (rows, columns) =>
    notes.filter(({ row, column }) => rows.includes(row) && columns.includes(column));

  /** Creates chats one by one, and returns them. */
  async function repeat(count, create) {
    const chats = [];
    for (let index = 0; index < count; index++) chats.push(await create(index));
    return chats;
  }

  async function note(row, column, count, create) {
    const chats = await repeat(count, create);
    notes.push(...chats.map((chat) => Object.assign(chat, { row, column })));
    return chats;
  }

  const noteEmails = (row, column, count) =>
    note(row, column, count, () => team.receiveEmail(row === SOLE ? JAPANESE : {}));

  const handOver = async (chat) => team.decide(await chat, "HAND_OVER");
  const answer = async (chat, agentId) => team.finish(await team.take(chat, agentId));

  async function openNow(options) {
    const timezoneId = OFFICES.tokyo.zone;
    const all = { role: "supervisor", timezoneId, viewport: LAPTOP, ...options };
    const { page } = await team.office.signIn("maria", all);
    await page.locator(".now-day").waitFor();
    return page;
  }

  /** Checks a count, and that it opens exactly its chats, on as many pages as they need. */
  async function expectCount(button, chats, text = `${chats.length}`) {
    await expect(button).toHaveText(text);
    await button.click();

    const dialog = button.page().getByRole("dialog");
    const listed = new Set();
    async function readPage() {
      const links = await dialog.getByRole("link").evaluateAll((all) => all.map((a) => a.hash));
      const ids = links.map((hash) => hash.match(/chat=([\w-]+)/)[1]);
      assert.ok(ids.length > 0 && !ids.some((id) => listed.has(id)), "the page has not come");
      for (const id of ids) listed.add(id);
    }
    await eventually(readPage);
    for (const next = dialog.locator("button:enabled", { hasText: "Next" }); await next.count();) {
      await next.click();
      await eventually(readPage);
    }

    assert.deepEqual([...listed].sort(), chats.map(({ chatId }) => chatId).sort(), text);
    await dialog.getByRole("button", { name: "Close" }).click();
  }

  async function expectAgents(page, summary, missing) {
    const agents = page.getByRole("region", { name: "Agents" });
    await expect(agents).toContainText(summary);
    const tiles = await agents.getByRole("listitem").allTextContents();
    const names = tiles.map((text) => text.match(/(.*)Offline · on shift/)?.[1]);
    assert.deepEqual(names.slice(0, missing.length), missing);
    assert.equal(tiles.length, missing.length + 4);
  }

  /** Checks a moment's look, also on a phone. Pictures are taken in Arabic too. */
  async function checkLook(page, name) {
    await inspect(page, name, ".now-day");
    await page.setViewportSize(PHONE);
    await eventually(async () => assert.deepEqual(await page.evaluate(findLayoutFaults), []));
    await savePictures(page, `${name}-phone`);
    await page.close();
    if (!process.env.PAGES_PICTURES) return;

    const arabic = await openNow({ locale: "ar-EG" });
    await savePictures(arabic, `${name}-ar`);
    await arabic.locator(".now-day button").first().click();
    await arabic.locator(".day-list a").first().waitFor();
    await savePictures(arabic, `${name}-ar-list`);
    await arabic.close();
  }

  /** Passes a live chat, an email and a promise on, and returns the live chat and the promise. */
  async function passWork(from, to, { live, dueAt }) {
    live ??= await team.startLive(from);
    const email = await team.startEmail(from);
    const promise = dueAt && (await handOver(team.startPromise(from, dueAt)));
    await team.signOn(to);

    await team.take(await handOver(live), to);
    await answer(await handOver(email), to);
    await team.signOff(from);
    return { live, promise };
  }

  async function playThursday() {
    await team.signOn("yui");
    const first = await passWork("yui", "ines", { dueAt: inTokyo("Thu", "19:00") });
    await team.signOn("ken");
    const overtime = { presence: "PRESENCE_AVAILABLE", overtime: true };
    await team.agents.ken.act({ setPresence: overtime });

    await team.moveClock("Thu", "19:05", "tokyo");
    await team.signOff("ken");
    await answer(first.promise, "ines");

    // The live chat is handed over a second time, and Denver breaks its promise.
    await team.moveClock("Thu", "16:45", "lisbon");
    const dueAt = team.findTime("Thu", "12:00", "denver");
    const second = await passWork("ines", "dana", { live: first.live, dueAt });
    await team.finish(second.live);

    await team.moveClock("Thu", "18:30", "denver");
    await answer(second.promise, "dana");
    await team.finish((await passWork("dana", "yui", {})).live);
  }

  /** Leaves work for Monday. An email is due after four hours in which somebody could answer it. */
  async function playWeekend() {
    await noteEmails(SOLE, "Late", 2);
    await team.moveClock("Fri", "15:00", "tokyo");
    await noteEmails(SOLE, "Due by 11:00", 5);
    await team.signOff("yui");

    await team.moveClock("Fri", "16:45", "lisbon");
    await team.signOn("ines", "dana");
    const promise = (agentId, day, time, fields) => () =>
      handOver(team.startPromise(agentId, inTokyo(day, time), fields));
    await note(PROMISES, "Late", 1, promise("ines", "Sat", "05:00"));
    await note(PROMISES, "Due by 11:00", 2, promise("dana", "Mon", "09:30"));
    await note(PROMISES, "11:00–13:00", 3, promise("ines", "Mon", "12:55"));
    await note(PROMISES, "13:00–18:00", 4, promise("ines", "Mon", "17:20"));
    const elsewhere = [await promise("dana", "Mon", "09:30", LEGAL)()];
    await noteEmails(OTHER, "Late", 3);
    await team.signOff("ines");

    await team.moveClock("Fri", "16:00", "denver");
    await noteEmails(OTHER, "Due by 11:00", 4);
    await team.signOff("dana");

    await team.moveClock("Sat", "12:00", "lisbon");
    // These need more than one page.
    await noteEmails(SOLE, "11:00–13:00", 44);
    await noteEmails(OTHER, "11:00–13:00", 6);
    elsewhere.push(await team.receiveEmail(LEGAL), await team.receiveEmail({ language: "pt" }));
    await team.addAbsence("nao", inTokyo("Mon", "00:00"), inTokyo("Mon", "23:00"));
    return elsewhere;
  }

  async function checkMorning() {
    await team.moveClock("Mon", "09:02", "tokyo");
    await team.signOn("yui", "ken", "emi", "sho");
    await noteEmails(SOLE, "13:00–18:00", 1);
    await noteEmails(OTHER, "13:00–18:00", 2);

    const page = await openNow();
    await expect(page.getByRole("combobox", { name: "Office" })).toHaveValue("tokyo");
    const late = select([PROMISES, SOLE, OTHER], ["Late"]);
    await expect(page.locator(".now-figures .badge").first()).toHaveText(`${late.length} late`);
    const day = page.getByRole("region", { name: "Tokyo’s day" });
    const summary = `${notes.length} are due before we close at 18:00`;
    await expectCount(day.locator("thead button"), notes, summary);
    await expect(day.locator("thead .number")).toHaveText([...DUE_COLUMNS, "All"]);

    for (const row of [PROMISES, SOLE, OTHER]) {
      const cells = day.getByRole("row", { name: row }).getByRole("cell");
      for (const [index, columns] of [...DUE_COLUMNS.map((c) => [c]), DUE_COLUMNS].entries()) {
        await expectCount(cells.nth(index).getByRole("button"), select([row], columns));
      }
    }
    await expect(day.locator("tbody .soft")).toHaveText([
      "From Denver and Lisbon · the first at Sat 05:00",
      "Japanese",
      "English",
    ]);
    await expectAgents(page, "4 at work of 6 scheduled", ["Mei Goto", "Riku Sano"]);
    await checkLook(page, "office-morning");
  }

  /** Japanese email came at Tokyo's weekend, and nobody has ever spoken Korean. */
  async function checkAlarms() {
    await team.dismiss(await team.receiveEmail({ language: "ko" }));
    const [fromDate, toDate] = ["Sat", "Mon"].map((day) =>
      new Date(inTokyo(day, "12:00")).toISOString().slice(0, 10),
    );
    const range = { fromDate, toDate, timeZone: OFFICES.tokyo.zone };

    await eventually(async () => {
      const { languages } = await team.cluster.call("ReportService/GetDemand", { range });
      const alarms = languages.map(({ language, hours }) => [
        language,
        hours.reduce((sum, { withoutSpeaker = 0 }) => sum + withoutSpeaker, 0),
      ]);
      assert.deepEqual(Object.fromEntries(alarms), { ja: 0, en: 0, pt: 0, ko: 1 });
    });
  }

  async function checkMidday(elsewhere) {
    const promises = notes.filter(({ row }) => row === PROMISES);
    const emails = notes.filter(({ row }) => row !== PROMISES);
    await Promise.all([...emails, ...elsewhere].map((chat) => team.dismiss(chat)));
    await team.moveClock("Mon", "13:10", "tokyo");
    notes = select([PROMISES], ["13:00–18:00"]);
    for (const chat of promises.filter((chat) => !notes.includes(chat))) await answer(chat, "emi");
    const sole = await noteEmails(SOLE, "", 1);
    const other = await noteEmails(OTHER, "", 2);

    const page = await openNow();
    const counts = page.getByRole("region", { name: "Tokyo’s day" }).getByRole("button");
    await expectCount(counts.nth(0), select([PROMISES], DUE_COLUMNS), "4 promises");
    await expectCount(counts.nth(1), sole, "1 email in Japanese");
    await expectCount(counts.nth(2), other, "2 other emails");

    await test.step("another office can be chosen, and all of them", async () => {
      await page.getByRole("combobox", { name: "Office" }).selectOption("All offices");
      await expect(page.locator(".now-agents h3")).toHaveCount(3);
      await expect(page.locator(".now-day")).toBeHidden();
      await page.getByRole("combobox", { name: "Office" }).selectOption("Tokyo");
    });
    await checkLook(page, "office-midday");
    await Promise.all([...sole, ...other].map((chat) => team.dismiss(chat)));
  }

  /** Gives Tokyo its last chats. No agent has more than Lisbon could take from her alone. */
  async function prepareEvening() {
    await team.moveClock("Mon", "17:25", "tokyo");
    for (const chat of select([PROMISES], DUE_COLUMNS)) await answer(chat, "sho");
    notes = [];

    const agentIds = Object.keys(team.agents);
    let turn = 0;
    const live = (fields) => () => team.startLive(agentIds[turn++ % agentIds.length], fields);
    const [accepted, waiting, declined, finished] = [
      await note("Live", "accepted", 2, live()),
      await note("Live", "waiting", 3, live()),
      await note("Live", "declined", 1, live()),
      await note("Live", "by choice", 2, live()),
    ];
    // Lisbon will have four free slots, and the oldest chats get them.
    await note("Live", "not offered yet", 4, live());
    await note("Live", "do not fit", 5, live());
    await note("Live", "no speaker", 3, live(JAPANESE));
    await note("Live", "nobody at work", 1, live({ queueId: "repairs" }));
    await live(LEGAL)();

    const email = () => team.startEmail("yui");
    const [taken] = await note("Email", "accepted", 1, email);
    const sent = await note("Email", "waiting", 2, email);
    await note("Email", "not offered yet", 3, email);
    const kept = await note("Email", "by choice", 2, email);

    const promise = (day, time, fields) => () =>
      team.startPromise("ken", inTokyo(day, time), fields);
    sent.push(...(await note("Promises", "waiting", 1, promise("Mon", "19:00"))));
    await note("Promises", "not offered yet", 3, promise("Mon", "19:30"));
    await note("Promises", "no speaker", 1, promise("Mon", "20:00", JAPANESE));
    await promise("Mon", "20:00", { ...JAPANESE, ...LEGAL })();
    // Ken is back before this one is due.
    await promise("Wed", "10:00")();

    await team.moveClock("Mon", "17:50", "tokyo");
    await team.signOn("rui");
    await team.agents.rui.act({ setPresence: { presence: "PRESENCE_BREAK" } });
    await team.signOn("ines");
    for (const chat of [...accepted, taken]) await team.take(await handOver(chat), "ines");
    await handOver(declined[0]);
    await team.agents.ines.decline();
    for (const chat of [...waiting, ...sent]) await handOver(chat);
    for (const chat of finished) await team.decide(chat, "FINISH");
    for (const chat of kept) await team.decide(chat, "KEEP");
  }

  async function checkEvening() {
    const page = await openNow();
    const day = page.getByRole("region", { name: "Tokyo’s day" });
    await expect(day.getByRole("columnheader")).toHaveText([
      /Ends in \d+m$/,
      /^Goes to Lisbon [\d:]+4 free slots · 2 people with at least 30m left$/,
      "Stays in TokyoWe are back on Tuesday at 09:00",
    ]);

    for (const row of ["Live", "Email", "Promises"]) {
      const cells = day.getByRole("row", { name: new RegExp(`^${row}`) }).getByRole("cell");
      for (const [index, columns] of [GOES, STAYS].entries()) {
        const counts = cells.nth(index).getByRole("button");
        await expectCount(counts.first(), select([row], columns));

        for (const [place, column] of row === "Live" ? columns.entries() : []) {
          const chats = select([row], [column]);
          await expectCount(counts.nth(place + 1), chats, `${chats.length} ${column}`);
        }
      }
    }
    await expect(day.getByRole("row", { name: /^Email/ })).toContainText("2 by choice");
    await expect(day.getByRole("row", { name: /^Promises/ }).getByRole("cell")).toHaveText([
      "4The first is due at 19:00",
      "1No Japanese speakerDue at 20:00",
    ]);

    const needs = page.getByRole("region", { name: "Needs someone" }).getByRole("listitem");
    await expect(needs).toHaveText([/Nobody can keep this promiseKen Mori · Due at 20:00/]);
    await expectAgents(page, "4 at work of 6 scheduled", ["Mei Goto", "Riku Sano"]);
    await checkLook(page, "office-evening");
  }

  async function checkReport() {
    await checkHandoverCommand(team);
    await checkClosedHours(team);

    const options = { role: "supervisor", timezoneId: OFFICES.tokyo.zone, viewport: LAPTOP };
    await checkHandoverTab(team, await team.office.signIn("maria", options));
  }

  test("counts what the weekend has left Tokyo, and what its evening hands over", async () => {
    await team.configure();
    await test.step("Thursday: work goes around the world", playThursday);
    const elsewhere = await test.step("Friday and the weekend", playWeekend);
    await test.step("Monday, 09:02", checkMorning);
    await test.step("email that waits for an office lacks no speaker", checkAlarms);
    await test.step("Monday, 13:10", () => checkMidday(elsewhere));
    await test.step("Monday, 17:50", () => prepareEvening().then(checkEvening));
    await test.step("the report afterwards", checkReport);
  });
});
