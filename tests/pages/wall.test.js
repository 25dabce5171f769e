import assert from "node:assert/strict";
import { randomUUID } from "node:crypto";
import { ScriptedAgent } from "./harness/agent.js";
import {
  NETWORK_ERRORS,
  inspect,
  openPage,
  recordDownloads,
  savePictures,
} from "./harness/browser.js";
import { MovableClock, findNoonZone } from "./harness/clock.js";
import { Shop } from "./harness/shop.js";
import { GATE, expect, test } from "./harness/test.js";
import { eventually } from "./harness/wait.js";

const ZONES = {
  eu: "Europe/Dublin",
  us: "America/New_York",
  ap: "Asia/Singapore",
  brazil: "America/Sao_Paulo",
  sydney: "Australia/Sydney",
};
const STAFFED = ["eu", "eu", "eu", "us", "us", "ap", "brazil"];
const VISITORS = [
  "America/Los_Angeles",
  "Africa/Nairobi",
  "Asia/Kolkata",
  "America/Lima",
  "Europe/Helsinki",
  "Asia/Tokyo",
];
const week = [
  { days: ["mon", "tue", "wed", "thu", "fri", "sat", "sun"], from: "08:00", to: "17:00" },
];
const CONFIGURATION = {
  workspace: { name: "Acme Support" },
  schedules: Object.entries(ZONES).map(([id, zone]) => ({ id, time_zone: zone, week })),
  regions: Object.entries(ZONES).map(([id, zone]) => ({ id, time_zone: zone, schedule: id })),
  queues: [
    { id: "support", auto_accept: true, service_level_target: 90 },
    { id: "accounts", service_level_threshold: "10m" },
    { id: "billing", name: "Invoices", service_level_threshold: "1s" },
    { id: "sales" },
  ],
  agents: STAFFED.map((region, index) => ({
    id: `agent-${index}`,
    name: "Agent",
    region,
    languages: [{ language: "en", level: "native" }],
    queues: ["support"],
    capacity: 1,
  })),
};

test.describe("the wallboard", () => {
  const shop = new Shop({ size: 3 });
  let cluster, key;

  test.beforeAll(async () => {
    cluster = shop.cluster;
    await cluster.apply(CONFIGURATION);
    await cluster.call("AdminService/SetEmergencyClose", { requestId: "1", queueId: "sales" });
    key = await cluster.createKey("wall", "wallboard");
    for (const { id } of CONFIGURATION.agents) await ScriptedAgent.signOn(cluster, id);
  });

  const openScreen = (options) =>
    openPage(shop.browser, {
      viewport: { width: 1600, height: 900 },
      expectedErrors: NETWORK_ERRORS,
      ...options,
    });
  const startChat = (fields) =>
    cluster.call("VisitorService/StartChat", { requestId: randomUUID(), ...fields });

  async function showBoard(page, query = "") {
    await page.goto(`${cluster.origin}/wall${query}#key=${key}`);
    await page.waitForSelector(".board");
    return page;
  }

  test("asks for its key once", GATE, async () => {
    const page = await openScreen({ expectedErrors: /status of 401/ });
    await page.goto(`${cluster.origin}/wall`);
    await page.getByLabel("Key").fill("wrong");
    await page.keyboard.press("Enter");
    await page.getByText("Access was denied").waitFor();
    await inspect(page, "wall-sign-in");
    await page.getByLabel("Key").fill(key);
    await page.keyboard.press("Enter");
    await page.waitForSelector(".board");
    await page.reload();
    await page.waitForSelector(".board");
  });

  test("shows figures, the worst queue first, and who answered whom", async () => {
    const page = await openScreen();
    const checkBudget = recordDownloads(page);
    await showBoard(page);
    assert.equal(page.url(), `${cluster.origin}/wall`);
    for (let count = 0; count < 9; count++)
      await startChat({ queueId: count < 7 ? "billing" : "accounts", regionId: "us" });
    for (const zone of VISITORS) await startChat({ queueId: "support", timeZone: zone });
    await eventually(async () => {
      assert.match(
        (await page.locator(".figures dd").allTextContents()).join(),
        // The seven late visitors are misses beside the six answers.
        /^9,[\dms ]+,46%,6 \/ 7$/,
      );
      assert.equal(await page.locator(".figures dt").first().textContent(), "▲ waiting · 7 late");
      assert.equal(await page.locator("tbody th").first().textContent(), "▲ Invoices");
      assert.equal(await page.locator(".arc").count(), VISITORS.length);
    });
    await inspect(page, "wall");
    await page.keyboard.press("Alt+t");
    await page.getByRole("row", { name: /^US .* 2 agents at work 9/ }).waitFor();
    await inspect(page, "wall-table");
    await checkBudget({ kilobytes: 85, requests: 6 });
  });

  test("puts the sun where the demo's clock says", GATE, async () => {
    const page = await openScreen();
    for (const [hour, inDublin, isLit] of [
      [0, "01:00", (x) => x > 800],
      [12, "13:00", (x) => x < 700],
    ]) {
      await showBoard(
        page,
        `?began=${Date.now()}&from=${Date.UTC(2026, 5, 21, hour, 0, 30)}&speed=0.001`,
      );
      await page.getByText(`EU ${inDublin}`).waitFor();
      // South of the tropics, Australia is lit at midnight UTC, and the other continents at noon.
      const daylight = await page.locator(".land path").last().getAttribute("d");
      const south = [...daylight.matchAll(/M(\S+) (.+?)h/g)].filter(([, , y]) => y > 400);
      assert.ok(south.length > 10 && south.every(([, x]) => isLit(x)), `at ${hour}:00 UTC`);
    }
  });

  test("speaks Arabic, and German on a phone", GATE, async () => {
    const arabic = await showBoard(await openScreen({ locale: "ar-EG" }));
    await arabic.getByRole("button", { name: "جدول" }).waitFor();
    await inspect(arabic, "wall-ar");
    const phone = await showBoard(
      await openScreen({ locale: "de", viewport: { width: 320, height: 1200 } }),
    );
    assert.equal(await phone.evaluate(() => document.documentElement.scrollWidth), 320);
    await phone.locator(".regions").waitFor();
    await inspect(phone, "wall-de-phone");
  });

  test("reloads if a node lacks its files, and if the nodes have a new version", GATE, async () => {
    const page = await openScreen({ expectedErrors: /status of 404|net::ERR_/ });
    let missing = 1;
    await page.route("**/wall/main.js", (route) =>
      missing-- > 0 ? route.fulfill({ status: 404 }) : route.continue(),
    );
    await page.clock.install();
    await showBoard(page);
    assert.ok(missing < 0);

    await page.route("**/WatchWallboard", (route) =>
      route.fulfill({ headers: { "meridian-pages": "newer" } }),
    );
    cluster.network.cut();
    let reloaded = false;
    page.on("load", () => (reloaded = true));
    await eventually(async () => {
      await page.clock.fastForward(60_000);
      if (!reloaded) await page.waitForEvent("load", { timeout: 2000 });
    });
  });

  test("marks stale figures and a dead region", GATE, async () => {
    const page = await showBoard(await openScreen());
    cluster.network.freeze();
    await page.getByText("No connection. These figures are from").waitFor();
    await inspect(page, "wall-stale");
    await cluster.kill(cluster.nodes[0]);
    cluster.network.restore();
    await page.getByText("nodes up: 2 of 3").waitFor();
    await page.locator(".region", { hasText: /^EU.*nodes down/ }).waitFor();
    await inspect(page, "wall-region-down");
  });
});

