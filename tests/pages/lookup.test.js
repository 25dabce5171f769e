import assert from "node:assert/strict";
import { createHmac } from "node:crypto";
import { once } from "node:events";
import { writeFileSync } from "node:fs";
import { createServer } from "node:http";
import { join } from "node:path";
import { text } from "node:stream/consumers";
import { inspect } from "./harness/browser.js";
import { Office } from "./harness/office.js";
import { onTestEnd, test, useDirectory } from "./harness/test.js";

const KEY = Buffer.alloc(32, 7);

const FIELDS = [
  { label: "Plan", value: "<b>Gold</b>" },
  { label: "Last order", value: "A-1042", url: "https://crm.example/orders/1042" },
  { label: "Trap", value: "Click me", url: "javascript:alert(1)" },
];

/** Starts a CRM that records each correctly signed lookup. It never answers at `/slow`. */
async function startCrm(lookups) {
  const server = createServer(async (request, response) => {
    const body = await text(request);
    const { "webhook-id": id, "webhook-timestamp": time } = request.headers;
    const signature = createHmac("sha256", KEY).update(`${id}.${time}.${body}`).digest("base64");
    if (request.headers["webhook-signature"] !== `v1,${signature}`) return response.destroy();
    if (request.url === "/slow") return;

    const { contact } = JSON.parse(body).data;
    lookups.push(contact);
    response.end(JSON.stringify({ fields: contact.id || contact.email ? FIELDS : [] }));
  });
  await once(server.listen(0, "127.0.0.1"), "listening");
  onTestEnd(() => server.close().closeAllConnections());
  return `http://127.0.0.1:${server.address().port}`;
}

test.describe("customer lookups", () => {
  const secrets = useDirectory();
  test.beforeAll(() => writeFileSync(join(secrets, "key"), `whsec_${KEY.toString("base64")}`));
  const office = new Office({
    flags: () => [`--secrets=${secrets}`, "--allow-private-destinations=127.0.0.1"],
  });

  test("shows a CRM's data as text and safe links, only to the chat's readers", async () => {
    const asked = [];
    const origin = await startCrm(asked);
    const lookups = [
      { id: "crm", title: "Acme CRM", url: origin, signing_secrets: ["key"] },
      { id: "billing", title: "Billing", url: `${origin}/slow`, signing_secrets: ["key"] },
    ];
    const [outsider] = await office.hire("elsewhere", ["Ida Berg"]);
    const [agent] = await office.hire("lookups", ["Bruno Costa"], { workspace: { lookups } });
    const desk = await office.startWork(agent, { expectedErrors: /status of 403/ });
    const details = desk.page.getByRole("complementary");
    const warning = details.getByText("This identity is not verified");

    const contactDetails = { name: "Ana Lima", email: "ana@shop.example" };
    const { chatId } = await office.addChat("Where is my order?", { contactDetails });
    await desk.accept("Where is my order?");
    await desk.waitForText("<b>Gold</b>", details);
    await warning.waitFor();
    await desk.waitForText("The data could not be loaded.", details);
    const links = await details.getByRole("link").evaluateAll((all) => all.map((a) => a.href));
    assert.deepEqual(links, ["https://crm.example/orders/1042"]);
    assert.equal(asked[0].emailVerified, false);
    await inspect(desk.page, "desk-lookup", "aside");

    const count = asked.length;
    const request = {
      method: "POST",
      credentials: "omit",
      headers: {
        authorization: `Bearer ${await office.createKey(outsider)}`,
        "content-type": "application/json",
      },
      body: JSON.stringify({ chatId, staff: { agentId: outsider } }),
    };
    const denied = await desk.page.evaluate(async (request) => {
      return (await fetch("/livechat.v1.HookService/LookUpCustomer", request)).json();
    }, request);
    assert.equal(denied.message, "this is not your chat");
    assert.equal(asked.length, count);

    await office.addChat("Hello again", { visitorId: "4711" });
    await desk.accept("Hello again");
    await desk.waitForText("Verified identity", details);
    assert.equal(await warning.count(), 0);
    assert.equal(asked.at(-1).idVerified, true);
  });
});
