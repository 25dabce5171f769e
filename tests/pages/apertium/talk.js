// A Spanish visitor and an English agent talk through a real Apertium server.
import assert from "node:assert/strict";
import { spawn } from "node:child_process";
import { once } from "node:events";
import { createServer } from "node:net";
import { inspect } from "../harness/browser.js";
import { Office } from "../harness/office.js";
import { onTestEnd, test } from "../harness/test.js";
import { eventually } from "../harness/wait.js";

async function findFreePort() {
  const server = createServer();
  await once(server.listen(0, "127.0.0.1"), "listening");
  const { port } = server.address();
  await once(server.close(), "close");
  return port;
}

/** Starts APy, and waits until it has loaded both directions. Returns its URL. */
async function startApertium() {
  const port = await findFreePort();
  const flags = [`--port=${port}`, "/usr/share/apertium/modes"];
  const server = spawn("apertium-apy", flags, { stdio: "ignore", detached: true });
  await once(server, "spawn");
  onTestEnd(() => process.kill(-server.pid, "SIGKILL"));

  const url = `http://127.0.0.1:${port}`;
  for (const pair of ["es|en", "en|es"]) {
    await eventually(async () =>
      assert.ok((await fetch(`${url}/translate?langpair=${pair}&q=no`)).ok),
    );
  }
  return url;
}

test.describe("Apertium", () => {
  const office = new Office({ flags: () => ["--allow-private-destinations=127.0.0.1"] });

  test("translates between a Spanish visitor and an English agent", async () => {
    const url = await startApertium();
    const languages = { visitor_languages: ["es"], agent_languages: ["en"] };
    const [agent] = await office.hire("support", ["Emma Clarke"], {
      agent: { languages: [{ language: "en", level: "native" }] },
      workspace: { translators: [{ id: "apertium", provider: "apertium", url, ...languages }] },
    });
    const desk = await office.startWork(agent);
    const visitor = await office.visit({ locale: "es-ES" });
    const log = desk.page.getByRole("log");

    const question = "Hola, mi paquete A-1042 no ha llegado.";
    await visitor.say(question);
    await desk.accept(question);
    await desk.waitForText(/Hello, my \w+ A-1042 has not arrived/, log);

    const link = "https://shop.example/my/red-car?order=A-1042";
    await desk.say(`The parcel arrives tomorrow. The address is ${link}`);
    await visitor.waitForText(/llega mañana/);
    await desk.waitForText(/llega mañana/, log);
    const translated = visitor.frame.locator(".bubble > .text", { hasText: "llega mañana" });
    assert.equal(await translated.getByRole("link").getAttribute("href"), link);

    await visitor.say("Muchas gracias por la ayuda.");
    await desk.waitForText(/thanks? .*help/i, log);
    await inspect(desk.page, "desk-apertium");
    await inspect(visitor.frame, "widget-apertium");
    for (const text of await log.locator(".text").allTextContents()) console.log(text);

    const [{ chatId }] = await office.listChats();
    const explanation = await office.cluster.run("chats", "explain", chatId);
    assert.match(explanation, /reaches the first language through machine translation/);
  });
});
