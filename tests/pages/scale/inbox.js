// Times the inbox among many open chats, and reports a node's CPU for many idle desks.
import assert from "node:assert/strict";
import { randomBytes } from "node:crypto";
import { once } from "node:events";
import { readFileSync } from "node:fs";
import { connect } from "node:http2";
import { json } from "node:stream/consumers";
import { setTimeout as sleep } from "node:timers/promises";
import { Office } from "../harness/office.js";
import { onTestEnd, test } from "../harness/test.js";

const CHATS = Number(process.env.CHATS ?? 10_000);
const DESKS = Number(process.env.DESKS ?? 1000);
const OPEN_MS_MAX = 1000;
/** The period in which the node builds each desk's summary. */
const SUMMARY_MS = 30_000;
/** The unit of the times in /proc. */
const TICK_MS = 10;

/** Runs `action` for each number below `count`, several at a time. */
async function repeat(count, action) {
  let next = 0;
  const work = async () => {
    while (next < count) await action(next++);
  };
  await Promise.all(Array.from({ length: 16 }, work));
}

/** Returns a process's use of one core during one period of the summaries, in percent. */
async function measureCpu({ pid }) {
  const readMs = () => {
    const fields = readFileSync(`/proc/${pid}/stat`, "utf8").split(") ")[1].split(" ");
    return (Number(fields[11]) + Number(fields[12])) * TICK_MS;
  };
  const before = readMs();
  await sleep(SUMMARY_MS);
  return ((100 * (readMs() - before)) / SUMMARY_MS).toFixed(1);
}

/** Keeps the connection and the streams of a desk whose agent is on a break. */
async function openIdleDesk(cluster, { agentId, cookie }) {
  const ca = cluster.readCertificateFile("ca.pem");
  const connection = connect(`https://127.0.0.1:${cluster.nodes[0].port}`, { ca });
  async function post(method, request, accept = "*/*") {
    const stream = connection.request({
      ":method": "POST",
      ":path": `/desk/api/livechat.v1.${method}`,
      "content-type": "application/json",
      "sec-fetch-site": "same-origin",
      accept,
      cookie,
    });
    const [headers] = await once(stream.end(JSON.stringify(request)), "response");
    assert.equal(headers[":status"], 200, method);
    return stream;
  }

  await json(await post("PageService/GetDesk", { agentId }));
  // With this form, the session's stream carries summaries, so the desk makes no further call.
  const lean = `text/event-stream; form=lean; page=${randomBytes(16).toString("hex")}`;
  const streams = [
    (await post("AgentService/Subscribe", { agentId }, lean)).resume(),
    (await post("InboxService/WatchInbox", { agentId }, lean)).resume(),
  ];
  onTestEnd(() => connection.destroy());
  return streams;
}

test.describe("a large team's inbox", () => {
  const office = new Office();
  let agentIds;

  test(`opens within a second among ${CHATS} chats`, async () => {
    const names = Array.from({ length: DESKS }, (_, index) => `Agent ${index}`);
    agentIds = await office.hire("large", names, { queue: { max_wait: "24h", max_size: CHATS } });
    await repeat(CHATS, (index) => office.addChat(`Where is order ${index}?`));

    const { page } = await office.signIn("sara", { role: "supervisor" });
    await page.locator(".rail").waitFor();
    const began = performance.now();
    await page.evaluate(() => (location.hash = "#/inbox?list=all"));
    await page.locator(".inbox").getByText("Where is order").nth(20).waitFor({ state: "attached" });
    const ms = Math.round(performance.now() - began);
    console.log(`the list of all chats shows after ${ms} ms`);
    assert.ok(ms < OPEN_MS_MAX);
  });

  test(`serves ${DESKS} idle desks`, async () => {
    const { cluster } = office;
    // An operator may work as any agent, which saves a key for each.
    const { page } = await office.signIn("olga", { role: "operator" });
    await page.locator(".rail").waitFor();
    const cookies = await page.context().cookies();
    const cookie = cookies.map(({ name, value }) => `${name}=${value}`).join("; ");
    await page.close();

    const { child } = cluster.nodes[0];
    const without = await measureCpu(child);
    const streams = [];
    await repeat(DESKS, async (index) => {
      streams.push(...(await openIdleDesk(cluster, { agentId: agentIds[index], cookie })));
    });
    console.log(`the node uses ${await measureCpu(child)} % of a core, and ${without} % alone`);
    assert.equal(streams.filter((stream) => stream.closed).length, 0);
  });
});
