// Guessed topics at the desk and in Reports.
import assert from "node:assert/strict";
import { savePictures } from "./harness/browser.js";
import { findNoonZone } from "./harness/clock.js";
import { Office } from "./harness/office.js";
import { GATE, test } from "./harness/test.js";
import { eventually } from "./harness/wait.js";

const TWICE = "I was charged twice for my order";
const REFUND = "When will I get my refund?";
const TOPICS = [
  { id: "refund", name: "Refunds", skill: "billing", examples: [TWICE, REFUND] },
  { id: "parcel", examples: ["Where is my parcel?", "The delivery is late"] },
];

test.describe("topics", GATE, () => {
  const office = new Office();

  test("tells agents why they got a chat, and reports the transferred share", async () => {
    const [specialistId, colleagueId] = await office.hire("help", ["Bea Lind", "Gil Roth"], {
      queue: { service_level_threshold: "3s" },
      each: [{ skills: [{ skill: "billing", level: 1 }], capacity: 1 }],
      workspace: { topics: TOPICS },
    });
    const colleague = await office.startWork(colleagueId);
    const specialist = await office.startWork(specialistId);

    await office.addChat(TWICE);
    await specialist.accept(TWICE);
    await specialist.waitForText("You are a specialist for “Refunds”");

    const lapsed = await office.addChat(REFUND);
    await colleague.accept(REFUND);
    await colleague.waitForText("No suitable specialist for “Refunds” was free");
    await savePictures(colleague.page, "topic-lapsed");

    const move = { requestId: "move", to: { queueId: "help" } };
    await lapsed.call("SupervisorService/MoveChat", move);
    await office.addChat("Hello");
    // The page reads a report once, so the node's store must have caught up.
    await eventually(async () => {
      const { totals } = await office.cluster.call("ReportService/GetReport", {});
      assert.equal(totals?.chats, 3);
    });

    const options = { role: "supervisor", timezoneId: findNoonZone() };
    const supervisor = await office.signIn("sara", options);
    const { page } = supervisor;
    await supervisor.openAddress("reports");
    await page.getByLabel("Group by").selectOption("Topic");
    const rows = page.locator(".groups tbody tr");
    await eventually(async () => {
      const starts = await rows.evaluateAll((all) =>
        all.map((row) => [...row.children].slice(0, 4).map((cell) => cell.textContent)),
      );
      assert.deepEqual(starts.slice(1), [
        ["No topic", "1", "0", "0%"],
        ["Refunds", "2", "1", "50%"],
      ]);
    });
  });
});
