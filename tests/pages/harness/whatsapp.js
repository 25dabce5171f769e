// A stub of the WhatsApp Cloud API.
// tests/release/by-hand/whatsapp_schema.py checks its traffic against the schema.
import assert from "node:assert/strict";
import { createHash, createHmac } from "node:crypto";
import { once } from "node:events";
import { appendFileSync } from "node:fs";
import { createServer } from "node:http";
import { buffer } from "node:stream/consumers";

const NUMBER_ID = "106540352242922";
const DISPLAY_NUMBER = "15550783881";
const METADATA = { display_phone_number: DISPLAY_NUMBER, phone_number_id: NUMBER_ID };

/** Returns true for a message that Meta documents, but that version 23 of its schema lacks. */
const isNewer = ({ type, context }) => ["edit", "revoke"].includes(type) || context?.forwarded;

/** Appends an exchange to the file that tests/release/by-hand/whatsapp_schema.py reads. */
function record(exchange) {
  const file = process.env.WHATSAPP_RECORD;
  if (file) appendFileSync(file, `${JSON.stringify(exchange)}\n`);
}

const describeError = (code, message) => ({ error: { code, message, type: "OAuthException" } });

/** Returns a sender's phone number. A sender that is not a number is a user id. */
const findPhone = (sender) =>
  typeof sender === "number" ? `${4915100000000 + sender}` : undefined;

export class WhatsAppStub {
  secrets = {
    "whatsapp-token": "EAAtopSecretAccessToken",
    "whatsapp-app": "top-secret-app-secret",
    "whatsapp-verify": "top-secret-verify-token",
  };
  /** The accepted messages, oldest first. */
  sent = [];
  /** The uploaded files by id. */
  uploads = new Map();
  /** The errors for the next messages: `[status, code, message]`. */
  failures = [];
  /** The registered webhook. */
  webhook;
  #media = new Map();
  #ids = 0;

  async start() {
    this.server = createServer((request, response) => this.#serve(request, response));
    await once(this.server.listen(0, "127.0.0.1"), "listening");
    this.origin = `http://127.0.0.1:${this.server.address().port}`;
  }

  stop() {
    this.server.close().closeAllConnections();
  }

  /** The channel's settings, without its queue. */
  get channel() {
    return {
      id: "whatsapp",
      provider: "whatsapp",
      api_url: `${this.origin}/v23.0`,
      phone_number_id: NUMBER_ID,
      token_secret: "whatsapp-token",
      app_secret: "whatsapp-app",
      verify_token_secret: "whatsapp-verify",
      templates: [{ name: "follow_up", language: "en_US", text: "We have news. May we go on?" }],
    };
  }

  async #serve(request, response) {
    // A killed node breaks its request off.
    const bytes = await buffer(request).catch(() => {});
    if (!bytes) return;

    const { method, url, headers } = request;
    const body = await parseBody(bytes, headers["content-type"]);
    const token = headers.authorization?.replace("Bearer ", "");
    const [status, answer] =
      token === this.secrets["whatsapp-token"]
        ? this.#respond(`${method} ${url.split("?")[0]}`, body)
        : [401, describeError(190, `Malformed access token ${token}`)];

    if (Buffer.isBuffer(answer)) return response.end(answer);
    record({ method, url, type: headers["content-type"], body, status, answer });
    response.writeHead(status, { "content-type": "application/json" }).end(JSON.stringify(answer));
  }

