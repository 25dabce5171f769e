// Tests that a topic moves a widget's chat, unless the website has chosen its queue.
import assert from "node:assert/strict";
import { planShift } from "./harness/office.js";
import { Shop } from "./harness/shop.js";
import { GATE, test } from "./harness/test.js";
import { eventually } from "./harness/wait.js";

const QUESTION = "I was charged twice";
/** The shop numbers its queues. Nobody is at work in the widget's first. */
const [BILLING, FRONT] = ["queue-1", "queue-2"];

test.describe("a widget with topics", GATE, () => {
  const shop = new Shop();

  test.beforeAll(async () => {
    await shop.openQueue({ agent: { capacity: 5 } });
    const { agent, schedules } = planShift("later", 48, 51);
    await shop.openQueue({
      names: [],
      absent: [{ id: "early", name: "Early", ...agent }],
      schedules,
      widget: { queues: [FRONT, BILLING] },
      workspace: { topics: [{ id: "billing", queue: BILLING, examples: [QUESTION] }] },
    });
    await eventually(async () => {
      const { topicId } = await shop.cluster.call("TopicService/TestTopic", { text: QUESTION });
      assert.equal(topicId, "billing");
    });
  });

  test("keeps a chat in the queue that the website names", async () => {
    const visitor = await shop.visit({ site: { data: { queue: FRONT } } });
    await visitor.say(QUESTION);
    await visitor.waitForThread([QUESTION]);

    await eventually(async () => {
      const [chat] = await shop.listChats();
      assert.equal(chat?.guessedTopic?.topicId, "billing");
    });
  });

  test("follows a chat that its second message moves from the default queue", async () => {
    const visitor = await shop.visit();
    await visitor.say("Hello");
    await visitor.waitForThread(["Hello"]);

    const estimated = visitor.page.waitForRequest(
      (request) =>
        request.url().endsWith("/EstimateWait") && request.postDataJSON().chat.queueId === BILLING,
    );
    await visitor.say(QUESTION);
    await estimated;
  });
});
