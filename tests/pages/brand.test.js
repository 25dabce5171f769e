import assert from "node:assert/strict";
import { randomUUID } from "node:crypto";
import { inspect, savePictures } from "./harness/browser.js";
import { findLayoutFaults } from "./harness/layout.js";
import { loadModules } from "./harness/modules.js";
import { Shop, Visitor } from "./harness/shop.js";
import { GATE, test } from "./harness/test.js";

function drawSvg(shapes) {
  const svg = `<svg xmlns="http://www.w3.org/2000/svg" width="40" height="40">${shapes}</svg>`;
  return `data:image/svg+xml;base64,${Buffer.from(svg).toString("base64")}`;
}

const logo = drawSvg(
  '<path d="M0 0h40v40H0z" fill="#fff"/><path d="m20 8 13 24H7z" fill="#7a1f5c"/>',
);
const picture = drawSvg(
  '<path d="M0 0h40v40H0z" fill="#cde"/><circle cx="20" cy="44" r="16" fill="#357"/><circle cx="20" cy="17" r="8" fill="#c96"/>',
);
const readBackground = (locator) =>
  locator.evaluate((all) => getComputedStyle(all).backgroundColor);

const PHONE = { viewport: { width: 360, height: 640 }, isMobile: true, hasTouch: true };

/** Lists the controls that are too small for a finger, and the fields that a phone zooms into. */
function findSmallControls() {
  const controls = [...document.querySelectorAll("button, input, textarea")];
  const small = controls.filter((control) => {
    const { width, height } = control.getBoundingClientRect();
    const isZoomed =
      !control.matches("button") && parseFloat(getComputedStyle(control).fontSize) < 16;
    return Math.min(width, height) < 44 || isZoomed;
  });
  return small.map((control) => control.outerHTML);
}

/** Applies 216 colours as the brand's, and lists the pairs of tokens with too little contrast. */
function findFaintPairs({ applyBrand }) {
  const probe = document.body.appendChild(document.createElement("i"));
  function measureLuminance(token) {
    probe.style.color = `var(--${token})`;
    const [red, green, blue] = getComputedStyle(probe)
      .color.match(/\d+/g)
      .map((value) => (value <= 10 ? value / 3294 : ((value / 255 + 0.055) / 1.055) ** 2.4));
    return 0.2126 * red + 0.7152 * green + 0.0722 * blue + 0.05;
  }

  const steps = ["00", "33", "77", "99", "e6", "ff"];
  const colors = steps.flatMap((r) => steps.flatMap((g) => steps.map((b) => `#${r}${g}${b}`)));
  const pairs = [
    ["on-brand", "brand", 4.5],
    ...["surface", "raised", "sunken"].map((ground) => ["accent", ground, 4.5]),
    ...["surface", "raised"].map((ground) => ["brand-edge", ground, 3]),
  ];
  return colors.flatMap((color) => {
    applyBrand(color);
    const faint = pairs.filter(([front, back, least]) => {
      const ratio = measureLuminance(front) / measureLuminance(back);
      return Math.max(ratio, 1 / ratio) < least;
    });
    return faint.map((pair) => `${color}: ${pair}`);
  });
}

