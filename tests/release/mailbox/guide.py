"""Follows docs/guides/mailbox.md on loopback, with its own blocks and the units that it installs.

Only hosts, ports and paths are replaced. systemd and `meridian deploy` do not run.
"""

import contextlib
import itertools
import json
import os
import re
import shlex
import ssl
import subprocess
import sys
import tempfile
import urllib.request
import uuid

from cryptography.hazmat.primitives import serialization
from cryptography.hazmat.primitives.asymmetric import rsa

from cluster import ROOT, Cluster, find_free_ports, wait_listening
from servers import TIMEOUT_S, Provider, start_server

EXAMPLES = ROOT / "deploy/examples"
GUIDE = (ROOT / "docs/guides/mailbox.md").read_text()
TEAM = """
  name: Acme
regions: [{id: eu, time_zone: UTC, schedule: always}]
schedules:
  - id: always
    time_zone: UTC
    week: [{days: [mon, tue, wed, thu, fri, sat, sun], from: "00:00", to: "24:00"}]
queues: [{id: support}]
agents:
  - id: ana
    name: Ana
    region: eu
    capacity: 1
    queues: [support]
    languages: [{language: en, level: native}]
"""


def read_blocks(heading):
    section = re.split(r"^#+ ", GUIDE.split(f"# {heading}\n")[1], flags=re.M)[0]
    return re.findall(r"^```\w+\n(.*?)^```", section, flags=re.M | re.S)


def parse_variables(lines):
    return dict(line.split("=", 1) for line in lines)


def read_unit(name, key):
    return re.findall(rf"^{key}=(.*)", (EXAMPLES / "mailbox" / name).read_text(), flags=re.M)


