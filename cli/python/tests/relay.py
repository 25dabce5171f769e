"""A TCP relay in front of a node, which fails at the exact moment that a test chooses."""

import asyncio
import contextlib


class Relay:
    def __init__(self, target):
        self.target = target
        self.is_down = False
        self.clients = set()
        self.muted = set()

    async def __aenter__(self):
        self.server = await asyncio.start_server(self.serve, "127.0.0.1")
        self.address = "{}:{}".format(*self.server.sockets[0].getsockname())
        return self

    async def __aexit__(self, *_):
        self.server.close()
        self.disconnect()
        while self.clients:
            await asyncio.sleep(0)

    def mute(self):
        """Drops all that the node sends on the open connections. Requests still reach it."""
        self.muted |= self.clients

    def disconnect(self):
        for client in self.clients:
            client.transport.abort()

    @contextlib.contextmanager
    def outage(self):
        self.is_down = True
        self.disconnect()
        yield
        self.is_down = False

    async def serve(self, from_client, to_client):
        if self.is_down:
            return to_client.close()

        self.clients.add(to_client)
        try:
            from_node, to_node = await asyncio.open_connection(*self.target)
            await asyncio.gather(self.copy(from_client, to_node), self.copy(from_node, to_client))
        finally:
            self.clients.remove(to_client)

    async def copy(self, reader, writer):
        with contextlib.closing(writer), contextlib.suppress(ConnectionError):
            while data := await reader.read(65536):
                if writer not in self.muted:
                    writer.write(data)
