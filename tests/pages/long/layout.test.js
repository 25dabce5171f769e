// Looks for overlapping and cut-off text on the main pages and in dialogs, with the example week as their data.
import assert from "node:assert/strict";
import { randomUUID } from "node:crypto";
import { join } from "node:path";
import { PICTURES, listViolations, openPage } from "../harness/browser.js";
import { findLayoutFaults } from "../harness/layout.js";
import { Desk, LATE_CALLS } from "../harness/office.js";
import { Visitor } from "../harness/shop.js";
import { test } from "../harness/test.js";
import { Trial } from "../harness/trial.js";
import { eventually } from "../harness/wait.js";

const SCREENS = [
  { width: 390, height: 844 },
  { width: 1366, height: 768 },
  { width: 1920, height: 1080 },
];
const LANGUAGES = {
  de: {
    locale: "de-DE",
    agent: "Maximiliane Schwarzenberger",
    question: "Guten Tag, meine Bestellung AB-1234 ist seit zwei Wochen unterwegs. Wo bleibt sie?",
    answer: "Das tut mir leid. Ich sehe sofort in der Sendungsverfolgung nach.",
    topic: "Ich brauche eine Rechnung mit meiner Umsatzsteuer-Identifikationsnummer.",
  },
  ar: {
    locale: "ar-EG",
    agent: "عبد الرحمن بن محمد الهاشمي",
    question: "مرحبًا، طلبي AB-1234 في الطريق منذ أسبوعين ولم يصل بعد. أين هو الآن؟",
    answer: "نأسف لذلك. سأتحقق من حالة الشحنة على الفور.",
    topic: "أحتاج إلى فاتورة تتضمن رقم التسجيل الضريبي الخاص بشركتي.",
  },
};
const NAVIGATION = ".rail > button";
/** The keys that open a dialog in an owned chat. */
const DIALOG_KEYS = {
  palette: "Control+k",
  help: "?",
  transfer: "h",
  escalate: "x",
  customer: "i",
};
const STREAMS = /\/(Watch\w+|Subscribe)$/;

function waitForPaint(frame) {
  return frame.evaluate(async () => {
    await document.fonts.ready;
    for (let count = 0; count < 3; count++) await new Promise(requestAnimationFrame);
  });
}

/** Opens the pages of one language, and collects their faults. */
class LayoutTour {
  faults = [];
  #requests = new Set();

  constructor(browser, locale) {
    Object.assign(this, { browser, locale });
  }

