// Compares the requests of `meridian load --browser` with those of the pages in Chromium.
// If you have changed a page, change its module in cli/loadgen/src/clients/pages.
import assert from "node:assert/strict";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { Office } from "./harness/office.js";
import { startRecorder } from "./harness/recorder.js";
import { Visitor } from "./harness/shop.js";
import { GATE, onTestEnd, test } from "./harness/test.js";
import { eventually } from "./harness/wait.js";
import { holdTimeouts } from "./harness/website.js";

/** The periods of the pages' long timers, in seconds. The driver has those that make requests. */
const TIMERS = {
  visitor: [10, 30, 30, 60],
  desk: [10, 30, 30, 60, 60, 300],
  supervisor: [10, 30, 30, 60, 60, 300],
};
/** These fields are set only if a stream is opened again, which depends on timing. */
const POSITIONS = /(afterNumber|afterNoteNumber|resumeEpoch)$/;

const SCENARIO = `
  name = 'Pages'
  time = { duration = '10m', client_speed = 20.0 }
  arrivals = { chats = 600, shape = 'flat' }
  visitors = { browser = true, patience = { median = '1h', deviation = 0.0 } }
  pages = { passers_by = 1.0, supervisors = 3 }
  messages.pause = { median = '10s', deviation = 0.0 }
  agents.count = 5
  agents.languages = 1
  agents.shifts = 'always'
  agents.talk = { median = '30s', deviation = 0.0 }
  agents.wrap_up = { median = '10s', deviation = 0.0 }
`;

/** Lists the paths of the fields that differ from their defaults. */
function listFields(value, path = "") {
  if (Array.isArray(value)) return value.flatMap((item) => listFields(item, path));
  if (!value || value === "0" || POSITIONS.test(path)) return [];
  // The digests depend on the configuration.
  if (typeof value !== "object" || path === ".known") return [path];
  return Object.entries(value).flatMap(([name, field]) => listFields(field, `${path}.${name}`));
}

/** Describes a request by lines that hold no id. */
function describeRequest({ headers, body }) {
  const path = headers[":path"]
    .replace(/^\/embed\/[^/]+/, "/embed")
    .replace(/^\/assets\/.*/, "/assets")
    .replace(/\?.*/, "?")
    .replace("/api/livechat.v1.", " ");
  const name = `${headers[":method"]} ${path}`;
  const fields = path.includes("Service/") ? listFields(JSON.parse(body)) : [];
  if (/form=lean; page=[0-9a-f]{32}$/.test(headers.accept)) fields.push("lean");
  return [name, ...fields.map((field) => `${name} ${field}`)];
}

/** The requests of some people. */
class Traffic {
  #people = new Map();

