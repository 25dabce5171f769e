import assert from "node:assert/strict";
import { hash, randomBytes, randomUUID } from "node:crypto";
import { openPage } from "./browser.js";
import { Shop } from "./shop.js";
import { eventually } from "./wait.js";

/** A background call may cross the end of its chat. The desk ignores that, but Chromium logs it. */
export const LATE_CALLS =
  /status of 40[0349].*\/(MarkRead|SetTyping|GetChatContext|SuggestReplies|ListMessages)$/;

/** Returns the settings for one shift, given in hours from now. */
export function planShift(id, ...hours) {
  const [from, to] = hours.map((hour) => new Date(Date.now() + hour * 3_600_000).toISOString());
  return {
    agent: { schedule: id },
    schedules: [{ id, spans: [{ starts_at: from, ends_at: to }] }],
  };
}

/** An agent's or a supervisor's page. */
export class Desk {
  constructor(page) {
    this.page = page;
    this.field = page.locator("#composer");
    this.offer = page.getByRole("article");
    this.dialog = page.getByRole("dialog");
    this.rows = page.locator(".chat-item");
    this.searchField = page.locator("#inbox-search");
  }

  click(name, scope = this.page) {
    return scope.getByRole("button", { name, exact: true }).click();
  }

  async press(...keys) {
    for (const key of keys) await this.page.keyboard.press(key);
  }

  /** Chooses from the open picker or menu. */
  pick(name) {
    const [option, item, choice] = ["option", "menuitem", "menuitemradio"].map((role) =>
      this.dialog.getByRole(role, { name }),
    );
    // A transfer also lists the absent namesakes of earlier tests, after those at work.
    return option.or(item).or(choice).first().click();
  }

  /** Opens a page by its button in the rail. */
  goTo(name) {
    return this.click(name, this.page.locator(".rail"));
  }

  /** Opens the part of an address after `#/`, once the desk has loaded. */
  async openAddress(address) {
    await this.page.locator(".rail").waitFor();
    await this.page.evaluate((address) => (location.hash = `#/${address}`), address);
  }

  /** Chooses a tab of the inbox. */
  showList(name) {
    return this.page.locator(".inbox").getByRole("tab", { name }).click();
  }

  /** Opens a chat from one of the inbox's lists, by any text of its row. */
  async openChat(text, list = "all") {
    await this.openAddress(`inbox?list=${list}`);
    await this.rows.filter({ hasText: text }).click();
  }

  async search(words) {
    await this.searchField.fill(words);
    await this.searchField.press("Enter");
  }

  /** Waits until the inbox lists exactly these customers. */
  waitForRows(names) {
    return eventually(async () => {
      assert.deepEqual(await this.rows.locator("strong").allTextContents(), names);
    });
  }

  /** Submits the open form and waits for its success. */
  async submit() {
    await this.dialog.locator(".primary").click();
    await this.dialog.waitFor({ state: "detached" });
  }

  waitForText(text, scope = this.page) {
    return scope.getByText(text).first().waitFor();
  }

  waitForPresence(presence) {
    return this.page.locator(`.rail .PRESENCE_${presence}`).waitFor({ state: "attached" });
  }

  /** Presses "Start work" or "Work here", in any language. */
  async startWork() {
    await this.page.locator("body > main .primary").click();
    await this.waitForPresence("AVAILABLE");
  }

  async accept(topic) {
    const offer = this.offer.filter({ hasText: topic });
    await offer.locator(".primary").click();
    // A returning chat may be on screen already.
    await offer.waitFor({ state: "detached" });
    await this.waitForText(topic, this.page.getByRole("log"));
  }

  /** Takes a waiting mail, by any text of its row. */
  async takeMail(text) {
    await this.openChat(text, "waiting");
    await this.page.locator(".chat .primary:not(.composer *, .offer *)").click();
    await this.page.locator(".composer .send-buttons [aria-haspopup]").waitFor();
    await this.page.locator("[role=log] .message").first().waitFor();
  }

  async say(text) {
    await this.field.fill(text);
    const isEmail = (await this.field.getAttribute("enterkeyhint")) === "enter";
    await this.field.press(isEmail ? "Control+Enter" : "Enter");
  }

  /** Types Markdown, and sends it once its preview shows. */
  async sayFormatted(text) {
    await this.field.fill(text);
    await this.click("Use formatting");
    await this.page.locator(".composer .send:enabled").waitFor();
    await this.field.press("Control+Enter");
  }

  /** Chooses the tab "Reply" or "Note" above the field. */
  chooseMode(name) {
    return this.page.locator(".composer").getByRole("tab", { name }).click();
  }

  /** Presses a button in the chat's header. Dialogs and notices have a "Close" of their own. */
  act(name) {
    return this.click(name, this.page.locator(".chat-head"));
  }

  /** Chooses from the menu in the chat's header. */
  async pickMore(name) {
    await this.click("More", this.page.locator(".chat-head"));
    await this.pick(name);
  }

  async attach(name, buffer = Buffer.from("Content")) {
    const opened = this.page.waitForEvent("filechooser");
    await this.click("Attach a file");
    await (await opened).setFiles({ name, mimeType: "application/octet-stream", buffer });
  }

