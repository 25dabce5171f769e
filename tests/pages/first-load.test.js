// Counts the requests, round trips and bytes with which the desk and the widget load into an empty
// cache. Calls and fonts count too.
import assert from "node:assert/strict";
import { recordDownloads } from "./harness/browser.js";
import { Office } from "./harness/office.js";
import { Visitor } from "./harness/shop.js";
import { GATE, test } from "./harness/test.js";
import { expectTrips } from "./harness/traffic.js";

/** Fails if a load has more requests or more trips in a row than its limits. */
function checkLimits(load, limits) {
  assert.ok(load.requests <= limits.requests && load.trips <= limits.trips, JSON.stringify(load));
}

test.describe("the first load", () => {
  const office = new Office();

  test("of the desk takes at most 12 requests, 4 in a row", async () => {
    const [bruno] = await office.hire("desk", ["Bruno"]);
    const key = await office.createKey(bruno);
    const desk = await office.createDesk({ locale: "de-DE" });
    const { page } = desk;

    for (const [session, open] of [
      ["/sign-in", () => page.goto(`${office.cluster.origin}/desk#key=${key}`)],
      ["/session", () => page.reload()],
    ]) {
      const checkSize = recordDownloads(page);
      const trips = [
        ["/desk"],
        ["/desk/main.js", "/desk/main.css", "/words/desk/de.js"],
        [session, ".woff2"],
        ["/WhoAmI", "/GetFileOptions", "/GetDesk"],
      ];
      const load = await expectTrips(page, trips, async () => {
        await open();
        await desk.waitForText("Hallo, Bruno");
      });

      checkLimits(load, { requests: 12, trips: 4 });
      await checkSize({ kilobytes: 155, requests: 5 });
    }
  });

  test("of the desk finds its agent even if a proxy drops that header", GATE, async () => {
    const [bruno] = await office.hire("proxy", ["Bruno"]);
    const asked = [];
    function prepare(page) {
      page.on("request", (request) => {
        if (request.url().endsWith("/GetDesk")) asked.push(request.postDataJSON().agentId);
      });
      return page.addInitScript(() => {
        const { get } = Headers.prototype;
        Headers.prototype.get = function (name) {
          return name === "meridian-agent" ? null : get.call(this, name);
        };
      });
    }

    const desk = await office.signIn(bruno, { prepare });
    await desk.waitForText("Hello, Bruno");
    assert.deepEqual(asked, [undefined, bruno]);
  });

  test("of the widget takes at most 8 requests, 3 in a row after the click", async () => {
    await office.hire("widget", []);
    const { page } = await office.createDesk({ locale: "de-DE" });
    const checkClosedSize = recordDownloads(page, /widget\.js|launcher/);
    const checkOpenSize = recordDownloads(page);
    const button = page.locator("meridian-chat button");

    const closed = await expectTrips(page, [["/widget.js"], ["/launcher"]], async () => {
      await page.goto(office.website.publish());
      await button.waitFor();
    });
    const trips = [
      ["/embed/shop"],
      ["/embed/main.js", "/words/embed/de.js"],
      ["/GetWidget", "/EstimateWait", "/GetFileOptions"],
    ];
    const opened = await expectTrips(page, trips, async () => {
      await button.click();
      await Visitor.findWidget(page);
    });

    const requests = closed.requests + opened.requests;
    checkLimits({ ...opened, requests }, { requests: 8, trips: 3 });
    await checkClosedSize({ kilobytes: 5.5, requests: 2 });
    await checkOpenSize({ kilobytes: 50, requests: 3 });
  });
});
