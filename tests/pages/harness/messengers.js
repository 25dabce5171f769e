import assert from "node:assert/strict";
import { once } from "node:events";
import { writeFileSync } from "node:fs";
import { request } from "node:https";
import { join } from "node:path";
import { text } from "node:stream/consumers";
import { Office } from "./office.js";
import { test, useDirectory } from "./test.js";
import { TIMEOUT_MS, eventually } from "./wait.js";

/**
 * An office that visitors reach by messenger. The stub of a messenger has:
 * - `channel` and `secrets`: its settings without a queue, and its secrets by file name
 * - `buildWebhook({ sender, id, text })` and `forge(webhook)`, which return `{ headers, body }`
 * - `listTexts(sender)`: the texts that it was asked to send
 */
export class MessengerOffice extends Office {
  #posts = 0;

  constructor(messengers, { size = 3, flags = [] } = {}) {
    const secrets = useDirectory();
    super({
      size,
      environment: { RUST_LOG: "info,meridian=debug" },
      flags: () => [
        `--secrets=${secrets}`,
        "--allow-private-destinations=127.0.0.1",
        "--attachments=attachments",
        ...flags,
      ],
    });
    Object.assign(this, { messengers, secrets });

    test.beforeAll(async () => {
      for (const messenger of messengers) {
        await messenger.start();
        this.writeSecrets(messenger.secrets);
      }
    });
    test.afterAll(() => Promise.all(messengers.map((messenger) => messenger.stop())));
  }

  writeSecrets(values) {
    for (const [name, value] of Object.entries(values)) {
      writeFileSync(join(this.secrets, name), value);
    }
  }

  /** Leads all channels to a new queue, and waits until every node knows that. */
  async hire(queue, names, options) {
    for (const { channel } of this.messengers) {
      this.writeSecrets({ [`${channel.token_secret}.urls`]: channel.api_url });
    }
    const channels = this.messengers.map(({ channel }) => ({ ...channel, queue, language: "en" }));
    const agents = await super.hire(queue, names, { ...options, workspace: { channels } });
    for (const node of this.cluster.nodes) await this.listChats(node);
    return agents;
  }

  /** Returns the chats of the newest queue, with every acknowledged change. */
  async listChats(node) {
    const query = {
      queueId: this.queueId,
      pageSize: 1000,
      consistency: "CONSISTENCY_LINEARIZABLE",
    };
    return (await this.cluster.call("SupervisorService/ListChats", query, node)).chats ?? [];
  }

  async listVisitorMessages(chatId) {
    const query = { chatId, pageSize: 200 };
    const { entries } = await this.cluster.call("ConversationService/ListMessages", query);
    return entries.filter(
      ({ kind, author }) => kind === "ENTRY_KIND_MESSAGE" && author.role === "AUTHOR_ROLE_VISITOR",
    );
  }

  /** Calls a channel's webhook once, without credentials. The nodes take turns. */
  async post({ channel }, { method = "POST", query = "", headers, body }) {
    const { nodes } = this.cluster;
    const { port } = nodes[this.#posts++ % nodes.length];
    const ca = this.cluster.readCertificateFile("ca.pem");
    const options = { method, headers, ca, signal: AbortSignal.timeout(TIMEOUT_MS) };

    const sent = request(`https://127.0.0.1:${port}/channels/${channel.id}${query}`, options);
    const [response] = await once(sent.end(body), "response");
    return { status: response.statusCode, body: await text(response) };
  }

  /** Posts a webhook until it is accepted, as a provider does. Returns the number of attempts. */
  async deliver(messenger, webhook) {
    let attempts = 0;
    await eventually(async () => {
      attempts++;
      const { status, body } = await this.post(messenger, webhook);
      assert.equal(status, 200, body);
    });
    return attempts;
  }
}
