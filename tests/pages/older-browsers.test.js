import assert from "node:assert/strict";
import { inspect } from "./harness/browser.js";
import { Shop } from "./harness/shop.js";
import { GATE, test } from "./harness/test.js";
import { eventually } from "./harness/wait.js";

/** Deletes the functions that iOS 16.4 lacks. The linter covers syntax and styles. */
function imitateFloor() {
  for (const [owner, ...names] of [
    [AbortSignal, "any"],
    [URL, "canParse", "parse"],
    [Promise, "withResolvers", "try"],
    [Object, "groupBy"],
    [Map, "groupBy"],
    [Intl, "DurationFormat"],
    [Iterator.prototype, "map", "filter", "find", "some", "every", "forEach", "take", "toArray"],
    [Element.prototype, "moveBefore"],
    [HTMLElement.prototype, "showPopover", "hidePopover"],
    [window, "requestIdleCallback", "navigation", "scheduler"],
  ]) {
    for (const name of names) delete owner[name];
  }
}

/** Counts tones as Safari plays them: only from a context that has started during a gesture. */
function recordAudibleTones() {
  const unlocked = new WeakSet();
  const { resume } = AudioContext.prototype;
  const { start } = OscillatorNode.prototype;
  window.tones = 0;
  AudioContext.prototype.resume = function () {
    if (/^(click|keydown)$/.test(window.event?.type)) unlocked.add(this);
    return resume.call(this);
  };
  OscillatorNode.prototype.start = function () {
    if (unlocked.has(this.context)) window.tones++;
    start.call(this);
  };
  // The widget is silent while it has the focus.
  document.hasFocus = () => false;
}

/** Deletes what the loader would need, and what iOS 12 lacks. */
function imitateOldBrowser() {
  delete Navigator.prototype.userActivation;
  delete ShadowRoot.prototype.adoptedStyleSheets;
  delete CSSStyleSheet.prototype.replaceSync;
  delete Array.prototype.findLast;
  delete Navigator.prototype.locks;
  delete window.visualViewport;
  delete window.ResizeObserver;
  delete Element.prototype.replaceChildren;
  delete HTMLDialogElement.prototype.close;
}

test.describe("older browsers", () => {
  // With a second address, the widget also loads its code for failover.
  const shop = new Shop({ nodeUrls: true, flags: (origin) => [`--public-url=${origin}`] });

  test("chat, show links, grow the field and chime with the functions of iOS 16.4", async () => {
    async function prepare(page) {
      await page.addInitScript(imitateFloor);
      await page.addInitScript(recordAudibleTones);
    }
    const { visitor, agent } = await shop.startChat({ prepare });

    await agent.say("See https://example.com/parcel");
    await visitor.frame.getByRole("link", { name: "https://example.com/parcel" }).waitFor();
    await eventually(async () => assert.ok(await visitor.frame.evaluate(() => window.tones)));

    const measure = () => visitor.field.evaluate((field) => field.offsetHeight);
    await visitor.field.evaluate((field) => (field.style.fieldSizing = "fixed"));
    const empty = await measure();
    await visitor.field.fill("One\nTwo\nThree");
    await eventually(async () => assert.ok((await measure()) > empty + 30));
    await visitor.field.press("Enter");
    await eventually(async () => assert.equal(await measure(), empty));
    await visitor.waitForThread(["Hello", "See https://example.com/parcel", "One\nTwo\nThree"]);
  });

  test("leave a message in a form", GATE, async () => {
    await shop.openQueue({ names: [], absent: [{ id: "ana", name: "Ana" }] });
    const page = await shop.browse({
      site: { data: { language: "de" } },
      prepare: (page) => page.context().addInitScript(imitateOldBrowser),
      expectedErrors: /status of 400/,
    });
    const opened = page.context().waitForEvent("page");
    await page.locator("meridian-chat button").click();
    const form = await opened;

    async function submit(address) {
      await form.getByLabel("E-Mail-Adresse").fill(address);
      await form.getByRole("button", { name: "Senden" }).click();
    }
    await form.getByLabel("Nachricht").fill("Wo ist mein Paket?");
    await submit("marta@localhost");
    await form.getByRole("alert").getByText("name@").waitFor();
    await inspect(form, "form");
    await submit("marta@example.com");
    await form.getByText("Wir schreiben Ihnen an marta@example.com.").waitFor();

    const [chat, ...others] = await shop.listChats();
    assert.deepEqual(
      [chat.topic, chat.contactDetails.email, others],
      ["Wo ist mein Paket?", "marta@example.com", []],
    );
  });
});