class Installation:
    """One server that is set up for the provider with this heading in the guide."""

    def __init__(self, stack, heading):
        self.stack = stack
        self.cluster = stack.enter_context(Cluster(os.environ["MERIDIAN_BIN"], nodes=(1,)))
        self.home = self.cluster.directory
        self.log = stack.enter_context(open(self.home / "log", "a"))
        self.ports = find_free_ports("imap", "smtp")
        self.url = f"https://localhost:{self.cluster.address(1)[1]}"
        self.certs = self.home / "certs"
        for folder in ["secrets", "meridian-mailbox", "meridian-emailproxy"]:
            (self.home / folder).mkdir()

        self.environment = {"PATH": os.environ["PATH"], "HOME": str(self.home)}
        self.run("certs", "init")
        self.run("certs", "node", "1", "--address=localhost", "--address=127.0.0.1")
        self.run("certs", "client", "admin", "--role=operator")
        self.environment["SSL_CERT_FILE"] = str(self.certs / "ca.pem")
        self.tls = ssl.create_default_context(cafile=self.certs / "ca.pem")
        self.tls.load_cert_chain(self.certs / "admin.pem", self.certs / "admin.key")

        self.heading = heading
        self.uses_proxy = heading != "Any other server"
        mail_home = stack.enter_context(tempfile.TemporaryDirectory())
        self.provider = Provider(stack, mail_home, self.certs, self.uses_proxy, self.log)
        self.node = stack.enter_context(contextlib.ExitStack())
        self.proxy = stack.enter_context(contextlib.ExitStack())

    def follow_guide(self):
        self.save_password()
        self.start_node()
        self.operate("cluster", "init", f"--member={self.cluster.format_member(1)}")

        workspace, commands = read_blocks("2. Set up the cluster")
        (self.home / "team.yaml").write_text(workspace + TEAM)
        apply, create_key = commands.splitlines()[:2]
        self.operate(*apply.split()[1:])
        create_key, key_file = create_key.split(">")
        (self.home / "secrets" / key_file).write_text(self.operate(*create_key.split()[1:]))

        if self.uses_proxy:
            self.save_google_key()
            self.start_proxy()

    def localize(self, text):
        """Replaces the guide's hosts, ports and paths in one pass."""
        ports = self.provider.ports
        hosts = "outlook.office365.com smtp.office365.com imap.gmail.com smtp.gmail.com"
        local = {
            **{f"= {host}": "= localhost" for host in hosts.split()},
            **dict.fromkeys(["smtp.example.com", "imap.example.com"], "localhost"),
            "https://login.microsoftonline.com": self.provider.url,
            "https://oauth2.googleapis.com": self.provider.url,
            "https://chat.example.com": self.url,
            "1993": self.ports["imap"],
            "1587": self.ports["smtp"],
            "993": ports["imaps"],
            "587": ports["submission"],
            "465": ports["submissions"],
            "/opt/emailproxy/bin/python": sys.executable,
            "/usr/share/meridian/examples": EXAMPLES,
            **dict.fromkeys(["/etc/meridian", "/var/lib", "/run"], self.home),
        }
        return re.sub("|".join(map(re.escape, local)), lambda found: str(local[found[0]]), text)

    def localize_variables(self, lines):
        if not self.uses_proxy:
            lines = lines + read_blocks(self.heading)[0].splitlines()
        return parse_variables(map(self.localize, lines))

    def save_password(self):
        (self.home / "secrets/smtp-password").write_text(self.provider.secret + "\n")

    def save_google_key(self):
        key = rsa.generate_private_key(public_exponent=65537, key_size=2048).private_bytes(
            serialization.Encoding.PEM,
            serialization.PrivateFormat.PKCS8,
            serialization.NoEncryption(),
        )
        account = {
            "client_email": "meridian@project.example",
            "private_key": key.decode(),
            "token_uri": f"{self.provider.url}/token",
        }
        (self.home / "secrets/google-key.json").write_text(json.dumps(account))

    def start_node(self, **changes):
        self.node.close()
        words = shlex.split(read_blocks("2. Set up the cluster")[1])
        settings = [value for flag, value in itertools.pairwise(words) if flag == "--set"]
        variables = self.environment | self.localize_variables(settings) | changes
        files = {"cert": "node-1.pem", "key": "node-1.key", "ca": "ca.pem", "smtp-ca": "ca.pem"}
        flags = [f"--{flag}={self.certs / file}" for flag, file in files.items()]
        flags.append(f"--secrets={self.home}/secrets")

        process = self.cluster.launch(1, flags, variables=variables)
        wait_listening(process, self.cluster.address(1))
        self.node.callback(self.cluster.stop, 1)

    def start_proxy(self):
        self.proxy.close()
        (self.home / "emailproxy.config").write_text(self.localize(read_blocks(self.heading)[0]))
        # systemd empties the unit's RuntimeDirectory.
        (self.home / "meridian-emailproxy/tokens").unlink(missing_ok=True)
        [command] = read_unit("meridian-emailproxy.service", "ExecStart")
        options = {"cwd": self.home, "stdout": self.log, "stderr": self.log}
        words = self.localize(command).split()
        start_server(self.proxy, words, self.ports["smtp"], env=self.environment, **options)

    def fetch(self, **changes):
        """Runs meridian-mailbox.service once. Returns true if it succeeds."""
        [command] = read_unit("meridian-mailbox.service", "ExecStart")
        lines = read_unit("meridian-mailbox.service", "Environment")
        lines += read_blocks("4. Fetch the inbox")[0].splitlines()
        variables = self.environment | self.localize_variables(lines) | changes
        command = [*self.localize(command).split(), "-t", self.certs / "ca.pem"]
        options = {"stdout": self.log, "stderr": self.log, "timeout": TIMEOUT_S}
        return subprocess.run(command, env=variables, **options).returncode == 0

    def run(self, *words, check=True):
        options = {"cwd": self.home, "env": self.environment, "text": True, "capture_output": True}
        done = subprocess.run(["meridian", *words], **options)
        assert not check or done.returncode == 0, done.stdout + done.stderr
        return done.stdout if check else done.stdout + done.stderr

    def operate(self, *words, check=True):
        login = "--ca=certs/ca.pem --cert=certs/admin.pem --key=certs/admin.key".split()
        return self.run(
            *words, f"--endpoint={self.url}", f"--timeout={TIMEOUT_S}s", *login, check=check
        )

    def post(self, method, body):
        headers = {"content-type": "application/json"}
        request = urllib.request.Request(
            f"{self.url}/livechat.v1.{method}", json.dumps(body).encode(), headers
        )
        return urllib.request.urlopen(request, timeout=TIMEOUT_S, context=self.tls)

    def call(self, method, **body):
        with self.post(method, body) as response:
            return json.load(response)

    def read_chats(self):
        """Returns the transcript of each open chat."""
        ids = self.operate("chats", "list", "--quiet").split()
        return [self.operate("chats", "transcript", chat, "--output=json") for chat in ids]

    def answer_chat(self, text):
        """Signs an agent on, who accepts the next offer and answers it."""
        stream = self.stack.enter_context(self.post("AgentService/Subscribe", {"agentId": "ana"}))
        events = (json.loads(line[5:]) for line in stream if line.startswith(b"data:"))
        welcome = next(event["welcome"] for event in events if "welcome" in event)
        staff = {"agentId": "ana", "epoch": welcome["epoch"]}
        self.act(staff, setPresence={"presence": "PRESENCE_AVAILABLE"})

        offer = next(event["offer"] for event in events if "offer" in event)
        chat = offer["chat"]["chatId"]
        self.act(staff, acceptOffer={"chatId": chat, "assignment": offer["assignment"]})
        self.held = {"chatId": chat, "staff": staff}
        self.send_answer(text)

    def send_answer(self, text):
        """Writes in the chat that the agent has accepted."""
        message = {"text": text, "format": "TEXT_FORMAT_MARKDOWN"}
        batch = {"senderId": uuid.uuid4().hex, "firstSequence": 1, "messages": [message]}
        self.call("ConversationService/SendMessages", **self.held, **batch)

    def act(self, staff, **action):
        message = {"requestId": uuid.uuid4().hex, **action}
        reply = self.call("AgentService/PerformAction", message=message, **staff)
        assert not reply.get("code"), reply