test.describe("the wallboard after a weekend", () => {
  const clock = new MovableClock(Date.now());
  const shop = new Shop({ size: 3, environment: clock.environment });

  test("shows the backlog apart, keeps long waits on screen, and fills the rings", async () => {
    const { cluster } = shop;
    await cluster.apply({
      ...CONFIGURATION,
      agents: [],
      queues: [{ id: "billing", max_wait: "24h" }],
    });
    const key = await cluster.createKey("wall", "wallboard");
    function startChat(fields) {
      const request = { requestId: randomUUID(), queueId: "billing", topic: "Hello", ...fields };
      return cluster.call("VisitorService/StartChat", request);
    }
    const mails = [];
    for (let count = 0; count < 20; count++)
      mails.push(await startChat({ reconnectTimeout: "5s" }));
    await clock.advanceTo(cluster, clock.now() + 22 * 3_600_000);
    const { chat: live } = await startChat({ timeZone: "America/Chicago" });
    await clock.advanceTo(cluster, clock.now() + 23.5 * 3_600_000);

    for (const locale of ["en-GB", "de", "ja", "ar-EG"]) {
      const viewport = { width: 1600, height: 900 };
      const page = await openPage(shop.browser, { viewport, locale });
      await page.goto(`${cluster.origin}/wall#key=${key}`);
      await page.locator(".backlog .unit").first().waitFor();
      const overflows = (element) => element.scrollWidth > element.clientWidth;
      for (const part of [".figures", ".queues", "html"]) {
        assert.equal(await page.locator(part).evaluate(overflows), false, `${part} in ${locale}`);
      }
      if (locale !== "en-GB") continue;

      await eventually(async () => {
        assert.deepEqual(await page.locator(".backlog dd").allTextContents(), [
          "20",
          "1d 21h",
          "0",
        ]);
        assert.match((await page.locator(".figures dd").allTextContents()).join(), /^21,23h 3\dm,/);
      });
      const ring = page.locator(".region", { hasText: /^US/ }).locator("circle + text");
      assert.equal(await ring.textContent(), "1");
      await inspect(page, "wall-backlog");
    }

    await test.step("has figures that agree while only the weekend's mail is left", async () => {
      const leave = { requestId: randomUUID(), chatId: live.chatId };
      await cluster.call("VisitorService/LeaveChat", leave);
      await cluster.apply({ agents: [{ ...CONFIGURATION.agents[0], queues: ["billing"] }] });
      const agent = await ScriptedAgent.signOn(cluster, "agent-0", { pullsMail: true });
      for (const { chat } of mails.slice(10))
        await agent.act({ takeChat: { chatId: chat.chatId } });

      const page = await openPage(shop.browser, {
        viewport: { width: 1600, height: 900 },
        timezoneId: findNoonZone(clock.now()),
      });
      await page.goto(`${cluster.origin}/wall#key=${key}`);
      await expect(page.locator(".figures > div").nth(0)).toContainText(/\d+ late/);
      await expect(page.locator(".figures > div").nth(1)).toHaveText(/longest wait.*1d 21h$/);
      await expect(page.locator(".today")).toContainText("received0from earlier days21answered10");
      await savePictures(page, "wall-monday");
    });
  });
});