  #respond(route, body) {
    const [id] = route.match(/\d*$/);
    const file = this.#media.get(id);
    switch (route) {
      case `POST /v23.0/${NUMBER_ID}/messages`:
        return this.#acceptMessage(body);
      case `POST /v23.0/${NUMBER_ID}/media`:
        this.uploads.set(`${++this.#ids}`, body);
        return [200, { id: `${this.#ids}` }];
      case `POST /v23.0/${NUMBER_ID}`:
        this.webhook = body.webhook_configuration;
        return [200, { success: true }];
      case `GET /v23.0/${NUMBER_ID}`: {
        const webhook_configuration = { phone_number: this.webhook?.override_callback_uri };
        return [200, { id, display_phone_number: DISPLAY_NUMBER, webhook_configuration }];
      }
      case file && `GET /v23.0/${id}`:
        return [200, { ...file.facts, url: `${file.origin}/files/${id}`, file_size: file.size }];
      case file && `GET /files/${id}`:
        return [200, file.content];
      default:
        return [400, describeError(100, "Unsupported request")];
    }
  }

  #acceptMessage(body) {
    const [status, code, message] = this.failures.shift() ?? [];
    if (status) return [status, describeError(code, message)];

    const id = `wamid.sent-${++this.#ids}`;
    this.sent.push({ id, ...body });
    const contacts = [{ input: body.to ?? body.recipient, wa_id: body.to }];
    return [200, { messaging_product: "whatsapp", contacts, messages: [{ id }] }];
  }

  /** Keeps a visitor's file at `origin`, and returns the fields that name it in a message. */
  addMedia(mime_type, text, origin = this.origin) {
    const content = Buffer.from(text);
    const sha256 = createHash("sha256").update(content).digest("hex");
    const facts = { id: `${++this.#ids}`, mime_type, sha256 };
    this.#media.set(facts.id, { facts, content, origin, size: `${content.length}` });
    return facts;
  }

  /** Returns the accepted messages to a sender. */
  listSent(sender) {
    const phone = findPhone(sender);
    return this.sent.filter((sent) => (phone ? sent.to === phone : sent.recipient === sender));
  }

  listTexts(sender) {
    return this.listSent(sender).flatMap((sent) => sent.text?.body ?? []);
  }

  #sign(values) {
    const changes = values.map((value) => ({
      field: "messages",
      value: { messaging_product: "whatsapp", metadata: METADATA, ...value },
    }));
    const payload = { object: "whatsapp_business_account", entry: [{ id: "1", changes }] };
    if (!values.some(({ messages }) => messages?.some(isNewer))) record({ webhook: payload });

    // The signature covers these bytes, which no parser would write again.
    const body = JSON.stringify(payload, null, 1);
    const signature = createHmac("sha256", this.secrets["whatsapp-app"]).update(body).digest("hex");
    const headers = {
      "content-type": "application/json",
      "x-hub-signature-256": `sha256=${signature}`,
    };
    return { headers, body };
  }

  /** Builds the webhook of a text. */
  buildWebhook({ sender, id, text, ...rest }) {
    return this.buildBatch([{ sender, id, type: "text", text: { body: text }, ...rest }]);
  }

  /** Builds one webhook with several messages, and one change for each sender. */
  buildBatch(messages) {
    const senders = [...new Set(messages.map(({ sender }) => sender))];
    const values = senders.map((sender) => {
      const from = findPhone(sender);
      const userId = from ? undefined : sender;
      const own = messages.filter((message) => message.sender === sender);
      return {
        contacts: [{ profile: { name: `Kim ${sender}` }, wa_id: from, user_id: userId }],
        messages: own.map(({ sender, id = ++this.#ids, sentAt = Date.now(), ...content }) => ({
          from,
          from_user_id: userId,
          id: `wamid.${sender}-${id}`,
          timestamp: `${Math.floor(sentAt / 1000)}`,
          ...content,
        })),
      };
    });
    return this.#sign(values);
  }

  /** Builds the webhook with which a visitor picks an option of a sent message. */
  buildClick(sender, sent, index) {
    const { buttons, sections } = sent.interactive.action;
    const interactive = buttons
      ? { type: "button_reply", button_reply: buttons[index].reply }
      : { type: "list_reply", list_reply: sections[0].rows[index] };
    const context = { from: DISPLAY_NUMBER, id: sent.id };
    return this.buildBatch([{ sender, type: "interactive", context, interactive }]);
  }

  /** Builds the webhook with the statuses of a sent message. */
  buildStatuses({ id, to, biz_opaque_callback_data }, ...names) {
    const errors = [{ code: 131026, title: "Message undeliverable" }];
    const statuses = names.map((status) => ({
      id,
      status,
      timestamp: `${Math.floor(Date.now() / 1000)}`,
      recipient_id: to,
      biz_opaque_callback_data,
      ...(status === "failed" && { errors }),
    }));
    return this.#sign([{ statuses }]);
  }

  /** Changes a webhook as somebody without the secret could. */
  forge({ headers, body }) {
    assert.ok(body.includes("Kim"));
    return { headers, body: body.replace("Kim", "Eve") };
  }
}

/** Reads JSON, or a form. The file of a form becomes its text, name and type. */
async function parseBody(bytes, type = "") {
  if (!bytes.length) return;
  if (!type.startsWith("multipart/form-data")) return JSON.parse(bytes);

  const form = await new Response(bytes, { headers: { "content-type": type } }).formData();
  const { file, ...fields } = Object.fromEntries(form);
  return { ...fields, file: await file.text(), fileName: file.name, fileType: file.type };
}