  async open(address) {
    const options = { locale: this.locale, viewport: SCREENS[1], expectedErrors: LATE_CALLS };
    const page = await openPage(this.browser, options);
    page.on("request", (request) => STREAMS.test(request.url()) || this.#requests.add(request));
    page.on("requestfinished", (request) => this.#requests.delete(request));
    page.on("requestfailed", (request) => this.#requests.delete(request));
    await page.goto(address);
    return page;
  }

  /** Waits until a page or a frame has drawn its answers, and asks for no more. */
  settle(target) {
    return eventually(async () => {
      assert.equal(this.#requests.size, 0);
      await waitForPaint(target);
      assert.equal(this.#requests.size, 0);
      assert.equal(await target.locator("[aria-busy=true]").count(), 0);
    });
  }

  /** Checks the dialog that is opening, also with axe, and closes it. */
  async checkDialog(page, name) {
    await page.locator("dialog:modal").waitFor();
    // A dialog does not grow with a wide screen.
    await this.check(page, `dialog-${name}`, undefined, SCREENS.slice(0, 2));
    const violations = await listViolations(page, "dialog");
    this.faults.push(...violations.map((fault) => `dialog-${name}-${this.locale}: ${fault}`));

    await page.keyboard.press("Escape");
    await page.locator("dialog").waitFor({ state: "detached" });
  }

  /** Checks a page or a frame on each screen. A `field` must be in sight without scrolling. */
  async check(target, name, field, screens = SCREENS) {
    const page = target.page?.() ?? target;
    await this.settle(target);

    for (const screen of screens) {
      await page.setViewportSize(screen);
      await waitForPaint(target);
      const faults = await target.evaluate(findLayoutFaults);
      const box = await field?.boundingBox();
      if (field && !(box?.y >= 0 && box.y + box.height <= screen.height))
        faults.push("the reply field is off the screen");

      const place = `${name}-${this.locale}-${screen.width}`;
      this.faults.push(...faults.map((fault) => `${place}: ${fault}`));
      if (faults.length || process.env.PAGES_PICTURES)
        await page.screenshot({ path: join(PICTURES, `layout-${place}.png`), fullPage: true });
    }
  }
}

test.describe("the layout", () => {
  const trial = new Trial("--one-node");

  /** Adds an agent who speaks one language, and returns the address of their desk. */
  function hire(language, name) {
    const languages = [{ language, level: "native" }];
    const id = `agent-${language}`;
    const agent = { id, name, languages, region: "dublin", queues: ["support"], capacity: 3 };
    const applied = trial.run(["apply", "--file=-", "--yes"], JSON.stringify({ agents: [agent] }));
    assert.equal(applied.status, 0, applied.stderr);

    const { stdout } = trial.run(["keys", "create", id, "--role=agent", `--for=${id}`]);
    return `${trial.endpoint}/desk#key=${stdout.trim()}`;
  }

  /** Leaves one chat active and one on offer, so that the later pages show them. */
  async function checkChat(tour, language, { agent, question, answer, topic }) {
    const desk = new Desk(await tour.open(hire(language, agent)));
    await desk.startWork();
    await tour.check(desk.page, "desk-idle");

    const visitor = await Visitor.openWidget(await tour.open(trial.findAddress("website")));
    await tour.check(visitor.frame, "widget-start", visitor.field);
    await visitor.say(question);
    await desk.accept(question);
    await desk.say(answer);
    await visitor.waitForThread([question, answer]);
    await tour.check(visitor.frame, "widget-chat", visitor.field);

    await visitor.frame.locator("header button").first().click();
    await visitor.frame.locator(".menu").waitFor();
    await tour.check(visitor.frame, "widget-menu");

    const chat = { requestId: randomUUID(), queueId: "support", languages: [language], topic };
    await trial.call("VisitorService/StartChat", chat);
    await desk.offer.filter({ hasText: topic }).waitFor();
    await tour.check(desk.page, "desk-chat", desk.field);

    for (const [name, key] of Object.entries(DIALOG_KEYS)) {
      await desk.page.locator(".rail .account").press(key);
      await tour.checkDialog(desk.page, name);
    }

    await desk.page.goto(`${trial.endpoint}/desk#/inbox?list=all`);
    await desk.rows.nth(1).waitFor();
    await tour.check(desk.page, "desk-all");

    await desk.openAddress("inbox?reason=CLOSED");
    await desk.page.locator(".search-field .tool").click();
    await desk.page.locator(".hits .chat-item").first().waitFor();
    await tour.check(desk.page, "desk-search");

    await desk.openAddress("team");
    await desk.page.locator("main table").first().waitFor();
    await tour.check(desk.page, "desk-team");
  }

  /** Checks each page of the supervisor's navigation with its tabs, and two that links lead to. */
  async function checkManagement(tour) {
    const page = await tour.open(trial.findAddress("supervisor"));
    await page.locator("main table").first().waitFor();
    const names = [];
    for (const entry of await page.locator(NAVIGATION).all()) {
      await page.setViewportSize(SCREENS[1]);
      await entry.click();
      const name = new URL(page.url()).hash.match(/\w+/)[0];
      names.push(name);
      await tour.check(page, name);

      const tabs = await page.locator("main nav a").all();
      for (let index = 1; index < tabs.length; index++) {
        await tabs[index].click();
        await tour.check(page, `${name}-tab-${index}`);
      }
    }
    for (const name of ["now", "inbox", "reports", "quality", "staffing", "people"])
      assert.ok(names.includes(name), `${name} is not among ${names}`);

    for (const section of [
      "queues",
      "offices",
      "hours",
      "widget",
      "invitations",
      "email",
      "topics",
      "history",
    ]) {
      await page.goto(`${trial.endpoint}/desk#/settings?section=${section}`);
      await page.locator(".settings-rows").waitFor();
      // The forms do not grow with a wide screen.
      await tour.check(page, `settings-${section}`, undefined, SCREENS.slice(0, 2));
    }

    for (const address of ["people", "people?tab=schedules", "answers"]) {
      await page.goto(`${trial.endpoint}/desk#/${address}`);
      await tour.settle(page);
      await page.locator(".page-head .primary").click();
      await tour.checkDialog(page, address.match(/\w+$/)[0]);
    }

    await page.goto(`${trial.endpoint}/desk#/reports?period=yesterday&topic=quality`);
    await page.locator(".headlines .change").first().waitFor();
    await tour.check(page, "reports-compared");

    await page.goto(`${trial.endpoint}/desk#/inbox?rating=1-2`);
    await page.locator(".hits .chat-item").first().click();
    await page.locator(".message").first().waitFor();
    await tour.check(page, "transcript");
  }

  test("reports overlapping and cut-off text, and allows what a reader can reach", async () => {
    const page = await openPage(trial.browser, { viewport: SCREENS[0] });
    await page.setContent(`<!doctype html>
      <style>
        .narrow { display: block; width: 40px; overflow: hidden; white-space: nowrap }
        .dots { text-overflow: ellipsis }
        .scrolls { overflow: auto }
      </style>
      <p style="height: 0; margin: 0">Above</p><div>Below</div>
      <p class="narrow">A clipped label</p>
      <p style="height: 8px; overflow: hidden">Half a line</p>
      <button class="narrow dots">A shortened label</button>
      <p class="narrow dots"><bdi>A dead end</bdi></p>
      <p class="narrow scrolls">A scrolling label</p>
      <p style="margin-left: 370px">Outside</p>
      <select style="width: 50px"><option>A long option</select>

      <button class="narrow dots"><bdi>A message that opens</bdi></button>
      <div class="narrow scrolls"><table><tr><td>A wide table</table></div>
      <div class="scrolls" style="height: 20px">First<br>Second</div><div>Third</div>`);

    assert.deepEqual(await page.evaluate(findLayoutFaults), [
      '"Above" overlaps "Below"',
      '"A clipped label" is cut off',
      '"Half a line" is cut off',
      '"A shortened label" is cut off',
      '"A dead end" is cut off',
      '"A scrolling label" is cut off',
      '"Outside" is cut off',
      '"A long option" is cut off',
      "the page scrolls sideways",
    ]);
  });

  for (const [language, texts] of Object.entries(LANGUAGES)) {
    test(`fits every main page on every screen in ${texts.locale}`, async () => {
      const tour = new LayoutTour(trial.browser, texts.locale);
      const entrance = await tour.open(`${trial.endpoint}/desk`);
      await entrance.locator("input[name=key]").waitFor();
      assert.equal(await entrance.locator("html").getAttribute("lang"), language);
      await tour.check(entrance, "sign-in");

      await checkChat(tour, language, texts);
      await checkManagement(tour);

      const wallboard = await tour.open(trial.findAddress("wallboard"));
      await wallboard.locator(".today dd").first().waitFor();
      await tour.check(wallboard, "wallboard");

      assert.ok(!tour.faults.length, `See ${PICTURES}:\n${tour.faults.join("\n")}`);
    });
  }
});
