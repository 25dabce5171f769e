// Acme sells lamps, and answers from Tokyo, Lisbon and Denver. Scenes with a live team use it.
import { randomUUID } from "node:crypto";
import { ScriptedAgent } from "../harness/agent.js";
import { openPage } from "../harness/browser.js";
import { MovableClock, findLocalTime, findNextFriday } from "../harness/clock.js";
import { MailServer } from "../harness/mail.js";
import { Office } from "../harness/office.js";
import { test } from "../harness/test.js";
import { SIGNING_WIDGET, signVisitor } from "../harness/tokens.js";
import { LAPTOP } from "./camera.js";

export const [TOKYO, LISBON, DENVER] = ["Asia/Tokyo", "Europe/Lisbon", "America/Denver"];
const SUPPORT_ADDRESS = "help@acme.example";
/** Each move of the clock changes the leader, which open pages may notice. */
const NO_LEADER = /status of 503/;
const WEBSITE = "https://acme.example";
const DAYS = ["Fri", "Sat", "Sun", "Mon", "Tue"];

const LOGO = `<svg xmlns="http://www.w3.org/2000/svg" width="40" height="40">
  <path d="M0 0h40v40H0z" fill="#fff"/><path d="m20 10 10 20h-6l-4-9-4 9h-6z" fill="#4c2fa8"/></svg>`;

/** Each row has a name, the languages besides English, the queues, and further settings. */
const STAFF = {
  ap: [
    ["Yui Sato", "ja", "support"],
    ["Kenji Mori", "ja", "support"],
    ["Mei Tan", "zh", "support"],
    ["Haru Ito", "ja", "support sales"],
  ],
  eu: [
    ["Tiago Reis", "pt", "repairs", { schedule: "early" }],
    ["Lena Vogel", "de", "support"],
    ["Jonas Weber", "de", "support"],
    ["Inês Costa", "pt de", "support"],
    ["Omar Haddad", "ar fr", "support"],
    ["Rui Matos", "pt", "sales"],
    ["Ana Faria", "pt es", "support"],
    ["Clara Nunes", "fr", "support"],
    ["Hugo Sousa", "pt", "support"],
    ["Eva Novak", "de", "support"],
    ["Bruno Lopes", "es", "support"],
    ["Sofia Conti", "it", "support"],
  ],
  us: [
    ["Megan Ford", "de pt", "repairs billing sales", { capacity: 7 }],
    ["Dana Cole", "es", "sales billing"],
    ["Alex Reed", "es", "support"],
    ["Ben Hart", "fr", "support"],
    ["Carla Vega", "es pt", "support"],
    ["Joel Park", "ko", "support"],
  ],
};

const AGENTS = Object.entries(STAFF).flatMap(([region, rows]) =>
  rows.map(([name, languages, queues, settings]) => ({
    id: name.split(" ")[0].toLowerCase().replace("ê", "e"),
    name,
    region,
    schedule: region,
    languages: ["en", ...languages.split(" ")].map((language) => ({ language, level: "native" })),
    queues: queues.split(" "),
    capacity: 3,
    ...settings,
  })),
);

function planWeek(id, name, time_zone, from, to) {
  return { id, name, time_zone, week: [{ days: ["mon", "tue", "wed", "thu", "fri"], from, to }] };
}

/** The long timeouts leave a slow machine time to play its part. */
function planQueue(name, settings) {
  const timeouts = { offer_timeout: "5m", idle_warning: "20m", idle_timeout: "30m" };
  const goal = { service_level_threshold: "45s", service_level_target: 80 };
  return { id: name.toLowerCase(), name, ...timeouts, ...goal, ...settings };
}

export const WIDGET = {
  id: "shop",
  queues: ["support", "repairs"],
  title: "Acme",
  origins: [WEBSITE],
  color: "#4c2fa8",
  logo: `data:image/svg+xml;base64,${btoa(LOGO)}`,
  show_team: true,
  call_back: true,
  ...SIGNING_WIDGET,
};

const CONFIGURATION = {
  workspace: {
    name: "Acme",
    break_after: "0s",
    tags: ["pairing", "arc-lamp", "invoice", "refund"],
    widgets: [WIDGET],
  },
  regions: [
    { id: "ap", name: "Tokyo", time_zone: TOKYO, schedule: "ap" },
    { id: "eu", name: "Lisbon", time_zone: LISBON, schedule: "eu" },
    { id: "us", name: "Denver", time_zone: DENVER, schedule: "us" },
  ],
  schedules: [
    planWeek("ap", "Tokyo", TOKYO, "09:00", "18:00"),
    planWeek("eu", "Lisbon", LISBON, "08:00", "18:00"),
    planWeek("early", "Lisbon, early", LISBON, "08:00", "16:00"),
    planWeek("us", "Denver", DENVER, "08:00", "17:00"),
  ],
  queues: [
    planQueue("Support", { steps: [{ language_level: "fluent" }] }),
    planQueue("Repairs", { reply_timeout: "270s" }),
    planQueue("Billing"),
    planQueue("Sales", { offer_timeout: "1m" }),
  ],
  agents: AGENTS,
};

