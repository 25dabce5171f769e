"""Writes a rich sample: three working days of a small team, as one server stores them.

The story has fixed dates, so that one test can expect the same values of every release's sample.
libfaketime sets the server's clock. README.md says what the sample holds.
"""

import argparse
import base64
import hashlib
import http.client
import json
import pathlib
import platform
import re
import shutil
import time
import uuid
from collections.abc import Iterator
from datetime import datetime
from typing import Any

from cluster import ROOT, Cluster, eventually, require, wait_for

Json = dict[str, Any]

FAKETIME = pathlib.Path(f"/usr/lib/{platform.machine()}-linux-gnu/faketime/libfaketimeMT.so.1")
# RocksDB writes the host's name into its tables, so the server gets a name of its own.
RENAMED_HOST = ["unshare", "--map-root-user", "--uts", "sh", "-c", 'hostname sample && exec "$@"']
# RocksDB writes these files anew, and they name the writer's directories.
DERIVED_FILES = ("LOG*", "LOCK", "OPTIONS-*")
KEYS: dict[str, Json] = {
    "operator": {"role": "operator"},
    "website": {"role": "visitor", "namespace": "shop"},
    "helpdesk": {"role": "visitor", "namespace": "helpdesk", "queueIds": ["tickets"]},
    "backend": {"role": "agent", "subject": "team:helpdesk"},
    "maria": {"role": "supervisor", "subject": "maria"},
    "omar": {"role": "supervisor", "subject": "omar"},
    "leo": {"role": "agent", "subject": "leo"},
    "expired": {"role": "wallboard", "expiresAt": "2026-06-07T00:00:00Z"},
    "deleted": {"role": "auditor"},
    "deleted-late": {"role": "auditor"},
}


def format_secret(key: str) -> str:
    return f"the-public-secret-of-the-sample-key-{key}"


