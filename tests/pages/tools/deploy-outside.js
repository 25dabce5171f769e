// Usage: deploy-outside.js ADDRESS DIRECTORY CGROUP
// Serves the website of `make test-deploy`, and acts for the people outside its machines. The
// workstation sends one line per connection: an action and its arguments. The reply is "ok" or why not.

import assert from "node:assert/strict";
import { X509Certificate, createHash } from "node:crypto";
import { once } from "node:events";
import { readFileSync, writeFileSync } from "node:fs";
import https from "node:https";
import net from "node:net";
import { join } from "node:path";
import { createInterface } from "node:readline";
import { chromium } from "@playwright/test";
import { findBrowser } from "../harness/chromium.js";
import { Visitor } from "../harness/shop.js";
import { TIMEOUT_MS } from "../harness/wait.js";

const [address, directory, cgroup] = process.argv.slice(2);
const WEBSITE = "www.example.com";
const ATTACHMENT = { name: "bill.txt", mimeType: "", buffer: Buffer.from("Charged twice") };

const hosts = new Map([[WEBSITE, address]]);
let snippet = "";
let browser;
let desk;
let visitor;

const readFile = (name) => readFileSync(join(directory, name));
const decode = (base64) => Buffer.from(base64, "base64").toString();

function hashKey(certificate) {
  const key = new X509Certificate(readFile(certificate)).publicKey;
  return createHash("sha256")
    .update(key.export({ type: "spki", format: "der" }))
    .digest("base64");
}

async function changeDns(action, record) {
  const request = { method: "POST", body: JSON.stringify(record) };
  assert.ok((await fetch(`http://127.0.0.1:8055/${action}`, request)).ok);
}

async function openInNewProfile(url) {
  const context = await browser.newContext({ locale: "en-GB", reducedMotion: "reduce" });
  context.setDefaultTimeout(TIMEOUT_MS);
  const page = await context.newPage();
  await page.goto(url, { waitUntil: "domcontentloaded" });
  return page;
}

/** Opens the sign-in link from the output of `meridian deploy` in a new profile, and accepts it. */
async function useLink(output) {
  const page = await openInNewProfile(decode(output).match(/https:\S+#link=\S+/)[0]);
  await page.getByRole("button", { name: /^Sign in as / }).click();
  return page;
}

async function reply(text) {
  await desk.locator("textarea").fill(text);
  await desk.keyboard.press("Enter");
  await visitor.waitForText(text);
}

const actions = {
  async setDns(host, ip) {
    await changeDns("clear-a", { host });
    await changeDns("add-a", { host, addresses: [ip] });
    hosts.set(host, ip);
  },

  /** Freezes all processes of a machine with "1", and thaws them with "0". */
  freeze(machine, state) {
    writeFileSync(join(cgroup, machine, "cgroup.freeze"), state);
  },

  /** Puts the snippet from the output of `meridian deploy` on the website. */
  publish(output) {
    snippet = decode(output)
      .match(/<(script|link).*>/g)
      .join("\n");
  },

  /** Opens the sign-in link from the output of `meridian deploy` in a new browser. */
  async signIn(output) {
    const rules = [...hosts].map(([host, ip]) => `MAP ${host} ${ip}`);
    browser = await chromium.launch({
      executablePath: findBrowser(),
      args: [
        ...["--disable-gpu", "--no-proxy-server", "--disable-site-isolation-trials"],
        `--host-resolver-rules=${rules.join(", ")}, MAP * ~NOTFOUND`,
        `--ignore-certificate-errors-spki-list=${["issuer.pem", "internet.pem"].map(hashKey)}`,
      ],
    });
    desk = await useLink(output);
    await desk.getByRole("button", { name: "Start work" }).click();
  },

  /** Checks that the link from `meridian deploy` worked once, and lets its user give access. */
  async findAccess(output) {
    const late = await useLink(output);
    await late.getByText("This link is used or has expired").waitFor();
    await late.context().close();

    // A second tab would only offer to take over the work.
    await desk.getByRole("button", { name: "People" }).click();
    await desk.getByRole("row", { name: /^Ana/ }).getByText("Sign-in link").click();
    await desk.getByRole("button", { name: "Create link" }).waitFor();
    await desk.keyboard.press("Escape");
    await desk.goBack();
    await desk.getByRole("log").waitFor();
  },

  /** Starts a chat as a new visitor of the website, and answers it at the desk. */
  async answerVisitor() {
    visitor = await Visitor.openWidget(await openInNewProfile(`https://${WEBSITE}/`));
    await visitor.say("Hello");
    await desk.getByRole("button", { name: "Accept" }).click();
    await desk.getByRole("log").getByText("Hello", { exact: true }).waitFor();
    await reply("Welcome");
    await visitor.waitForThread(["Hello", "Welcome"]);
  },

  /** Sends a message each way in the current chat. */
  async continueChat(word) {
    await visitor.say(`Question ${word}`);
    await desk.getByRole("log").getByText(`Question ${word}`).waitFor();
    await reply(`Answer ${word}`);
  },

  async attachFile() {
    const opened = visitor.page.waitForEvent("filechooser");
    await visitor.click("Attach a file");
    await (await opened).setFiles(ATTACHMENT);
    await visitor.click("Send");
    await desk.getByRole("link", { name: ATTACHMENT.name }).waitFor();
  },

  async downloadFile() {
    const saved = desk.waitForEvent("download");
    await desk.getByRole("link", { name: ATTACHMENT.name }).click();
    assert.deepEqual(readFileSync(await (await saved).path()), ATTACHMENT.buffer);
  },

  closeBrowser: () => browser.close(),
};

async function savePictures() {
  for (const [name, page] of Object.entries({ desk, visitor: visitor?.page }))
    await page?.screenshot({ path: join(directory, `${name}.png`) }).catch(() => {});
}

async function serveRequest(socket) {
  const [line] = await once(createInterface(socket), "line");
  const [action, ...values] = line.split(" ");

  try {
    await actions[action](...values);
    socket.end("ok\n");
  } catch (error) {
    await savePictures();
    socket.end(`${error.stack}\n`);
  }
}

function serveWebsite(_, response) {
  response.setHeader("content-type", "text/html");
  response.end(`<!doctype html><html lang="en"><title>Acme</title><h1>Acme</h1>${snippet}`);
}

await once(net.createServer(serveRequest).listen(9000, address), "listening");
https
  .createServer({ cert: readFile("internet.pem"), key: readFile("internet.key") }, serveWebsite)
  .listen(443, address);
