"""A bot that the cluster calls; see docs/guides/bots.md. It needs only the standard library.

Usage: python3 webhook_bot.py KEY_FILE PORT
"""

import base64
import hmac
import json
import pathlib
import sys
import time
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

KEY = base64.b64decode(pathlib.Path(sys.argv[1]).read_text().removeprefix("whsec_"))


def answer(turn):
    text = turn["messages"][-1]["text"].lower()
    if "order" in text:
        return {
            "say": "Orders arrive within three days.",
            "choices": [{"id": "solved"}, "It is lost"],
        }
    if "lost" in text:
        return {"say": "A colleague will help you.", "then": "hand_over", "note": "Lost parcel"}
    return {"say": "Hello! What is it about?", "choices": ["My order", {"id": "person"}]}


def is_signed(headers, body):
    sent_at = headers.get("webhook-timestamp", "")
    content = f"{headers.get('webhook-id')}.{sent_at}.".encode() + body
    expected = b"v1," + base64.b64encode(hmac.digest(KEY, content, "sha256"))
    signatures = headers.get("webhook-signature", "").encode().split()
    return (
        any(hmac.compare_digest(s, expected) for s in signatures)
        and abs(time.time() - int(sent_at)) < 300
    )


class Bot(BaseHTTPRequestHandler):
    def do_POST(self):
        body = self.rfile.read(int(self.headers.get("content-length", 0)))
        if not is_signed(self.headers, body):
            return self.send_error(401)
        reply = json.dumps(answer(json.loads(body))).encode()
        self.send_response(200)
        self.send_header("content-type", "application/json")
        self.send_header("content-length", len(reply))
        self.end_headers()
        self.wfile.write(reply)


ThreadingHTTPServer.request_queue_size = 128
server = ThreadingHTTPServer(("127.0.0.1", int(sys.argv[2])), Bot)
print(f"http://127.0.0.1:{server.server_port}", flush=True)
server.serve_forever()
