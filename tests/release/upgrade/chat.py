"""Holds a chat during an upgrade. It uses only the JSON API, which both builds share."""

import http.client
import json
import ssl
import threading
import time
import uuid

from cluster import CALL_ERRORS, Endpoint, eventually


class TlsEndpoint(Endpoint):
    """A node or a service, for a client whose key and ca.pem are next to its certificate."""

    def __init__(self, address, certificate, number):
        super().__init__(address, number)
        self.tls = ssl.create_default_context(cafile=certificate.with_name("ca.pem"))
        self.tls.check_hostname = False
        self.tls.load_cert_chain(certificate, certificate.with_suffix(".key"))

    def connect(self, limit_s=30):
        # The address of a deleted pod is silent, which must not count as the cluster's pause.
        connection = http.client.HTTPSConnection(*self.address, timeout=2, context=self.tls)
        connection.connect()
        connection.sock.settimeout(limit_s)
        return connection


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
        started = eventually(
            "the chat starts", lambda: node.call("VisitorService/StartChat", start)
        )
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
            except CALL_ERRORS:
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
            return self.node.call(
                "ConversationService/SendMessages", {**body, "messages": [{"text": text}]}
            )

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
            eventually(
                f"node {node.number} has all messages", lambda: self.list_stored(node) == self.sent
            )
            chat = node.call("SupervisorService/ExplainChat", {"chatId": self.id})["chat"]
            assert (chat["phase"], chat["agentId"]) == ("CHAT_PHASE_ACTIVE", "bruno"), chat
