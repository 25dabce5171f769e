import assert from "node:assert/strict";
import { spawn } from "node:child_process";
import { once } from "node:events";
import { mkdtempSync, readdirSync, rmdirSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { after, before, describe, it } from "node:test";
import { inspect, launchBrowser, openPage } from "./harness/browser.js";
import { BINARIES } from "./harness/cluster.js";
import { Visitor } from "./harness/shop.js";
import { eventually } from "./harness/wait.js";

describe("meridian try", () => {
  const TMPDIR = mkdtempSync(join(tmpdir(), "meridian-pages-"));
  let [printed, program, exited, browser] = [""];
  const findAddress = (name) => printed.match(new RegExp(`^${name} +(http.*)`, "m"))[1];

  before(async () => {
    program = spawn(join(BINARIES, "meridian"), ["try"], { env: { ...process.env, TMPDIR } });
    exited = once(program, "exit");
    for (const output of [program.stdout, program.stderr])
      output.on("data", (data) => (printed += data));
    browser = await launchBrowser();
    await eventually(() => assert.match(printed, /Ctrl-C/));
  });
  after(async () => {
    program.kill();
    await Promise.all([exited, browser?.close()]);
    rmdirSync(TMPDIR);
  });

  it("lets one browser be agent, supervisor, wallboard and visitor", async (test) => {
    const context = (await openPage(test, browser)).context();
    const tabs = [];
    for (const name of ["desk", "supervisor", "wallboard", "website"]) {
      tabs.push(await context.newPage());
      await tabs.at(-1).goto(findAddress(name));
    }
    const [desk, supervisor, wallboard, website] = tabs;
    await inspect(website, "example-website");
    await supervisor.getByText("Mei Tan").first().waitFor();
    await desk.getByRole("button", { name: "Start work" }).click();
    const visitor = await Visitor.openWidget(website);
    await visitor.say("Hello");
    await desk.getByRole("button", { name: "Accept" }).click();
    await desk.locator("textarea").fill("Welcome");
    await desk.keyboard.press("Enter");
    await visitor.waitForThread(["Hello", "Welcome"]);
    await desk.getByRole("button", { name: "Attach a file" }).waitFor();
    await wallboard.getByText("100%").first().waitFor();
  });

  it("checks access, and leaves nothing behind", async () => {
    const board = new URL("/livechat.v1.PageService/WatchWallboard", findAddress("supervisor"));
    assert.equal((await fetch(board)).status, 401);
    program.kill("SIGINT");
    await exited;
    assert.deepEqual(readdirSync(TMPDIR), []);
    await assert.rejects(fetch(board));
  });
});
