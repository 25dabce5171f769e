"""Receives webhooks with the reference libraries, and prints one JSON line for each.

Arguments: the port, the signing key, and the text of a message to reject.
"""

import json
import sys
import threading
from datetime import datetime
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

from cloudevents.core.bindings.http import HTTPMessage, from_http_event
from standardwebhooks import Webhook

port, key, rejected_text = sys.argv[1:]
output = threading.Lock()


class Handler(BaseHTTPRequestHandler):
    def do_POST(self):
        body = self.rfile.read(int(self.headers["content-length"]))
        Webhook(key).verify(body, dict(self.headers))
        event = from_http_event(HTTPMessage(dict(self.headers), body))
        assert event.get_id() == self.headers["webhook-id"]

        data = event.get_data()
        is_rejected = data.get("messageAdded", {}).get("text") == rejected_text
        if not is_rejected:
            # The library has parsed the time, which JSON has no type for.
            line = json.dumps({**event.get_attributes(), "data": data}, default=datetime.isoformat)
            with output:
                print(line, flush=True)
        self.send_response(500 if is_rejected else 204)
        self.end_headers()

    def log_message(self, *_):
        pass


ThreadingHTTPServer.request_queue_size = 64
server = ThreadingHTTPServer(("127.0.0.1", int(port)), Handler)
print("{}", flush=True)
server.serve_forever()
