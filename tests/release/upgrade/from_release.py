"""Upgrades three nodes of a release by the runbook, while they hold a running chat.

Usage: from_release.py OLD_PROGRAMS NEW_PROGRAMS

Node 3 is down throughout, and later starts on the new build alone. The clients use only the JSON
API, which both builds share.
"""

import http.client
import json
import socket
import ssl
import subprocess
import sys
import tempfile
import threading
import time
import uuid
from pathlib import Path

PATIENCE_SECONDS = 120
# Avoids elections while other programs take all processors.
STEADY_FLAGS = ["--leadership=stay", "--fsync-p999-ms=500", "--round-trip-ms=250"]
DAYS = ["mon", "tue", "wed", "thu", "fri", "sat", "sun"]
CONFIGURATION = {
    "workspace": {"name": "Acme"},
    "regions": [{"id": "eu", "time_zone": "Etc/UTC", "schedule": "always"}],
    "schedules": [
        {"id": "always", "time_zone": "Etc/UTC", "week": [{"days": DAYS, "from": "00:00", "to": "24:00"}]}
    ],
    "queues": [{"id": "support"}],
    "agents": [
        {
            "id": "bruno",
            "name": "Bruno",
            "region": "eu",
            "languages": [{"language": "en", "level": "native"}],
            "queues": ["support"],
            "capacity": 1,
        }
    ],
}
FAILURES = (AssertionError, OSError, http.client.HTTPException, subprocess.CalledProcessError)


def eventually(what, attempt):
    """Repeats `attempt` until it returns something true, and returns that."""
    deadline = time.monotonic() + PATIENCE_SECONDS
    failure = None
    while time.monotonic() < deadline:
        try:
            if result := attempt():
                return result
        except FAILURES as error:
            failure = error
        time.sleep(0.1)
    raise TimeoutError(f"this did not happen: {what} ({failure})")


def run_program(program, *words):
    done = subprocess.run([program, *words], capture_output=True, text=True, timeout=PATIENCE_SECONDS)
    assert done.returncode == 0, f"{program.name} {' '.join(words)}: {done.stdout}{done.stderr}"
    return done.stdout.strip()


def find_free_ports(count):
    sockets = [socket.create_server(("127.0.0.1", 0)) for _ in range(count)]
    ports = [server.getsockname()[1] for server in sockets]
    for server in sockets:
        server.close()
    return ports


class JsonClient:
    """Calls the JSON API over the connections that a subclass makes with `connect`."""

    def post(self, method, body):
        connection = self.connect()
        headers = {"content-type": "application/json"}
        connection.request("POST", f"/livechat.v1.{method}", json.dumps(body), headers)
        response = connection.getresponse()
        assert response.status == 200, f"{method}: {response.read().decode()}"
        return response

    def call(self, method, body):
        return json.load(self.post(method, body))


class TlsEndpoint(JsonClient):
    """A node or a service, for a client whose key and ca.pem are next to its certificate."""

    def __init__(self, address, certificate, number):
        self.address = address
        self.number = number
        self.tls = ssl.create_default_context(cafile=certificate.with_name("ca.pem"))
        self.tls.check_hostname = False
        self.tls.load_cert_chain(certificate, certificate.with_suffix(".key"))

    def connect(self):
        # The address of a deleted pod is silent, which must not count as the cluster's pause.
        connection = http.client.HTTPSConnection(*self.address, timeout=2, context=self.tls)
        connection.connect()
        connection.sock.settimeout(30)
        return connection


class Node(JsonClient):
    def __init__(self, number, directory, port, peer_port):
        self.number = number
        self.data = directory / f"data-{number}"
        self.log = directory / f"{number}.log"
        self.port = port
        self.peer_address = f"127.0.0.1:{peer_port}"
        self.process = None

    def start(self, programs, more_flags=STEADY_FLAGS):
        flags = [f"--node-id={self.number}", "--region=eu", f"--data-dir={self.data}"]
        flags += [f"--listen=127.0.0.1:{self.port}", f"--peer-listen={self.peer_address}"]
        with self.log.open("a") as log:
            command = [programs / "meridian-node", *flags, *more_flags]
            self.process = subprocess.Popen(command, stdout=log, stderr=log)

    def stop(self):
        self.process.terminate()
        assert self.process.wait(PATIENCE_SECONDS) == 0, f"node {self.number} did not stop cleanly"

    def kill(self):
        if self.process:
            self.process.kill()
            self.process.wait()

    def connect(self):
        return http.client.HTTPConnection("127.0.0.1", self.port, timeout=30)


def run_cli(programs, nodes, *words):
    endpoints = ",".join(f"http://127.0.0.1:{node.port}" for node in nodes)
    return run_program(programs / "meridian", *words, f"--endpoint={endpoints}")


