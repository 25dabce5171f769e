// Starts a chat, watches it, and leaves an address if no agent is free.
//
// Usage: node visitor.js [URL]
// Set MERIDIAN_TOKEN to an API key if the cluster requires authentication.
// In a browser, only the last lines differ, and crypto.randomUUID needs no import.

import { randomUUID } from "node:crypto";
import { ConnectError, createClient } from "@connectrpc/connect";
import { createGrpcWebTransport } from "@connectrpc/connect-web";
import { ChatPhase } from "./gen/livechat/v1/types_pb.js";
import { VisitorService } from "./gen/livechat/v1/visitor_pb.js";

/** Returns the authorization header for a token. */
function bearer(token?: string): { headers: HeadersInit } {
  return { headers: token ? { authorization: `Bearer ${token}` } : {} };
}

async function visit(node: string, key?: string): Promise<void> {
  const visitors = createClient(VisitorService, createGrpcWebTransport({ baseUrl: node }));
  // The request ID is an idempotency key: a retry with the same ID gets the original response. It
  // must be random, because repeating it gives access to the chat.
  const started = await visitors.startChat(
    {
      requestId: randomUUID(),
      queueId: "support",
      languages: ["pt-BR"],
      topic: "My order has not come",
    },
    bearer(key),
  );
  const chatId = started.chat!.chatId;
  // This token grants access to this chat only, so the visitor's page may hold it.
  const own = bearer(started.token);
  const address = { requestId: randomUUID(), chatId, email: "ana@example.com" };

  for await (const chat of visitors.watchChat({ chatId }, own)) {
    console.log(ChatPhase[chat.phase], "place", chat.position);
    if (chat.phase === ChatPhase.ACTIVE) {
      console.log(chat.agentName, "is there");
      return;
    }
    if (chat.contactDetails?.email) {
      console.log("somebody will write to", chat.contactDetails.email);
      return;
    }
    if (chat.phase === ChatPhase.WAITING) {
      await visitors.setContactDetails(address, own);
    }
  }
}

visit(process.argv[2] ?? "http://127.0.0.1:7001", process.env.MERIDIAN_TOKEN).catch((error) => {
  console.error(ConnectError.from(error).message);
  process.exitCode = 1;
});