/** Acme's cluster for the enclosing suite. Its clock starts next week, at a local time. */
export class Acme {
  #friday = findNextFriday();
  /** The agents who have signed on, by id. */
  staff = {};

  constructor({ size, day, time, zone, mailQueue = "billing" }) {
    this.clock = new MovableClock(this.#findTime(day, time, zone));
    this.mail = new MailServer();
    this.office = new Office({
      size,
      environment: this.clock.environment,
      flags: (origin) => [
        ...this.mail.listFlags(origin),
        `--email-reply-to=${SUPPORT_ADDRESS}`,
        "--email-authserv-id=mx.acme.example",
        "--attachments=attachments",
      ],
    });
    const support_addresses = [{ address: SUPPORT_ADDRESS, queue: mailQueue }];
    const workspace = { ...CONFIGURATION.workspace, support_addresses };
    test.beforeAll(() => this.office.cluster.apply({ ...CONFIGURATION, workspace }));
  }

  #findTime(day, time, zone = LISBON) {
    return findLocalTime(this.#friday, DAYS.indexOf(day), time, zone);
  }

  /** Moves the clock forward, unless a slow machine has passed the instant. Needs three nodes. */
  async advanceTo(instant) {
    if (instant > this.clock.now() + 1000) await this.clock.advanceTo(this.office.cluster, instant);
  }

  /** Moves the clock to a local time, by default in Lisbon. */
  moveClock(day, time, zone) {
    return this.advanceTo(this.#findTime(day, time, zone));
  }

  passSeconds(seconds) {
    return this.advanceTo(this.clock.now() + seconds * 1000);
  }

  /** Starts the working day of the agents with these ids, and returns them. */
  startWork(...ids) {
    return Promise.all(
      ids.map(async (id) => {
        this.staff[id] ??= await ScriptedAgent.signOn(this.office.cluster, id);
        await this.staff[id].act({ setPresence: { presence: "PRESENCE_AVAILABLE" } });
        return Object.assign(this.staff[id], { settings: AGENTS.find((agent) => agent.id === id) });
      }),
    );
  }

  receiveEmail(headers, body, dmarc = "pass") {
    const domain = headers.From.match(/@(.*)>/)[1];
    const lines = Object.entries({
      "Authentication-Results": `mx.acme.example; dmarc=${dmarc} header.from=${domain}`,
      "Content-Type": "text/html; charset=utf-8",
      "Message-ID": `<${randomUUID()}@${domain}>`,
      To: SUPPORT_ADDRESS,
      ...headers,
    }).map(([name, value]) => `${name}: ${value}`);
    return this.office.cluster.runWithInput([...lines, "", body].join("\r\n"), "email", "receive");
  }

  /** Signs a person in at a laptop whose clock agrees with the cluster's. */
  signIn(name, options) {
    const prepare = async (page) => {
      await page.clock.setSystemTime(this.clock.now());
      await page.context().grantPermissions(["notifications"]);
    };
    return this.office.signIn(name, { ...LAPTOP, prepare, timezoneId: LISBON, ...options });
  }

  /**
   * Opens a page of Acme's website. `customer` has the claims of a visitor who is signed in, and
   * `data` has attributes of the widget's tag. Other options go to `openPage`.
   */
  async browse({ path = "/", body = "", data, customer, ...options } = {}) {
    const page = await openPage(this.office.browser, {
      ...LAPTOP,
      viewport: { width: 640, height: 680 },
      expectedErrors: NO_LEADER,
      ...options,
    });
    const exp = Math.floor(this.clock.now() / 1000) + 3600;
    const visitor = customer && signVisitor(customer.sub, { exp, ...customer });
    const attributes = Object.entries({ widget: "shop", visitor, ...data })
      .filter(([, value]) => value)
      .map(([name, value]) => `data-${name}="${value}"`);
    const html = `<!doctype html><meta charset="utf-8"><title>Acme</title>
      <meta name="viewport" content="width=device-width">${body}
      <script async src="${this.office.cluster.origin}/widget.js" ${attributes.join(" ")}></script>`;

    // Chromium counts the website as public, and the nodes as local.
    await page.context().grantPermissions(["local-network-access"]);
    await page.route(`${WEBSITE}/**`, (route) =>
      route.fulfill({ contentType: "text/html", body: html }),
    );
    await page.goto(WEBSITE + path);
    return page;
  }
}

/** Returns the ids of a region's agents who serve a queue. */
export function listAgents(region, queue) {
  const found = AGENTS.filter((agent) => agent.region === region && agent.queues.includes(queue));
  return found.map(({ id }) => id);
}
