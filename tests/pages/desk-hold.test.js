import { randomUUID } from "node:crypto";
import { inspect, savePictures } from "./harness/browser.js";
import { MailServer } from "./harness/mail.js";
import { Office } from "./harness/office.js";
import { GATE, expect, test } from "./harness/test.js";

const HELP = "help@acme.example";
const HOUR_MS = 3_600_000;

const inHours = (hours) => new Date(Date.now() + hours * HOUR_MS).toISOString();
const speak = (...tags) => tags.map((language) => ({ language, level: "native" }));

test.describe("work that can wait", () => {
  const mail = new MailServer();
  const office = new Office({
    flags: (origin) => [...mail.listFlags(origin), `--email-reply-to=${HELP}`],
  });

  function receive(name, subject, body) {
    const lines = [
      `From: ${name} <${name.toLowerCase()}@example.com>`,
      `To: ${HELP}`,
      `Subject: ${subject}`,
      `Message-ID: <${randomUUID()}@example.com>`,
      "Content-Type: text/plain; charset=utf-8",
      "",
      body,
    ];
    const message = Buffer.from(lines.join("\r\n")).toString("base64");
    return office.cluster.call("EmailService/ReceiveEmail", { message });
  }

  test("waits for its language, and for a colleague who is asleep", async () => {
    const [ben] = await office.hire("support", ["Ben"], {
      agent: { languages: speak("en") },
      workspace: { support_addresses: [{ address: HELP, queue: "support", language: "ja" }] },
    });
    await office.cluster.apply({
      schedules: [{ id: "tokyo", spans: [{ starts_at: inHours(9), ends_at: inHours(17) }] }],
      regions: [{ id: "ap", name: "Tokyo", time_zone: "Asia/Tokyo", schedule: "tokyo" }],
      agents: [
        {
          id: "yui",
          name: "Yui",
          region: "ap",
          schedule: "tokyo",
          queues: ["support"],
          capacity: 3,
          languages: speak("ja", "en"),
        },
      ],
    });
    const desk = await office.startWork(ben);
    await receive("Haruto", "注文について", "注文番号12345の商品がまだ届いていません。");
    await receive("Sora", "4711", "?");

    // Only the address suggests that Sora writes Japanese.
    await desk.showList("Unassigned");
    const [haruto, sora] = ["Haruto", "Sora"].map((hasText) => desk.rows.filter({ hasText }));
    await expect(haruto).toContainText("Waits for a speaker of Japanese until");
    await desk.waitForRows(["Sora", "Haruto"]);
    await sora.click();
    await expect(sora).not.toContainText("Waits for");
    await desk.click("Correct the language");
    await desk.pick("Japanese");
    await expect(sora).toContainText("Waits for a speaker of Japanese until");
    await inspect(desk.page, "hold-row", ".details");

    await desk.click("Transfer");
    const later = desk.dialog.getByRole("option").filter({ hasText: "At work from" });
    await expect(later).toHaveText([/Tokyo/, /Any speaker of Japanese/, /Yui/]);
    await savePictures(desk.page, "hold-transfer");
    await desk.pick("Yui");
    await expect(desk.dialog).toContainText("It waits for them until");
    await desk.submit();
    await expect(sora).toContainText("Waits for Yui until");

    await office.cluster.apply({
      absences: [{ id: "ill", agent: "yui", starts_at: inHours(0), ends_at: inHours(48) }],
    });
    await expect(haruto).not.toContainText("Waits for");
    const supervisor = await office.signIn("sam", { role: "supervisor" });
    await supervisor.waitForText("Yui did not take it");
    await savePictures(supervisor.page, "hold-now");
  });

  test("lists first what the agent can take, however much waits for others", GATE, async () => {
    const each = [{ languages: speak("en", "de") }, { languages: speak("ja") }];
    const [ines] = await office.hire("morning", ["Ines", "Mio"], {
      agent: { schedule: "morning" },
      schedules: [{ id: "morning", spans: [{ starts_at: inHours(-1), ends_at: inHours(7) }] }],
      each,
      workspace: { support_addresses: [{ address: HELP, queue: "morning" }] },
    });
    const desk = await office.startWork(ines);
    for (let n = 0; n < 51; n++) await receive(`Haruto${n}`, "注文", "商品がまだ届いていません。");
    await receive("Greta", "Bestellung", "Meine Bestellung ist leider noch nicht angekommen.");

    await desk.showList("Unassigned");
    await expect(desk.rows).toHaveCount(52);
    await expect(desk.rows.first()).toContainText(/Greta.*German/);
    await expect(desk.rows.first()).not.toContainText("Waits for");
    await savePictures(desk.page, "hold-others");
  });
});