  /**
   * Takes the focus from the page, and returns a function that lists its notifications. A headless
   * browser always has the focus, and shows none.
   */
  async recordNotifications(permission) {
    await this.page.evaluate((permission) => {
      document.hasFocus = () => false;
      window.notified = [];
      window.Notification = class {
        static permission = permission;
        static requestPermission = () => (this.permission = "granted");
        constructor(title) {
          window.notified.push(title);
        }
        close() {}
      };
    }, permission);
    return () => this.page.evaluate(() => window.notified);
  }

  /** Waits until the current chat has exactly these messages and notes, and none is unsent. */
  waitForThread(texts) {
    return eventually(async () => {
      assert.deepEqual(await this.page.locator("[role=log] .bubble").allTextContents(), texts);
      assert.equal(
        await this.page.locator("#thread .message:not(.earlier *)").count(),
        texts.length,
      );
    });
  }
}

/** A shop whose staff works in browsers. */
export class Office extends Shop {
  /**
   * Gives the widget a new queue and new agents, so that tests share no chats. `agent` has the
   * settings of all agents, and `each` those of each one.
   */
  async hire(queueId, names, { queue, agent, each = [], workspace, schedules = [] } = {}) {
    this.queueId = queueId;
    const queues = [queueId];
    const languages = ["en", "de", "pt-BR"].map((language) => ({ language, level: "native" }));
    const common = { region: "eu", languages, queues, capacity: 5, ...agent };
    const agents = names.map((name, index) => ({
      id: `${queueId}-${index}`,
      name,
      ...common,
      ...each[index],
    }));
    const week = [{ days: ["mon"], from: "09:00", to: "17:00" }];
    await this.cluster.apply({
      workspace: {
        name: "Acme Support",
        widgets: [{ id: "shop", origins: [this.website.origin], queues }],
        break_after: "0s",
        ...workspace,
      },
      saved_replies: [
        { id: "hello", text: "Hello! How can I help?" },
        { id: "wait", text: "One moment, please." },
      ],
      regions: [{ id: "eu", time_zone: "Europe/Berlin", schedule: "office" }],
      schedules: [{ id: "office", time_zone: "UTC", week }, ...schedules],
      queues: [{ id: queueId, offer_timeout: "5m", ...queue }],
      agents,
    });
    return agents.map(({ id }) => id);
  }

  /** Creates a person's key through the API, which is cheaper than starting the command line. */
  async createKey(subject, role = "agent") {
    const apiKeyId = `key-${randomUUID()}`;
    const secret = randomBytes(32).toString("hex");
    await this.cluster.call("AccessService/CreateApiKey", {
      requestId: apiKeyId,
      apiKey: { apiKeyId, role, subject },
      secretSha256: hash("sha256", secret, "base64"),
    });
    return `mkey.${apiKeyId}.${secret}`;
  }

  /** Opens an empty page in a browser profile of its own. */
  async createDesk({ expectedErrors, ...options } = {}) {
    const patterns = [LATE_CALLS, expectedErrors ?? []].flat(2);
    const page = await openPage(this.browser, {
      viewport: { width: 1280, height: 720 },
      expectedErrors: new RegExp(patterns.map(({ source }) => source).join("|")),
      ...options,
    });
    return new Desk(page);
  }

  /** Signs a person in. `prepare` gets the page before it loads. */
  async signIn(name, { role, prepare, ...options } = {}) {
    const desk = await this.createDesk(options);
    await prepare?.(desk.page);
    await desk.page.goto(`${this.cluster.origin}/desk#key=${await this.createKey(name, role)}`);
    return desk;
  }

  async startWork(agentId, options) {
    const desk = await this.signIn(agentId, options);
    await desk.startWork();
    return desk;
  }

  /** Starts the chat of a visitor who leaves at once, and waits until it is in the backlog. */
  async addBacklogChat(topic, fields) {
    const chat = await this.addChat(topic, { reconnectTimeout: "5s", ...fields });
    await eventually(async () => assert.ok((await chat.read()).backlog));
    return chat;
  }

  /** Starts the chat of a visitor who uses the API. */
  async addChat(topic, fields) {
    const request = { requestId: randomUUID(), queueId: this.queueId, languages: ["en"], topic };
    const { chat } = await this.cluster.call("VisitorService/StartChat", { ...request, ...fields });
    const { chatId } = chat;
    const call = (method, body) => this.cluster.call(method, { chatId, ...body });
    return {
      chatId,
      call,
      read: async () => (await call("SupervisorService/ExplainChat")).chat,
      say: (text, fields) =>
        call("ConversationService/SendMessages", {
          senderId: randomUUID(),
          firstSequence: 1,
          messages: [{ text }],
          ...fields,
        }),
      waitForThread: (texts) =>
        eventually(async () => {
          const { entries } = await call("ConversationService/ListMessages");
          const stored = entries.flatMap((entry) => entry.text ?? []);
          assert.deepEqual(stored, texts);
        }),
    };
  }
}
