import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { inspect } from "./harness/browser.js";
import { Shop, Visitor } from "./harness/shop.js";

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

describe("a brand's widget", () => {
  const shop = new Shop();

  it("shows its colour, logo, greeting, texts and agents' pictures", async (test) => {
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
    const page = await shop.browse(test);
    const launcher = page.getByRole("button", { name: "Ask us" });
    assert.equal(await readBackground(launcher), "rgb(122, 31, 92)");

    const visitor = await Visitor.openWidget(page);
    const { frame } = visitor;
    await visitor.waitForText("Welcome to Acme!");
    await visitor.waitForText("Someone is free");
    await frame.waitForFunction(() => document.querySelector("header .logo")?.naturalWidth);
    assert.equal(await readBackground(frame.locator("header")), "rgb(122, 31, 92)");
    await inspect(frame, "widget-brand");

    const portuguese = await shop.visit(test, { locale: "pt-BR" });
    await portuguese.waitForText("Bem-vindo à Acme!");
    assert.match(await portuguese.launcher.textContent(), /Conversar/);
    await inspect(portuguese.frame, "widget-pt");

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

  for (const [color, locale] of [
    ["#ffe000", "sv-SE"],
    ["#ffffff", "zh-CN"],
    ["#000000", "en-GB"],
    ["#777777", "en-GB"],
  ]) {
    it(`stays readable in ${color}`, async (test) => {
      await shop.openQueue({ widget: { color } });
      const page = await shop.browse(test, { locale });
      await page.getByRole("button").waitFor();
      await inspect(page, `widget-button-${color.slice(1)}`);

      const visitor = await Visitor.openWidget(page);
      await visitor.say("Hello");
      await visitor.frame.locator("main > div > .plain").waitFor();
      await inspect(visitor.frame, `widget-${color.slice(1)}`);
    });
  }
});
