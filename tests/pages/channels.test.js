import assert from "node:assert/strict";
import { createHash } from "node:crypto";
import { readFileSync, readdirSync, renameSync, statSync } from "node:fs";
import { join } from "node:path";
import { ScriptedAgent } from "./harness/agent.js";
import { inspect, savePictures } from "./harness/browser.js";
import { MessengerOffice } from "./harness/messengers.js";
import { TelegramStub } from "./harness/telegram.js";
import { GATE, test } from "./harness/test.js";
import { eventually } from "./harness/wait.js";
import { WhatsAppStub } from "./harness/whatsapp.js";

/** The size of the run with a killed leader, for each messenger. */
const SENDERS = Number(process.env.CHANNEL_SENDERS ?? 5);
const MESSAGES = 6;
const COPIES = 3;
const IN_FLIGHT = 12;

const whatsapp = new WhatsAppStub();
const telegram = new TelegramStub();
const MESSENGERS = [whatsapp, telegram];

const range = (length) => Array.from({ length }, (_, index) => index);

/** Returns the items in an order that looks random, and is the same in each run. */
function shuffle(items) {
  const keyed = items.map((item, at) => [createHash("sha1").update(`${at}`).digest("hex"), item]);
  return keyed.sort(([a], [b]) => a.localeCompare(b)).map(([, item]) => item);
}

/** Runs `task` for each item, with `IN_FLIGHT` at once. */
function runAll(items, task) {
  const remaining = items.values();
  const work = async () => {
    for (const item of remaining) await task(item);
  };
  return Promise.all(range(IN_FLIGHT).map(work));
}

