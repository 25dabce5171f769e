import assert from "node:assert/strict";
import { randomUUID } from "node:crypto";
import { ScriptedAgent } from "./harness/agent.js";
import { inspect, savePictures } from "./harness/browser.js";
import { Office } from "./harness/office.js";
import { GATE, expect, test } from "./harness/test.js";
import { eventually } from "./harness/wait.js";

/** Waits until a chat has exactly these notes, and checks that its visitor reads none of them. */
async function expectNotes(desk, visitor, notes) {
  const list = async (method) => {
    const { entries = [] } = await visitor.call(`ConversationService/${method}`, { staff: {} });
    return entries.flatMap(({ text }) => text ?? []);
  };
  await desk.waitForText(notes.at(-1).replace("#", ""), desk.page.getByRole("log"));
  assert.deepEqual(
    { messages: await list("ListMessages"), notes: await list("ListNotes") },
    { messages: visitor.said, notes },
  );
}

test.describe("notes at the desk", () => {
  const office = new Office({
    flags: () => ["--attachments=attachments", "--messages-per-second=100"],
  });

  async function addChat(topic) {
    return { ...(await office.addChat(topic)), said: [topic] };
  }

  async function startChat(queueId, { queue, ...options } = {}) {
    const [agent] = await office.hire(queueId, ["Bruno"], { queue });
    const desk = await office.startWork(agent, options);
    const visitor = await addChat("Hello");
    await desk.accept("Hello");
    return { desk, visitor, type: (text) => desk.page.keyboard.type(text) };
  }

  test("takes only notes for a ticket of another system, and finds it by its reference", async () => {
    const [agent] = await office.hire("tickets", ["Bruno"], {
      queue: { external: true },
      workspace: { widgets: [] },
    });
    const desk = await office.startWork(agent);
    const ticket = await office.addChat("Invoice is missing", { reference: "ZD-48213" });
    await desk.offer.filter({ hasText: "Invoice is missing" }).locator(".primary").click();

    await desk.waitForText("This conversation happens in another system.");
    await desk.waitForText("ZD-48213", desk.page.getByLabel("This chat"));
    await desk.press("Control+m");
    await desk.page.keyboard.type("Asked billing\n");
    await expectNotes(desk, { ...ticket, said: [] }, ["Asked billing"]);
    await inspect(desk.page, "desk-external");

    await desk.search("zd-48213");
    await desk.waitForRows(["ZD-48213"]);
  });

  test("keeps a note's text and files out of the reply, even after Undo", async () => {
    const { desk, visitor, type } = await startChat("apart");
    await desk.chooseMode("Note");
    await type("Fraud?");
    await desk.press("Backspace");
    await desk.attach("proof.txt");
    await desk.waitForText("proof.txt");
    await desk.press("Control+m", "Control+z", "Control+z", "Control+Shift+z");
    await expect(desk.page.locator(".draft-file")).toHaveCount(0);
    await type("Welcome\n");
    visitor.said.push("Welcome");
    await desk.press("Control+m", "Enter");
    await expectNotes(desk, visitor, ["Fraud"]);
  });

  test("asks the agent to accept a chat that returns to their draft", async () => {
    const { desk, visitor, type } = await startChat("returning");
    await desk.say("Which order?");
    await type("It ships");
    await desk.click("Wait");
    await desk.waitForText("Without a reply, the chat closes");
    await visitor.say("Order 7");

    await desk.waitForText("This chat is on offer to you");
    await expect(desk.page.getByText("Your reply was not sent")).toHaveCount(0);
    await savePictures(desk.page, "desk-returning-offer");
    await desk.accept("Hello");
    await expect(desk.field).toHaveValue("It ships");
  });

  test("keeps a reply that cannot be sent, until the agent makes it a note", GATE, async () => {
    const { desk, visitor, type } = await startChat("unsent", { queue: { wrap_up: "10m" } });
    await type("It ships");
    await visitor.call("VisitorService/LeaveChat", { requestId: randomUUID() });
    await desk.waitForText("Your reply was not sent");
    await type(" today\n");
    await expect(desk.field).toHaveValue("It ships today");
    await inspect(desk.page, "desk-unsent-reply", ".composer");

    await desk.click("Done");
    await desk.waitForText("This chat is no longer yours");
    await type("She left\n");
    await expectNotes(desk, visitor, ["She left"]);
    await savePictures(desk.page, "desk-unsent-reply-note");
    await desk.click("Make it a note");
    await desk.press("Enter");
    await expectNotes(desk, visitor, ["She left", "It ships today"]);
  });

  test("posts a reply as a note if a colleague has got the chat while it waited", async () => {
    const [bruno, dana] = await office.hire("isolated", ["Bruno", "Dana"]);
    const desk = await office.startWork(bruno, { expectedErrors: /status of 400/ });
    const visitor = await addChat("Hello");
    await desk.accept("Hello");
    const colleague = await office.startWork(dana);

    const held = new Promise((resolve) => desk.page.route(/SendMessages/, resolve, { times: 1 }));
    await desk.say("I have refunded it");
    const reply = await held;
    await office.cluster.call("SupervisorService/MoveChat", {
      requestId: randomUUID(),
      supervisorId: "sue",
      chatId: visitor.chatId,
      to: { agentId: dana },
    });
    await colleague.accept("Hello");
    await reply.continue();

    await desk.waitForText("Not sent:");
    await savePictures(desk.page, "desk-refused-reply");
    await desk.click("Make it a note");
    await expectNotes(colleague, visitor, ["I have refunded it"]);
    await expect(desk.page.getByText("Not sent:")).toHaveCount(0);
  });

  test("keeps the audience of a draft that release 0.2 stored", GATE, async () => {
    const { desk, visitor } = await startChat("upgrade");
    for (const name of ["Message", "Note"]) {
      await desk.field.fill(`An old ${name}`);
      await desk.page.evaluate(
        ({ chatId, isNote }) => {
          const key = `desk.draft.${chatId}`;
          const stored = JSON.parse(localStorage[`${key}/reply`]);
          localStorage.clear();
          localStorage[key] = JSON.stringify({ ...stored, isNote });
          sessionStorage.removeItem(`desk.audience.${chatId}`);
        },
        { chatId: visitor.chatId, isNote: name === "Note" },
      );
      await desk.page.reload();
      await expect(desk.page.getByRole("textbox", { name })).toHaveValue(`An old ${name}`);
    }
  });

  test("inserts a saved reply at the cursor, and a late one into its own draft", async () => {
    const { desk, type } = await startChat("cursor");
    await type("Hi.  Bye");
    await desk.press(...Array(4).fill("ArrowLeft"));
    await desk.click("Saved replies");
    await desk.pick("wait");
    await type("..");
    await expect(desk.field).toHaveValue("Hi. One moment, please... Bye");
    await desk.field.fill("");
    for (const name of ["hello", "wait"]) {
      await desk.click("Saved replies");
      await desk.pick(name);
    }
    await expect(desk.field).toHaveValue("Hello! How can I help? One moment, please.");

    await office.cluster.apply({ saved_replies: [{ id: "late", title: "Late", text: "Fraud" }] });
    await desk.page.reload();
    await desk.chooseMode("Note");
    await desk.page.route(/SuggestReplies/, async (route) => {
      if (route.request().postDataJSON().replyId) await desk.chooseMode("Reply");
      await route.continue();
    });
    await desk.click("Saved replies");
    await desk.pick("late");
    await desk.chooseMode("Note Your draft");
    await expect(desk.field).toHaveValue("Fraud");
  });

  test("keeps the choice of Answer if the permissions come later", GATE, async () => {
    await office.hire("early", []);
    const visitor = await addChat("Answer me");
    const desk = await office.signIn("sara", { role: "supervisor" });
    const clicked = desk.page.waitForRequest(/SuperviseChat/);
    const passAfter = (event) => (route) => event.then(() => route.continue());
    await desk.page.route(/WatchStaffConversations/, passAfter(clicked));
    await desk.page.route(/SuperviseChat/, passAfter(desk.page.locator(".modes").waitFor()));
    await desk.openChat("Answer me", "waiting");
    await desk.click("Answer");
    await desk.field.fill("Here I am");
    await desk.click("Send");
    await visitor.waitForThread(["Answer me", "Here I am"]);
  });

  test("keeps a note that starts with #", async () => {
    const { desk, visitor, type } = await startChat("hash");
    await desk.chooseMode("Note");
    await type("#4411 looks like fraud\n");
    await expectNotes(desk, visitor, ["#4411 looks like fraud"]);

    // An agent who expects a reply learns that it is none.
    await type("#Thanks");
    await desk.waitForText("This stays a note");
    await inspect(desk.page, "desk-hash-note", "main.chat");
  });

  test("keeps a note that starts with # outside the field", GATE, async () => {
    const { desk, visitor, type } = await startChat("outside");
    await desk.chooseMode("Note");
    await desk.press("Escape");
    await type("#4411 was a chargeback\n");
    await expectNotes(desk, visitor, ["#4411 was a chargeback"]);
  });

  test("holds back a reply that starts with #", async () => {
    const { desk, visitor, type } = await startChat("habit");
    await type("#rude\n\n");
    assert.ok(await desk.page.getByRole("button", { name: "Send", exact: true }).isDisabled());
    assert.equal(await desk.field.inputValue(), "#rude");
    await desk.waitForText("# does not make a note");
    await inspect(desk.page, "desk-hash-reply", "main.chat");
    await desk.click("Make it a note");
    await desk.press("Enter");
    await expectNotes(desk, visitor, ["#rude"]);

    await desk.press("Control+m");
    await type("#4411 has shipped");
    await desk.press("Tab", "Tab", "Enter");
    await visitor.waitForThread(["Hello", "#4411 has shipped"]);
  });

  test("holds back a reply with blanks before its #", async () => {
    const { desk, visitor, type } = await startChat("blanks");
    await type(" #rude\n");
    assert.equal(await desk.field.inputValue(), " #rude");
    await desk.click("Make it a note");
    await desk.press("Enter");
    await expectNotes(desk, visitor, ["#rude"]);
  });

  test("keeps a note with a stray Tab", async () => {
    const { desk, visitor, type } = await startChat("tab");
    await desk.chooseMode("Note");
    await type("Looks like fraud");
    await desk.press("Tab", "Space");
    assert.equal(await desk.field.getAttribute("aria-label"), "Note");
    await desk.press("Escape");
    await desk.click("Add note");
    await expectNotes(desk, visitor, ["Looks like fraud"]);
  });

  test("switches by Ctrl M on any layout, but not by a key that types", GATE, async () => {
    const { desk } = await startChat("layouts");
    const pressM = (fields) => desk.field.dispatchEvent("keydown", { code: "KeyM", ...fields });
    const readMode = () => desk.field.getAttribute("aria-label");
    await pressM({ key: "ь", ctrlKey: true });
    assert.equal(await readMode(), "Note");

    for (const fields of [
      // AltGr on a German Windows, and Option on a Mac.
      { key: "µ", ctrlKey: true, altKey: true },
      { key: "µ", altKey: true },
      { key: "m", ctrlKey: true, isComposing: true },
      { key: "m", ctrlKey: true, repeat: true },
    ]) {
      await pressM(fields);
      assert.equal(await readMode(), "Note", JSON.stringify(fields));
    }

    // A French keyboard has its M elsewhere.
    await pressM({ key: "m", code: "Semicolon", ctrlKey: true });
    assert.equal(await readMode(), "Message");
  });

  test("does not offer a way out of notes under the name Note", GATE, async () => {
    const { desk } = await startChat("palette");
    await desk.chooseMode("Note");
    await desk.press("Control+k");
    const options = await desk.dialog.getByRole("option").allTextContents();
    assert.ok(!options.some((text) => text.startsWith("Note")), options.join());
    await desk.pick("Reply to the customer");
    await desk.page.getByRole("textbox", { name: "Message" }).waitFor();
  });

  test("keeps inserted text, files and a failed note internal", GATE, async () => {
    const { desk, visitor, type } = await startChat("inserted", {
      expectedErrors: /status of 403/,
    });
    const lists = [];
    desk.page.on("request", (request) => {
      if (/SetTyping|SendMessages/.test(request.url())) lists.push(request.postDataJSON().internal);
    });
    await desk.chooseMode("Note");
    await desk.page.keyboard.insertText("#1 is pasted");
    await desk.press("Enter");
    await type("/wait\n");
    await desk.attach("proof.txt");
    await desk.waitForText("proof.txt");
    await desk.press("Enter");
    await desk.waitForText("proof.txt", desk.page.getByRole("log"));

    const refuse = (route) => route.fulfill({ status: 403, json: { code: "permission_denied" } });
    await desk.page.route(/SendMessages/, refuse, { times: 1 });
    await desk.say("Refused at first");
    await desk.waitForText("Not sent");
    await desk.chooseMode("Reply");
    await desk.click("Try again");
    await expectNotes(desk, visitor, ["#1 is pasted", "One moment, please.", "Refused at first"]);
    assert.deepEqual(new Set(lists), new Set([true]));
  });

  test("stays in note mode if the visitor returns before the first key", GATE, async () => {
    const { desk, visitor } = await startChat("return", { queue: { wrap_up: "10m" } });
    await desk.act("Close");
    await desk.submit();
    await desk.page.getByRole("textbox", { name: "Note" }).waitFor();
    await visitor.say("Thanks");
    visitor.said.push("Thanks");
    await desk.page.getByRole("heading", { name: "Live" }).waitFor();
    await desk.say("A difficult customer");
    await expectNotes(desk, visitor, ["A difficult customer"]);
  });

  test("stays in note mode through a reload", GATE, async () => {
    const { desk, visitor } = await startChat("reload");
    await desk.chooseMode("Note");
    await desk.page.reload();
    await desk.say("After the reload");
    await expectNotes(desk, visitor, ["After the reload"]);
  });

  test("stays in note mode while a pending chat is out of sight", async () => {
    const { desk, visitor } = await startChat("pending");
    const open = () => desk.click(/Hello Snoozed/);
    await desk.click("Wait");
    await desk.waitForText("Nobody has answered yet", desk.dialog);
    await desk.pick("In 4 hours");
    await open();
    await desk.chooseMode("Note");
    await desk.goTo("Inbox");
    await desk.field.waitFor({ state: "detached" });
    await open();
    await desk.say("Check the warehouse");
    await expectNotes(desk, visitor, ["Check the warehouse"]);
  });

  test("stays in note mode if a supervisor presses Join again", async () => {
    const [agent] = await office.hire("joined", ["Bruno"]);
    const bruno = await ScriptedAgent.signOn(office.cluster, agent);
    const visitor = await addChat("Join me");
    await bruno.accept();
    const desk = await office.signIn("sara", { role: "supervisor" });
    await desk.openChat("Join me");

    // The supervisor aims at "Note" while the join is in flight, and clicks after it.
    const note = desk.page.getByRole("tab", { name: "Note", exact: true });
    const before = await note.boundingBox();
    await desk.click("Join");
    await desk.page.getByRole("button", { name: "Join", pressed: true }).waitFor();
    await desk.page.getByRole("tab", { name: "Reply", selected: true }).waitFor();
    assert.equal((await note.boundingBox()).x, before.x);
    await note.click();

    const answered = desk.page.waitForResponse(/SuperviseChat/);
    await desk.click("Join");
    await (await answered).finished();
    await desk.page.evaluate(() => new Promise(requestAnimationFrame));
    await desk.say("Offer a refund");
    await expectNotes(desk, visitor, ["Offer a refund"]);
  });

  test("keeps the note of a team lead who gets the chat in mid-sentence", GATE, async () => {
    const queue = { auto_accept: true };
    const [agent, lead] = await office.hire("lead", ["Bruno", "Lea"], { queue });
    await ScriptedAgent.signOn(office.cluster, agent);
    const visitor = await addChat("Your manager, please");
    await eventually(async () => assert.equal((await visitor.read()).agentId, agent));
    const desk = await office.signIn(lead, { role: "supervisor" });
    await desk.click("Start work", desk.page.locator(".now-page"));
    await desk.waitForPresence("AVAILABLE");
    await desk.openChat("Your manager, please");
    await desk.click("Whisper");
    await desk.field.fill("Do not");

    const move = { requestId: randomUUID(), supervisorId: "sara", to: { agentId: lead } };
    await visitor.call("SupervisorService/MoveChat", move);
    await desk.page.getByRole("heading", { name: "Live" }).waitFor();
    await desk.page.keyboard.type(" refund this\n");
    await desk.waitForText("refund this", desk.page.getByRole("log"));
    await expectNotes(desk, visitor, ["Do not refund this"]);

    // The whisperer's stream is still open, and must not take the owner's reply away.
    await desk.chooseMode("Reply");
    await desk.say("Lea here");
    await visitor.waitForThread([...visitor.said, "Lea here"]);
  });
});
