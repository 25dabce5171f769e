import assert from "node:assert/strict";
import { NETWORK_ERRORS, inspect, savePictures } from "./harness/browser.js";
import { Desk, Office } from "./harness/office.js";
import { GATE, onTestEnd, test } from "./harness/test.js";

/** Writes are fenced between the loss of a session and its resumption. */
const expectedErrors = [NETWORK_ERRORS, /status of 409/];

/** Stops the computer's clock at a time. Timers keep running. */
function setComputerTime(page, ms) {
  return page.evaluate((ms) => void (Date.now = () => ms), ms);
}

async function startChat(office, queueId) {
  const [agent] = await office.hire(queueId, ["Bruno"]);
  const desk = await office.startWork(agent, { expectedErrors });
  const visitor = await office.addChat("Hello");
  await desk.accept("Hello");
  return { agent, desk, visitor };
}

test.describe("the desk under faults", () => {
  const office = new Office();

  test("keeps a chat through a reload, a second tab and a second desk", GATE, async () => {
    const { agent, desk, visitor } = await startChat(office, "tabs");
    await desk.page.reload();
    await desk.waitForPresence("AVAILABLE");
    await desk.field.fill("A draft");

    const tab = new Desk(await desk.page.context().newPage());
    await tab.page.goto(desk.page.url());
    await tab.waitForText("open in another tab");
    await tab.waitForThread(["Hello"]);
    assert.equal(await tab.field.count(), 0, "a second tab only reads");
    await inspect(tab.page, "desk-second-tab");
    assert.ok(await desk.field.isEditable(), "a second tab alone takes nothing");
    await tab.click("Work here");
    await tab.waitForPresence("AVAILABLE");
    await desk.waitForText("open in another tab");
    await tab.say("From the tab");
    await tab.waitForThread(["Hello", "From the tab"]);

    const laptop = await office.startWork(agent, { expectedErrors });
    await tab.waitForText("moved to another desk");
    await savePictures(tab.page, "desk-fenced");
    await laptop.rows.click();
    await laptop.waitForThread(["Hello", "From the tab"]);
    await desk.startWork();
    await laptop.waitForText("moved to another desk");
    await desk.click("Send");
    await visitor.waitForThread(["Hello", "From the tab", "A draft"]);
  });

  test("keeps the status and the chat if a second tab takes over and closes", async () => {
    const { desk, visitor } = await startChat(office, "closing");
    const tab = new Desk(await desk.page.context().newPage());
    await tab.page.goto(desk.page.url());
    await visitor.say("Are you there?");
    await tab.waitForThread(["Hello", "Are you there?"]);

    await tab.click("Work here");
    await desk.waitForText("open in another tab");
    await tab.page.locator(".inbox > .status > button").click();
    await tab.pick("Take a break");
    await tab.waitForPresence("BREAK");
    await tab.page.reload();
    await tab.waitForPresence("BREAK");

    await tab.page.close();
    await desk.waitForPresence("BREAK");
    await desk.rows.click();
    await desk.say("I am");
    await visitor.waitForThread(["Hello", "Are you there?", "I am"]);
    await desk.waitForPresence("BREAK");
  });

  test("does not go back to work in one tab after the agent has stopped in another", async () => {
    const [agent] = await office.hire("stopping", ["Bruno"]);
    const desk = await office.startWork(agent, { expectedErrors });
    const tab = new Desk(await desk.page.context().newPage());
    await tab.page.goto(desk.page.url());
    await tab.waitForText("open in another tab");

    await desk.page.locator(".inbox > .status > button").click();
    await desk.pick("Stop work");
    await tab.waitForText("Hello, Bruno");
  });

  test("sends a rejected message again, and signs out once its key is deleted", GATE, async () => {
    const [agent] = await office.hire("keys", ["Bruno"]);
    const key = await office.cluster.createKey("laptop", "agent", `--for=${agent}`);
    const desk = await office.createDesk({ expectedErrors: /status of 40[13]/ });
    await desk.page.goto(`${office.cluster.origin}/desk#key=${key}`);
    await desk.startWork();
    const visitor = await office.addChat("Hello");
    await desk.accept("Hello");

    const json = { code: "permission_denied", message: "blocked by a proxy" };
    const reject = (route) => route.fulfill({ status: 403, json });
    await desk.page.route(/SendMessages/, reject, { times: 1 });
    await desk.say("one");
    await desk.waitForText("Not sent: blocked by a proxy");
    await desk.say("two");
    await desk.click("Try again");
    await visitor.waitForThread(["Hello", "two", "one"]);
    await desk.waitForThread(["Hello", "two", "one"]);

    await office.cluster.call("AccessService/DeleteApiKey", {
      requestId: "lost",
      apiKeyId: "laptop",
    });
    await desk.waitForText("Your sign-in has expired");
    assert.equal(await desk.page.getByRole("log").count(), 0);
  });

  test("counts down the grace period, and notices sleep and a wrong clock", GATE, async () => {
    const { desk } = await startChat(office, "grace");
    const { network } = office.cluster;
    onTestEnd(() => network.restore());
    const start = Date.now();
    await setComputerTime(desk.page, start);
    network.refuse();
    await desk.waitForText("Your chats are kept");
    await desk.say("Are you there?");
    await desk.waitForText("waiting for the network");
    await inspect(desk.page, "desk-reconnecting");
    await setComputerTime(desk.page, start + 45_000);
    await desk.waitForText("will soon go to colleagues");
    await desk.waitForText("15s left");
    await inspect(desk.page, "desk-grace-ending", ".notices");
    await setComputerTime(desk.page, start + 60_000);
    await desk.waitForText("have probably gone");

    network.restore();
    await desk.waitForPresence("AVAILABLE");
    await setComputerTime(desk.page, start + 60_000 + 3_600_000);
    await desk.waitForText("This computer slept for 1 hr");
    await desk.waitForText("clock is off by");
    await desk.waitForPresence("AVAILABLE");
    await office.addChat("On time?");
    await desk.page.getByRole("timer", { name: /^[1-5]m \d\ds left/ }).waitFor();
    await inspect(desk.page, "desk-slept", ".notices");
  });
});

test.describe("the desk on a leader", () => {
  const office = new Office({ size: 3 });

  test("loses no message if the network freezes or the leader dies", GATE, async () => {
    const { cluster } = office;
    const leader = await cluster.findLeader();
    cluster.prefer(leader);
    const { desk, visitor } = await startChat(office, "failover");
    cluster.network.freeze();
    await visitor.say("one");
    await desk.say("two");
    await desk.waitForText("waiting for the network");
    cluster.network.restore();
    await desk.waitForThread(["Hello", "one", "two"]);

    await desk.say("three");
    await cluster.kill(leader);
    await desk.say("four");
    await desk.say("five");
    const texts = ["Hello", "one", "two", "three", "four", "five"];
    await visitor.waitForThread(texts);
    await visitor.say("six");
    await desk.waitForThread([...texts, "six"]);
    await desk.waitForPresence("AVAILABLE");
  });
});
