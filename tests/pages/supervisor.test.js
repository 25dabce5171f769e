import assert from "node:assert/strict";
import { ScriptedAgent } from "./harness/agent.js";
import { NETWORK_ERRORS, inspect } from "./harness/browser.js";
import { Office } from "./harness/office.js";
import { GATE, test } from "./harness/test.js";
import { eventually } from "./harness/wait.js";

const role = "supervisor";

test.describe("the supervisor's desk", () => {
  const office = new Office();

  test("explains a wait, monitors, whispers, joins and moves a chat", async () => {
    const agents = await office.hire("billing", ["Bruno Costa", "Mei Tanaka", "Ines Faria"], {
      queue: { steps: [{ language_level: "fluent" }] },
    });
    const bruno = await office.startWork(agents[0]);
    const desk = await office.signIn("sara", { role });
    const question = "I was charged twice";
    const visitor = await office.addChat(question);
    await bruno.accept(question);
    const mei = await ScriptedAgent.signOn(office.cluster, agents[1]);
    await office.addChat("Hvor er fakturaen min?", { languages: ["nb"] });
    const findAgent = (name) => desk.page.getByRole("link", { name });
    await findAgent("Mei Tanaka Free 0 of 5").waitFor();
    await desk.page.getByRole("row", { name: /^billing 1/ }).waitFor();
    await desk.click("Filter by presence");
    await desk.pick("Offline");
    await findAgent("Ines Faria Offline").waitFor();
    assert.equal(await findAgent("Mei Tanaka").count(), 0);

    await desk.openChat("Hvor er fakturaen min?", "waiting");
    await desk.waitForText("without the language");
    await inspect(desk.page, "supervisor-waiting");

    await desk.openChat(question);
    await desk.waitForThread([question]);
    await desk.click("Monitor");
    assert.ok(await desk.page.getByRole("tab", { name: "Reply" }).isDisabled());
    await bruno.waitForText("sara");
    await desk.click("Whisper");
    await desk.say("Offer a refund");
    await bruno.waitForThread([question, "Offer a refund"]);
    await inspect(desk.page, "supervisor-whisper");
    await desk.click("Join");
    await desk.field.fill("We are sorry");
    await desk.click("Send");
    await visitor.waitForThread([question, "We are sorry"]);
    await desk.waitForThread([question, "Offer a refund", "We are sorry"]);

    await desk.page.reload();
    await desk.openChat("We are sorry", "mine");
    await desk.click("Transfer");
    await desk.pick("Mei Tanaka");
    await desk.submit();
    assert.equal((await mei.accept()).chatId, visitor.chatId);
    await bruno.waitForText("This chat is no longer yours");
  });

  test("answers, assigns and closes what waits", async () => {
    const [agent] = await office.hire("weekend", ["Noor Haddad"]);
    const contactDetails = { name: "Ana Lima" };
    const [invoice, spam] = await Promise.all([
      office.addBacklogChat("Can I get an invoice?", { contactDetails }),
      office.addBacklogChat("Buy followers"),
      office.addBacklogChat("Do you ship to Peru?"),
    ]);
    await office.addChat("Anybody here?");
    const desk = await office.signIn("sam", { role, expectedErrors: /CloseChat/ });
    await desk.click("Actions for weekend");
    await desk.pick("Unassigned chats");
    await desk.waitForText("Anybody here?", desk.rows);

    await desk.openChat("Buy followers", "waiting");
    await desk.waitForText("Buy followers", desk.page.locator("#thread"));
    await desk.act("Close");
    await desk.dialog.getByLabel("Reason").fill("Spam");
    await spam.say("Now at half price");
    await desk.submit();
    await desk.waitForText("has just written again");
    await desk.waitForText("Now at half price", desk.page.locator("#thread"));
    await desk.act("Close");
    await desk.dialog.getByLabel("Reason").fill("Spam");
    await desk.submit();
    assert.equal((await spam.read()).closeReason, "CLOSE_REASON_DISMISSED");

    await desk.openChat("Can I get an invoice?", "waiting");
    await desk.page.getByRole("textbox", { name: "Note" }).waitFor();
    await desk.click("Answer");
    await desk.field.fill("Yes. For which order?");
    await desk.click("Send");
    await invoice.waitForThread(["Can I get an invoice?", "Yes. For which order?"]);
    await desk.waitForText("Open: we wrote last");
    await inspect(desk.page, "supervisor-answer", "main.chat");
    await desk.click("Leave");
    await desk.openChat("Ana Lima");
    await inspect(desk.page, "supervisor-backlog");

    const noor = await ScriptedAgent.signOn(office.cluster, agent);
    await desk.click("Transfer");
    await desk.pick("Noor Haddad");
    await desk.submit();
    await eventually(async () => assert.equal((await noor.accept()).chatId, invoice.chatId));
  });

  test("closes and reopens a queue, and marks stale figures", GATE, async () => {
    await office.hire("legal", ["Lars"], { queue: { name: "Legal", supervisors: ["judge"] } });
    await office.addChat("My contract");
    await office.hire("sales", ["Otto"], { queue: { name: "New customers" } });
    const expectedErrors = [NETWORK_ERRORS, /status of 403.*\/WatchNow$/];
    const desk = await office.signIn("sven", { role, expectedErrors });
    const row = desk.page.getByRole("row", { name: /^New customers/ });
    const listCloses = () => office.cluster.call("AdminService/ListEmergencyCloses");

    await desk.click("Actions for New customers");
    await desk.pick("Close queue");
    assert.equal(await desk.page.getByText("Legal").count(), 0, "it has another supervisor");
    await desk.dialog.getByLabel("Reason").fill("Fire drill");
    await inspect(desk.page, "supervisor-close-queue", "dialog");
    await desk.submit();
    await desk.waitForText("Closed · Fire drill", row);
    const [{ queueId, endsAt }] = (await listCloses()).emergencyCloses;
    assert.deepEqual(
      [queueId, Math.round((Date.parse(endsAt) - Date.now()) / 900_000)],
      ["sales", 1],
    );
    await desk.click("Actions for New customers");
    await desk.pick("Reopen");
    await row.getByText("Closed").waitFor({ state: "detached" });
    assert.equal((await listCloses()).emergencyCloses, undefined);

    await desk.openAddress("now?queue=legal");
    await desk.waitForText("is not available to you");
    await desk.click("Remove the filters");
    await row.waitFor();

    office.cluster.network.refuse();
    await desk.waitForText("may be out of date");
    office.cluster.network.restore();
    await desk.page.getByText("may be out of date").waitFor({ state: "detached" });
  });
});
