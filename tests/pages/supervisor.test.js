import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { ScriptedAgent } from "./harness/agent.js";
import { NETWORK_ERRORS, inspect } from "./harness/browser.js";
import { Office } from "./harness/office.js";
import { eventually } from "./harness/wait.js";

const role = "supervisor";

describe("the supervisor's desk", () => {
  const office = new Office();

  it("explains a wait, monitors, whispers, joins and moves a chat", async (test) => {
    const agents = await office.hire("billing", ["Bruno Costa", "Mei Tanaka", "Ines Faria"], {
      queue: { steps: [{ language_level: "fluent" }] },
    });
    const bruno = await office.startWork(test, agents[0]);
    const desk = await office.signIn(test, "sara", { role });
    const question = "I was charged twice";
    const visitor = await office.addChat(question);
    await bruno.accept(question);
    const mei = await ScriptedAgent.signOn(office.cluster, agents[1]);
    await office.addChat("Hvor er fakturaen min?", { languages: ["nb"] });
    await desk.page.getByRole("row", { name: "Mei Tanaka Available 0 / 5" }).waitFor();
    await desk.page.getByRole("row", { name: "billing Open 1" }).waitFor();
    await inspect(desk.page, "supervisor-team");
    await desk.page.getByLabel("Presence").selectOption("Offline");
    await desk.page.getByRole("row", { name: "Mei Tanaka" }).waitFor({ state: "detached" });

    await desk.click("Hvor er fakturaen min?");
    await desk.waitForText("without the language");
    await inspect(desk.page, "supervisor-waiting");
    await desk.click("Leave");

    await desk.click(question);
    await desk.waitForThread([question]);
    assert.equal(await desk.field.isEditable(), false);
    await bruno.waitForText("sara");
    await desk.click("Whisper");
    await desk.say("Offer a refund");
    await bruno.waitForThread([question, "Offer a refund"]);
    await inspect(desk.page, "supervisor-whisper");
    await desk.click("Join");
    await desk.page.getByRole("textbox", { name: "Message" }).waitFor();
    await desk.say("We are sorry");
    await visitor.waitForThread([question, "We are sorry"]);
    await desk.waitForThread([question, "Offer a refund", "We are sorry"]);

    await desk.page.reload();
    await desk.click(/You: We are sorry/);
    await desk.click("Move");
    await desk.pick("Mei Tanaka");
    await desk.submit();
    assert.equal((await mei.accept()).chatId, visitor.chatId);
    await bruno.waitForText("This chat has closed or moved on");
  });

  it("answers, assigns and closes what waits", async (test) => {
    const [agent] = await office.hire("weekend", ["Noor Haddad"]);
    const contactDetails = { name: "Ana Lima" };
    const [invoice, spam] = await Promise.all([
      office.addBacklogChat("Can I get an invoice?", { contactDetails }),
      office.addBacklogChat("Buy followers"),
      office.addBacklogChat("Do you ship to Peru?"),
    ]);
    await office.addChat("Anybody here?");
    const desk = await office.signIn(test, "sam", { role });
    const findList = (name) => desk.page.getByRole("region", { name });
    await desk.waitForText("Anybody here?", findList("Chats"));

    await desk.click("Buy followers", findList("Backlog"));
    await desk.click("Close chat");
    await desk.dialog.getByLabel("Reason").fill("Spam");
    await desk.submit();
    assert.equal((await spam.read()).closeReason, "CLOSE_REASON_DISMISSED");

    await desk.click("Can I get an invoice?", findList("Backlog"));
    await desk.click("Answer");
    await desk.say("Yes. For which order?");
    await invoice.waitForThread(["Can I get an invoice?", "Yes. For which order?"]);
    await desk.waitForText("Waiting for the customer");
    await inspect(desk.page, "supervisor-answer");
    await desk.click("Leave");
    await desk.waitForText("Ana Lima", findList("Pending"));
    await inspect(desk.page, "supervisor-backlog");

    const noor = await ScriptedAgent.signOn(office.cluster, agent);
    await desk.click("Can I get an invoice?", findList("Pending"));
    await desk.click("Assign");
    await desk.pick("Noor Haddad");
    await desk.submit();
    await eventually(async () => assert.equal((await noor.accept()).chatId, invoice.chatId));
  });

  it("closes and reopens a queue, and marks stale figures", async (test) => {
    await office.hire("legal", ["Lars"], { queue: { name: "Legal", supervisors: ["judge"] } });
    await office.addChat("My contract");
    await office.hire("sales", ["Otto"], { queue: { name: "New customers" } });
    const desk = await office.signIn(test, "sven", { role, expectedErrors: NETWORK_ERRORS });
    const row = desk.page.getByRole("row", { name: /^New customers/ });
    const listCloses = () => office.cluster.call("AdminService/ListEmergencyCloses");

    // Neither the queue of another supervisor nor its chat has a button.
    const foreign = desk.page.getByRole("row", { name: /Legal/ });
    await foreign.nth(1).waitFor();
    assert.equal(await foreign.getByRole("button").count(), 0);

    await desk.click("Close queue", row);
    await desk.dialog.getByLabel("Reason").fill("Fire drill");
    await inspect(desk.page, "supervisor-close-queue");
    await desk.submit();
    await desk.waitForText("Closed · Fire drill", row);
    const [{ queueId, endsAt }] = (await listCloses()).emergencyCloses;
    assert.deepEqual(
      [queueId, Math.round((Date.parse(endsAt) - Date.now()) / 900_000)],
      ["sales", 1],
    );
    await desk.click("Reopen", row);
    await desk.waitForText(/^Open$/, row);
    assert.equal((await listCloses()).emergencyCloses, undefined);

    office.cluster.network.refuse();
    await desk.waitForText("may be out of date");
    office.cluster.network.restore();
    await desk.page.getByText("may be out of date").waitFor({ state: "detached" });
  });
});
