// Pictures Acme's widget, an invitation, and the widget's settings.
import { Visitor } from "../harness/shop.js";
import { test } from "../harness/test.js";
import { Acme, TOKYO, WIDGET } from "./acme.js";
import { capturePanel, saveSheet, takePicture } from "./camera.js";

const INVITATION = {
  id: "cart",
  pages: ["/cart"],
  after: "1s",
  texts: [{ language: "en", text: "Any questions about the lamp or its delivery? We are here." }],
};

const GREETINGS = [
  { language: "en", text: "Hello! How can we help?" },
  { language: "de", text: "Guten Tag! Wie können wir helfen?" },
  { language: "ja", text: "こんにちは。ご用件をお聞かせください。" },
  { language: "pt", text: "Olá! Como podemos ajudar?" },
];

const CART = `<style>
    body { margin: 0; padding: 8px 20px; background: #f7f4ec; font: 16px/1.5 system-ui }
    p { display: flex; justify-content: space-between; margin: 0; padding: 12px 0 }
    p + p { border-top: 1px solid #d6d3cb }
  </style>
  <h1>Your cart</h1>
  <p>Arc desk lamp <span>€89.00</span>
  <p>LED bulb, warm, 2 pieces <span>€12.00</span>
  <p><b>Total</b> <b>€101.00</b>`;

test.describe("Acme's widget", () => {
  const acme = new Acme({ size: 1, day: "Tue", time: "13:40" });
  const { office, staff } = acme;

  function updateWidget(settings) {
    return office.cluster.apply({ workspace: { widgets: [{ ...WIDGET, ...settings }] } });
  }

  test.beforeAll(async () => {
    await office.cluster.apply({
      queues: [{ id: "japan", name: "Japan", schedule: "ap" }],
      agents: [{ id: "yui", queues: ["japan"] }],
    });
    const queues = ["support", "japan"];
    await updateWidget({ queues, invitations: [INVITATION], uninvited_share: 0 });
    await acme.startWork("lena", "jonas", "ines");
  });

  const visit = async (options) => Visitor.openWidget(await acme.browse(options));

  test("invitation", async () => {
    const phone = { viewport: { width: 360, height: 480 }, deviceScaleFactor: 1 };
    const page = await acme.browse({ ...phone, path: "/cart", body: CART });
    await page.getByText(INVITATION.texts[0].text).waitFor();
    await takePicture(page, "invitation");
  });

  test("widget", async () => {
    const opening = await visit({ locale: "de-DE" });
    await opening.frame.locator(".facts").waitFor();
    const panels = [await capturePanel(opening)];

    const [omar] = await acme.startWork("omar");
    const night = { locale: "ar-EG", timezoneId: "Africa/Cairo", colorScheme: "dark" };
    const chatting = await visit(night);
    await chatting.say("في فاتورتي عمليتا خصم. هل يمكنكم التحقق؟");
    await omar.accept();
    await omar.say("أهلًا بك. أعدنا المبلغ المكرر إلى بطاقتك الآن.");
    await chatting.waitForText("أهلًا بك");
    await chatting.say("شكرًا! هل يوجد إيصال؟");
    await chatting.frame.locator("[role=log] .bubble").nth(2).waitFor();
    await omar.say("نعم، أرسلناه إلى بريدك الإلكتروني. يصل المبلغ خلال ثلاثة أيام.");
    await chatting.waitForText("ثلاثة أيام");

    // These chats take the remaining slots, and the first place in line.
    const slots = Object.keys(staff).length * omar.settings.capacity;
    for (let count = 0; count < slots; count++)
      await office.addChat("Where is my order?", { queueId: "support" });
    const waiting = await visit({ timezoneId: "Europe/London" });
    await waiting.say("My invoice shows two charges. Can you check?");
    await waiting.waitForText("number 2 in line");
    panels.push(await capturePanel(waiting), await capturePanel(chatting));

    const away = await visit({
      locale: "ja-JP",
      timezoneId: TOKYO,
      data: { queue: "japan" },
    });
    await away.frame.locator(".statement").waitFor();
    panels.push(await capturePanel(away));
    await saveSheet(office.browser, "widget", 1568, [panels], { sameWidth: true });
  });

  test("settings", async () => {
    await updateWidget({ color: "#0a6174", greetings: GREETINGS });
    const viewport = { width: 1366, height: 704 };
    const desk = await acme.signIn("lena", { role: "operator", viewport });
    const { page } = desk;
    await desk.openAddress("settings?section=widget");
    await page.getByRole("radio", { name: "Violet" }).check();
    const greeting = page.getByRole("group", { name: "Greeting" }).getByRole("textbox");
    await greeting.fill("Welcome! Looking for the right light?");
    await page.frameLocator(".preview-pane iframe").getByText("the right light").waitFor();
    await takePicture(page, "settings");
  });
});