class Server(Cluster):
    """A single server with a mail server, and the calls that the story makes."""

    def __init__(self, programs: pathlib.Path) -> None:
        super().__init__(programs, nodes=(1,))
        # The ids of the chats, by the names under which the test looks for them.
        self.chats: dict[str, str] = {}
        self.epochs: dict[str, str] = {}
        self.clock = ""
        self.flags: list[str] = []

    def spawn(self, name: int | str, command: list[Any], variables: Json | None = None) -> Any:
        if name in self.nodes:
            offset_s = datetime.fromisoformat(f"{self.clock}+00:00").timestamp() - time.time()
            command = [*RENAMED_HOST, "sh", *command]
            variables = {
                "LD_PRELOAD": FAKETIME,
                "FAKETIME": f"{round(offset_s):+}",
                "FAKETIME_DONT_FAKE_MONOTONIC": "1",
                "FAKETIME_DISABLE_SHM": "1",
                "NO_FAKE_STAT": "1",
            }
        return super().spawn(name, command, variables)

    def set_up(self, clock: str) -> None:
        """Forms the cluster, and gives it the configuration and the keys."""
        self.clock = clock
        self.start()
        self.configure((ROOT / "tests/samples/rich.yaml").read_text())
        for key, fields in KEYS.items():
            digest = hashlib.sha256(format_secret(key).encode()).digest()
            request = {
                "requestId": key,
                "apiKey": {"apiKeyId": key, **fields},
                "secretSha256": base64.b64encode(digest).decode(),
                "actor": "ana",
            }
            self.endpoint(1).call("AccessService/CreateApiKey", request)

        self.spawn("mail", ["/usr/bin/python3", ROOT / "tests/pages/harness/mail_server.py"])
        port = wait_for("the mail server listens", lambda: self.read_log("mail").strip())
        self.flags = [
            "--require-auth",
            "--public-url=https://chat.example.com",
            f"--attachments={self.directory}/attachments",
            f"--smtp=smtp+insecure://127.0.0.1:{port}",
            "--email-from=help@example.com",
            "--email-reply-to=reply@example.com",
            "--email-authserv-id=mx.example.com",
        ]

    def restart_at(self, clock: str, *flags: str) -> None:
        """Restarts the server at a time in UTC."""
        self.stop(1)
        self.clock = clock
        self.launch(1, [*self.flags, *flags])
        wait_for("the server is ready", self.is_ready)

    def post(self, path: str, body: str, token: str) -> http.client.HTTPResponse:
        connection = self.endpoint(1).connect()
        self.callback(connection.close)
        headers = {
            "authorization": f"Bearer {token}",
            "content-type": "application/json",
            # The desk's sign-in needs this header of a browser.
            "sec-fetch-site": "same-origin",
        }
        connection.request("POST", path, body.encode(), headers)

        response = connection.getresponse()
        if response.status >= 300:
            require(False, f"{path} {body} failed: {response.read().decode()}")
        return response

    def post_as(self, key: str, path: str, body: str) -> http.client.HTTPResponse:
        return self.post(path, body, f"mkey.{key}.{format_secret(key)}")

    def stream(self, method: str, key: str = "operator", **request: Any) -> Iterator[Json]:
        response = self.post_as(key, f"/livechat.v1.{method}", json.dumps(request))
        events = (line.removeprefix(b"data:") for line in response if line.startswith(b"data:"))
        return map(json.loads, events)

    def ask(self, method: str, key: str = "operator", **request: Any) -> Json:
        return dict(json.load(self.post_as(key, f"/livechat.v1.{method}", json.dumps(request))))

    def write(self, method: str, key: str = "operator", **request: Any) -> Json:
        return self.ask(method, key, requestId=str(uuid.uuid4()), **request)

    def sign_in(self, **account: Any) -> None:
        link = self.write("AccountService/CreateSignInLink", **account)["link"]
        self.post("/desk/link", "", link.partition("#link=")[2])

    def sign_on(self, *agents: str) -> None:
        """Opens sessions on a break, so that the agents get only the chats that they take."""
        for agent in agents:
            events = self.stream("AgentService/Subscribe", agentId=agent, pullsMail=True)
            self.epochs[agent] = next(events)["welcome"]["epoch"]

    def sign_off(self) -> None:
        for agent in self.epochs:
            self.perform(agent, signOff={})
        self.epochs.clear()

    def as_staff(self, agent: str) -> Json:
        return {"agentId": agent, "epoch": self.epochs[agent]}

    def perform(self, agent: str, **action: Json) -> None:
        message = {"requestId": str(uuid.uuid4()), **action}
        self.ask("AgentService/PerformAction", message=message, **self.as_staff(agent))

    def act(self, agent: str, action: str, chat: str, **fields: Any) -> None:
        self.perform(agent, **{action: {"chatId": self.chats[chat], **fields}})

    def send(self, chat: str, message: Json, key: str, **fields: Any) -> int:
        """Sends a message, and returns its number."""
        sent = self.ask(
            "ConversationService/SendMessages",
            key,
            chatId=self.chats[chat],
            senderId=str(uuid.uuid4()),
            firstSequence=1,
            messages=[message],
            **fields,
        )
        return int(sent["lastNumber"])

    def reply(self, agent: str, chat: str, text: str, internal: bool = False) -> None:
        self.send(chat, {"text": text}, "operator", staff=self.as_staff(agent), internal=internal)

    def answer(self, agent: str, chat: str, text: str) -> None:
        self.act(agent, "takeChat", chat)
        self.reply(agent, chat, text)

    def start_chat(self, chat: str, question: str, queue: str = "support") -> None:
        """Starts the chat of a shop's visitor, whose id is the chat's name."""
        request = {"queueId": queue, "visitorId": chat, "languages": ["en"], "topic": question}
        started = self.write("VisitorService/StartChat", "website", **request)
        self.chats[chat] = started["chat"]["chatId"]

    def receive_email(self, sender: str, rest: str, to: str = "help@example.com") -> Json:
        """Delivers an email of a verified sender. `rest` has further headers, and the body."""
        head = [
            "Authentication-Results: mx.example.com; dmarc=pass header.from=example.org",
            f"From: {sender.title()} <{sender}@example.org>",
            f"To: {to}",
            f"Message-ID: <{uuid.uuid4()}@example.org>",
        ]
        return dict(json.load(self.post_as("operator", "/email", "\n".join([*head, rest]))))

    def start_mail(self, chat: str, sender: str, rest: str, to: str = "help@example.com") -> None:
        self.chats[chat] = self.receive_email(sender, rest, to)["chatId"]

    def wait_letter(self, text: str) -> Json:
        """Returns the headers of the email with this text, once the mail server has it."""

        def find_line() -> str | None:
            return next((line for line in self.read_log("mail").split("\n") if text in line), None)

        return dict(json.loads(wait_for(f"{text!r} is mailed", find_line))["headers"])

    def put_ticket(self, reference: str, revision: int, status: str, **fields: Any) -> None:
        put = self.write(
            "TicketService/PutTicket",
            "helpdesk",
            reference=reference,
            revision=revision,
            status=f"TICKET_STATUS_{status}",
            queueId="tickets",
            topic=f"The subject of {reference}",
            **fields,
        )
        self.chats[reference] = put["ticket"]["chatId"]

    def start_external(self, chat: str, **fields: Any) -> None:
        """Starts an external chat that is no ticket, as a backend of 0.3 does."""
        request = {"queueId": "tickets", "topic": f"The subject of {chat}", **fields}
        started = self.write("VisitorService/StartChat", "helpdesk", **request)
        self.chats[chat] = started["chat"]["chatId"]

    def perform_as_hanna(self, **action: Json) -> None:
        message = {"requestId": str(uuid.uuid4()), **action}
        team = {"teamId": "helpdesk", "instanceId": self.clock, "agentId": "hanna"}
        self.ask("TeamService/PerformTeamAction", "backend", message=message, **team)

    def assign_external(self, chat: str, **fields: Any) -> None:
        """Starts an external chat that is no ticket, and accepts it for Hanna."""
        team = {"teamId": "helpdesk", "instanceId": self.clock, "gracePeriod": "86400s"}
        updates = self.stream("TeamService/SubscribeTeam", "backend", **team)
        next(updates)
        self.perform_as_hanna(setPresence={"presence": "PRESENCE_AVAILABLE"})
        self.start_external(chat, languages=["de"], **fields)

        members = (member for update in updates for member in update.get("members", []))
        offer = next(offer for member in members for offer in member.get("offers", []))
        accept = {"chatId": self.chats[chat], "assignment": offer["assignment"]}
        self.perform_as_hanna(acceptOffer=accept)
        self.perform_as_hanna(setPresence={"presence": "PRESENCE_BREAK"})

    def erase(self, chat: str) -> None:
        self.ask("PrivacyService/EraseVisitor", chatId=self.chats[chat])