class Chat:
    """A visitor and an agent, who talk through one node and retry as the pages do."""

    def __init__(self, node):
        self.node = node
        self.epoch = None
        self.offer = None
        self.sent = []
        self.pause_seconds = 0
        self.is_talking = True
        threading.Thread(target=self.hold_session, daemon=True).start()

        eventually("the agent signs on", lambda: self.epoch)
        self.act({"setPresence": {"presence": "PRESENCE_AVAILABLE"}})
        start = {"requestId": uuid.uuid4().hex, "queueId": "support", "languages": ["en"]}
        started = eventually("the chat starts", lambda: node.call("VisitorService/StartChat", start))
        self.id = started["chat"]["chatId"]
        assignment = eventually("the chat is offered", lambda: self.offer)["assignment"]
        self.act({"acceptOffer": {"chatId": self.id, "assignment": assignment}})

        self.talker = threading.Thread(target=self.talk, daemon=True)
        self.talker.start()

    def hold_session(self):
        while True:
            hello = {"agentId": "bruno", "resumeEpoch": self.epoch or 0, "gracePeriod": "600s"}
            try:
                for line in self.node.post("AgentService/Subscribe", hello):
                    event = json.loads(line[5:]) if line.startswith(b"data:") else {}
                    self.epoch = event.get("welcome", {}).get("epoch", self.epoch)
                    self.offer = event.get("offer", self.offer)
            except FAILURES:
                pass
            time.sleep(0.1)

    def act(self, action):
        message = {"requestId": uuid.uuid4().hex, **action}
        body = {"agentId": "bruno", "epoch": self.epoch, "message": message}
        eventually(action, lambda: self.node.post("AgentService/PerformAction", body))

    def send(self, sender, sequence):
        text = f"{sender} {sequence}"

        def attempt():
            body = {"chatId": self.id, "senderId": sender, "firstSequence": sequence}
            if sender == "agent":
                body["staff"] = {"agentId": "bruno", "epoch": self.epoch}
            return self.node.call("ConversationService/SendMessages", {**body, "messages": [{"text": text}]})

        began = time.monotonic()
        eventually(f"'{text}' is sent", attempt)
        self.pause_seconds = max(self.pause_seconds, time.monotonic() - began)
        self.sent.append(text)

    def talk(self):
        while self.is_talking:
            sequence = len(self.sent) // 2 + 1
            self.send("visitor", sequence)
            self.send("agent", sequence)
            time.sleep(0.5)

    def wait_exchange(self):
        goal = len(self.sent) + 4
        eventually("messages flow", lambda: len(self.sent) >= goal)

    def take_pause(self):
        """Returns the longest time that a message took since the last call, as text."""
        self.wait_exchange()
        seconds = self.pause_seconds
        self.pause_seconds = 0
        return f"{seconds:.1f} s"

    def list_stored(self, node):
        texts = []
        before = 0
        while before != 1:
            request = {"chatId": self.id, "pageSize": 200, "beforeNumber": before}
            entries = node.call("ConversationService/ListMessages", request)["entries"]
            texts = [entry["text"] for entry in entries if "text" in entry] + texts
            before = entries[0]["number"]
        return texts

    def check(self, nodes):
        """Checks that each node has each message once, and that the agent still has the chat."""
        self.is_talking = False
        self.talker.join()
        for node in nodes:
            eventually(f"node {node.number} has all messages", lambda: self.list_stored(node) == self.sent)
            chat = node.call("SupervisorService/ExplainChat", {"chatId": self.id})["chat"]
            assert (chat["phase"], chat["agentId"]) == ("CHAT_PHASE_ACTIVE", "bruno"), chat


def form_cluster(nodes, programs, directory):
    for node in nodes:
        node.start(programs)
    members = [f"--member={node.number}=eu@{node.peer_address}" for node in nodes]
    eventually("the cluster forms", lambda: run_cli(programs, nodes[:1], "cluster", "init", *members))
    wait_healthy(programs, nodes)

    file = directory / "config.yaml"
    file.write_text(json.dumps(CONFIGURATION))
    run_cli(programs, nodes, "apply", f"--file={file}", "--yes")


def wait_healthy(programs, nodes):
    eventually("the cluster is healthy", lambda: run_cli(programs, nodes, "cluster", "status"))


def switch_nodes(nodes, old, new):
    """Follows "Several servers by hand". The workstation still has the old command line."""
    rules = run_program(new / "meridian-node", "rules")
    assert rules != run_program(old / "meridian-node", "rules"), "the builds must have other rules"
    run_cli(old, nodes, "cluster", "upgrade", f"--rules={rules}", "--dry-run")
    for node in nodes:
        run_program(new / "meridian-node", "check-data", f"--data-dir={node.data}")

    run_cli(old, nodes, "cluster", "upgrade", f"--rules={rules}", "--yes")
    for node in nodes:
        node.stop()
        node.start(new)


def upgrade_cluster(nodes, old, new, directory):
    form_cluster(nodes, old, directory)
    chat = Chat(nodes[0])
    chat.wait_exchange()
    *running, late = nodes
    late.kill()
    chat.wait_exchange()

    switch_nodes(running, old, new)
    chat.wait_exchange()
    print("nodes 1 and 2 run the new build, and the chat goes on")

    late.start(new)
    wait_healthy(new, nodes)
    replaced = late.data / "replaced"
    eventually("the old data is deleted", lambda: not list(replaced.iterdir()))
    print("node 3 has rebuilt itself")

    # Each commit now needs the rebuilt node.
    nodes[1].kill()
    chat.wait_exchange()
    chat.check([nodes[0], late])
    print(f"{len(chat.sent)} messages, none lost or doubled; the agent kept the chat")


def main():
    old, new = (Path(argument).resolve() for argument in sys.argv[1:])
    with tempfile.TemporaryDirectory() as name:
        directory = Path(name)
        ports = find_free_ports(6)
        nodes = [Node(number, directory, ports.pop(), ports.pop()) for number in (1, 2, 3)]
        try:
            upgrade_cluster(nodes, old, new, directory)
        except Exception:
            for node in nodes:
                print(f"node {node.number}:", *node.log.read_text().splitlines()[-15:], sep="\n  ")
            raise
        finally:
            for node in nodes:
                node.kill()


if __name__ == "__main__":
    main()
