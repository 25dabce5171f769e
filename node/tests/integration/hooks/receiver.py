"""Receives webhooks with the reference libraries, and prints one JSON line for each.

Arguments: the port, the signing key, and the text of a message to reject.
"""

import json
import sys
import threading
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

from cloudevents.http import from_http
from standardwebhooks import Webhook

port, key, rejected_text = sys.argv[1:]
output = threading.Lock()


class Handler(BaseHTTPRequestHandler):
    def do_POST(self):
        body = self.rfile.read(int(self.headers["content-length"]))
        Webhook(key).verify(body, dict(self.headers))
        event = from_http(dict(self.headers), body)
        assert event["id"] == self.headers["webhook-id"]

        is_rejected = event.data.get("messageAdded", {}).get("text") == rejected_text
        if not is_rejected:
            with output:
                print(json.dumps({**event.get_attributes(), "data": event.data}), flush=True)
        self.send_response(500 if is_rejected else 204)
        self.end_headers()

    def log_message(self, *_):
        pass


ThreadingHTTPServer.request_queue_size = 64
server = ThreadingHTTPServer(("127.0.0.1", int(port)), Handler)
print("{}", flush=True)
server.serve_forever()