def play_friday(server: Server) -> None:
    """Opens the accounts, and plays chats that end in the archive."""
    server.restart_at("2026-06-05T09:00")
    for name in ("leo", "bea", "rui"):
        server.write("AccountService/CreateSignInLink", name=name, email=f"{name}@example.com")
    server.write("AccountService/DeleteAccount", name="rui")
    maria = {"name": "maria", "role": "supervisor", "email": "maria@example.com"}
    server.sign_in(**maria)
    server.write("AccountService/SetDisplayName", name="maria", displayName="Maria Silva")
    server.write("AccessService/DeleteApiKey", apiKeyId="deleted")
    server.write("AccessService/RevokeCertificates", name="lost-laptop")

    server.sign_on("leo", "ines", "bea")
    server.start_chat("rated", "Where is my parcel?")
    rated = {"chatId": server.chats["rated"]}
    password = server.send("rated", {"text": "My password is swordfish"}, "website")
    server.ask("ConversationService/RemoveMessage", "website", number=password, **rated)
    server.answer("leo", "rated", "It arrives on Monday.")
    server.reply("leo", "rated", "The carrier had lost it.", internal=True)
    server.act("leo", "endChat", "rated")
    server.write("VisitorService/RateChat", "website", rating=5, comment="Quick!", **rated)

    play_closed_transfer(server, "archived-transfer")
    server.start_chat("erased", "Please forget the word quokka.")
    server.answer("ines", "erased", "We will.")
    server.act("ines", "endChat", "erased")

    server.start_mail("kept-promise", "noor", "Subject: Refund\n\nWhen do I get my refund?")
    server.answer("ines", "kept-promise", "I will tell you on Monday.")
    server.act("ines", "setPending", "kept-promise", snoozeUntil="2026-06-08T08:55:00Z")
    server.wait_letter("I will tell you on Monday.")

    # This mail waits over the weekend, so its arrival and its answer have different days.
    parts = [
        "Subject: Broken lamp\nContent-Type: multipart/mixed; boundary=b\n",
        "\nThe lamp came broken.",
        "Content-Disposition: attachment; filename=receipt.txt\n\nOne lamp, 40 euros",
    ]
    server.start_mail("archived-mail", "kim", "\n--b\n".join(parts) + "\n--b--")

    server.put_ticket("T-closed", 1, "OPEN", ownerId="pablo")
    server.put_ticket("T-closed", 2, "CLOSED", ownerId="pablo")
    server.assign_external("X-archived", reference="X-archived")
    server.perform_as_hanna(endChat={"chatId": server.chats["X-archived"]})
    server.sign_off()


