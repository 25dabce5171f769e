"""Holds a chat with the three servers of tests/release/deploy/desk.sh, while they are upgraded.

Usage: in_regions.py ADDRESS OPERATOR_CERTIFICATE

The workstation sends one word per connection: start, pause or check. The reply is "ok" or why not.
"""

import socket
import sys
import traceback
from pathlib import Path

from chat import Chat, TlsEndpoint

PORT = 9001


class Outside:
    def __init__(self, certificate):
        self.certificate = certificate
        self.nodes = []
        self.chat = None

    def start(self):
        self.nodes = [TlsEndpoint((f"10.0.0.{n}", 443), self.certificate, n) for n in (1, 2, 3)]
        self.chat = Chat(self.nodes[0])
        self.chat.take_pause()

    def pause(self):
        print(f"== the chat's longest pause was {self.chat.take_pause()}")

    def check(self):
        self.chat.check(self.nodes)
        print(f"== {len(self.chat.sent)} messages, none lost or doubled; the agent kept the chat")


def main():
    outside = Outside(Path(sys.argv[2]))
    server = socket.create_server((sys.argv[1], PORT))
    while True:
        connection, _ = server.accept()
        with connection:
            try:
                getattr(outside, connection.makefile().readline().strip())()
                connection.sendall(b"ok\n")
            except Exception:
                connection.sendall(traceback.format_exc().encode())


if __name__ == "__main__":
    main()
