import assert from "node:assert/strict";
import { ScriptedAgent } from "./harness/agent.js";
import { inspect, savePictures } from "./harness/browser.js";
import { Office } from "./harness/office.js";
import { GATE, expect, test } from "./harness/test.js";
import { eventually } from "./harness/wait.js";

const REPLIES = [
  {
    id: "delivery",
    public: true,
    title: "Delivery times",
    text: "{{workspace_name}} delivers in three days.",
    phrasings: ["Where is my order?"],
  },
  {
    id: "voucher",
    title: "Voucher",
    text: "Sorry {{visitor_name|about that}}! {{agent_name}} sends you a voucher.",
    phrasings: ["My order is late"],
  },
  { id: "elsewhere", public: true, title: "My order", text: "No.", queues: ["sales"] },
];

test.describe("the answer bot", () => {
  const office = new Office();
  test.beforeAll(() => office.cluster.apply({ queues: [{ id: "sales" }], saved_replies: REPLIES }));

  /** Hires a person and a bot, and returns the person's id. */
  async function hireWithBot(queueId, responder) {
    const [person] = await office.hire(queueId, ["Bruno Costa", "Robin"], {
      each: [{}, { bot: true }],
      workspace: { bots: [{ agent: `${queueId}-1`, ...responder }] },
    });
    return person;
  }

  const waitForChoices = (visitor, texts) =>
    eventually(async () => {
      const buttons = visitor.frame.locator(".choices").getByRole("button");
      assert.deepEqual(await buttons.allTextContents(), texts);
    });

  test("offers public replies, and hands over to a desk that suggests all", async () => {
    const person = await hireWithBot("help", { kind: "answers" });
    const desk = await office.startWork(person);
    const { queues } = await office.cluster.call("SupervisorService/ListQueues");
    const { agentsReady, agentsStaffed } = queues.find(({ queueId }) => queueId === "help");
    assert.deepEqual([agentsReady, agentsStaffed], [1, 1], "the bot counts as neither");

    const visitor = await office.visit();
    await visitor.waitForText("A bot answers first");

    await visitor.say("Hello");
    await visitor.waitForText("What is your question?");
    await visitor.frame.getByRole("heading", { name: "Robin (bot)" }).waitFor();
    await visitor.frame.getByRole("button", { name: "A person, please" }).waitFor();
    await visitor.say("my order is late");
    await waitForChoices(visitor, ["Delivery times", "A person, please"]);
    await visitor.click("Delivery times");
    await visitor.waitForText("Acme Support delivers in three days.");
    await waitForChoices(visitor, ["That helped", "A person, please"]);
    await inspect(visitor.page, "answers-widget");

    await visitor.click("A person, please");
    await visitor.waitForText("The bot is passing you to a person");
    await desk.waitForText("my order is late", desk.offer);
    assert.deepEqual(await desk.offer.locator(".topic").allTextContents(), ["my order is late"]);
    await desk.accept("Hello");
    await desk.waitForText("Robin (bot)");
    await desk.waitForText("Buttons: Delivery times");
    await desk.click("Voucher", desk.page.getByRole("group", { name: "Suggested replies" }));
    const voucher = "Sorry about that! Bruno Costa sends you a voucher.";
    assert.equal(await desk.field.inputValue(), voucher);
    await inspect(desk.page, "answers-desk", "main.chat");

    await desk.field.fill("");
    await desk.field.press("/");
    await desk.pick("voucher");
    await expect(desk.field).toHaveValue(voucher);

    const stranger = await office.addChat("Do you sell hats?");
    await desk.accept("Do you sell hats?");
    await desk.waitForText("No saved reply fits");
    const foreign = { chatId: stranger.chatId, agentId: person, replyId: "elsewhere" };
    const refusal = await desk.page.evaluate(async (body) => {
      const options = { method: "POST", headers: { "content-type": "application/json" }, body };
      return (await fetch("/desk/api/livechat.v1.PageService/SuggestReplies", options)).json();
    }, JSON.stringify(foreign));
    assert.match(refusal.message, /elsewhere/);
  });

  test("uses a supervisor's translation at once, and ends a solved chat", GATE, async () => {
    await hireWithBot("german", { kind: "answers" });
    const editor = await office.signIn("lead", { role: "supervisor" });
    await editor.click("Answers");
    await editor.click("Delivery times");
    await editor.click("Add a translation");
    const fields = editor.dialog.locator(".entry");
    await fields.getByLabel("Title").fill("Lieferzeiten");
    await fields.getByLabel("Language").selectOption({ label: "German" });
    await fields.getByRole("textbox", { name: "Text" }).fill("In drei Tagen.");
    await fields.getByLabel("Questions").fill("Wo bleibt mein Paket?\n\nWann liefern Sie?\n");
    await inspect(editor.page, "answers-editor", "dialog");
    await editor.submit();

    const visitor = await office.visit({ locale: "de-AT" });
    await visitor.say("Das Paket fehlt");
    await visitor.click("Lieferzeiten");
    await visitor.waitForText("In drei Tagen.");
    await visitor.click("Das hat geholfen");
    await visitor.frame.getByPlaceholder("Noch eine Frage?").waitFor();
    await waitForChoices(visitor, []);
  });

  test("rejects a reply that visitors could not read", GATE, async () => {
    const apply = (reply) => office.cluster.apply({ saved_replies: [{ id: "bad", ...reply }] });
    await assert.rejects(apply({ text: "Hi {{name}}" }), /unknown variable 'name'/);
    await assert.rejects(apply({ text: "Hi", public: true }), /title/);
  });

  test("fetches a person on request, and tells of a bot's failure", GATE, async () => {
    await ScriptedAgent.signOn(office.cluster, await hireWithBot("asking", { kind: "answers" }));
    const asking = await office.visit();
    await asking.say("Hi");
    await asking.waitForText("What is your question?");
    await asking.click("A person, please");
    await asking.waitForText("The bot is passing you to a person");

    await hireWithBot("broken", { kind: "openai", url: "https://127.0.0.1:9/v1", model: "none" });
    const stranded = await office.visit();
    await stranded.say("Hello");
    await stranded.waitForText("The bot could not answer. A person will help you.");
    await savePictures(stranded.page, "answers-failed");
  });
});
