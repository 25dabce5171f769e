import assert from "node:assert/strict";
import { ScriptedAgent } from "./agent.js";
import { openPage } from "./browser.js";
import { Cluster } from "./cluster.js";
import { test } from "./test.js";
import { eventually } from "./wait.js";
import { startWebsite } from "./website.js";

/** A visitor's open widget. */
export class Visitor {
  /** Opens the panel, unless it has followed from the previous page. */
  static async openWidget(page, activate = (button) => button.click({ timeout: 2000 })) {
    await eventually(async () => {
      if (await page.locator("meridian-chat iframe").isVisible()) return;
      await activate(page.locator("meridian-chat button"));
    });
    return Visitor.findWidget(page);
  }

  /** Waits for an open panel, or for the chat as a page of its own. */
  static async findWidget(page) {
    const launcher = page.locator("meridian-chat button");
    const frame = page.url().includes("/embed/")
      ? page.mainFrame()
      : await (await page.waitForSelector("meridian-chat iframe")).contentFrame();
    await frame.waitForSelector("footer textarea");
    return Object.assign(new Visitor(), {
      page,
      frame,
      launcher,
      field: frame.locator("footer textarea"),
    });
  }

  async say(text) {
    await this.field.fill(text);
    const isPhone = await this.frame.evaluate(() => matchMedia("(pointer: coarse)").matches);
    await this.field.press(isPhone ? "Control+Enter" : "Enter");
  }

  /** Fills a field of a form, and submits the form. */
  async submit(label, value) {
    await this.frame.getByLabel(label, { exact: true }).fill(value);
    await this.frame.getByLabel(label, { exact: true }).press("Enter");
  }

  click(name) {
    return this.frame.getByRole("button", { name, exact: true }).click();
  }

  waitForText(text) {
    return this.frame.getByText(text).first().waitFor();
  }

  /** Waits until the thread has exactly these messages, and none is unsent. */
  waitForThread(texts) {
    return eventually(async () => {
      assert.deepEqual(await this.frame.locator("[role=log] .bubble").allTextContents(), texts);
      assert.equal(await this.frame.locator(".message").count(), texts.length);
    });
  }
}

/** Opens the widget, and checks that it has no chat and no draft. */
export async function expectEmptyWidget(page) {
  const visitor = await Visitor.openWidget(page);
  await visitor.waitForText("How can we help?");
  await visitor.waitForThread([]);
  assert.equal(await visitor.field.inputValue(), "");
  return visitor;
}

export const listCookieNames = async (page) =>
  (await page.context().cookies()).map(({ name }) => name);

/** A cluster and a website for the enclosing suite, with the worker's browser. */
export class Shop {
  #queues = 0;

  constructor(clusterOptions) {
    test.beforeAll(async ({ browser }) => {
      this.cluster = await Cluster.start(clusterOptions);
      this.website = await startWebsite(this.cluster);
      this.browser = browser;
    });
    test.afterAll(async () => {
      this.website?.stop();
      await this.cluster?.stop();
    });
  }

  /**
   * Gives the widget a new queue, so that tests share no chats. Returns its signed-on agents.
   * `agent` has more settings for them, and `absent` lists agents who do not sign on.
   */
  async openQueue({
    names = ["Bruno"],
    workspace,
    queue,
    widget,
    agent,
    absent = [],
    schedules = [],
  } = {}) {
    this.queueId = `queue-${++this.#queues}`;
    const queues = [this.queueId];
    const languages = ["en", "de", "ar", "he", "ja"].map((language) => ({
      language,
      level: "native",
    }));
    const agents = names.map((name, index) => ({
      id: `${this.queueId}-${index}`,
      name,
      region: "eu",
      languages,
      queues,
      capacity: 1,
      ...agent,
    }));
    const origins = [this.website.origin, this.website.origin.replace("//", "//*.")];
    await this.cluster.apply({
      workspace: {
        name: "Acme Support",
        ...workspace,
        widgets: [{ id: "shop", origins, queues, ...widget }],
      },
      regions: [{ id: "eu", time_zone: "Europe/Berlin", schedule: "office" }],
      schedules: [
        { id: "office", time_zone: "UTC", week: [{ days: ["mon"], from: "09:00", to: "17:00" }] },
        ...schedules,
      ],
      queues: [{ id: this.queueId, offer_timeout: "5m", ...queue }],
      agents: [
        ...agents,
        ...absent.map((other) => ({ region: "eu", languages, queues, capacity: 1, ...other })),
      ],
    });
    const signedOn = [];
    for (const { id } of agents) signedOn.push(await ScriptedAgent.signOn(this.cluster, id));
    return signedOn;
  }

  /**
   * Opens a page of the website. `prepare` gets the page before it loads.
   * `site` goes to `publish`, and the rest to `openPage`.
   */
  async browse({ site, prepare, browser = this.browser, ...options } = {}) {
    const page = await openPage(browser, {
      viewport: { width: 640, height: 680 },
      ...options,
    });
    await prepare?.(page);
    await page.goto(this.website.publish(site));
    return page;
  }

  async visit(options) {
    return Visitor.openWidget(await this.browse(options));
  }

  /** Returns both sides of an active chat whose first message is "Hello". */
  async startChat({ queue, ...options } = {}) {
    const [agent] = await this.openQueue({ queue });
    const visitor = await this.visit(options);
    await visitor.say("Hello");
    await agent.accept();
    await visitor.waitForText("Bruno joined");
    return { visitor, agent };
  }

  async listChats() {
    return (
      (await this.cluster.call("SupervisorService/ListChats", { queueId: this.queueId })).chats ??
      []
    );
  }
}
