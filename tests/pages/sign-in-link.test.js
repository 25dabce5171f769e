import assert from "node:assert/strict";
import { inspect } from "./harness/browser.js";
import { MailServer } from "./harness/mail.js";
import { Office } from "./harness/office.js";
import { test } from "./harness/test.js";

test.describe("signing in by link", () => {
  const mail = new MailServer();
  const office = new Office({ flags: (origin) => mail.listFlags(origin) });

  test("works once, lasts 30 days, can be asked for again, and its session ended", async () => {
    const [id] = await office.hire("links", ["Ana"]);
    const address = "ana@acme.example";
    await office.cluster.run("accounts", "link", id, `--email=${address}`);
    const findLink = async () =>
      (await mail.waitForEmail(address, /#link=/)).text.match(/http\S+/)[0];
    const link = await findLink();
    mail.emails.length = 0;

    // A mail scanner opens the link, and does not use it up.
    const other = await office.createDesk({ expectedErrors: /status of 401/ });
    await other.page.goto(link);
    await other.waitForText("for 30 days");
    await inspect(other.page, "desk-sign-in-link");

    const desk = await office.createDesk();
    await desk.page.goto(link);
    await desk.click(`Sign in as ${id}`);
    await desk.waitForText("Start work");
    assert.doesNotMatch(desk.page.url(), /link=/);
    const [cookie] = await desk.page.context().cookies();
    assert.equal(Math.round((cookie.expires - Date.now() / 1000) / 86_400), 30);

    await other.click(`Sign in as ${id}`);
    await other.waitForText("used or has expired");
    await other.page.getByLabel("Email address").fill(address);
    await other.click("Email me a link");
    await other.waitForText("a link is on its way");
    await inspect(other.page, "desk-new-link");

    await other.page.goto(await findLink());
    await other.click(`Sign in as ${id}`);
    await other.waitForText("Start work");

    await other.click("Start work");
    await other.page.getByRole("button", { name: "Ana" }).click();
    await other.pick("Sessions");
    await other.waitForText("Link from an operator", other.dialog);
    await inspect(other.page, "desk-sessions", "dialog");
    await desk.page.close();
    await other.dialog.getByRole("button", { name: "End session" }).last().click();
    await other.dialog.getByText("Link from an operator").waitFor({ state: "detached" });
    await other.waitForText("This browser", other.dialog);
  });
});
