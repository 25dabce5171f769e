// Pictures the end of Yui's day in Tokyo, and what Inês in Lisbon and the customer then see.
import { ScriptedAgent } from "../harness/agent.js";
import { Visitor } from "../harness/shop.js";
import { test } from "../harness/test.js";
import { Acme, TOKYO } from "./acme.js";
import { capturePanel, saveSheet, takePicture } from "./camera.js";

const PROBLEM = "My two Arc lamps will not pair.";
const SUMMARY = "Reset fixed one lamp. The other is faulty: replace it for free.";
const HOUR_MS = 3_600_000;

test.describe("The evening in Tokyo", () => {
  const acme = new Acme({ size: 3, day: "Mon", time: "17:47", zone: TOKYO, mailQueue: "support" });
  const { office } = acme;

  async function giveEmail(name, Subject) {
    const From = `${name} <${name.toLowerCase().replace(" ", "@")}.example>`;
    await acme.receiveEmail({ From, Subject }, "<p>Could you please help me with this order?");
    const { chats } = await office.cluster.call("SupervisorService/ListChats", {
      queueId: "support",
    });
    const { chatId } = chats.find(({ phase }) => phase === "CHAT_PHASE_WAITING");
    await acme.staff.yui.act({ takeChat: { chatId } });
    return (acme.staff.yui.chatId = chatId);
  }

  async function giveChat(name, text, locale) {
    const customer = { sub: name.replace(" ", "-"), name };
    const options = {
      customer,
      locale,
      timezoneId: "Pacific/Auckland",
      data: { queue: "support" },
    };
    const visitor = await Visitor.openWidget(await acme.browse(options));
    await visitor.say(text);
    await acme.staff.yui.accept();
    return visitor;
  }

  test("desk-handover and desk-handover-in", async () => {
    acme.staff.yui = await ScriptedAgent.signOn(office.cluster, "yui", { pullsMail: true });
    const [script] = await acme.startWork("yui");
    for (const name of ["Leo Martin", "Amara Osei"]) {
      await giveEmail(name, "Which bulb fits?");
      await script.say("Any E14 bulb up to 9 watts.");
    }
    const chatId = await giveEmail("Marta Keller", "Order AC-2000");
    await script.say("I will confirm it tonight.");
    const snoozeUntil = new Date(acme.clock.now() + 3 * HOUR_MS);
    await script.act({ setPending: { chatId, snoozeUntil } });

    await giveEmail("Otto Berg", "Quote for 40 lamps");
    const hana = await giveChat("Hana Whitlock", PROBLEM, "en-GB");
    await script.say("Sorry about that. Please press and hold the dimmer for ten seconds.");
    await giveChat("Sora Kato", "ランプが点灯しません", "ja");
    await script.say("確認いたします。");
    await acme.moveClock("Mon", "17:50", TOKYO);
    await hana.say("One works now. The other keeps blinking.");

    const yui = await acme.signIn("yui", { timezoneId: TOKYO });
    await yui.startWork();
    const ines = await acme.signIn("ines", { viewport: { width: 1040, height: 680 } });
    await ines.startWork();
    await yui.openChat("Otto", "mine");
    await yui.field.fill("Dear Otto, for 40 lamps we can offer");
    await yui.openChat("Hana", "mine");
    await yui.click("Plan hand-over");
    await yui.page.getByLabel("summary · Hana").fill(SUMMARY);
    await yui.page
      .getByLabel("summary · Marta")
      .fill("Ask the warehouse if AC-2000 has left, then tell her.");
    await takePicture(yui.page, "desk-handover");

    await yui.click("Hand over 3 chats");
    await ines.accept(SUMMARY);
    await ines.say("Hi Hana! You get a new lamp for free. Same address?");
    await hana.waitForText("Same address?");
    const parts = [await ines.page.screenshot(), await capturePanel(hana)];
    await saveSheet(office.browser, "desk-handover-in", 1366, [parts]);
  });
});
