"""Starts a chat, watches it, and leaves an address if no agent is free.

Usage: python visitor.py [HOST:PORT]
Set MERIDIAN_TOKEN to an API key if the cluster requires authentication.
"""

import os
import sys
import uuid

import grpc
from livechat.v1 import types_pb2 as types
from livechat.v1 import visitor_pb2 as visitor
from livechat.v1 import visitor_pb2_grpc


def bearer(token):
    """Returns the authorization metadata for a token."""
    return [("authorization", f"Bearer {token}")] if token else []


def request_id():
    """Returns an idempotency key: a retry with the same ID gets the original response.

    The ID must be random, because repeating it gives access to the chat.
    """
    return str(uuid.uuid4())


def main(node):
    # Over TLS: grpc.secure_channel(node, grpc.ssl_channel_credentials(open("ca.pem", "rb").read()))
    with grpc.insecure_channel(node) as channel:
        visitors = visitor_pb2_grpc.VisitorServiceStub(channel)
        started = visitors.StartChat(
            visitor.StartChatRequest(
                request_id=request_id(),
                queue_id="support",
                languages=["pt-BR"],
                topic="My order has not come",
            ),
            metadata=bearer(os.environ.get("MERIDIAN_TOKEN")),
        )
        chat_id = started.chat.chat_id
        # This token grants access to this chat only, so the visitor's page may hold it.
        own = bearer(started.token)
        address = visitor.SetContactDetailsRequest(
            request_id=request_id(),
            chat_id=chat_id,
            email="ana@example.com",
        )

        for chat in visitors.WatchChat(visitor.WatchChatRequest(chat_id=chat_id), metadata=own):
            print(types.ChatPhase.Name(chat.phase), "place", chat.position)
            if chat.phase == types.CHAT_PHASE_ACTIVE:
                print(chat.agent_name, "is there")
                return
            if chat.contact_details.email:
                print("somebody will write to", chat.contact_details.email)
                return
            if chat.phase == types.CHAT_PHASE_WAITING:
                visitors.SetContactDetails(address, metadata=own)


if __name__ == "__main__":
    try:
        main(sys.argv[1] if len(sys.argv) > 1 else "127.0.0.1:7001")
    except grpc.RpcError as refused:
        sys.exit(f"{refused.code().name}: {refused.details()}")
