import assert from "node:assert/strict";
import { once } from "node:events";
import { writeFileSync } from "node:fs";
import { createServer } from "node:http";
import { join } from "node:path";
import { json } from "node:stream/consumers";
import { ScriptedAgent } from "./harness/agent.js";
import { inspect } from "./harness/browser.js";
import { MailServer } from "./harness/mail.js";
import { Office } from "./harness/office.js";
import { GATE, test, useDirectory } from "./harness/test.js";
import { eventually } from "./harness/wait.js";

const KEY = "key-of-the-translator";
const ENGLISH = { languages: [{ language: "en", level: "native" }] };

/** A LibreTranslate that writes in capitals. It fails at "broken", and never answers at "slow". */
class StubTranslator {
  /** The texts that it was sent. */
  texts = [];

  constructor(secrets) {
    const server = createServer(async (request, response) => {
      const { q, source, target, api_key } = await json(request);
      this.texts.push(q);
      if (q.includes("slow")) return;

      response.statusCode = api_key !== KEY ? 403 : q.includes("broken") ? 500 : 200;
      response.end(JSON.stringify({ translatedText: `${source}>${target} ${q.toUpperCase()}` }));
    });
    test.beforeAll(async () => {
      await once(server.listen(0, "127.0.0.1"), "listening");
      this.url = `http://127.0.0.1:${server.address().port}`;
      writeFileSync(join(secrets, "key.urls"), this.url);
    });
    test.afterAll(() => server.close().closeAllConnections());
  }

  /** Returns the settings of `Office.hire` for English agents with this translator. */
  configure(timeout) {
    const languages = { visitor_languages: ["es"], agent_languages: ["en"] };
    const service = { provider: "libretranslate", url: this.url, api_key_secret: "key", timeout };
    const translators = [{ id: "stub", ...service, ...languages }];
    return { agent: ENGLISH, workspace: { translators, email_unread_after: "1s" } };
  }
}

test.describe("machine translation", () => {
  const secrets = useDirectory();
  test.beforeAll(() => writeFileSync(join(secrets, "key"), KEY));
  const translator = new StubTranslator(secrets);
  const mail = new MailServer();
  const office = new Office({
    size: 3,
    flags: (origin) => [
      ...mail.listFlags(origin),
      `--secrets=${secrets}`,
      "--allow-private-destinations=127.0.0.1",
    ],
  });

  test("shows both texts on both sides, and sends no note to the translator", async () => {
    const [agent] = await office.hire("talk", ["Bruno Costa"], translator.configure("8s"));
    const desk = await office.startWork(agent);
    const visitor = await office.visit({ locale: "es-MX" });
    await visitor.waitForText("Los mensajes se traducen automáticamente.");
    await visitor.say("Falta el pedido a-1042");
    await desk.waitForText("machine translation: Spanish", desk.offer);
    await desk.accept("Falta el pedido a-1042");
    await desk.waitForText("es>en FALTA EL PEDIDO a-1042");

    await desk.say("Is it card 4111 1111 1111 1111? See https://shop.example/help");
    await visitor.waitForText("en>es IS IT CARD");
    await desk.say("It is broken");
    await desk.waitForText("Not translated");
    await desk.chooseMode("Note");
    await desk.say("A private remark");
    const card = "**** **** **** 1111";
    const reply = `Is it card ${card}? See https://shop.example/help`;
    const translated = `en>es IS IT CARD ${card}? SEE https://shop.example/help`;
    await desk.waitForThread([
      "es>en FALTA EL PEDIDO a-1042Machine translation. OriginalFalta el pedido a-1042",
      `${reply}Translated for the customer${translated}`,
      "It is brokenNot translated",
      "A private remark",
    ]);
    await visitor.waitForThread([
      "Falta el pedido a-1042",
      `${translated}Traducción automática. Original${reply}`,
      "It is brokenSin traducir",
    ]);
    await inspect(desk.page, "desk-translation", "main.chat");
    await inspect(visitor.frame, "widget-translation");
    assert.deepEqual(translator.texts, [
      "Falta el pedido ZQ0Q",
      "Is it card **** **** **** ZQ0Q? See ZQ1Q",
      "It is broken",
    ]);

    await visitor.frame.locator(".mine .remove").dispatchEvent("click");
    await desk.page.getByText("FALTA EL PEDIDO").first().waitFor({ state: "detached" });
    const [{ chatId }] = await office.listChats();
    const stored = await office.cluster.call("ConversationService/ListMessages", { chatId });
    assert.doesNotMatch(JSON.stringify(stored), /falta/i);
  });

  test("marks slow translations across a leader change, and keeps both texts", GATE, async () => {
    const { cluster } = office;
    const [agentId] = await office.hire("records", ["Ida Berg"], translator.configure("2s"));
    const leader = await cluster.findLeader();
    cluster.prefer(cluster.nodes.find((node) => node !== leader));
    const agent = await ScriptedAgent.signOn(cluster, agentId);
    const contactDetails = { email: "ana@example.com" };
    const chat = await office.addChat("paraguas", { languages: ["es"], contactDetails });
    const waitForTranslations = (expected) =>
      eventually(async () => {
        const { entries } = await chat.call("ConversationService/ListMessages");
        const messages = entries.filter((entry) => entry.text);
        const results = messages.map(({ translation }) => translation.failed ?? translation.text);
        assert.deepEqual(results, expected);
      });

    await agent.accept();
    await agent.say("umbrella");
    await waitForTranslations(["es>en PARAGUAS", "en>es UMBRELLA"]);
    const both = /en>es UMBRELLA\s+Traducción automática. Original:\s+umbrella/;
    await mail.waitForEmail("ana@example.com", both);

    await chat.say("slow question");
    await chat.waitForThread(["paraguas", "umbrella", "slow question"]);
    await eventually(() => assert.ok(translator.texts.includes("slow question")));
    await cluster.kill(leader);
    await agent.say("slow answer");
    await waitForTranslations(["es>en PARAGUAS", "en>es UMBRELLA", true, true]);

    await agent.act({ endChat: { chatId: chat.chatId } });
    const { text } = await chat.call("FileService/GetTranscript");
    assert.match(text, /paraguas\n +\[machine translation, en\] es>en PARAGUAS\n/);
    assert.match(text, /slow answer\n +\[not translated\]\n/);
    const search = () => cluster.call("HistoryService/SearchChats", { query: '"es en paraguas"' });
    await eventually(async () => assert.match(JSON.stringify(await search()), /records/));
    await chat.call("PrivacyService/EraseVisitor");
    await eventually(async () => assert.doesNotMatch(JSON.stringify(await search()), /records/));

    writeFileSync(join(secrets, "key"), "an outdated key");
    const report = await cluster.run("doctor").catch((error) => error.stdout);
    assert.match(report, /translator 'stub':[^]+status 403/);
    const logs = [leader, ...cluster.nodes].map((node) => node.log).join();
    assert.match(logs, /a message goes without its translation/);
    assert.doesNotMatch(logs, new RegExp(`${KEY}|slow question|slow answer`));
  });
});
