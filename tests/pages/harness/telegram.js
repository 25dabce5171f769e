// A stub of Telegram's Bot API.
// tests/release/by-hand/telegram_schema.py checks its traffic against the schema.
import { once } from "node:events";
import { appendFileSync } from "node:fs";
import { createServer } from "node:http";
import { buffer } from "node:stream/consumers";

const SECRET_HEADER = "x-telegram-bot-api-secret-token";
const BOT = { id: 7, is_bot: true, first_name: "Acme", username: "acme_bot" };

/** Appends an exchange to the file that tests/release/by-hand/telegram_schema.py reads. */
function record(exchange) {
  const file = process.env.TELEGRAM_RECORD;
  if (file) appendFileSync(file, `${JSON.stringify(exchange)}\n`);
}

const succeed = (result) => ({ ok: true, result });
const fail = (error_code, description, parameters) => ({
  ok: false,
  error_code,
  description,
  parameters,
});
const describeUser = (id, language_code = "en") => ({
  id,
  is_bot: false,
  first_name: "Tess",
  last_name: `${id}`,
  language_code,
});
const describeMessage = (message_id, chat) => ({
  message_id,
  date: Math.floor(Date.now() / 1000),
  chat: { id: Number(chat), type: "private" },
});

/** Returns true if Telegram lets one entity contain another. */
function mayContain(outer, inner) {
  if (outer.type === inner.type || ["code", "pre"].includes(outer.type)) return false;
  return outer.type === "blockquote" || ["bold", "italic", "strikethrough"].includes(inner.type);
}

/** Names the rule that the entities of a text break, if any. */
function findEntityProblem(text, entities = []) {
  if (entities.length > 100) return "too many entities";

  for (const [index, entity] of entities.entries()) {
    const { offset, length } = entity;
    const end = offset + length;
    if (offset < 0 || length < 1 || end > text.length) return "an entity is out of range";
    if (!text.slice(offset, end).isWellFormed()) return "an entity divides a character";

    for (const earlier of entities.slice(0, index)) {
      const earlierEnd = earlier.offset + earlier.length;
      if (earlierEnd <= offset) continue;
      if (earlier.offset > offset || earlierEnd < end) return "entities overlap";
      if (!mayContain(earlier, entity)) return `${earlier.type} contains ${entity.type}`;
    }
  }
}

export class TelegramStub {
  secrets = { "telegram-token": "7:AAtopSecretBotToken" };
  /** The accepted messages, oldest first. */
  sent = [];
  /** The errors for the next messages: `[status, description, parameters]`. */
  failures = [];
  /** The time of the last such error. */
  failedAt;
  /** The messages that were rejected for their entities, each with its problem. */
  entityProblems = [];
  /** The ids of the acknowledged clicks. */
  clicks = [];
  /** The registered webhook. */
  webhook;
  #files = new Map();
  #ids = 0;

  async start() {
    this.server = createServer((request, response) => this.#serve(request, response));
    await once(this.server.listen(0, "127.0.0.1"), "listening");
  }

  stop() {
    this.server.close().closeAllConnections();
  }

  /** The channel's settings, without its queue. */
  get channel() {
    const api_url = `http://127.0.0.1:${this.server.address().port}`;
    return { id: "telegram", provider: "telegram", token_secret: "telegram-token", api_url };
  }

  async #serve(request, response) {
    // A killed node breaks its request off.
    const bytes = await buffer(request).catch(() => {});
    if (!bytes) return;

    const [, isFile, token, method] = request.url.match(/^(\/file)?\/bot([^/]*)\/(.*)$/);
    const isKnown = token === this.secrets["telegram-token"];
    if (isFile && isKnown) return response.end(this.#files.get(method.replace("files/", "")));

    const { fields, content } = await parseBody(bytes, request.headers["content-type"]);
    // Telegram says "Unauthorized". A proxy may repeat the URL, which is the harder case.
    const answer = isKnown
      ? this.#respond(method, fields, content)
      : fail(502, `No route to ${request.url}`);
    record({ method, request: fields, response: answer });
    response.writeHead(answer.error_code ?? 200, { "content-type": "application/json" });
    response.end(JSON.stringify(answer));
  }

  #respond(method, fields, content) {
    switch (method) {
      case "getMe":
        return succeed(BOT);
      case "setWebhook":
        this.webhook = fields;
        return succeed(true);
      case "getWebhookInfo":
        return succeed({
          url: this.webhook?.url ?? "",
          has_custom_certificate: false,
          pending_update_count: 0,
        });
      case "answerCallbackQuery":
        this.clicks.push(fields.callback_query_id);
        return succeed(true);
      case "getFile": {
        const { file_id } = fields;
        const file_size = this.#files.get(file_id)?.length;
        if (!file_size) return fail(400, "Bad Request: file is too big");
        return succeed({
          file_id,
          file_unique_id: file_id,
          file_size,
          file_path: `files/${file_id}`,
        });
      }
      case "sendMessage":
      case "sendPhoto":
      case "sendDocument":
        return this.#acceptMessage(method, fields, content);
      default:
        return fail(404, "Not Found");
    }
  }

