import assert from "node:assert/strict";
import { inspect } from "./harness/browser.js";
import { IdentityProvider } from "./harness/identity-provider.js";
import { Office } from "./harness/office.js";
import { GATE, test } from "./harness/test.js";
import { eventually } from "./harness/wait.js";

test.describe("signing in at the desk through an identity provider", () => {
  const provider = new IdentityProvider(
    {
      "company-0@acme.example": ["agent"],
      "newcomer@acme.example": ["agent"],
      "cook@acme.example": ["kitchen"],
      "s.berg@acme.example": ["supervisor"],
    },
    { "s.berg@acme.example": "Sara Berg" },
  );
  test.beforeAll(() => provider.start());
  test.afterAll(() => provider.stop());
  const office = new Office({
    flags: (origin) => [...provider.register(origin), "--oidc-domain=acme.example"],
  });

  test("uses the company's OpenID Connect provider", async () => {
    await office.hire("company", ["Bruno"]);
    // The periodic refresh may cross a sign-out.
    const desk = await office.createDesk({ expectedErrors: /status of 401/ });
    const { page } = desk;
    async function signInAs(name) {
      await page.context().clearCookies({ domain: "127.0.0.1" });
      await desk.click("Use your company account");
      await page.getByRole("link", { name }).click();
    }
    await page.goto(`${office.cluster.origin}/desk#key=${await office.createKey("company-0")}`);
    await desk.waitForText("Keys and links do not work here");
    assert.equal(await page.locator("input").count(), 0);

    await signInAs("cancel");
    await desk.waitForText("cancelled or denied");
    await signInAs("cook");
    await desk.waitForText("Your account has no role");
    await inspect(page, "desk-sign-in");
    await signInAs("newcomer");
    await desk.waitForText("add an agent with the id newcomer");
    await inspect(page, "desk-no-agent");
    await desk.click("Sign out");

    await signInAs("company-0");
    await desk.waitForText("Hello, Bruno");
    await desk.startWork();
    const visitor = await office.addChat("Hello");
    await desk.accept("Hello");
    await desk.say("Welcome");
    await visitor.waitForThread(["Hello", "Welcome"]);
    assert.equal(await page.evaluate(() => document.cookie), "");
  });

  test("takes a supervisor's name from the provider", GATE, async () => {
    const desk = await office.createDesk();
    await desk.page.goto(`${office.cluster.origin}/desk`);
    await desk.click("Use your company account");
    await desk.page.getByRole("link", { name: "s.berg" }).click();
    await desk.page.locator(".rail").waitFor();

    // The sign-in does not wait for the write.
    await eventually(async () => {
      await desk.page.reload();
      await desk.page.getByRole("button", { name: "Sara Berg" }).waitFor({ timeout: 5000 });
    });
  });
});

test.describe("signing in at the desk with a key", () => {
  const office = new Office();

  test("shows the name that a supervisor has chosen, or an operator", GATE, async () => {
    await office.cluster.run("accounts", "set-name", "s.berg", "S. Berg");
    const desk = await office.signIn("s.berg", { role: "supervisor" });
    await desk.click("S. Berg");
    await desk.pick("Your name");
    await desk.dialog.getByRole("textbox").fill("Sara Berg");
    await desk.submit();
    await desk.page.getByRole("button", { name: "Sara Berg" }).waitFor();
  });

  test("asks before a link replaces the session", async () => {
    const [own, other] = await office.hire("links", ["Lena", "Mallory"]);
    const desk = await office.signIn(own);
    const link = `${office.cluster.origin}/desk#key=${await office.createKey(other)}`;
    async function openLink() {
      await desk.page.goto("about:blank");
      await desk.page.goto(link);
      await desk.waitForText("Switch accounts?");
    }
    await desk.waitForText("Hello, Lena");

    await openLink();
    await inspect(desk.page, "desk-switch-account");
    await desk.click(`Stay signed in as ${own}`);
    await desk.waitForText("Hello, Lena");

    await openLink();
    await desk.click(`Sign in as ${other}`);
    await desk.waitForText("Hello, Mallory");
  });

  test("says that the browser has dropped the cookie of a sign-in", GATE, async () => {
    const { page } = await office.createDesk({ expectedErrors: /status of 401/ });
    const alert = page.getByRole("alert").getByText("This browser did not keep the sign-in");
    await page.route(/\/sign-in/, (route) => route.fulfill({ status: 204 }));

    for (const name of ["wall", "desk"]) {
      await page.goto(`${office.cluster.origin}/${name}#key=accepted`);
      await alert.waitFor();

      await page.reload();
      await page.locator("[name=key]").fill("accepted");
      await page.keyboard.press("Enter");
      await alert.waitFor();
    }
  });

  test("ends a working desk when its sessions are revoked", GATE, async () => {
    const [agent] = await office.hire("revoked", ["Rui"]);
    const desk = await office.startWork(agent, { expectedErrors: /status of 401/ });

    const output = await office.cluster.run("keys", "revoke-sessions", agent);
    assert.match(output, /still works: meridian keys delete /);
    await desk.waitForText("Your sign-in has expired");
  });

  test("takes a key, and keeps the draft when the sign-in expires", async () => {
    const [agent] = await office.hire("keys", ["Kim"]);
    const desk = await office.createDesk({ expectedErrors: /status of 401/ });
    async function enterKey(key) {
      await desk.page.getByLabel("Access key").fill(key);
      await desk.press("Enter");
    }
    const key = await office.createKey(agent);
    await desk.page.goto(`${office.cluster.origin}/desk`);
    await enterKey(`${key}x`);
    await desk.waitForText("This key does not open the desk");
    await enterKey(key);
    await desk.click("Start work");
    const visitor = await office.addChat("Hello");
    await desk.accept("Hello");
    await desk.field.fill("A draft");

    await desk.page.context().clearCookies();
    await desk.press("Escape", "b");
    await desk.waitForText("Your sign-in has expired");
    await enterKey(key);
    await desk.click("Start work");
    await desk.click("Send");
    await desk.waitForThread(["Hello", "A draft"]);

    await desk.click("Kim");
    await desk.pick("Sign out");
    await desk.click("Sign out", desk.page.locator(".handover"));
    await desk.page.getByLabel("Access key").waitFor();
    const { chat } = await visitor.call("SupervisorService/GetChat");
    assert.equal(chat.phase, "CHAT_PHASE_WAITING");
  });
});
