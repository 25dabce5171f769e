// Drives WebKitGTK by the WebDriver protocol. Playwright needs a WebKit of its own making.
import assert from "node:assert/strict";
import { execFileSync, spawn } from "node:child_process";
import { once } from "node:events";
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { PICTURES } from "../harness/browser.js";
import { onTestEnd } from "../harness/test.js";
import { TIMEOUT_MS, eventually } from "../harness/wait.js";

const ENTER = "\uE007";

/** The network is private, so every port is free. */
let nextPort = 4444;

export class WebKit {
  /** Starts a browser with an empty profile until the test ends. */
  static async launch() {
    const port = nextPort++;
    const home = mkdtempSync(join(tmpdir(), "meridian-webkit-"));
    const env = {
      PATH: process.env.PATH,
      DISPLAY: process.env.DISPLAY,
      XAUTHORITY: process.env.XAUTHORITY,
      HOME: home,
      LANG: "C.UTF-8",
      WEBKIT_DISABLE_COMPOSITING_MODE: "1",
    };
    const driver = spawn("WebKitWebDriver", [`--port=${port}`], {
      env,
      stdio: "ignore",
      detached: true,
    });
    const exited = once(driver, "exit");
    onTestEnd(async () => {
      // The browser is in the driver's process group.
      process.kill(-driver.pid, "SIGKILL");
      await exited;
      rmSync(home, { recursive: true, maxRetries: 5 });
    });

    const browser = Object.assign(new WebKit(), { url: `http://127.0.0.1:${port}` });
    await eventually(() => fetch(`${browser.url}/status`));
    const capabilities = { alwaysMatch: { acceptInsecureCerts: true } };
    const { sessionId } = await browser.#send("session", { capabilities });
    browser.url += `/session/${sessionId}`;
    return browser;
  }

  async #send(path, body = {}) {
    const response = await fetch(`${this.url}/${path}`, {
      method: "POST",
      body: JSON.stringify(body),
      signal: AbortSignal.timeout(TIMEOUT_MS),
    }).catch((error) => assert.fail(`${path}: ${error.message}`));
    const { value } = await response.json();
    assert.ok(response.ok, `${path}: ${value?.error}: ${value?.message}`);
    return value;
  }

  /** Loads a page, and leaves any frame. */
  open(url) {
    return this.#send("url", { url });
  }

  /** Calls a function in the current frame. */
  evaluate(action, ...args) {
    return this.#send("execute/sync", { script: `return (${action})(...arguments)`, args });
  }

  /** Finds a visible element of the page or of the loader, whose text includes `text`. */
  async #find(selector, text = "") {
    const find = (selector, text) =>
      [document, document.querySelector("meridian-chat")?.shadowRoot]
        .flatMap((root) => [...(root?.querySelectorAll(selector) ?? [])])
        .find((found) => found.getClientRects().length && found.textContent.includes(text));
    return (await this.evaluate(find, selector, text)) ?? assert.fail(`no ${selector} ${text}`);
  }

  /** Clicks an element as soon as it is there, and returns its path. */
  click(selector, text) {
    return eventually(async () => {
      const path = `element/${Object.values(await this.#find(selector, text))[0]}`;
      await this.#send(`${path}/click`);
      return path;
    });
  }

  /** Types into a field. A field in a frame takes no keys before a click. */
  async type(selector, text) {
    await this.#send(`${await this.click(selector)}/value`, { text });
  }

  say(text) {
    return this.type("footer textarea, #composer", text + ENTER);
  }

  /** Waits for the widget's open panel, and makes it the current frame. */
  enterWidget() {
    return eventually(async () => this.#send("frame", { id: await this.#find("iframe") }));
  }

  waitForText(text) {
    return eventually(async () => {
      const shown = await this.evaluate(() => document.body.innerText);
      assert.ok(shown.includes(text), `"${text}" is not in: ${shown}`);
    });
  }

  /** Saves a picture of the display. The driver's own screenshot hangs. */
  savePicture(name) {
    const picture = execFileSync("sh", ["-c", "xwd -root | xwdtopnm -quiet | pnmtopng -quiet"]);
    mkdirSync(PICTURES, { recursive: true });
    writeFileSync(join(PICTURES, `${name}.png`), picture);
  }
}
