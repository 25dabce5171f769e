import assert from "node:assert/strict";
import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { NETWORK_ERRORS, inspect } from "./harness/browser.js";
import { Shop } from "./harness/shop.js";
import { GATE, test } from "./harness/test.js";

/** Picks a file, given by its path or by its name and content. */
async function choose(visitor, name, content) {
  const [chooser] = await Promise.all([
    visitor.page.waitForEvent("filechooser"),
    visitor.click("Attach a file"),
  ]);
  await chooser.setFiles(content ? { name, mimeType: "", buffer: Buffer.from(content) } : name);
}

async function attach(visitor, name, content) {
  await choose(visitor, name, content);
  await visitor.click("Send");
}

async function download({ page, frame }, text) {
  const [file] = await Promise.all([
    page.waitForEvent("download"),
    frame.getByText(text, { exact: true }).click(),
  ]);
  return readFileSync(await file.path(), "utf8");
}

test.describe("files in the widget", () => {
  const shop = new Shop({
    flags: () => ["--attachments=attachments", "--attachment-scanner=grep -av virus"],
  });

  test("sends a file, and reports one that is blocked", async () => {
    const { visitor } = await shop.startChat();
    await attach(visitor, "invoice.txt", "Two charges");
    await visitor.frame.getByRole("link", { name: "invoice.txt" }).waitFor();
    assert.equal(await download(visitor, "invoice.txt"), "Two charges");
    await attach(visitor, "prize.txt", "virus");
    await visitor.waitForText("The virus scanner blocked prize.txt");
    await inspect(visitor.frame, "widget-files");
  });

  for (const isEnded of [false, true]) {
    test(`keeps a file's place in line${isEnded ? " as the chat ends" : ""}`, GATE, async () => {
      const expectedErrors = /net::ERR_|status of 400/;
      const { visitor, agent } = await shop.startChat({ expectedErrors });
      shop.cluster.network.refuse();
      await visitor.say("Before");
      await attach(visitor, "receipt.txt", "Paid");
      await visitor.say("After");
      await visitor.waitForText("waiting for the network");
      if (isEnded) await agent.act({ endChat: { chatId: agent.chatId } });
      shop.cluster.network.restore();
      await visitor.waitForThread(["Hello", "Before", "receipt.txt · 1 kB", "After"]);
      assert.equal(await download(visitor, "receipt.txt"), "Paid");
    });
  }

  test("starts a chat with a pasted screenshot, and shows its preview", GATE, async () => {
    await shop.openQueue();
    const visitor = await shop.visit({ permissions: ["clipboard-read", "clipboard-write"] });
    const { page, frame } = visitor;
    await frame.getByRole("button", { name: "Attach a file" }).waitFor();
    const screenshot = [...(await page.screenshot())];
    await page.evaluate((bytes) => {
      const blob = new Blob([new Uint8Array(bytes)], { type: "image/png" });
      return navigator.clipboard.write([new ClipboardItem({ "image/png": blob })]);
    }, screenshot);
    await visitor.field.press("ControlOrMeta+v");
    await frame.waitForFunction(() => document.querySelector("footer img")?.naturalWidth === 640);
    await visitor.field.fill("This is what I see");
    await inspect(frame, "widget-pasted");

    await visitor.click("Send");
    await frame.waitForFunction(
      () => document.querySelector("[role=log] img")?.naturalWidth === 640,
    );
    await inspect(frame, "widget-picture");
  });

  test("takes a phone's photo, and names the reason and limit of a refusal", GATE, async () => {
    const { visitor } = await shop.startChat();
    await attach(visitor, "photo.heif", "A photo");
    await visitor.frame.getByRole("link", { name: "photo.heif" }).waitFor();
    await choose(visitor, "setup.exe", "A program");
    await visitor.waitForText(/We cannot take setup.exe. These types work: .*\.pdf/);
    const blank = join(shop.cluster.directory, "blank.txt");
    writeFileSync(blank, "");
    await choose(visitor, blank);
    await visitor.waitForText("blank.txt is empty.");
    const film = join(shop.cluster.directory, "film.mov");
    writeFileSync(film, new Uint8Array(21_000_000));
    await choose(visitor, film);
    await visitor.waitForText(/film.mov is too large. The limit is 20(\.\d)? MB/);
    await inspect(visitor.frame, "widget-file-refused");
  });

  test("sends a file with a very long name", GATE, async () => {
    const { visitor } = await shop.startChat();
    await attach(visitor, `${"請求書".repeat(60)}.txt`, "Two charges");
    await visitor.frame.getByRole("link", { name: /^請求書.*….*請求書\.txt$/ }).waitFor();
    await inspect(visitor.frame, "widget-long-file-name");
  });

  test("offers to try again if uploads keep breaking, and sends what follows", GATE, async () => {
    const { visitor } = await shop.startChat({ expectedErrors: NETWORK_ERRORS });
    await visitor.page.route(/attachments/, (route) => route.abort());
    await attach(visitor, "one.txt", "1");
    await attach(visitor, "two.txt", "2");
    await visitor.say("Did you get them?");
    await visitor.frame.getByRole("log").getByText("Did you get them?").waitFor();
    await inspect(visitor.frame, "widget-not-sent");

    await visitor.page.unrouteAll();
    await visitor.frame.getByRole("button", { name: "Try again" }).first().click();
    await visitor.waitForThread(["Hello", "Did you get them?", "one.txt · 1 kB", "two.txt · 1 kB"]);
  });

  test("saves the transcript", GATE, async () => {
    const { visitor, agent } = await shop.startChat();
    await agent.say("It is refunded");
    await visitor.click("Menu");
    assert.match(await download(visitor, "Save the transcript"), /Hello.*It is refunded/s);
  });
});