  add(person, node, request) {
    if (!this.#people.has(person)) this.#people.set(person, []);
    this.#people
      .get(person)
      .push({ node, port: request.remotePort, lines: describeRequest(request) });
  }

  /** Lists each role's kinds of requests, and the usual number of one person's connections. */
  summarize() {
    const kinds = new Set();
    const connections = {};
    for (const requests of this.#people.values()) {
      const lines = requests.flatMap((request) => request.lines);
      const role = findRole(lines.join("\n"));
      if (!role) continue;

      // The staff has the desk's files in its cache. Only a slow node causes a second ticket.
      const ignored = role === "visitor" ? /favicon|ticket/ : /assets|favicon|ticket/;
      for (const line of lines) if (!ignored.test(line)) kinds.add(`${role}: ${line}`);
      // A working desk refreshes only after a change, such as the queues that the load test adds.
      kinds.delete("desk: POST /desk PageService/GetDesk .known");
      const used = new Set(requests.map(({ node, port }) => `${node}:${port}`));
      (connections[role] ??= []).push(used.size);
    }

    // On a busy machine, somebody may have had to connect again.
    for (const [role, counts] of Object.entries(connections)) {
      const median = counts.sort((a, b) => a - b)[Math.floor((counts.length - 1) / 2)];
      kinds.add(`${role}: ${median} connections`);
    }
    return kinds;
  }
}

/** Tells a person's role from their requests. Returns nothing while they sign in. */
function findRole(requests) {
  if (requests.includes("WatchNow")) return "supervisor";
  if (requests.includes("Subscribe")) return "desk";
  if (requests.includes("/desk")) return undefined;
  return /launcher\?|embed$/m.test(requests) ? "visitor" : "passer-by";
}

const subtract = (lines, others) => [...lines].filter((line) => !others.has(line)).sort();

/** Keeps a page's long timers from running. `runTimers` runs each once, and returns its period. */
function holdTimers(page) {
  return page.addInitScript(() => {
    const start = window.setInterval;
    const held = [];
    window.setInterval = (run, ms) => (ms < 10_000 ? start(run, ms) : -held.push({ run, ms }));
    window.runTimers = () => held.map(({ run, ms }) => (run(), ms / 1000)).sort((a, b) => a - b);
  });
}

test.describe("the load test's browsers", () => {
  const office = new Office({ size: 2, nodeUrls: true });
  const recorders = [];
  test.afterAll(() => recorders.forEach((stop) => stop()));

  async function signIn(name, role) {
    const desk = await office.createDesk({ userAgent: name });
    await holdTimers(desk.page);
    const request = { requestId: name, name, role };
    const { link } = await office.cluster.call("AccountService/CreateSignInLink", request);
    await desk.page.goto(office.cluster.origin + link.slice(link.indexOf("/desk")));
    await desk.page.locator("main .primary").click();
    return desk;
  }

  /** Plays a passer-by, and one chat from start to end while a supervisor watches. */
  async function playPages() {
    const [bruno] = await office.hire("lamps", ["Bruno"], { queue: { wrap_up: "5m" } });
    const site = { data: { queue: "lamps" } };
    const passerBy = await office.browse({ site, userAgent: "passer-by", prepare: holdTimeouts });
    await passerBy.locator("meridian-chat button").waitFor();

    const supervisor = await signIn("sara", "supervisor");
    await supervisor.waitForText("Wallboard");
    const desk = await signIn(bruno, "agent");
    await desk.waitForText("Hello, Bruno");
    await desk.startWork();

    const prepare = (page) => Promise.all([holdTimers(page), holdTimeouts(page)]);
    const page = await office.browse({ site, userAgent: "visitor", prepare });
    const visitor = await Visitor.openWidget(page);
    await visitor.say("Hello");
    await desk.offer.waitFor();
    await visitor.waitForThread(["Hello"]);
    const timers = {
      visitor: await visitor.frame.evaluate(() => window.runTimers()),
      desk: await desk.page.evaluate(() => window.runTimers()),
      supervisor: await supervisor.page.evaluate(() => window.runTimers()),
    };

    await desk.accept("Hello");
    await desk.say("Welcome");
    await visitor.waitForThread(["Hello", "Welcome"]);
    await visitor.say("Thanks");
    await desk.waitForThread(["Hello", "Welcome", "Thanks"]);
    await desk.act("Close");
    await desk.submit();
    await desk.click("Done");
    await visitor.frame.getByLabel("4 of 5").check();
    await visitor.click("Submit");
    await visitor.waitForText("Thank you!");
    return timers;
  }

  test("send the requests of the real pages", GATE, async () => {
    const { cluster } = office;
    const chromium = new Traffic();
    const driver = new Traffic();
    const endpoints = [];
    for (const node of cluster.nodes) {
      const { port, stop } = await startRecorder(cluster, node, (request) => {
        const { remoteAddress, headers } = request;
        // A preflight means that a busy machine has made a page change its node.
        if (headers[":method"] === "OPTIONS") return;

        // Each simulated person has an address of their own.
        if (remoteAddress !== "127.0.0.1") driver.add(remoteAddress, node.id, request);
        else if (!headers["user-agent"].includes("tonic"))
          chromium.add(headers["user-agent"], node.id, request);
      });
      recorders.push(stop);
      node.network.pickPort = () => port;
      endpoints.push(`https://127.0.0.1:${port}`);
    }

    assert.deepEqual(await playPages(), TIMERS);

    writeFileSync(join(cluster.directory, "pages.toml"), SCENARIO);
    const words = ["load", "--scenario=pages.toml", "--allow-existing-config"];
    const load = cluster.spawn(...words, `--endpoint=${endpoints}`);
    onTestEnd(() => load.kill("SIGKILL"));

    // A simulated visitor rates last, so by then the driver has made every kind of request.
    await eventually(() => {
      const [real, simulated] = [chromium.summarize(), driver.summarize()];
      const differences = { missing: subtract(real, simulated), extra: subtract(simulated, real) };
      assert.deepEqual(differences, { missing: [], extra: [] });
    });
  });
});