  #acceptMessage(method, fields, content) {
    const buttons = fields.reply_markup?.inline_keyboard.flat() ?? [];
    if (fields.text?.length > 4096) return fail(400, "Bad Request: message is too long");
    if (buttons.some(({ callback_data }) => Buffer.byteLength(callback_data) > 64)) {
      return fail(400, "Bad Request: BUTTON_DATA_INVALID");
    }
    const entities = fields.entities ?? fields.caption_entities;
    const problem = findEntityProblem(fields.text ?? fields.caption, entities);
    if (problem) {
      this.entityProblems.push({ problem, ...fields });
      return fail(400, `Bad Request: ${problem}`);
    }
    if (this.failures.length) {
      this.failedAt = Date.now();
      return fail(...this.failures.shift());
    }

    const { text, reply_markup } = fields;
    const message = {
      ...describeMessage(++this.#ids, fields.chat_id),
      from: BOT,
      text,
      reply_markup,
    };
    this.sent.push({ ...fields, method, content, buttons, message, at: Date.now() });
    return succeed(message);
  }

  /** Keeps a visitor's file, and returns the fields that name it. Without text, it is too large. */
  addFile(text = "") {
    const file_id = `file-${++this.#ids}`;
    this.#files.set(file_id, Buffer.from(text));
    return { file_id, file_unique_id: file_id };
  }

  /** Returns the accepted messages to a sender. */
  listSent(sender) {
    return this.sent.filter(({ chat_id }) => Number(chat_id) === sender);
  }

  listTexts(sender) {
    return this.listSent(sender).flatMap(({ text }) => text ?? []);
  }

  #wrap(update) {
    record({ update });
    const headers = {
      "content-type": "application/json",
      [SECRET_HEADER]: this.webhook.secret_token,
    };
    return { headers, body: JSON.stringify(update) };
  }

  /** Builds the webhook of a message, or of its edit. `content` has fields of a `Message`. */
  buildWebhook({ sender, id = 1e9 + ++this.#ids, language, kind = "message", ...content }) {
    const message = {
      ...describeMessage(id, sender),
      from: describeUser(sender, language),
      ...content,
    };
    return this.#wrap({ update_id: id, [kind]: message });
  }

  /** Builds the webhook with which a visitor clicks a button of a sent message. */
  buildClick(sender, { message, buttons }, index) {
    const id = ++this.#ids;
    const click = { id: `${id}`, from: describeUser(sender), chat_instance: "1", message };
    return this.#wrap({
      update_id: id,
      callback_query: { ...click, data: buttons[index].callback_data },
    });
  }

  /** Builds the webhook with which a visitor reacts to a message. */
  buildReaction(sender, { message_id }, emoji) {
    const message_reaction = {
      ...describeMessage(message_id, sender),
      user: describeUser(sender),
      old_reaction: [],
      new_reaction: [{ type: "emoji", emoji }],
    };
    return this.#wrap({ update_id: ++this.#ids, message_reaction });
  }

  /** Changes a webhook as somebody without the secret could. */
  forge({ headers, body }) {
    return { headers: { ...headers, [SECRET_HEADER]: "0".repeat(64) }, body };
  }
}

/** Reads JSON, or a form. The file of a form becomes its name, and `content` has its text. */
async function parseBody(bytes, type = "") {
  if (!type.startsWith("multipart/form-data"))
    return { fields: bytes.length ? JSON.parse(bytes) : {} };

  const form = await new Response(bytes, { headers: { "content-type": type } }).formData();
  const [name, file] = [...form].find(([, value]) => value instanceof File);
  const fields = { ...Object.fromEntries(form), [name]: { upload: file.name } };
  if (fields.caption_entities) fields.caption_entities = JSON.parse(fields.caption_entities);
  return { fields, content: await file.text() };
}
