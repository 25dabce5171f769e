import assert from "node:assert/strict";
import { spawn } from "node:child_process";
import { readFileSync } from "node:fs";
import { after, before, describe, it } from "node:test";
import { NETWORK_ERRORS, inspect } from "./harness/browser.js";
import { Shop } from "./harness/shop.js";
import { eventually } from "./harness/wait.js";

/** Prints its port, and then every email. */
const SMTP_SERVER = `
import asyncio, aiosmtpd.handlers, aiosmtpd.smtp
async def serve():
    session = lambda: aiosmtpd.smtp.SMTP(aiosmtpd.handlers.Debugging(), hostname="mail.test")
    server = await asyncio.get_running_loop().create_server(session, "127.0.0.1", 0)
    print(server.sockets[0].getsockname()[1])
    await server.serve_forever()
asyncio.run(serve())`;

async function attach(visitor, name, content) {
  const [chooser] = await Promise.all([
    visitor.page.waitForEvent("filechooser"),
    visitor.click("Attach a file"),
  ]);
  await chooser.setFiles({ name, mimeType: "text/plain", buffer: Buffer.from(content) });
}

async function download({ page, frame }, text) {
  const [file] = await Promise.all([
    page.waitForEvent("download"),
    frame.getByText(text, { exact: true }).click(),
  ]);
  return readFileSync(await file.path(), "utf8");
}

describe("files in the widget", () => {
  let smtp;
  let mail = "";
  before(async () => {
    smtp = spawn("/usr/bin/python3", ["-uc", SMTP_SERVER]);
    smtp.stdout.on("data", (data) => (mail += data));
    await eventually(() => assert.match(mail, /\n/));
  });
  after(() => smtp.kill());
  const shop = new Shop({
    flags: (origin) => [
      ...["--attachments=attachments", "--attachment-scanner=grep -v virus"],
      ...[`--smtp=smtp://127.0.0.1:${parseInt(mail)}`, "--email-from=help@acme.example"],
      `--public-url=${origin}`,
    ],
  });

  it("sends a file, and reports one that is blocked or cut off", async (test) => {
    const { visitor } = await shop.startChat(test, { expectedErrors: NETWORK_ERRORS });
    await attach(visitor, "invoice.txt", "Two charges");
    assert.equal(await download(visitor, "invoice.txt"), "Two charges");
    await attach(visitor, "prize.txt", "virus");
    await visitor.waitForText("The virus scanner blocked prize.txt");

    shop.cluster.network.freeze();
    await attach(visitor, "receipt.txt", "Never arrives");
    await visitor.waitForText("Sending receipt.txt");
    shop.cluster.network.refuse();
    await visitor.waitForText("receipt.txt was not sent");
    shop.cluster.network.restore();
    assert.equal(await visitor.frame.locator(".message").count(), 3);
    await inspect(visitor.frame, "widget-files");
  });

  it("saves and emails the transcript", async (test) => {
    const { visitor, agent } = await shop.startChat(test);
    await agent.say("It is refunded");
    await visitor.click("Menu");
    assert.match(await download(visitor, "Save the transcript"), /Hello.*It is refunded/s);
    await visitor.click("Menu");
    await visitor.click("Email the transcript");
    await visitor.frame.getByLabel("Email address").fill("ana@example.com");
    await inspect(visitor.frame, "widget-email");
    await visitor.click("Submit");
    await visitor.waitForText("We will email you the transcript");
    await eventually(() => assert.match(mail, /To: .*ana@example.com/));
  });
});
