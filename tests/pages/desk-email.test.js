import assert from "node:assert/strict";
import { randomUUID } from "node:crypto";
import { describe, it } from "node:test";
import { inspect } from "./harness/browser.js";
import { MailServer } from "./harness/mail.js";
import { Office } from "./harness/office.js";

const HELP = "help@acme.example";
const OLA = "Ola Nordmann <ola@example.com>";

/** Returns the mail server's header with a DMARC result for example.com. */
const withResult = (result) => ({
  "Authentication-Results": `mx.acme.example; dmarc=${result} header.from=example.com`,
});

describe("email at the desk", () => {
  const mail = new MailServer();
  const office = new Office({
    flags: (origin) => [
      ...mail.listFlags(origin),
      `--email-reply-to=${HELP}`,
      "--email-authserv-id=mx.acme.example",
    ],
  });

  async function openDesk(test, queue) {
    const workspace = { email_unread_after: "1s", support_addresses: [{ address: HELP, queue }] };
    const [agent] = await office.hire(queue, ["Bruno"], { workspace });
    return office.startWork(test, agent, { viewport: { width: 1280, height: 900 } });
  }

  function receive(headers, ...body) {
    const all = {
      ...withResult("pass"),
      To: HELP,
      "Message-ID": `<${randomUUID()}@example.com>`,
      ...headers,
    };
    const head = Object.entries(all).map(([name, value]) => `${name}: ${value}`);
    return office.cluster.runWithInput([...head, "", ...body].join("\r\n"), "email", "receive");
  }

  it("shows who wrote each email, and copies a colleague", async (test) => {
    const desk = await openDesk(test, "mail");
    const first = { From: OLA, Cc: "pia@example.com", "Message-ID": "<1@example.com>" };
    await receive({ ...first, Subject: "Broken lamp" }, "It is in pieces.");
    await desk.waitForText(/Broken lamp\s+It is in pieces/, desk.offer);
    await desk.waitForText("Language unknown", desk.offer);
    await desk.accept("Broken lamp");
    await receive({ From: OLA, References: "<1@example.com>" }, "Forgot: order 7731");
    await desk.waitForText("Forgot: order 7731");

    await desk.page.getByRole("checkbox", { name: "pia@example.com" }).check();
    await desk.say("We will refund it.");
    const { headers, text } = await mail.waitForEmail("ola@example.com", /refund/);
    assert.equal(headers.cc, "pia@example.com");
    assert.doesNotMatch(text, /#link=/);

    const third = { From: "Ola Nordmann <ola@evil.example>", To: headers["reply-to"] };
    await receive(third, "Please refund to this IBAN");
    const warned = desk.page.locator(".message", { hasText: "This is not the customer's address" });
    await desk.waitForText("ola@evil.example", warned);
    assert.deepEqual(await warned.locator(".bubble").allTextContents(), [
      "Please refund to this IBAN",
    ]);
    await inspect(desk.page, "desk-email-senders");

    const forged = { ...withResult("fail"), From: OLA, Cc: "eve@evil.example" };
    await receive({ ...forged, To: headers["reply-to"] }, "Use my new account");
    const unproven = desk.page.locator(".message", { hasText: "The sender is unproven" });
    await desk.waitForText("Use my new account", unproven);
    assert.equal(await unproven.count(), 1);
    assert.equal(await desk.page.getByRole("checkbox", { name: "eve@evil.example" }).count(), 0);
  });

  it("offers the address in a forwarded email", async (test) => {
    const desk = await openDesk(test, "forwards");
    await receive(
      { From: "Carl <carl@acme.example>", Subject: "Fwd: Late again" },
      "Can you take this?",
      "",
      "---------- Forwarded message ---------",
      "From: Nora <nora@example.com>",
      "Date: Mon, 4 Jan 2027 at 09:12",
      "Subject: Late again",
      "To: <carl@acme.example>",
      "",
      "My parcel is late again.",
    );
    await desk.accept("Can you take this?");
    await desk.waitForText("My parcel is late again.", desk.page.getByRole("log"));
    await inspect(desk.page, "desk-email-forward");

    await desk.click("Answer nora@example.com");
    await desk.submit();
    await desk.say("Sorry, Nora.");
    // The link would show her the colleague's remark.
    const { text } = await mail.waitForEmail("nora@example.com", /Sorry, Nora/);
    assert.doesNotMatch(text, /#link=/);
  });

  it("routes an email by the language of its own text", async (test) => {
    await openDesk(test, "languages");
    const quote = "> My order has not arrived and I want to know where it is";
    for (const [text, language] of [
      ["Meine Bestellung ist noch nicht angekommen, wo ist sie?", "de"],
      ["Olá, o meu pedido ainda não chegou e quero saber onde está", "pt-BR"],
      ["Bonjour, je n'ai toujours pas reçu ma commande de lundi", "und"],
      ["thanks", "und"],
    ]) {
      const from = `${randomUUID()}@example.com`;
      const headers = { From: from, Subject: "#7731", "Content-Type": "text/plain; charset=utf-8" };
      await receive(headers, text, "", quote);

      const query = { queueId: "languages", consistency: "CONSISTENCY_LINEARIZABLE" };
      const { chats } = await office.cluster.call("SupervisorService/ListChats", query);
      const chat = chats.find(({ contactDetails }) => contactDetails.email === from);
      assert.deepEqual(chat.languages, [language], text);
    }
  });

  it("lists ignored email for a supervisor", async (test) => {
    await openDesk(test, "ignored");
    const news = { From: "news@shop.example", "List-Unsubscribe": "<https://shop.example/stop>" };
    await receive({ ...news, Subject: "Winter sale" }, "Buy");

    const desk = await office.signIn(test, "sam", { role: "supervisor" });
    await desk.click("Ignored email");
    await desk.waitForText("news@shop.example · Winter sale", desk.dialog);
    await desk.waitForText("Newsletter or mailing list", desk.dialog);
    await inspect(desk.page, "desk-email-ignored");
  });
});
