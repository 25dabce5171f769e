// The sections Widget and Invitations of the desk's settings, up to what a visitor sees.
import assert from "node:assert/strict";
import { ScriptedAgent } from "./harness/agent.js";
import { inspect } from "./harness/browser.js";
import { STUB, TAG, localize, publishExample } from "./harness/guide.js";
import { Office } from "./harness/office.js";
import { Visitor } from "./harness/shop.js";
import { GATE, test } from "./harness/test.js";
import { eventually } from "./harness/wait.js";

const VIOLET = "rgb(76, 47, 168)";
const GREETING = "Guten Tag! Was suchen Sie?";
const INVITATION = "Shall we compare plans?";

const SVG_LOGO = `<svg xmlns="http://www.w3.org/2000/svg" viewBox="0 0 20 10" onload="alert(1)">
  <script>alert(2)</script><rect width="20" height="10" fill="#fff"/></svg>`;

const readBackground = (locator) => locator.evaluate((e) => getComputedStyle(e).backgroundColor);
const measureLogo = (frame) =>
  frame.locator("header .logo").evaluate((logo) => [logo.naturalWidth, logo.naturalHeight]);

/** Returns a JPEG of noise, which no PNG can compress. */
async function takePhoto(page) {
  const url = await page.evaluate(() => {
    const canvas = Object.assign(document.createElement("canvas"), { width: 640, height: 204 });
    const noise = new ImageData(canvas.width, canvas.height);
    noise.data.forEach((_, at) => (noise.data[at] = at % 4 === 3 ? 255 : Math.random() * 256));
    canvas.getContext("2d").putImageData(noise, 0, 0);
    return canvas.toDataURL("image/jpeg", 1);
  });
  return Buffer.from(url.split(",")[1], "base64");
}

