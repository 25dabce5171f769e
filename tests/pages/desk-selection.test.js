// Only the agent chooses the chat that gets their words, and whether its customer reads them.
import { randomUUID } from "node:crypto";
import { savePictures } from "./harness/browser.js";
import { Office } from "./harness/office.js";
import { GATE, expect, test } from "./harness/test.js";

/** Its first letter is also the key of the search. */
const NOTE = "Fraud, do not refund";

async function endChat(desk) {
  await desk.act("Close");
  await desk.submit();
}

const moveChat = (chat, to) =>
  chat.call("SupervisorService/MoveChat", { requestId: randomUUID(), supervisorId: "sara", to });

/** The ways in which a chat stops being the agent's to answer. */
const ENDINGS = {
  end: endChat,
  wait: (desk) => desk.click("Wait").then(() => desk.pick("In 4 hours")),
  async snooze(desk) {
    await desk.click("Remind me");
    await desk.pick("In 4 hours");
  },
  async escalate(desk) {
    await desk.pickMore("Escalate");
    await desk.dialog.getByLabel("Reference").fill("T-7");
    await desk.submit();
  },
  async transfer(desk) {
    await desk.click("Transfer");
    await desk.pick("tax Skill");
    await desk.dialog.getByLabel("I leave now").check();
    await desk.submit();
  },
  leave: (_, chat) => chat.call("VisitorService/LeaveChat", { requestId: randomUUID() }),
};

test.describe("the selected chat", () => {
  const office = new Office();

  async function startWork(queueId, queue, options) {
    const each = [{}, { skills: [{ skill: "tax", level: 3 }] }];
    const [agent] = await office.hire(queueId, ["Bruno", "Mei"], { queue, each });
    return office.startWork(agent, options);
  }

  async function acceptChat(desk, topic) {
    const chat = await office.addChat(topic);
    await desk.accept(topic);
    return chat;
  }

  /** Types without a click, and checks that the words become a note in the chat with this topic. */
  async function typeNote(desk, topic) {
    await expect(desk.field).toBeEditable();
    await desk.page.keyboard.type(`${NOTE}\n`);
    await desk.waitForThread([topic, NOTE]);
    await desk.waitForText(NOTE, desk.page.locator("[role=log] .internal"));
  }

  test("gets the last note, however it ends", async () => {
    const desk = await startWork("endings");
    const other = await acceptChat(desk, "Another customer");
    for (const [name, end] of Object.entries(ENDINGS)) {
      await test.step(name, async () => {
        const topic = `Please ${name}`;
        const chat = await acceptChat(desk, topic);
        await desk.chooseMode("Note");
        await end(desk, chat);
        await desk.page.getByRole("tab", { name: "Mine 1" }).waitFor();
        await typeNote(desk, topic);
      });
    }
    await other.waitForThread(["Another customer"]);

    await desk.click("Back to the inbox");
    await desk.waitForText("No chat is open");
  });

  test("stays after its wrap-up, and leaves the list with the agent", GATE, async () => {
    const desk = await startWork("wrap-up", { wrap_up: "10m" });
    await acceptChat(desk, "Another customer");
    await acceptChat(desk, "Hello");
    await endChat(desk);
    await desk.click("Done");
    await desk.waitForText("This chat is no longer yours");
    await typeNote(desk, "Hello");

    await desk.press("Alt+ArrowDown");
    await desk.waitForThread(["Another customer"]);
    await expect(desk.rows).toHaveCount(1);
  });

  test("is not chosen by an arrival or a reload", GATE, async () => {
    const desk = await startWork("arrivals", { auto_accept: true });
    await office.addChat("Hello");
    await desk.waitForText("Hello", desk.rows);
    await expect(desk.field).toHaveCount(0);

    await desk.page.reload();
    await desk.waitForText("Hello", desk.rows);
    await expect(desk.field).toHaveCount(0);
  });

  test("changes neither the mode nor the focus when it comes back", GATE, async () => {
    const desk = await startWork("returns", { auto_accept: true });
    const chat = await office.addChat("Hello");
    await desk.rows.click();
    await desk.waitForThread(["Hello"]);
    await moveChat(chat, { skills: { skills: [{ skill: "tax", level: 1 }] } });
    await desk.page.getByRole("button", { name: "Take chat" }).waitFor();
    await expect(desk.field).toHaveAccessibleName("Message");
    await expect(desk.field).not.toBeEditable();
    await savePictures(desk.page, "desk-cannot-reply");
    await desk.click("Write a note");

    await desk.searchField.focus();
    await moveChat(chat, { agentId: "returns-0" });
    await desk.page.getByRole("button", { name: "Transfer" }).waitFor();
    await expect(desk.searchField).toBeFocused();
    await expect(desk.field).toHaveAccessibleName("Note");
  });

  test("is not left behind by an accept that fails", GATE, async () => {
    const desk = await startWork("refused", {}, { expectedErrors: /status of 403/ });
    await office.addChat("Hello");
    const json = { code: "permission_denied", message: "blocked by a proxy" };
    await desk.page.route(/PerformAction/, (route) => route.fulfill({ status: 403, json }));
    await desk.click("Accept");
    await desk.waitForText("blocked by a proxy");
    await expect(desk.page).not.toHaveURL(/chat=/);
  });
});
