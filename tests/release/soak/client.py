"""Calls a node as its pages do: JSON, cookies, server-sent events and retries."""

import collections
import contextlib
import http.client
import json
import socket
import time
import uuid

from cluster import CLIENT_PORT, PATIENCE_S, Failure, require

TRANSIENT_STATUSES = (429, 503, 504)
RETRY_DELAY_S = 0.5
# The number of repeated requests, by the last part of their path and their status.
retries = collections.Counter()


class Rejection(Failure):
    """A response with an error status."""

    def __init__(self, path, status, body):
        super().__init__(f"{path}: {status} {body.decode(errors='replace')[:400]}")
        self.status = status


def create_id():
    return uuid.uuid4().hex


class Client(contextlib.ExitStack):
    """A browser on `page`, or a program with a `key`. It calls from the address `source`.

    Leaving the `with` block drops its connections, as closing a tab does. It keeps its cookies.
    """

    def __init__(self, host, page="", key=None, source="127.0.0.1"):
        super().__init__()
        self.host = host
        self.page = page
        self.key = key
        self.source = source
        self.cookies = {}
        self.idle_connections = collections.deque()

    def connect(self):
        connection = http.client.HTTPConnection(
            self.host, CLIENT_PORT, PATIENCE_S, (self.source, 0)
        )
        self.callback(drop_connection, connection)
        return connection

    def __exit__(self, *error):
        self.idle_connections.clear()
        return super().__exit__(*error)

    def locate(self, method):
        return f"{self.page and self.page + '/api'}/livechat.v1.{method}"

    def send(self, path, body, headers):
        """Returns the connection and the successful response, whose body is still unread."""
        deadline = time.monotonic() + PATIENCE_S
        while True:
            try:
                connection = self.idle_connections.pop()
                is_reused = True
            except IndexError:
                connection = self.connect()
                is_reused = False

            try:
                verb = "GET" if body is None else "POST"
                connection.request(verb, path, body, self.build_headers() | headers)
                response = connection.getresponse()
            except ConnectionError:
                # A node closes idle connections.
                if is_reused:
                    continue
                raise

            for cookie in response.headers.get_all("set-cookie", ()):
                name, _, value = cookie.partition(";")[0].partition("=")
                self.cookies[name] = value
            if response.status < 400:
                return connection, response

            rejection = Rejection(path, response.status, response.read())
            self.idle_connections.append(connection)
            if response.status not in TRANSIENT_STATUSES or time.monotonic() > deadline:
                raise rejection
            retries[path.partition("?")[0].rpartition("/")[2], response.status] += 1
            time.sleep(RETRY_DELAY_S)

    def build_headers(self):
        if self.key:
            return {"authorization": f"Bearer {self.key}"}
        cookies = "; ".join(f"{name}={value}" for name, value in self.cookies.items() if value)
        return {"cookie": cookies, "sec-fetch-site": "same-origin"}

    def fetch(self, path, body=None, headers=None):
        connection, response = self.send(path, body, headers or {})
        content = response.read()
        self.idle_connections.append(connection)
        return content

    def call(self, method, request=None):
        headers = {"content-type": "application/json"}
        return json.loads(self.fetch(self.locate(method), json.dumps(request or {}), headers))

    def watch(self, method, request=None, is_polling=False):
        """Opens a stream. A polling one reads it in short responses, as behind some proxies."""
        return Stream(self, method, request or {}, ticket="1" if is_polling else None)


def drop_connection(connection):
    """Also wakes a thread that reads from the connection."""
    if connection.sock:
        with contextlib.suppress(OSError):
            connection.sock.shutdown(socket.SHUT_RDWR)
        connection.sock.close()


class Stream:
    """Iterates over the messages of a call. An `alive` event is an empty message."""

    def __init__(self, client, method, request, ticket):
        self.client = client
        self.method = method
        self.request = request
        self.ticket = ticket
        self.send_request()

    def send_request(self):
        headers = {"content-type": "application/json"}
        if self.ticket:
            headers["meridian-poll"] = self.ticket
        path = self.client.locate(self.method)
        self.connection, self.response = self.client.send(path, json.dumps(self.request), headers)
        self.ticket = self.response.headers.get("meridian-poll")

    def __iter__(self):
        kind = ""
        while (line := self.response.readline()) or self.ticket:
            field, _, value = line.decode().partition(":")
            if not line:
                self.client.idle_connections.append(self.connection)
                self.send_request()
            elif field == "event":
                kind = value.strip()
            elif field == "data" and kind == "error" and '"unavailable"' in value:
                retries[self.method, 503] += 1
                self.close()
                self.send_request()
                kind = ""
            elif field == "data":
                require(kind != "error", f"{self.method} failed: {value}")
                if kind == "end":
                    return
                yield {} if kind else json.loads(value)
                kind = ""

    def wait_for_text(self, text):
        """Reads until a message contains the text."""
        deadline = time.monotonic() + PATIENCE_S
        for message in self:
            if text in json.dumps(message):
                return
            require(time.monotonic() < deadline, f"{self.method} did not send {text!r} in time")
        raise Failure(f"{self.method} ended without {text!r}")

    def close(self):
        drop_connection(self.connection)