test.describe.serial("messengers", () => {
  const office = new MessengerOffice(MESSENGERS);
  const deliver = (webhook) => office.deliver(whatsapp, webhook);
  const waitForSent = (sender, index) =>
    eventually(() => whatsapp.listSent(sender)[index] ?? assert.fail(`no message ${index}`));
  const killed = [];
  const listOtherChats = async (id) =>
    (await office.listChats()).filter(({ chatId }) => chatId !== id);

  function connectChannel(channelId) {
    const request = { channelId, publicUrl: "https://chat.example" };
    return office.cluster.call("ChannelService/ConnectChannel", request);
  }

  function closeChat(chatId) {
    const request = { requestId: chatId, supervisorId: "lead", chatId, reason: "Test" };
    return office.cluster.call("SupervisorService/CloseChat", request);
  }

  async function listReactions(chatId) {
    const { lines } = await office.cluster.call("FileService/GetTranscript", { chatId });
    return lines.flatMap(({ entry, reaction }) => (reaction ? `${entry.text} ${reaction}` : []));
  }

  test("connects WhatsApp, and answers only its challenge", async () => {
    await office.hire("connect", []);
    const { channel } = await connectChannel("whatsapp");
    assert.equal(channel.webhookUrl, "https://chat.example/channels/whatsapp");

    const challenge = (token) => ({
      method: "GET",
      query: `?hub.mode=subscribe&hub.challenge=1158201444&hub.verify_token=${token}`,
    });
    const answer = await office.post(whatsapp, challenge(whatsapp.webhook.verify_token));
    assert.deepEqual(answer, { status: 200, body: "1158201444" });
    assert.match(`${(await office.post(whatsapp, challenge("guess"))).status}`, /^40[13]$/);
  });

  test("connects Telegram from the command line", async () => {
    const { cluster } = office;
    await assert.rejects(
      cluster.run("channels", "list"),
      /run `meridian channels connect telegram`/,
    );

    const output = await cluster.run(
      "channels",
      "connect",
      "telegram",
      "--public-url=https://chat.example",
    );
    assert.equal(output, "channel telegram is connected; write to @acme_bot");
    assert.match(await cluster.run("channels", "list"), /chat.example\/channels\/telegram/);
  });

  test("refuses forged webhooks", async () => {
    await office.hire("forgery", []);
    for (const messenger of MESSENGERS) {
      const genuine = messenger.buildWebhook({ sender: 1, id: 1, text: "Forged" });
      const unsigned = { headers: { "content-type": "application/json" }, body: genuine.body };
      for (const webhook of [messenger.forge(genuine), unsigned]) {
        assert.match(`${(await office.post(messenger, webhook)).status}`, /^40[13]$/);
      }
    }
    assert.deepEqual(await office.listChats(), []);
  });

  test("stores each kind of WhatsApp message in a batch", async () => {
    await office.hire("kinds", []);
    const voice = { ...whatsapp.addMedia("audio/ogg; codecs=opus", "OggS voice"), voice: true };
    const bill = { ...whatsapp.addMedia("application/pdf", "%PDF-bill"), filename: "bill.pdf" };
    const program = { ...whatsapp.addMedia("application/zip", "MZ"), filename: "setup.exe" };
    // This address also leads to the stub, but is not that of the API.
    const foreign = whatsapp.addMedia(
      "image/png",
      "PNG",
      whatsapp.origin.replace("127.0.0.1", "localhost"),
    );
    const location = { name: "Shop", address: "Main Street 1", latitude: 52.5, longitude: 13.4 };
    const unknown = {
      code: 131051,
      title: "Unknown",
      message: "Unknown",
      error_data: { details: "Unknown" },
    };
    const contents = [
      { type: "audio", audio: voice },
      { type: "document", document: { ...bill, caption: "Card 4111 1111 1111 1111" } },
      { type: "document", document: program },
      { type: "image", image: foreign },
      { type: "location", location },
      { type: "unsupported", errors: [unknown] },
    ];
    const messages = contents.map((content) => ({ sender: 2, ...content }));
    await deliver(
      whatsapp.buildBatch([...messages, { sender: 3, type: "text", text: { body: "Hi" } }]),
    );

    const chats = await office.listChats();
    const details = { name: "Kim 2", phone: "+4915100000002" };
    assert.equal(chats.length, 2);
    const chat = chats.find(({ contactDetails }) => contactDetails.name === details.name);
    assert.deepEqual(chat.contactDetails, details);
    const entries = await office.listVisitorMessages(chat.chatId);
    assert.deepEqual(
      entries.map(({ attachment, channelMarks }) => attachment?.name ?? channelMarks.placeholder),
      ["voice.ogg", "bill.pdf", "file", "file", "location", "unsupported"],
    );
    assert.equal(entries[0].attachment.sha256, voice.sha256);
    assert.equal(entries[1].text, "Card **** **** **** 1111");
    assert.match(entries[4].text, /Shop\nMain Street 1\n52.5, 13.4$/);
  });

  test("offers a bot's choices to a WhatsApp visitor without a phone number", async () => {
    const [agentId] = await office.hire("choices", ["Robo"], { agent: { bot: true } });
    const bot = await ScriptedAgent.signOn(office.cluster, agentId);
    const sender = "US.13491208655302741918";
    await deliver(whatsapp.buildWebhook({ sender, text: "Hello" }));
    const { chatId } = await bot.accept();

    const rounds = [
      { type: "button", labels: ["Returns", "Shipping"] },
      { type: "list", labels: ["Today", "A parcel that was sent more than a week ago"] },
    ];
    for (const [round, { type, labels }] of rounds.entries()) {
      const choices = labels.map((text, index) => ({ id: `${type}-${index}`, text }));
      const answer = { requestId: type, chatId, turn: round + 1, say: "Which?", choices };
      await office.cluster.call("BotService/AnswerTurn", { ...bot.staff, ...answer });
      const sent = await waitForSent(sender, round);
      assert.equal(sent.interactive.type, type);

      await deliver(whatsapp.buildClick(sender, sent, 1));
      const picked = (await office.listVisitorMessages(chatId)).at(-1);
      assert.deepEqual({ id: picked.choiceId, text: picked.text }, choices[1]);
    }
  });

  test("shows WhatsApp's deliveries, placeholders and templates at the desk", async () => {
    const [agent] = await office.hire("desk", ["Bruno Costa"]);
    const expectedErrors = /status of 400.*SendMessages/;
    const desk = await office.startWork(agent, { expectedErrors });
    const findMessage = (text) => desk.page.locator(".message").filter({ hasText: text });
    const sender = 4;

    // A provider retries for days, so a message can arrive with its reply window closed.
    const sentAt = Date.now() - 25 * 3_600_000;
    await deliver(whatsapp.buildWebhook({ sender, text: "Where is my parcel?", sentAt }));
    await desk.waitForText("whatsapp", desk.offer);
    await desk.accept("Where is my parcel?");
    await desk.waitForText("WhatsApp", desk.page.locator(".chat-head"));
    await desk.say("Too late");
    await desk.waitForText("Only a template can be sent now.");
    await inspect(desk.page, "desk-whatsapp-window", "main.chat");
    await desk.click("Remove", findMessage("Too late"));
    await desk.click("Send a template");
    await desk.pick("We have news");
    const template = await waitForSent(sender, 0);
    assert.equal(template.template.name, "follow_up");
    await desk.waitForText("template · sent", findMessage("We have news"));

    await deliver(whatsapp.buildStatuses(template, "read", "delivered", "sent"));
    const sticker = { ...whatsapp.addMedia("image/webp", "RIFF"), animated: false };
    await deliver(whatsapp.buildBatch([{ sender, type: "sticker", sticker }]));
    await desk.waitForText("The customer sent a sticker.", desk.page.getByRole("log"));
    await desk.waitForText("template · read", findMessage("We have news"));
    await desk.page.getByText("Send a template").waitFor({ state: "detached" });

    await desk.attach("label.txt", Buffer.from("LABEL"));
    await desk.say("Your label");
    const label = await waitForSent(sender, 1);
    const { file, fileType } = whatsapp.uploads.get(label.document.id);
    assert.deepEqual(
      [file, fileType, label.document.caption],
      ["LABEL", "text/plain", "Your label"],
    );
    await deliver(whatsapp.buildStatuses(label, "delivered"));
    await desk.waitForText("· delivered", findMessage("Your label"));

    whatsapp.failures.push([400, 131009, "Parameter value is not valid"]);
    await desk.say("Refused at once");
    await desk.waitForText(/Not delivered: .*131009/, findMessage("Refused at once"));
    await desk.say("Fails later");
    await deliver(whatsapp.buildStatuses(await waitForSent(sender, 2), "failed", "sent"));
    await desk.waitForText(/Not delivered: .*undeliverable/, findMessage("Fails later"));
    await inspect(desk.page, "desk-whatsapp");
  });

  test("follows up by template once WhatsApp's window has closed", GATE, async () => {
    await office.hire("late", ["Ines Prado"]);
    const sender = 71;
    const sentAt = Date.now() - 25 * 3_600_000;
    await deliver(whatsapp.buildWebhook({ sender, text: "Is anybody there?", sentAt }));
    const { chatId } = (await office.listChats()).find(({ queueId }) => queueId === "late");
    await closeChat(chatId);

    const sam = await office.signIn("sam", { role: "supervisor" });
    await sam.openAddress(`inbox?chat=${chatId}`);
    await sam.click("Follow up");
    await sam.waitForText("Choose a template", sam.dialog);
    await inspect(sam.page, "desk-whatsapp-follow-up", "dialog");
    await sam.submit();
    assert.equal((await waitForSent(sender, 0)).template.name, "follow_up");
  });

  test("follows the language of the text, unless the staff has set one", async () => {
    const languages = ["en", "es", "de", "pt-BR"].map((language) => ({
      language,
      level: "native",
    }));
    await office.hire("languages", ["Sol"], { agent: { languages } });
    const spanish = "Mi pedido no ha llegado todavía y quiero saber dónde está";

    async function expectLanguage(sender, text, ...expected) {
      await deliver(whatsapp.buildWebhook({ sender, text }));
      const chats = await office.listChats();
      const chat = chats.find(({ contactDetails }) => contactDetails.name === `Kim ${sender}`);
      assert.deepEqual(chat.languages, expected, text);
      return chat.chatId;
    }

    await expectLanguage(60, spanish, "es");
    await expectLanguage(60, "ok", "es");
    await expectLanguage(61, "Meine Bestellung ist noch nicht angekommen, wo ist sie?", "de");
    await expectLanguage(62, "Olá, o meu pedido ainda não chegou e quero saber onde está", "pt-BR");
    // Nobody speaks French, so the channel's language still routes this chat.
    await expectLanguage(63, "Bonjour, je n'ai toujours pas reçu ma commande de lundi", "fr", "en");
    await expectLanguage(64, "Hola", "en");
    await expectLanguage(64, spanish, "es");

    // The contact's language holds for the open chat, and for the next one.
    const chatId = await expectLanguage(65, "ORD-2026-0048151623", "en");
    const change = { requestId: "language", chatId, staff: { actor: "lead" }, language: "de" };
    await office.cluster.call("ContactService/UpdateContact", change);
    await expectLanguage(65, spanish, "de");
    await closeChat(chatId);
    await deliver(whatsapp.buildWebhook({ sender: 65, text: spanish }));
    const next = (await listOtherChats(chatId)).find((c) => c.contactDetails.name === "Kim 65");
    assert.deepEqual(next.languages, ["de"]);
  });

  const tell = (message) => office.deliver(telegram, telegram.buildWebhook(message));
  const waitForTelegram = (sender, index) =>
    eventually(() => telegram.listSent(sender)[index] ?? assert.fail(`no message ${index}`));

  test("stores each kind of Telegram message in one chat, and erases it", async () => {
    await office.hire("telegram-kinds", []);
    const sender = 2;
    await tell({ sender, text: "/start", language: "de" });
    await tell({ sender, text: "In a group", chat: { id: -1, type: "group" } });
    assert.deepEqual(telegram.listTexts(sender), ["Guten Tag! Wie können wir helfen?"]);
    assert.deepEqual(await office.listChats(), []);

    // The pictures of an album arrive at once, on different nodes.
    const album = ["one", "two", "three"].map((text) =>
      telegram.buildWebhook({
        sender,
        photo: [{ ...telegram.addFile(text), width: 9, height: 9 }],
      }),
    );
    await Promise.all([...album, ...album].map((webhook) => office.deliver(telegram, webhook)));
    const card = telegram.buildWebhook({ sender, text: "Card 4111 1111 1111 1111" });
    await Promise.all(range(3).map(() => office.deliver(telegram, card)));
    await tell({ sender, voice: { ...telegram.addFile("OggS"), duration: 1 }, caption: "Listen" });
    await tell({ sender, document: { ...telegram.addFile(), file_name: "huge.pdf" } });
    await tell({ sender, dice: { emoji: "🎲", value: 6 } });
    await tell({ sender, kind: "edited_message", text: "Corrected" });
    await tell({ sender, text: "x".repeat(20_000) });
    assert.match(telegram.listTexts(sender).at(-1), /^Your last message did not reach us/);

    const [chat, ...others] = await office.listChats();
    assert.deepEqual(others, []);
    assert.deepEqual([chat.channel, chat.contactId], ["telegram", "channel.telegram:2"]);
    const entries = await office.listVisitorMessages(chat.chatId);
    assert.deepEqual(
      entries.map(({ attachment, text }) => [attachment?.name, text].join(" ").trim()),
      [
        ...Array(3).fill("photo.jpg"),
        "Card **** **** **** 1111",
        "voice.ogg Listen",
        "[file] huge.pdf (Telegram: Bad Request: file is too big)",
        "[unsupported] 🎲",
        "Corrected",
      ],
    );
    assert.ok(entries.at(-1).channelMarks.edited);

    await office.cluster.call("PrivacyService/EraseVisitor", { visitorId: chat.contactId });
    await office.deliver(telegram, album[0]);
    assert.deepEqual(await office.listChats(), []);
  });

  test("retries a file while its store is away, and shows an overdue one as missing", async () => {
    await office.hire("store-away", []);
    await connectChannel("telegram");
    const sender = 81;
    const buildDocument = (file_name, fields) => {
      const document = { ...telegram.addFile("BILL"), file_name };
      return telegram.buildWebhook({ sender, document, ...fields });
    };
    await office.deliver(telegram, buildDocument("first.txt"));
    const recent = buildDocument("recent.txt");
    const overdue = buildDocument("overdue.txt", { date: Math.floor(Date.now() / 1000) - 3600 });

    const store = join(office.cluster.directory, "attachments");
    renameSync(store, `${store}-away`);
    assert.equal((await office.post(telegram, recent)).status, 503);
    await office.deliver(telegram, overdue);
    renameSync(`${store}-away`, store);
    await office.deliver(telegram, recent);

    const [{ chatId }] = await office.listChats();
    const entries = await office.listVisitorMessages(chatId);
    assert.deepEqual(
      entries.map(({ attachment, text }) => attachment?.name ?? text.trim()),
      ["first.txt", "[file] overdue.txt (the attachment store is unavailable)", "recent.txt"],
    );
  });

  test("marks a bot on Telegram, and lets the visitor ask for a person", GATE, async () => {
    const [agentId] = await office.hire("telegram-bot", ["Robo"], { agent: { bot: true } });
    await connectChannel("telegram");
    const bot = await ScriptedAgent.signOn(office.cluster, agentId);
    const sender = 3;
    await tell({ sender, text: "Hello" });
    const { chatId } = await bot.accept();

    const choices = [{ id: "returns", text: "Returns" }];
    const answer = { requestId: "telegram", chatId, turn: 1, say: "Which?", choices };
    await office.cluster.call("BotService/AnswerTurn", { ...bot.staff, ...answer });
    const sent = await waitForTelegram(sender, 0);
    assert.equal(sent.text, "🤖 Robo (bot)\nWhich?");
    assert.deepEqual(
      sent.buttons.map(({ text }) => text),
      ["Returns", "Talk to a person"],
    );

    await office.deliver(telegram, telegram.buildClick(sender, sent, 0));
    await office.deliver(telegram, telegram.buildClick(sender, sent, 1));
    assert.match((await waitForTelegram(sender, 1)).text, /^A person will help you/);
    const picked = (await office.listVisitorMessages(chatId)).slice(1);
    assert.deepEqual(
      picked.map(({ choiceId }) => choiceId),
      ["returns", "person"],
    );
    assert.equal(telegram.clicks.length, 2);

    await office.cluster.call("ContactService/BlockVisitor", {
      requestId: "block",
      chatId,
      staff: { actor: "sue" },
    });
    await tell({ sender, text: "Blocked" });
    const open = (await office.listChats()).filter(({ phase }) => phase !== "CHAT_PHASE_CLOSED");
    assert.deepEqual(open, []);
  });

  test("sends the desk's answers to Telegram in order, and shows a failure", async () => {
    const [agent] = await office.hire("telegram-desk", ["Ana Lima"]);
    const desk = await office.startWork(agent);
    const sender = 4;
    await tell({ sender, text: "Where is my order?" });
    await desk.accept("Where is my order?");

    const long = "word ".repeat(1000).trim();
    telegram.failures.push([429, "Too Many Requests: retry after 2", { retry_after: 2 }]);
    await desk.say(long);
    await desk.attach("label.txt", Buffer.from("LABEL"));
    await desk.say("Your label");
    const label = await waitForTelegram(sender, 2);
    assert.equal(telegram.listTexts(sender).join(""), long);
    assert.deepEqual(
      [label.document.upload, label.content, label.caption],
      ["label.txt", "LABEL", "Your label"],
    );
    assert.ok(telegram.listSent(sender)[0].at >= telegram.failedAt + 1900);

    telegram.failures.push([403, "Forbidden: bot was blocked by the user"]);
    await desk.say("Anything else?");
    await desk.waitForText(/Not delivered: .*blocked by the user/);
    await savePictures(desk.page, "desk-telegram");
  });

  test("shows edits, quotes and reactions at their messages", GATE, async () => {
    const [agent] = await office.hire("replies", ["Eva Lund"]);
    const desk = await office.startWork(agent);
    const findMessage = (text) => desk.page.locator(".message").filter({ hasText: text });
    const sender = "DE.5";
    const send = (type, body, rest) =>
      deliver(whatsapp.buildBatch([{ sender, type, [type]: body, ...rest }]));

    // Only the first message has the number.
    await send("text", { body: "12 Oak Street" }, { id: "street", from: "4915100000005" });
    await desk.accept("12 Oak Street");
    await desk.say("Red");
    await desk.say("Blue");
    // The second answer leaves after the id of the first is recorded.
    await waitForSent(sender, 1);
    const [red] = whatsapp.listSent(sender);

    await send("text", { body: "This one" }, { context: { from: "15550783881", id: red.id } });
    await desk.waitForText("Red", findMessage("This one"));
    const original_message_id = `wamid.${sender}-street`;
    const message = { type: "text", text: { body: "21 Oak Street" } };
    await send("edit", { original_message_id, message });
    await desk.waitForText("edited", findMessage("21 Oak Street"));
    await send("text", { body: "And that" }, { context: { from: "15550783881", id: "unknown" } });
    await send("reaction", { message_id: red.id, emoji: "🤔" });
    await desk.waitForText("🤔", desk.page.getByRole("log"));
    await inspect(desk.page, "desk-whatsapp-replies", "#thread");

    const [{ chatId }] = await office.listChats();
    const quotes = (await office.listVisitorMessages(chatId)).map((entry) => entry.quotedText);
    assert.deepEqual(quotes, [undefined, "Red", "12 Oak Street", "…"]);

    await closeChat(chatId);
    await send("reaction", { message_id: red.id, emoji: "👍" });
    await send("reaction", { message_id: "unknown", emoji: "👍" });
    await send("reaction", { message_id: original_message_id, emoji: "🙏" });
    await send("reaction", { message_id: original_message_id, emoji: "" });
    assert.deepEqual(await listReactions(chatId), ["Red 👍"]);
    await send("revoke", { original_message_id });
    assert.deepEqual(await listReactions(chatId), ["12 Oak Street deleted", "Red 👍"]);
    assert.deepEqual(await listOtherChats(chatId), []);
  });

  test("marks a Telegram message with a reaction after the close", GATE, async () => {
    const [agentId] = await office.hire("telegram-replies", ["Ola Dahl"]);
    await connectChannel("telegram");
    const agent = await ScriptedAgent.signOn(office.cluster, agentId);
    const sender = 5;
    await tell({ sender, text: "Which colours?" });
    const { chatId } = await agent.accept();
    await agent.say("Red");
    await agent.say("Blue");
    await waitForTelegram(sender, 1);
    const [{ message: red }] = telegram.listSent(sender);

    await tell({ sender, text: "This one", reply_to_message: red });
    assert.equal((await office.listVisitorMessages(chatId)).at(-1).quotedText, "Red");

    await closeChat(chatId);
    await office.deliver(telegram, telegram.buildReaction(sender, red, "👍"));
    assert.deepEqual(await listReactions(chatId), ["Red 👍"]);
    assert.deepEqual(await listOtherChats(chatId), []);
  });

  test("stores each message once despite copies, disorder and a killed leader", GATE, async () => {
    const { cluster } = office;
    const [agentId] = await office.hire("faults", ["Ida Berg"]);
    await connectChannel("telegram");
    const conversations = MESSENGERS.flatMap((messenger) =>
      range(SENDERS).map((index) => {
        const sender = 1000 + index;
        const texts = range(MESSAGES).map((at) => `${messenger.channel.id} ${sender} ${at}`);
        return { messenger, sender, texts };
      }),
    );
    const originals = conversations.flatMap(({ messenger, sender, texts }) =>
      texts.map((text, at) => [
        messenger,
        messenger.buildWebhook({ sender, id: sender * 100 + at, text }),
      ]),
    );
    const posts = shuffle(range(COPIES).flatMap(() => originals));

    const leader = await cluster.findLeader();
    let finished = 0;
    let retries = 0;
    await runAll(posts, async (post) => {
      const attempts = await office.deliver(...post);
      retries += attempts - 1;
      if (++finished === Math.floor(posts.length / 4)) await cluster.kill(leader);
    });
    killed.push(leader);

    const agent = await ScriptedAgent.signOn(cluster, agentId);
    const { chatId, topic } = await agent.accept();
    const answered = conversations.find(({ texts }) => texts.includes(topic));
    await agent.say("From the new leader");
    await eventually(() => {
      assert.deepEqual(answered.messenger.listTexts(answered.sender).at(-1), "From the new leader");
    });

    // A late retry must not start another chat.
    await cluster.call("VisitorService/LeaveChat", { requestId: "leave", chatId });
    await runAll(originals, (post) => office.deliver(...post));

    const stored = [];
    for (const chat of await office.listChats()) {
      const entries = await office.listVisitorMessages(chat.chatId);
      stored.push(entries.map(({ text }) => text).sort());
    }
    assert.deepEqual(stored.sort(), conversations.map(({ texts }) => texts).sort());
    await eventually(async () => {
      const query = { filter: { queueId: "faults" }, groupBy: ["REPORT_DIMENSION_CHANNEL"] };
      const { rows } = await cluster.call("ReportService/GetReport", query);
      const counts = rows.map(({ key, metrics }) => [key.channel, metrics.chats, metrics.received]);
      assert.deepEqual(
        counts,
        ["telegram", "whatsapp"].map((id) => [id, SENDERS, SENDERS]),
      );
    });
    console.log(
      `${posts.length + originals.length} webhooks and ${retries} retries: ` +
        `${stored.flat().length} of ${originals.length} messages in ${stored.length} chats`,
    );
  });

  test("keeps secrets out of errors, logs and the nodes' data", async () => {
    const { cluster } = office;
    const wrongToken = "EAAwrongButStillSecret";
    office.writeSecrets({ "whatsapp-token": wrongToken });
    const { channels } = await cluster.call("ChannelService/ListChannels");
    assert.match(channels.find(({ id }) => id === "whatsapp").problem, /Malformed access token …/);

    // The failed download is logged, and the provider is asked to retry.
    const image = whatsapp.addMedia("image/png", "PNG");
    const webhook = whatsapp.buildBatch([{ sender: 5, type: "image", image }]);
    await office.post(whatsapp, webhook);

    const wrongBotToken = "7:AAwrongButStillSecret";
    office.writeSecrets({ "telegram-token": wrongBotToken });
    await cluster
      .call("ChannelService/ConnectChannel", {
        channelId: "telegram",
        publicUrl: "https://a.example",
      })
      .then(
        () => assert.fail("the wrong token was accepted"),
        ({ message }) => assert.match(message, /No route to \/bot7:…\/setWebhook/),
      );
    await cluster.run("backup", "create", "backups");

    const nodes = [...cluster.nodes, ...killed];
    const contents = new Map(nodes.map(({ id, log }) => [`log ${id}`, log]));
    for (const node of cluster.nodes) await cluster.kill(node);
    for (const name of readdirSync(cluster.directory, { recursive: true })) {
      const path = join(cluster.directory, name);
      if (statSync(path).isFile()) contents.set(name, readFileSync(path));
    }
    const find = (text) =>
      [...contents].filter(([, all]) => all.includes(text)).map(([name]) => name);
    assert.ok(find("whatsapp-token").some((name) => name.startsWith("data-")));
    assert.ok(find("telegram-token").some((name) => name.startsWith("backups")));
    for (const secret of [
      wrongToken,
      wrongBotToken,
      telegram.webhook.secret_token,
      ...MESSENGERS.flatMap((m) => Object.values(m.secrets)),
    ]) {
      assert.deepEqual(find(secret), [], secret);
    }
  });
});
