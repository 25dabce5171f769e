// Times the inbox among many open chats, and reports a node's CPU for many idle desks.
import assert from "node:assert/strict";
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
/** The period of the desk's refresh. */
const REFRESH_MS = 30_000;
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

/** Returns a process's use of one core during a period of the refresh, in percent. */
async function measureCpu({ pid }) {
  const readMs = () => {
    const fields = readFileSync(`/proc/${pid}/stat`, "utf8").split(") ")[1].split(" ");
    return (Number(fields[11]) + Number(fields[12])) * TICK_MS;
  };
  const before = readMs();
  await sleep(REFRESH_MS);
  return ((100 * (readMs() - before)) / REFRESH_MS).toFixed(1);
}

/** Keeps the connection, the streams and the refresh of a desk whose agent is on a break. */
async function openIdleDesk(cluster, { agentId, cookie, delayMs }) {
  const ca = cluster.readCertificateFile("ca.pem");
  const connection = connect(`https://127.0.0.1:${cluster.nodes[0].port}`, { ca });
  async function post(method, request) {
    const stream = connection.request({
      ":method": "POST",
      ":path": `/desk/api/livechat.v1.${method}`,
      "content-type": "application/json",
      "sec-fetch-site": "same-origin",
      cookie,
    });
    const [headers] = await once(stream.end(JSON.stringify(request)), "response");
    assert.equal(headers[":status"], 200, method);
    return stream;
  }

  const { digests: known } = await json(await post("PageService/GetDesk", { agentId }));
  const streams = [
    (await post("AgentService/Subscribe", { agentId })).resume(),
    (await post("InboxService/WatchInbox", { agentId })).resume(),
  ];
  async function refresh() {
    timer = setTimeout(refresh, REFRESH_MS);
    await json(await post("PageService/WhoAmI", {}));
    await json(await post("FileService/GetFileOptions", {}));
    await json(await post("PageService/GetDesk", { agentId, known }));
  }
  let timer = setTimeout(refresh, delayMs);
  onTestEnd(() => {
    clearTimeout(timer);
    connection.destroy();
  });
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
      const desk = { agentId: agentIds[index], cookie, delayMs: (index / DESKS) * REFRESH_MS };
      streams.push(...(await openIdleDesk(cluster, desk)));
    });
    console.log(`the node uses ${await measureCpu(child)} % of a core, and ${without} % alone`);
    assert.equal(streams.filter((stream) => stream.closed).length, 0);
  });
});
