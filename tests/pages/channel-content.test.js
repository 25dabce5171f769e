import assert from "node:assert/strict";
import { ScriptedAgent } from "./harness/agent.js";
import { inspect } from "./harness/browser.js";
import { EXAMPLES, HOSTILE } from "./harness/corpus.js";
import { MessengerOffice } from "./harness/messengers.js";
import { TelegramStub } from "./harness/telegram.js";
import { GATE, test } from "./harness/test.js";
import { eventually } from "./harness/wait.js";
import { WhatsAppStub } from "./harness/whatsapp.js";

const MARKDOWN = "TEXT_FORMAT_MARKDOWN";

/** The checks in tests/release/by-hand send all texts of the collections, and CI a sample. */
const STRIDE = process.env.PAGES_WHOLE_CORPUS ? 1 : 40;
const CORPUS = [...EXAMPLES, ...HOSTILE].filter((_, index) => index % STRIDE === 0);
const BATCH_SIZE = 20;
/** The number of batches in one chat. */
const CHAT_BATCHES = 8;

const whatsapp = new WhatsAppStub();
const telegram = new TelegramStub();

const listWords = (text) => text.match(/[\p{L}\p{N}]+/gu) ?? [];

/** Returns all that the visitor can read in a sent message. */
function readSent({ text, entities = [] }) {
  return [text.body ?? text, ...entities.map(({ url }) => url)].join(" ");
}