test.describe("a brand's widget", () => {
  const shop = new Shop();

  test("shows its colour, logo, greeting, texts and agents' pictures", async () => {
    const widget = {
      color: "#7a1f5c",
      logo,
      greetings: [{ text: "Welcome to Acme!" }, { language: "pt", text: "Bem-vindo à Acme!" }],
      texts: [
        { language: "en", key: "chat", text: "Ask us" },
        { key: "joined", text: "{name} is here for {you}" },
      ],
    };
    const [agent] = await shop.openQueue({ widget, agent: { picture } });
    const page = await shop.browse();
    const launcher = page.getByRole("button", { name: "Ask us" });
    assert.equal(await readBackground(launcher), "rgb(122, 31, 92)");

    const visitor = await Visitor.openWidget(page);
    const { frame } = visitor;
    await visitor.waitForText("Welcome to Acme!");
    await visitor.waitForText("Someone is free");
    await frame.waitForFunction(() => document.querySelector("header .logo")?.naturalWidth);
    assert.equal(await readBackground(frame.locator("header")), "rgb(122, 31, 92)");
    await inspect(frame, "widget-brand");

    const portuguese = await shop.visit({ locale: "pt-BR" });
    await portuguese.waitForText("Bem-vindo à Acme!");
    assert.match(await portuguese.launcher.textContent(), /Conversar/);
    await savePictures(portuguese.frame, "widget-pt");

    await visitor.say("My invoice shows two charges for May");
    await agent.accept();
    await agent.say("Hi Ana, I see both.");
    await agent.say("One was refunded this morning.");
    await visitor.waitForText("Bruno is here for {you}");
    await visitor.waitForText("One was refunded");
    await frame.waitForFunction(() => {
      const pictures = [...document.querySelectorAll(".avatar")];
      return pictures.length === 2 && pictures.every((image) => image.naturalWidth);
    });
    await inspect(frame, "widget-brand-active");
  });

  test("shows the people at work if the team wants that", GATE, async () => {
    await shop.openQueue({ names: ["Lena Vogel"], widget: { show_team: true } });
    const visitor = await shop.visit();
    await visitor.frame.locator(".team", { hasText: "Lena Vogel" }).waitFor();
    assert.equal(await visitor.frame.locator(".face").getAttribute("data-initials"), "LV");
    await inspect(visitor.frame, "widget-team");
  });

  test("keeps the texts that a website wrote for release 0.1", GATE, async () => {
    const texts = [
      { key: "welcome", text: "Howdy!" },
      { key: "place", text: "is your number" },
    ];
    await shop.openQueue({ widget: { texts } });
    await shop.cluster.call("VisitorService/StartChat", {
      requestId: randomUUID(),
      queueId: shop.queueId,
    });
    const visitor = await shop.visit();
    await visitor.frame.getByRole("heading", { name: "Howdy!", exact: true }).waitFor();
    await visitor.say("Hello");
    await visitor.waitForText("1 is your number");
  });

  test("derives readable text and visible controls from any colour", GATE, async () => {
    await shop.openQueue();
    const { page, frame } = await shop.visit();
    const brand = await loadModules(frame, "./embed/brand.js");
    for (const colorScheme of ["light", "dark"]) {
      await page.emulateMedia({ colorScheme });
      await frame.waitForFunction(
        (scheme) => matchMedia(`(prefers-color-scheme: ${scheme})`).matches,
        colorScheme,
      );
      assert.deepEqual(await frame.evaluate(findFaintPairs, brand), [], colorScheme);
    }
  });

  for (const [color, options] of [
    ["#ffe680", { locale: "ar-EG", ...PHONE }],
    ["#ffffff", { locale: "zh-CN" }],
    ["#111111", { locale: "sv-SE", ...PHONE }],
  ]) {
    test(`stays readable in ${color} and ${options.locale}`, GATE, async () => {
      const [agent] = await shop.openQueue({ widget: { color } });
      const page = await shop.browse(options);
      await page.getByRole("button").waitFor();
      await inspect(page, `widget-button-${color.slice(1)}`);

      const visitor = await Visitor.openWidget(page);
      const { frame } = visitor;
      async function check(state, selector) {
        await frame.locator(selector).waitFor();
        await inspect(frame, `widget-${color.slice(1)}-${state}`);
        assert.deepEqual(await frame.evaluate(findLayoutFaults), [], state);
        if (options.hasTouch) assert.deepEqual(await frame.evaluate(findSmallControls), [], state);
      }
      await check("opening", ".facts");

      await visitor.field.fill("Hello");
      await frame.locator("footer .primary").click();
      await check("waiting", ".place");

      await agent.accept();
      await agent.say("See https://acme.example/help");
      await check("chat", ".theirs a");
    });
  }
});