def play_closed_transfer(server: Server, chat: str) -> None:
    server.start_chat(chat, "I was charged twice.")
    server.answer("ines", chat, "Billing will help you.")
    server.act("ines", "transferChat", chat, queueId="billing", note="Refund the second charge.")
    server.answer("bea", chat, "It is refunded.")
    server.act("bea", "endChat", chat)


def play_monday(server: Server) -> None:
    """Keeps a promise, erases an archived chat, and removes an agent."""
    server.restart_at("2026-06-08T09:00")
    wait_for_archive(server, runs=1)
    server.sign_on("ines", "rui")
    server.answer("ines", "kept-promise", "The refund has left.")
    server.wait_letter("The refund has left.")
    server.act("ines", "endChat", "kept-promise")

    server.answer("rui", "archived-mail", "A new lamp is on its way.")
    server.wait_letter("A new lamp is on its way.")
    server.act("rui", "endChat", "archived-mail")

    server.put_ticket("T-owned", 3, "OPEN", ownerId="pablo", languages=["es"], priority=4)
    server.put_ticket("T-erased", 1, "OPEN", ownerId="pablo")
    server.erase("T-erased")
    server.erase("erased")
    server.sign_off()
    server.write("RosterService/EditRoster", ifVersion=1, removeAgents=["leo"])


def play_tuesday_morning(server: Server) -> None:
    """Makes promises, and closes chats that stay in the history."""
    server.restart_at("2026-06-09T09:00")
    wait_for_archive(server, runs=2)
    server.sign_on("ines", "bea")
    play_closed_transfer(server, "closed-transfer")
    server.assign_external("X-closed", reference="X-closed")
    server.perform_as_hanna(endChat={"chatId": server.chats["X-closed"]})

    for chat, sender, day in (("promise", "lena", 11), ("silent-promise", "tom", 12)):
        question = "Subject: Invoice\n\nPlease correct my invoice."
        server.start_mail(chat, sender, question, to="billing@example.com")
        server.answer("bea", chat, f"You will hear from me on {day} June.")
        server.act("bea", "setPending", chat, snoozeUntil=f"2026-06-{day}T09:00:00Z")
        server.wait_letter(f"on {day} June")

    server.start_chat("escalated", "Please call me about my order.")
    server.answer("ines", "escalated", "We will call you by Friday.")
    server.act("ines", "escalate", "escalated", channel="phone", reference="C-17", dueIn="259200s")

    server.start_mail("pending-mail", "ali", "Subject: Wrong size\n\nThe shoes are too small.")
    server.answer("ines", "pending-mail", "Which size do you need?")
    server.act("ines", "setPending", "pending-mail")
    server.wait_letter("Which size do you need?")
    server.sign_off()