test.describe("the settings of widgets", () => {
  const office = new Office();
  test.beforeAll(async () => {
    const [agentId] = await office.hire("support", ["Bruno"]);
    await ScriptedAgent.signOn(office.cluster, agentId);
  });

  async function openSection(section, role) {
    const permissions = ["clipboard-read", "clipboard-write"];
    const viewport = { width: 1366, height: 768 };
    const desk = await office.signIn(`maria-${role}`, { role, permissions, viewport });
    await desk.openAddress(`settings?section=${section}`);
    return desk;
  }

  async function save(desk) {
    await desk.click("Review and save");
    await desk.submit();
  }

  async function addEntry(desk, label, text) {
    await desk.page.getByLabel(label, { exact: true }).fill(text);
    await desk.press("Enter");
  }

  test("previews a draft, and shows it to visitors once it is saved", async () => {
    const desk = await openSection("widget", "operator");
    const { page } = desk;
    const preview = page.frameLocator(".preview-pane iframe");
    const calls = [];
    page.on("request", (request) => request.url().includes("/api/") && calls.push(request.url()));
    const upload = (name, mimeType, buffer) =>
      page.locator(".logo-choice input").setInputFiles({ name, mimeType, buffer });

    await test.step("follows the colour", async () => {
      await preview.getByText("How can we help?").waitFor();
      await page.getByLabel("Colour code").fill("fd0");
      await desk.waitForText("the text turns black");
      await page.getByLabel("Colour code").fill("purple");
      await desk.click("Review and save");
      await desk.waitForText("Enter a colour code", page.getByRole("alert"));

      await page.getByRole("radio", { name: "Violet" }).check();
      await desk.waitForText("contrast 9.2 to 1");
      await eventually(async () =>
        assert.equal(await readBackground(preview.locator("header")), VIOLET),
      );
    });

    await test.step("turns a file into a small logo", async () => {
      await upload("prices.png", "image/png", Buffer.from("No image"));
      await desk.waitForText("prices.png cannot be read as an image");

      await upload("photo.jpg", "image/jpeg", await takePhoto(page));
      await desk.waitForText("photo.jpg");
      const photo = await page.locator(".logo-choice img").getAttribute("src");
      assert.ok(photo.length <= 65_536, `${photo.length} bytes`);

      await upload("mark.svg", "image/svg+xml", Buffer.from(SVG_LOGO));
      await eventually(async () => assert.deepEqual(await measureLogo(preview), [204, 102]));
      assert.match(await page.locator(".logo-choice img").getAttribute("src"), /^data:image\/png/);
    });

    await test.step("shows the greeting and each state, and calls no node", async () => {
      await desk.click("Add a language");
      await desk.pick(/^German$/);
      await preview.getByText("Wie können wir helfen?").waitFor();
      await page.getByLabel("Greeting, German").fill(GREETING);
      await preview.getByText(GREETING).waitFor();
      await inspect(page, "settings-widget");

      await page.getByRole("tab", { name: "In line" }).click();
      await preview.getByText("Sie sind auf Platz 2").waitFor();
      assert.equal(await readBackground(preview.locator(".mine .bubble")), VIOLET);
      await page.getByRole("tab", { name: "Closed" }).click();
      await preview.getByText("Gerade nicht erreichbar").waitFor();
      assert.doesNotMatch(calls.join(), /\/embed\//);
    });

    await test.step("copies the guide's snippet, whose next page view has the changes", async () => {
      await desk.click("Copy");
      const snippet = await eventually(async () => {
        const text = await page.evaluate(() => navigator.clipboard.readText());
        assert.equal(text, localize(office, `${STUB}\n${TAG}`));
        return text;
      });
      const { page: site } = await office.createDesk({ locale: "de-AT" });
      await site.goto(publishExample(office, "", { snippet }));
      await (await Visitor.openWidget(site)).waitForText("Wie können wir helfen?");

      await save(desk);
      await site.goto(publishExample(office, "", { snippet }));
      const visitor = await Visitor.openWidget(site);
      await visitor.waitForText(GREETING);
      assert.equal(await readBackground(visitor.frame.locator("header")), VIOLET);
      await eventually(async () => assert.deepEqual(await measureLogo(visitor.frame), [204, 102]));
    });

    await test.step("adds a widget for the address of a page", async () => {
      await desk.click("Add a widget");
      await desk.dialog.getByLabel("Name").fill("Bike shop");
      await desk.dialog.getByLabel("Your website").fill("https://bikes.example/cart?step=2");
      await desk.submit();
      await preview.getByText("Bike shop").waitFor();
      await desk.click("Also add www.bikes.example");
      await save(desk);

      const { settings } = await office.cluster.call("SettingsService/GetSettings");
      const { origins } = settings.workspace.widgets.find(({ id }) => id === "bike-shop");
      assert.deepEqual(origins, ["https://bikes.example", "https://www.bikes.example"]);
    });
  });

  test("lets a supervisor invite visitors, but not open another site", GATE, async () => {
    const desk = await openSection("widget&id=shop", "supervisor");
    const { page } = desk;

    const sites = page.getByRole("group", { name: "Sites" });
    await desk.waitForText(office.website.origin, sites);
    await desk.waitForText("Only an operator", sites);
    assert.equal(await sites.locator("input, button").count(), 0);

    await desk.openAddress("settings?section=invitations&id=shop");
    await desk.click("Add an invitation");
    await desk.dialog.getByLabel("Name").fill("Pricing page");
    await desk.submit();
    await desk.click("Review and save");
    await desk.waitForText("at least one language", page.getByRole("alert"));

    await page.getByLabel("Text, English").fill(INVITATION);
    await page.getByLabel("Button that accepts").fill("Yes, please");
    await page
      .locator(".sample-site aside", { hasText: INVITATION })
      .getByText("Yes, please")
      .waitFor();
    await addEntry(desk, "Add a page", `${office.website.origin}/pricing?utm_source=mail`);
    await page.getByLabel("Time on the page", { exact: true }).fill("1");
    await page.getByLabel("Visitors who get none").fill("0");
    await inspect(page, "settings-invitations");
    await save(desk);

    const { page: site } = await office.createDesk();
    const launcher = site.waitForResponse(/\/launcher$/);
    await site.goto(publishExample(office, "", { path: "/pricing" }));
    await site.getByRole("complementary").getByText(INVITATION).waitFor();
    await site.getByRole("button", { name: "Yes, please" }).waitFor();

    // A list of the manager's own starts with the node's quiet pages.
    const { invitations } = JSON.parse(
      (await (await launcher).text()).replace("export default", ""),
    );
    await desk.click("Change the list");
    const quietPages = page.getByRole("group", { name: "Quiet pages" }).locator("li bdi");
    await quietPages.first().waitFor();
    assert.deepEqual(await quietPages.allTextContents(), invitations.quietPages);
  });
});
