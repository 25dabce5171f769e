import assert from "node:assert/strict";
import { ScriptedAgent } from "./harness/agent.js";
import { Office } from "./harness/office.js";
import { GATE, test } from "./harness/test.js";

const HOUR_MS = 3_600_000;

/** No visitor has an office's own zone. Denver closes last, so the sun alone would choose it. */
const OFFICES = [
  { id: "ap", zone: "Asia/Tokyo", hoursLeft: 2, agent: "Aiko", visitorZone: "Asia/Singapore" },
  { id: "eu", zone: "Europe/Lisbon", hoursLeft: 4, agent: "Rui", visitorZone: "Europe/Berlin" },
  { id: "us", zone: "America/Denver", hoursLeft: 6, agent: "Dan", visitorZone: "America/New_York" },
];

test.describe("three open offices", GATE, () => {
  const team = new Office();

  function openOffices(queue) {
    const inHours = (hours) => new Date(Date.now() + hours * HOUR_MS).toISOString();
    const queues = ["support"];
    return team.cluster.apply({
      workspace: {
        name: "Acme",
        widgets: [{ id: "shop", origins: [team.website.origin], queues }],
      },
      regions: OFFICES.map(({ id, zone }) => ({ id, time_zone: zone, schedule: id })),
      schedules: OFFICES.map(({ id, hoursLeft }) => ({
        id,
        spans: [{ starts_at: inHours(-1), ends_at: inHours(hoursLeft) }],
      })),
      queues: [{ id: "support", auto_accept: true, ...queue }],
      agents: OFFICES.map(({ id, agent }) => ({
        id,
        name: agent,
        region: id,
        schedule: id,
        languages: [{ language: "en", level: "native" }],
        queues,
        capacity: 3,
      })),
    });
  }

  /** Checks that a chat went to an office because of its zone, and makes the agent idle again. */
  async function checkAndClose(chatId, officeId) {
    const explanation = await team.cluster.run("chats", "explain", chatId);
    assert.match(explanation, new RegExp(`${officeId} +yes +time_zone +their office is nearer`));
    await team.cluster.run("chats", "close", chatId);
  }

  test("each serve the visitors who share their day, and say why", async () => {
    await openOffices();
    const desk = await team.startWork("ap");
    for (const id of ["eu", "us"]) await ScriptedAgent.signOn(team.cluster, id);

    for (const { id, agent, visitorZone } of OFFICES) {
      const visitor = await team.visit({ timezoneId: visitorZone });
      await visitor.say("Where is my order?");
      await visitor.waitForText(`${agent} joined`);
      if (id === "ap") {
        await desk.openChat("Where is my order?", "mine");
        await desk.waitForText("Your office is nearest to the customer's time zone");
      }

      const chat = (await team.listChats()).find(({ timeZone }) => timeZone === visitorZone);
      assert.equal(chat.regionId, id);
      await checkAndClose(chat.chatId, id);
    }

    const flags = ["--queue=support", "--language=en", "-q"];
    const startIn = (zone) => team.cluster.run("chats", "start", ...flags, `--time-zone=${zone}`);
    await checkAndClose(await startIn("Asia/Kolkata"), "ap");
    await assert.rejects(startIn("Asia/Tokio"), /use an IANA time zone/);

    // The estimate must not promise an agent of an office that the queue's steps exclude.
    await openOffices({ steps: [{ after: "0s", language_level: "fluent", nearest_regions: 0 }] });
    await team.cluster.run("emergency", "close", "--region=eu", "--reason=fire");
    const estimateIn = async (timeZone) => {
      const request = { chat: { queueId: "support", timeZone } };
      return (await team.cluster.call("VisitorService/EstimateWait", request)).availability;
    };
    assert.notEqual(await estimateIn("Europe/Berlin"), await estimateIn("America/New_York"));
  });
});