def play_tuesday_afternoon(server: Server) -> None:
    """Leaves work of each kind open on the eve of a holiday."""
    server.restart_at("2026-06-09T15:00")
    server.sign_in(name="ines", email="ines@example.com")
    server.sign_on("ines")
    reply_address = re.findall(r"reply\+[^>]+", server.wait_letter("on 11 June")["reply-to"])[0]
    server.receive_email("lena", "Subject: Re: Invoice\n\nThank you!", to=reply_address)

    server.start_mail("transfer", "sam", "Subject: Voucher\n\nMy voucher has not come.")
    server.act("ines", "takeChat", "transfer")
    note = "He was promised a voucher of 50 euros."
    server.act("ines", "transferChat", "transfer", queueId="billing", note=note)

    question = "注文した商品がまだ届きません。いつ届くか教えてください。"
    headers = "Subject: 4711\nContent-Type: text/plain; charset=utf-8"
    server.start_mail("japanese-mail", "aoi", f"{headers}\n\n{question}")
    server.receive_email("prize", "Subject: You have won\nX-Spam-Flag: YES\n\nClaim your prize.")
    server.receive_email("news", "Subject: News\nList-Unsubscribe: <https://example.org>\n\nHello")

    server.start_chat("blocked", "You are all fools.")
    blocked = {"chatId": server.chats["blocked"], "duration": "604800s", "reason": "Insults"}
    server.write("ContactService/BlockVisitor", "maria", **blocked)
    server.start_chat("erased-late", "Please forget the word wombat.")
    server.answer("ines", "erased-late", "We will.")
    server.act("ines", "endChat", "erased-late")

    server.assign_external("X-owned", reference="X-owned")
    server.assign_external("X-snoozed", reference="X-snoozed")
    snooze = {"chatId": server.chats["X-snoozed"], "snoozeUntil": "2026-06-12T09:00:00Z"}
    server.perform_as_hanna(setPending=snooze)
    server.start_external("X-unnamed", languages=["de"])
    server.put_ticket("T-pending", 2, "PENDING", ownerId="pablo")
    server.put_ticket("T-waiting", 1, "OPEN", languages=["de"])
    server.sign_off()


def wait_for_archive(server: Server, runs: int) -> None:
    def count_runs() -> int:
        return int(server.read_log(1).count("the archive run is complete"))

    wait_for("the past days are archived", lambda: count_runs() >= runs)


def back_up(server: Server) -> None:
    """Lets the server write a backup. The store hears of later changes only through its lists."""
    store = server.directory / "backups"
    keygen = server.run_checked("backup", "keygen", server.directory / "backup.key")
    recipient = re.findall(r"age1[0-9a-z]+", keygen)[0]
    server.restart_at("2026-06-09T15:05", f"--backup-to={store}", f"--backup-recipient={recipient}")
    eventually("the backup is written", lambda: list(store.glob("*.backup")))

    server.write("AccessService/DeleteApiKey", apiKeyId="deleted-late")
    lists = len(list(store.glob("*.erased")))
    server.erase("erased-late")
    wait_for("the store hears of it", lambda: len(list(store.glob("*.erased"))) > lists)
    server.stop(1)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("programs", type=pathlib.Path, help="directory of the release's programs")
    parser.add_argument("sample", type=pathlib.Path, help="the new folder")
    args = parser.parse_args()
    require(not args.sample.exists(), "a release's sample is written only once")
    require(FAKETIME.exists(), "libfaketime is missing: run `make setup-tests`")

    with Server(args.programs) as server:
        server.set_up("2026-06-05T08:50")
        play_friday(server)
        play_monday(server)
        play_tuesday_morning(server)
        play_tuesday_afternoon(server)
        back_up(server)

        derived = shutil.ignore_patterns(*DERIVED_FILES)
        shutil.copytree(server.directory / "1", args.sample / "data", ignore=derived)
        for folder in ("attachments", "backups"):
            shutil.copytree(server.directory / folder, args.sample / folder)
        shutil.copyfile(server.directory / "backup.key", args.sample / "backup.key")
        (args.sample / "chats.json").write_text(json.dumps(server.chats, indent=2) + "\n")


if __name__ == "__main__":
    main()
