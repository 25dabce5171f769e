// Runs every example of docs/guides/widget.md, as it stands there.
import assert from "node:assert/strict";
import { generateKeyPairSync } from "node:crypto";
import { readFileSync } from "node:fs";
import { Linter } from "eslint";
import { openPage } from "./harness/browser.js";
import {
  EXAMPLES,
  STUB,
  gotoBeforeLoader,
  localize,
  publishExample,
  publishReact,
} from "./harness/guide.js";
import { Shop, Visitor, listCookieNames } from "./harness/shop.js";
import { GATE, test } from "./harness/test.js";
import { eventually } from "./harness/wait.js";

/** The files that print the snippet. A website's policy allows the stub by its hash. */
const SNIPPET_FILES = [
  "cli/src/snippet.rs",
  "node/helpdesk/pages/manage/settings/widget/snippet.js",
];

/** The sections whose examples run in CI. */
const MAIN_SECTIONS = ["Add it to a website", "Allow it in a content security policy"];

test.describe("the widget's guide", () => {
  const shop = new Shop();

  async function browse(body, options) {
    const page = await openPage(shop.browser, { viewport: { width: 800, height: 680 } });
    await gotoBeforeLoader(page, publishExample(shop, body, options));
    return page;
  }

  /** Applies the guide's first configuration, with more fields for its widget. */
  async function applyWidget(fields = "") {
    const [yaml] = EXAMPLES.get("Add it to a website");
    const [, start, own] = yaml.match(/^(.*- )\{(.*)\}$/s);
    const lines = [...own.split(", "), ...fields.split("\n")].join("\n      ");
    await shop.cluster.apply(localize(shop, `${start}${lines}\nqueues: [{id: support}]`));
  }

  /** Each check gets the blocks of its section. */
  const checks = {
    async "Add it to a website"(_yaml, snippet) {
      await applyWidget();
      const page = await browse("<script>meridianChat.open()</script>", { snippet });
      await (await Visitor.findWidget(page)).waitForText("Acme Support");
    },

    async Branding(fields) {
      const headers = {
        "content-type": "image/svg+xml",
        "cross-origin-resource-policy": "cross-origin",
      };
      const logo = '<svg xmlns="http://www.w3.org/2000/svg" width="9" height="9"/>';
      shop.website.serve(logo, headers, "/logo.svg");
      await applyWidget(fields);
      const page = await browse("");
      await page.getByRole("button", { name: "Ask us" }).click();

      const visitor = await Visitor.findWidget(page);
      await visitor.waitForText("Welcome to Acme!");
      await visitor.frame.locator("img[src$='/logo.svg']").waitFor();
      const color = await visitor.launcher.evaluate((e) => getComputedStyle(e).backgroundColor);
      assert.equal(color, "rgb(122, 31, 92)");
    },

    async "Use your own button"(html, css) {
      await shop.openQueue();
      const page = await browse(html, { head: `<style>${css}</style>` });
      const launcher = page.locator("meridian-chat button");
      async function openAndMinimise() {
        await launcher.waitFor({ state: "attached" });
        assert.ok(await launcher.isHidden());
        await page.click("#help");
        await (await Visitor.findWidget(page)).click("Minimise");
        await page.waitForSelector("#help:focus");
        assert.ok(await launcher.isHidden());
      }
      await openAndMinimise();

      await page.evaluate(() => meridianChat.showButton());
      const { y, height } = await launcher.boundingBox();
      assert.equal(y + height, 680 - 80);
      await page.setViewportSize({ width: 600, height: 680 });
      await openAndMinimise();
    },

    async "Open it from a dialog"(html) {
      await shop.openQueue();
      const page = await browse(html);
      await page.getByText("Find your size").click();
      await page.getByText("Chat with us").click();
      const visitor = await Visitor.findWidget(page);
      await visitor.field.click();
      await page.keyboard.type("M or L?\n");
      await visitor.waitForThread(["M or L?"]);

      await page.keyboard.press("Escape");
      await page.waitForSelector("#sizes:modal button:focus");
    },

    async "Follow its events"(html) {
      const [agent] = await shop.openQueue();
      const page = await browse(html);
      const visitor = await Visitor.openWidget(page);
      for (const text of ["Hello", "Anybody?"]) await visitor.say(text);
      await visitor.waitForThread(["Hello", "Anybody?"]);
      await agent.accept();
      await visitor.click("Minimise");
      await agent.say("Yes");
      await page.getByText("Unread answers: 1").waitFor();
      const events = await page.evaluate(() => dataLayer.map(({ event }) => event).join());
      assert.equal(events, "chat_ready,chat_open,chat_chatStarted,chat_close");

      const late = await page.evaluate(async () => {
        const heard = [];
        const removed = () => heard.push("removed");
        for (const name of ["ready", "unread"]) meridianChat.on(name, (e) => heard.push([name, e]));
        meridianChat.on("open", removed);
        meridianChat.off("open", removed);
        await meridianChat.open();
        return heard;
      });
      assert.deepEqual(late, [
        ["ready", undefined],
        ["unread", { count: 1 }],
      ]);
      await page.waitForSelector("#answers:empty", { state: "attached" });
    },

    async "Known visitors"(server, signIn, signOut) {
      const keys = generateKeyPairSync("ec", {
        namedCurve: "P-256",
        publicKeyEncoding: { type: "spki", format: "pem" },
        privateKeyEncoding: { type: "pkcs8", format: "pem" },
      });
      const jose = import.meta.resolve("jose");
      const code = server.replace('"jose"', `"${jose}"`);
      const { signVisitor } = await import(`data:text/javascript,${encodeURIComponent(code)}`);
      const user = { id: "42", name: "Ana Lima", email: "ana@shop.example" };
      const html = signIn.replace("TOKEN", await signVisitor(user, keys.privateKey));
      const [agent] = await shop.openQueue({ widget: { public_keys: [keys.publicKey] } });

      // In the opposite order, these calls would leave an unknown visitor.
      const page = await browse(signOut + html);
      await (await Visitor.openWidget(page)).say("Hello");
      assert.equal((await agent.accept()).contactDetails.name, user.name);

      await gotoBeforeLoader(page, publishExample(shop, html + signOut));
      await eventually(async () =>
        assert.deepEqual(await listCookieNames(page), ["meridian-sign-out-shop"]),
      );
      const next = await Visitor.openWidget(page);
      await next.waitForText("How can we help?");
      await next.waitForThread([]);
    },

    // frameworks/websites.js tries the real Turbo.
    async "Use it with Turbo"(tag) {
      const [agent] = await shop.openQueue();
      const page = await browse("", { snippet: STUB + tag.replace('"de"', '"en"') });
      const english = await Visitor.openWidget(page);
      await page.evaluate(
        (html) => {
          const body = document.body.cloneNode(true);
          body.querySelector("link").replaceWith(new Range().createContextualFragment(html));
          document.body = body;
        },
        localize(shop, tag),
      );
      await eventually(() => assert.ok(english.frame.isDetached()));
      await page.frameLocator("meridian-chat iframe").locator("html:lang(de) footer").waitFor();

      await (await Visitor.findWidget(page)).say("Hallo");
      assert.equal((await agent.accept()).languages[0], "de");
      assert.equal(await page.locator("meridian-chat").count(), 1);
    },

    async "Use it with React"(_hook) {
      const [agent] = await shop.openQueue();
      const head = publishReact(shop);
      const app = `<div id="root"></div><script type="module">
        import { useChat } from "chat";
        const App = () => "Unread: " + useChat("de");
        ReactDOM.createRoot(root).render(React.createElement(App));
      </script>`;
      const page = await browse(app, { head });
      await page.getByText("Unread: 0").waitFor();
      await (await Visitor.openWidget(page)).say("Hallo");
      assert.equal((await agent.accept()).languages[0], "de");

      await page.keyboard.press("Escape");
      await agent.say("Guten Tag");
      await page.getByText("Unread: 1").waitFor();
    },

    async "Allow it in a content security policy"(policy) {
      await shop.openQueue();
      const own = shop.website.serve("meridianChat.open()", { "content-type": "text/javascript" });
      const strict = `default-src 'none'; require-trusted-types-for 'script'; ${policy}`;
      const sources = localize(shop, strict).replace("script-src", `script-src ${own}`);
      for (const names of ["", "; trusted-types shop meridian-chat"]) {
        const headers = { "content-security-policy": sources + names };
        const page = await browse(`<script src="${own}"></script>`, { headers });
        await (await Visitor.findWidget(page)).waitForText("How can we help?");
      }
    },
  };

  test("has a check for each example", () => {
    assert.deepEqual(
      Object.fromEntries([...EXAMPLES].map(([heading, blocks]) => [heading, blocks.length])),
      Object.fromEntries(Object.entries(checks).map(([name, check]) => [name, check.length])),
    );
  });

  test("has the stub that the command line and the settings print", () => {
    for (const path of SNIPPET_FILES) {
      const text = readFileSync(new URL(`../../${path}`, import.meta.url), "utf8");
      const stubs = text.match(/<script>window\.meridianChat.*<\/script>/g);
      assert.deepEqual(stubs, [STUB], path);
    }
  });

  test("has a stub that a tag manager for ES5 accepts", () => {
    const languageOptions = { ecmaVersion: 5, sourceType: "script" };
    const code = STUB.replace(/<\/?script>/g, "");
    assert.deepEqual(new Linter().verify(code, { languageOptions }), []);
  });

  for (const [heading, check] of Object.entries(checks))
    test(heading, MAIN_SECTIONS.includes(heading) ? {} : GATE, () =>
      check(...EXAMPLES.get(heading)),
    );
});