test.describe("the content of messengers' chats", GATE, () => {
  const flags = ["--messages-per-second=1000"];
  const office = new MessengerOffice([whatsapp, telegram], { size: 1, flags });
  let senders = 0;

  /** Makes a new queue with one agent, and returns the agent's id. */
  async function hire(queue) {
    const [agentId] = await office.hire(queue, ["Bruno"], { agent: { capacity: 20 } });
    const request = { channelId: "telegram", publicUrl: "https://chat.example" };
    await office.cluster.call("ChannelService/ConnectChannel", request);
    return agentId;
  }

  /** Starts a chat that the agent accepts. Returns a function that waits for a sent message. */
  async function startChat(messenger, agent) {
    const sender = ++senders;
    await office.deliver(messenger, messenger.buildWebhook({ sender, text: "Hello" }));
    await agent.accept();
    return (index) =>
      eventually(() => messenger.listSent(sender)[index] ?? assert.fail(`no message ${index}`));
  }

  function sayFormatted(agent, ...texts) {
    return agent.say("", { messages: texts.map((text) => ({ text, format: MARKDOWN })) });
  }

  test("shows orders, forwards and long file names at the desk and in the transcript", async () => {
    const desk = await office.startWork(await hire("orders"));
    const log = desk.page.getByRole("log");
    const sender = ++senders;
    await office.deliver(whatsapp, whatsapp.buildWebhook({ sender, text: "Hello" }));
    await desk.accept("Hello");

    const item = { product_retailer_id: "mug-7", quantity: 2, item_price: 12.5, currency: "EUR" };
    const order = { catalog_id: "1", text: "By Friday", product_items: [item] };
    const referred_product = { catalog_id: "1", product_retailer_id: "tea-3" };
    const filename = `${"Счёт ".repeat(50)}2.pdf`;
    const contents = [
      { type: "order", order },
      { type: "text", text: { body: "Cancel it all" }, context: { forwarded: true } },
      {
        type: "text",
        text: { body: "In green?" },
        context: { from: "1", id: "a", referred_product },
      },
      {
        type: "document",
        document: { ...whatsapp.addMedia("application/pdf", "%PDF-"), filename },
      },
    ];
    for (const content of contents) {
      await office.deliver(whatsapp, whatsapp.buildBatch([{ sender, ...content }]));
    }

    await desk.waitForText("The customer sent an order from your catalogue.", log);
    await desk.waitForText("2 × mug-7 (12.50 EUR)", log);
    await desk.waitForText("Forwarded by the customer", log);
    await desk.waitForText("Asks about a product: tea-3", log);
    await log.getByRole("link", { name: /^Счёт .*….* 2\.pdf$/ }).waitFor();
    assert.doesNotMatch(await log.textContent(), /\[(order|forwarded|product)/);
    await inspect(desk.page, "desk-whatsapp-order", "#thread");

    const [{ chatId }] = await office.listChats();
    const { text } = await office.cluster.call("FileService/GetTranscript", { chatId });
    assert.match(text, /\[order\] 2 × mug-7 \(12.50 EUR\)\s+= 25 EUR\s+By Friday/);
    assert.match(text, /\[forwarded\]\s+Cancel it all/);
  });

  test("names the author of a Telegram forward, and ignores its language", async () => {
    await hire("forwards");
    const sender = ++senders;
    const text = "Meine Bestellung ist noch nicht angekommen, wo ist sie?";
    const forward_origin = { type: "hidden_user", date: 1, sender_user_name: "Ana\nLima" };
    await office.deliver(telegram, telegram.buildWebhook({ sender, text, forward_origin }));
    await office.deliver(telegram, telegram.buildWebhook({ sender, text: "ok" }));

    const [{ chatId, languages }] = await office.listChats();
    const [entry] = await office.listVisitorMessages(chatId);
    assert.equal(entry.text, `[forwarded: Ana Lima]\n${text}`);
    assert.equal(entry.channelMarks.origin, "forwarded");
    assert.deepEqual(languages, ["en"]);
  });

  test("gives each messenger its own form of a formatted answer", async () => {
    const agent = await ScriptedAgent.signOn(office.cluster, await hire("forms"));
    const answer = "😀 **Paid**, see [the bill](https://shop.example/b)\n- `RF-1`";

    const waitForWhatsApp = await startChat(whatsapp, agent);
    await sayFormatted(agent, answer);
    const { body } = (await waitForWhatsApp(0)).text;
    assert.match(body, /^😀 \*Paid\*, see the bill \(https:\/\/shop.example\/b\)\n+- `RF-1`$/);

    const waitForTelegram = await startChat(telegram, agent);
    await sayFormatted(agent, answer);
    const { text, entities } = await waitForTelegram(0);
    assert.match(text, /^😀 Paid, see the bill\n+• RF-1$/);
    assert.deepEqual(
      entities.map(({ type, offset, length }) => `${type} ${text.slice(offset, offset + length)}`),
      ["bold Paid", "text_link the bill", "code RF-1"],
    );

    telegram.failures.push([400, "Bad Request: ENTITIES_TOO_LONG"]);
    await sayFormatted(agent, answer);
    const plain = await waitForTelegram(1);
    assert.match(plain.text, /the bill \(https:\/\/shop.example\/b\)/);
    assert.equal(plain.entities, undefined);
  });

  test("formats a caption", async () => {
    const desk = await office.startWork(await hire("captions"));
    const sender = ++senders;
    await office.deliver(telegram, telegram.buildWebhook({ sender, text: "Hello" }));
    await desk.accept("Hello");
    await desk.attach("label.txt");
    await desk.sayFormatted("Your **label**");

    const sent = await eventually(() => telegram.listSent(sender)[0] ?? assert.fail("not sent"));
    assert.equal(sent.caption, "Your label");
    assert.deepEqual(sent.caption_entities, [{ type: "bold", offset: 5, length: 5 }]);
  });

  for (const [id, messenger] of Object.entries({ whatsapp, telegram })) {
    test(`loses no word of the CommonMark examples and hostile strings on ${id}`, async () => {
      const agent = await ScriptedAgent.signOn(office.cluster, await hire(`corpus-${id}`));
      const remaining = [...CORPUS];
      const faults = [];

      while (remaining.length) {
        const waitForSent = await startChat(messenger, agent);
        const typed = remaining.splice(0, BATCH_SIZE * CHAT_BATCHES);
        for (let at = 0; at < typed.length; at += BATCH_SIZE) {
          const batch = typed.slice(at, at + BATCH_SIZE);
          await sayFormatted(agent, ...batch);
          await waitForSent(at + batch.length - 1);
        }

        const stored = (await agent.listTexts()).slice(1);
        assert.equal(stored.length, typed.length);
        for (const [index, text] of stored.entries()) {
          const sent = readSent(await waitForSent(index));
          const lost = listWords(text).filter((word) => !sent.includes(word));
          if (lost.length) faults.push({ typed: typed[index], sent, lost });
        }
      }

      assert.deepEqual(faults, []);
      // The node would hide such a rejection by sending plain text.
      assert.deepEqual(telegram.entityProblems, []);
      console.log(`${CORPUS.length} texts`);
    });
  }
});
