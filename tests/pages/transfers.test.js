// Tests that a chat which is passed on ends with the right person.
import assert from "node:assert/strict";
import { ScriptedAgent } from "./harness/agent.js";
import { inspect, savePictures } from "./harness/browser.js";
import { Office, planShift } from "./harness/office.js";
import { GATE, expect, test } from "./harness/test.js";
import { eventually } from "./harness/wait.js";

test.describe("the second hop", () => {
  const office = new Office();

  /** Hires Ben of billing, who knows refunds, and Ana of support, where the next chats begin. */
  async function hireTeams(name) {
    const agent = { skills: [{ skill: `${name}-refunds`, level: 3 }] };
    const [ben] = await office.hire(`${name}-billing`, ["Ben"], { agent });
    const [ana] = await office.hire(`${name}-support`, ["Ana"]);
    return [await office.startWork(ana), await office.startWork(ben)];
  }

  test("lists a skill under its team, and passes the chat to its holder", async () => {
    await office.hire("night", ["Nora"], planShift("night", 9, 17));
    await office.cluster.apply({ queues: [{ id: "empty" }] });
    const [ana, ben] = await hireTeams("skill");
    const chat = await office.addChat("I was charged twice");
    await ana.accept("charged twice");

    await ana.click("Transfer");
    const options = ana.dialog.getByRole("option");
    await expect(options.filter({ hasText: "night" })).toContainText("Nobody at work until");
    await expect(options.filter({ hasText: "empty" })).toHaveCount(0);
    await savePictures(ana.page, "transfer-targets");
    await ana.pick("skill-refunds · skill-billing");
    await expect(ana.dialog.getByLabel("I stay until a colleague accepts")).toBeChecked();
    await ana.submit();

    await ben.accept("charged twice");
    await eventually(async () => assert.equal((await chat.read()).queueId, "skill-billing"));
  });

  test("warns that nobody is there, and tells the visitor when they are", GATE, async () => {
    await office.hire("morning", ["Mona"], planShift("morning", 9, 17));
    const [agent] = await office.hire("evening", ["Eve"]);
    const eve = await office.startWork(agent);
    const visitor = await office.visit();
    await visitor.say("Where is my refund?");
    await eve.accept("my refund");

    await eve.click("Transfer");
    await eve.pick("morning Queue");
    await expect(eve.dialog).toContainText("Nobody there is at work now");
    await expect(eve.dialog.getByLabel("I leave now")).toBeChecked();
    await inspect(eve.page, "transfer-deserted");
    await eve.submit();

    await expect(visitor.frame.getByText(/We are back/)).toBeVisible();
  });

  test("lists no colleague who stays signed on after their shift", async () => {
    const [late] = await office.hire("late", ["Lena"], planShift("late", -9, -1));
    await ScriptedAgent.signOn(office.cluster, late, { overtime: false });
    const [ana] = await hireTeams("shift");
    await office.addChat("Is anybody there?");
    await ana.accept("anybody there");

    await ana.click("Transfer");
    const options = ana.dialog.getByRole("option");
    await expect(options.filter({ hasText: "Ben" }).first()).toBeVisible();
    await expect(options.filter({ hasText: "Lena" })).toHaveCount(0);

    await ana.press("Escape");
    await ana.goTo("Team");
    const colleagues = ana.page.getByRole("region", { name: "At work" });
    await expect(colleagues).toContainText("Ben");
    await expect(colleagues).not.toContainText("Lena");
  });

  test("names a bot as such, and passes a chat to it at once", async () => {
    const [robin] = await office.hire("robots", ["Robin"], { agent: { bot: true } });
    await ScriptedAgent.signOn(office.cluster, robin);
    const [ana] = await hireTeams("bot");
    const chat = await office.addChat("When do you open?");
    await ana.accept("do you open");

    await ana.click("Transfer");
    await ana.pick("Robin (bot)");
    await ana.submit();

    await eventually(async () => assert.equal((await chat.read()).agentId, robin));
  });

  test("brings the answer to Ben's question back to Ben", GATE, async () => {
    const [ana, ben] = await hireTeams("question");
    const mail = await office.addBacklogChat("Please refund my order");
    await ana.takeMail("refund my order");
    await ana.click("Transfer");
    await ana.pick("Ben");
    await ana.submit();

    await ben.openChat("refund my order", "mine");
    await ben.field.fill("Which card?");
    await ben.field.press("Control+Shift+Enter");
    await eventually(async () => assert.equal((await mail.read()).phase, "CHAT_PHASE_PENDING"));
    await mail.say("The Visa card");

    await ben.accept("refund my order");
    await ben.waitForText("The Visa card", ben.page.getByRole("log"));
    assert.equal((await mail.read()).queueId, "question-billing");
  });

  test("gives a promise that was handed over before older mail", GATE, async () => {
    const [yuiId, inesId] = await office.hire("promise", ["Yui", "Ines"]);
    const yui = await ScriptedAgent.signOn(office.cluster, yuiId, { pullsMail: true });
    const topics = ["Any news of my lamp?", "Older one", "Older two"];
    const [promised] = await Promise.all(topics.map((topic) => office.addBacklogChat(topic)));
    const { chatId } = promised;

    await yui.act({ takeChat: { chatId } });
    await yui.say("I will have news in a moment", { chatId });
    const snoozeUntil = new Date(Date.now() + 5_000).toISOString();
    await yui.act({ setPending: { chatId, snoozeUntil } });
    const summary = "Tell her about the lamp";
    await yui.act({
      decideHandover: { senderId: "sheet", chatId, choice: "HANDOVER_CHOICE_HAND_OVER", summary },
    });
    await yui.signOff();
    await eventually(async () => assert.equal((await promised.read()).phase, "CHAT_PHASE_WAITING"));

    const ines = await office.startWork(inesId);
    await ines.click("Next email");
    await expect(ines.page.getByRole("log")).toContainText(/my lamp.*Tell her about the lamp/);
  });
});
