import assert from "node:assert/strict";
import { randomUUID } from "node:crypto";
import { inspect } from "./harness/browser.js";
import { MailServer } from "./harness/mail.js";
import { Office } from "./harness/office.js";
import { GATE, expect, test } from "./harness/test.js";

const HELP = "help@acme.example";
const OLA = "Ola Nordmann <ola@example.com>";

/** Returns the mail server's header with a DMARC result for example.com. */
const withResult = (result) => ({
  "Authentication-Results": `mx.acme.example; dmarc=${result} header.from=example.com`,
});

test.describe("email at the desk", () => {
  const mail = new MailServer();
  const office = new Office({
    flags: (origin) => [
      ...mail.listFlags(origin),
      `--email-reply-to=${HELP}`,
      "--email-authserv-id=mx.acme.example",
      "--attachments=attachments",
    ],
  });

  async function openDesk(queue) {
    const workspace = { email_unread_after: "1s", support_addresses: [{ address: HELP, queue }] };
    const [agent] = await office.hire(queue, ["Bruno"], { workspace });
    return office.startWork(agent, { viewport: { width: 1280, height: 900 } });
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

  test("shows who wrote each email, and copies a colleague", async () => {
    const desk = await openDesk("mail");
    const first = { From: OLA, Cc: "pia@example.com", "Message-ID": "<1@example.com>" };
    await receive({ ...first, Subject: "Broken lamp" }, "It is in pieces.");
    await desk.showList("Unassigned");
    await desk.waitForText(/Broken lamp.*Language unknown/, desk.page.locator(".rows"));
    await desk.takeMail("Broken lamp");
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
    const unverified = desk.page.locator(".message", { hasText: "Somebody else may have" });
    await desk.waitForText("Use my new account", unverified);
    assert.equal(await unverified.count(), 1);
    await desk.waitForText("Your reply goes to ola@example.com.", warned);
    await desk.waitForText("A stranger may have written", desk.page.locator(".customer"));
    assert.equal(await desk.page.locator(".customer .ink-label").count(), 1);
    assert.equal(await desk.page.getByRole("checkbox", { name: "eve@evil.example" }).count(), 0);

    // A chosen copy still goes out after the email that named it is removed.
    const copy = desk.page.getByRole("checkbox", { name: "uma@example.com" });
    await receive({ From: OLA, To: headers["reply-to"], Cc: "uma@example.com" }, "Tell Uma too");
    await copy.check();
    await desk.click("Remove", desk.page.locator(".message", { hasText: "Tell Uma too" }));
    await desk.submit();
    await desk.waitForText("Message removed");
    assert.ok(await copy.isChecked());
  });

  test("reaches a held email behind a full page, and deletes both pages", async () => {
    const desk = await openDesk("flood");
    const hold = (subject, number) => {
      const raw = `From: ${number}@evil.example\nTo: ${HELP}\nX-Spam-Flag: YES\nSubject: ${subject}`;
      const message = Buffer.from(`${raw}\n\nHello`).toString("base64");
      return office.cluster.call("EmailService/ReceiveEmail", { message });
    };
    await hold("My lamp", 0);
    for (let number = 1; number <= 101; number++) await hold("You won", number);

    await desk.showList("Unassigned");
    await desk.waitForText("102 in spam");
    await desk.click("Review");
    await desk.waitForText("shown after these: 2", desk.dialog);
    await inspect(desk.page, "desk-held-page", "dialog");
    await desk.click("Show more", desk.dialog);
    const firstNew = desk.dialog.locator("li").nth(100);
    await expect(firstNew).toBeFocused();
    await expect(firstNew).toBeInViewport();
    await inspect(desk.page, "desk-held-more", "dialog");
    await desk.click("Not spam", desk.dialog.locator("li", { hasText: "My lamp" }));
    await desk.waitForText("101 in spam");
    await desk.click("Delete as spam (101)");
    await desk.submit();
    await expect(desk.page.getByText("in spam")).toHaveCount(0);
  });

  test("holds spam, releases a mistake, and says how far a block reaches", GATE, async () => {
    const desk = await openDesk("spam");
    const spam = { "X-Spam-Flag": "YES" };
    await receive({ ...spam, From: "win@evil.example", Subject: "You won" }, "Claim your prize");
    await receive({ ...spam, From: "liv@example.com", Subject: "Free lamp?" }, "Is it free?");
    await desk.showList("Unassigned");
    await desk.waitForText("2 in spam");
    await desk.click("Review");
    await desk.click("Not spam", desk.dialog.locator("li", { hasText: "Is it free?" }));
    await desk.waitForText("1 in spam");
    await inspect(desk.page, "desk-held", "dialog");
    await desk.click("Delete as spam (1)");
    await desk.submit();
    await expect(desk.page.getByText("in spam")).toHaveCount(0);

    await desk.takeMail("Free lamp?");
    await desk.waitForText("Sender verified");
    await expect(desk.page.getByText("Unverified")).toHaveCount(0);
    await desk.click("More");
    await desk.pick("Close and block");
    await desk.waitForText("other verified chats close too", desk.dialog);
    await desk.submit();

    await receive({ ...withResult("fail"), From: "liv@example.com", Subject: "Forged" }, "Hello");
    await desk.takeMail("Forged");
    await desk.click("More");
    await desk.pick("Close and block");
    await desk.waitForText("only this thread ends", desk.dialog);
  });

  test("returns a closed chat whose answer bounces, with the reason", GATE, async () => {
    const desk = await openDesk("bounces");
    await receive({ From: "tor@example.com", Subject: "Spare bulb" }, "Do you have one?");
    await desk.takeMail("Spare bulb");
    await desk.field.fill("It ships today.");
    await desk.click("Send and close");
    await desk.waitForText("This chat is no longer yours");

    const { headers } = await mail.waitForEmail("tor@example.com", /ships/);
    const report = ["552 5.2.2 over quota", "", `Reply-To: ${headers["reply-to"]}`];
    await receive({ From: "mailer-daemon@example.com" }, ...report);
    await desk.openChat("Not delivered", "waiting");
    await desk.waitForText("An answer did not reach the customer. The mailbox is full.");
    await desk.waitForText("It ships today.", desk.page.locator(".earlier"));
    await inspect(desk.page, "desk-bounce");
  });

  test("shows the subject and a table, and loads no remote picture", GATE, async () => {
    const desk = await openDesk("tables");
    const requested = [];
    desk.page.on("request", (request) => requested.push(request.url()));
    await receive(
      { From: OLA, Subject: "Invoice 2088", "Content-Type": "text/html" },
      '<p>These lines are wrong.</p><img src="https://tracker.example/seen.png">',
      "<table><tr><th>Item<th>Ordered<th>Billed<tr><td>Lamp<td>2<td>20",
      `<tr><td>Bulb E27|E14<td><td>${"1".repeat(60)}</table><p>Thanks</p>`,
    );
    await desk.takeMail("Invoice 2088");
    await desk.page.getByRole("heading", { name: "Invoice 2088" }).waitFor();

    const card = desk.page.locator(".message.email");
    await desk.waitForText(`To ${HELP}`, card);
    assert.deepEqual(await card.locator(".text").allTextContents(), [
      "These lines are wrong.",
      "Thanks",
    ]);
    const rows = await card
      .getByRole("row")
      .evaluateAll((all) => all.map((row) => [...row.cells].map((cell) => cell.textContent)));
    assert.deepEqual(rows, [
      ["Item", "Ordered", "Billed"],
      ["Lamp", "2", "20"],
      ["Bulb E27|E14", "", "1".repeat(60)],
    ]);
    assert.ok(!requested.some((url) => url.includes("tracker.example")));

    await desk.page.setViewportSize({ width: 390, height: 844 });
    await desk.page.getByRole("button", { name: /^Chats/ }).waitFor();
    const scrolls = (locator) => locator.evaluate((one) => one.scrollWidth > one.clientWidth);
    assert.ok(await scrolls(card.getByRole("group", { name: "Table" })));
    assert.ok(!(await scrolls(desk.page.locator("#thread"))));
    await inspect(desk.page, "desk-email-table");
  });

  test("makes a new line of Enter, and folds the answered emails", GATE, async () => {
    const desk = await openDesk("letters");
    const From = "Marta <marta@example.com>";
    await receive(
      { From, Subject: "Lamps", "Message-ID": "<2@example.com>" },
      "Are they in stock?",
    );
    await desk.takeMail("Lamps");
    await desk.page.keyboard.type("Dear Marta,\n\nThey are.");
    await desk.press("Control+Enter");
    const { text } = await mail.waitForEmail("marta@example.com", /They are/);
    assert.match(text, /Dear Marta,\s+They are\./);

    await desk.chooseMode("Note");
    await desk.say("A trade customer");
    await desk.waitForText("A trade customer", desk.page.getByRole("log"));
    await receive({ From, References: "<2@example.com>" }, "I will take two");
    await desk.waitForText("I will take two", desk.page.getByRole("log"));
    assert.equal(await desk.page.locator(".message.email").count(), 3);

    await desk.page.reload();
    await desk.waitForThread(["A trade customer", "I will take two"]);
    await desk.click(/^Earlier emails: 2/);
    await desk.waitForText("Are they in stock?", desk.page.getByRole("log"));
  });

  test("sends one signed letter with its files, and a follow-up with another", GATE, async () => {
    const desk = await openDesk("files");
    await receive({ From: "ida@example.com", Subject: "Sizes" }, "Which are there?");
    await desk.takeMail("Sizes");
    const composer = desk.page.locator(".composer");
    await desk.waitForText(`From ${HELP}`, composer);
    await desk.waitForText("Bruno", composer);

    async function attach(names, place) {
      const chooser = desk.page.waitForEvent("filechooser");
      await desk.click("Attach a file", place);
      const files = names.map((name) => ({
        name,
        mimeType: "text/plain",
        buffer: Buffer.from(name),
      }));
      await (await chooser).setFiles(files);
      await desk.waitForText(names.at(-1), place);
    }

    await attach(["small.txt", "medium.txt", "large.txt"], composer);
    await desk.sayFormatted("We have **three**.");
    const letter = await mail.waitForEmail("ida@example.com", /^We have three\.\s+Bruno/);
    assert.deepEqual(letter.files, ["small.txt", "medium.txt", "large.txt"]);
    assert.match(letter.html, /<strong>three<\/strong>/);

    const query = { queueId: "files", consistency: "CONSISTENCY_LINEARIZABLE" };
    const [{ chatId }] = (await office.cluster.call("SupervisorService/ListChats", query)).chats;
    await office.cluster.call("VisitorService/LeaveChat", { requestId: randomUUID(), chatId });
    await desk.click("Follow up");
    await desk.waitForText("It is emailed to ida@example.com at once.", desk.dialog);
    await desk.dialog.getByLabel("Message").fill("There is a **fourth**.");
    await desk.click("Use formatting", desk.dialog);
    await desk.dialog.locator(".formatted strong").waitFor();
    await attach(["huge.txt"], desk.dialog);
    await inspect(desk.page, "desk-email-follow-up", "dialog");
    await desk.submit();
    const followUp = await mail.waitForEmail("ida@example.com", /^There is a fourth/);
    assert.deepEqual(followUp.files, ["huge.txt"]);
  });

  test("offers the address in a forwarded email", GATE, async () => {
    const desk = await openDesk("forwards");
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
    await desk.takeMail("Late again");
    await desk.waitForText("My parcel is late again.", desk.page.getByRole("log"));
    await inspect(desk.page, "desk-email-forward", "#thread");

    await desk.click("Answer nora@example.com");
    await desk.submit();
    await desk.say("Sorry, Nora.");
    // The link would show her the colleague's remark.
    const { text } = await mail.waitForEmail("nora@example.com", /Sorry, Nora/);
    assert.doesNotMatch(text, /#link=/);
  });

  test("routes an email by the language of its own text", GATE, async () => {
    await openDesk("languages");
    const quote = "> My order has not arrived and I want to know where it is";
    for (const [text, ...languages] of [
      ["Meine Bestellung ist noch nicht angekommen, wo ist sie?", "de"],
      ["Olá, o meu pedido ainda não chegou e quero saber onde está", "pt-BR"],
      ["Bonjour, je n'ai toujours pas reçu ma commande de lundi", "fr", "und"],
      ["thanks", "und"],
    ]) {
      const from = `${randomUUID()}@example.com`;
      const headers = { From: from, Subject: "#7731", "Content-Type": "text/plain; charset=utf-8" };
      await receive(headers, text, "", quote);

      const query = { queueId: "languages", consistency: "CONSISTENCY_LINEARIZABLE" };
      const { chats } = await office.cluster.call("SupervisorService/ListChats", query);
      const chat = chats.find(({ contactDetails }) => contactDetails.email === from);
      assert.deepEqual(chat.languages, languages, text);
    }
  });

  test("lists ignored email for a supervisor", GATE, async () => {
    await openDesk("ignored");
    const news = { From: "news@shop.example", "List-Unsubscribe": "<https://shop.example/stop>" };
    await receive({ ...news, Subject: "Winter sale" }, "Buy");

    const desk = await office.signIn("sam", { role: "supervisor" });
    await desk.click("More");
    await desk.pick("Ignored email");
    await desk.waitForText("news@shop.example · Winter sale", desk.dialog);
    await desk.waitForText("Newsletter or mailing list", desk.dialog);
    await inspect(desk.page, "desk-email-ignored", "dialog");
  });
});
