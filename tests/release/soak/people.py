"""The soak's agents, supervisors, visitors and customers. They make the calls of the real pages."""

import collections
import contextlib
import email.message
import ipaddress
import json
import random
import threading
import time

from books import RETENTION_DAYS, ChatRecord, digest_file, search_chats
from client import Client, Rejection, create_id
from cluster import NODES, PATIENCE_S, Failure, require, wait_for
from nodes import DAY_S, SUPPORT_ADDRESS

# The queue `contracts` keeps its chats forever. It gets new ones only at first, so that the disk
# can become level.
CONTRACT_DAYS = 10
# The core closes a chat that has had no agent for this long.
UNANSWERED_DAYS = 14
FILE_BYTES = 20_000
FIRST_ADDRESS = ipaddress.ip_address("127.1.0.1")
AGENTS = {f"agent-{node}": node for node in NODES}
CONFIGURATION = {
    "workspace": {
        "name": "Soak",
        "event_retention_days": 2 * RETENTION_DAYS,
        "support_addresses": [{"address": SUPPORT_ADDRESS, "queue": "support"}],
        "widgets": [
            {
                "id": "site",
                "origins": ["https://www.example.com"],
                "queues": ["support", "contracts", "unstaffed"],
            }
        ],
    },
    "regions": [{"id": "local", "name": "Local", "time_zone": "UTC", "schedule": "always"}],
    "schedules": [
        {
            "id": "always",
            "name": "Always",
            "time_zone": "UTC",
            "week": [
                {"days": "mon tue wed thu fri sat sun".split(), "from": "00:00", "to": "24:00"}
            ],
        }
    ],
    "queues": [
        {"id": "support", "retention_days": RETENTION_DAYS},
        {"id": "unstaffed", "retention_days": RETENTION_DAYS},
        {"id": "contracts"},
    ],
    "agents": [
        {
            "id": agent,
            "name": agent.title(),
            "region": "local",
            "languages": [{"language": "en", "level": "native"}],
            "queues": ["support", "contracts"],
            "capacity": 10,
        }
        for agent in AGENTS
    ],
}


class Writer:
    """One side of a chat. It enters each acknowledged message in the chat's record."""

    def __init__(self, client, chat, staff=None):
        self.client = client
        self.chat = chat
        self.staff = staff
        self.caller = {"chatId": chat.id} | ({"staff": staff} if staff else {})
        self.sender_id = create_id()
        self.sequence = 0

    def send(self, message):
        self.sequence += 1
        request = {
            "senderId": self.sender_id,
            "firstSequence": self.sequence,
            "messages": [message],
        }
        return self.client.call("ConversationService/SendMessages", self.caller | request)

    def write(self, words):
        text = f"{words}, about order {self.chat.word} ({len(self.chat.texts)})"
        self.client.call("ConversationService/SetTyping", self.caller)
        number = self.send({"text": text})["lastNumber"]
        self.chat.texts.append(text)
        return text, number

    def mark_read(self, number):
        self.client.call("ConversationService/MarkRead", self.caller | {"number": number})

    def upload(self):
        content = random.randbytes(FILE_BYTES // 2).hex().encode()
        path = f"{self.client.page}/api/attachments?chat_id={self.chat.id}&name=order.txt"
        if self.staff:
            path += f"&agent_id={self.staff['agentId']}&epoch={self.staff['epoch']}"
        return content, json.loads(self.client.fetch(path, content))["receipt"]

    def send_file(self):
        content, receipt = self.upload()
        self.send({"attachmentReceipt": receipt})
        self.chat.file_digests.append(digest_file(content))


class Desk(Client):
    """A person of the staff, who signs in with a one-time link."""

    def __init__(self, cluster, node, name, role):
        super().__init__(cluster.host(node), page="/desk")
        self.name = name
        self.staff = None
        self.is_closing = False
        request = {"requestId": create_id(), "name": name, "role": role}
        link = cluster.call_operator(node, "AccountService/CreateSignInLink", request)["link"]

        self.fetch("/desk")
        self.fetch("/desk/link", b"", {"authorization": f"Bearer {link.partition('#link=')[2]}"})
        self.call("PageService/WhoAmI")
        self.call("FileService/GetFileOptions")

    def perform(self, action):
        message = {"requestId": create_id()} | action
        self.call("AgentService/PerformAction", self.staff | {"message": message})

    def __exit__(self, *error):
        self.is_closing = True
        return super().__exit__(*error)


class Traffic:
    """Plays the people, and keeps the books."""

    def __init__(self, cluster):
        self.cluster = cluster
        self.chats = []
        # The recipient and a text of each email that the nodes must send.
        self.due_emails = []
        self.counts = collections.Counter()
        # Failures of the threads that read streams.
        self.failures = []
        self.owners = {}
        self.assigned = threading.Condition()
        self.former_browsers = collections.deque(maxlen=200)
        self.former_letters = collections.deque(maxlen=200)
        self.mail_key = cluster.create_key("mail", "--role=visitor", "--for=mail")

    def follow(self, client, stream, handle=lambda message: None):
        """Reads a stream in the background. It must last until its client closes."""

        def read():
            try:
                for message in stream:
                    handle(message)
                raise Failure("it ended")
            except Exception as error:
                if not client.is_closing:
                    self.failures.append(f"{stream.method} on {client.host}: {error}")

        threading.Thread(target=read, daemon=True).start()

    def open_wallboards(self):
        """Opens streams that last for the whole run."""
        for node in NODES:
            screen = self.cluster.enter_context(self.cluster.connect_operator(node))
            screen.is_closing = False
            self.follow(screen, screen.watch("PageService/WatchWallboard"))
            self.follow(screen, screen.watch("InboxService/WatchNow"))

    @contextlib.contextmanager
    def work_shift(self, name):
        """Accepts all offers. On every other day, the agent closes the tab without a sign-out."""
        with Desk(self.cluster, AGENTS[name], name, "agent") as desk:
            self.counts["sign-ins"] += 1
            desk.call("PageService/GetDesk", {"agentId": name})
            hello = {"agentId": name, "gracePeriod": "60s", "available": True}
            session = desk.watch("AgentService/Subscribe", hello)
            self.follow(desk, session, lambda message: self.handle_session(desk, message))
            inbox = {"list": "INBOX_LIST_MINE", "agentId": name}
            self.follow(desk, desk.watch("InboxService/WatchInbox", inbox))
            wait_for(f"{name} is at work", lambda: desk.staff)

            yield

            desk.is_closing = True
            if self.cluster.day % 2:
                desk.perform({"signOff": {}})
                desk.fetch("/desk/sign-out", b"")

    def handle_session(self, desk, message):
        if welcome := message.get("welcome"):
            desk.staff = {"agentId": desk.name, "epoch": welcome["epoch"]}
        if offer := message.get("offer"):
            answer = {"chatId": offer["chat"]["chatId"], "assignment": offer["assignment"]}
            try:
                desk.perform({"acceptOffer": answer})
            except Rejection:
                # The offer has ended meanwhile. The visit fails unless another one follows.
                self.counts["missed offers"] += 1
                return
            with self.assigned:
                self.owners[answer["chatId"]] = desk
                self.assigned.notify_all()

    @contextlib.contextmanager
    def serve_chat(self, chat):
        """Yields the owner's side of a chat and its stream. The owner then ends the chat."""
        with self.assigned:
            is_assigned = self.assigned.wait_for(lambda: chat.id in self.owners, PATIENCE_S)
            require(is_assigned, f"no agent got chat {chat.id}; {self.failures}")
            desk = self.owners.pop(chat.id)

        desk.call("PageService/GetChatContext", {"chatId": chat.id, "agentId": desk.name})
        request = {"chats": [{"chatId": chat.id}], "staff": desk.staff}
        feed = desk.watch("ConversationService/WatchStaffConversations", request)
        feed.wait_for_text(chat.texts[0])

        yield Writer(desk, chat, desk.staff), feed

        desk.perform({"endChat": {"chatId": chat.id}})
        chat.last_day = self.cluster.day
        feed.close()

    def record_chat(self, chat_id, word, first_day, **fields):
        chat = ChatRecord(chat_id, word, first_day, last_day=self.cluster.day, **fields)
        self.chats.append(chat)
        return chat

    def open_browser(self, number):
        """Returns a browser at a new address. Every third has the cookie of an earlier visit."""
        host = self.cluster.host(random.choice(NODES))
        browser = Client(host, page="/embed/site", source=str(FIRST_ADDRESS + number))
        if number % 3 == 0:
            with contextlib.suppress(IndexError):
                browser.cookies = self.former_browsers.popleft()
                self.counts["returning visitors"] += 1

        browser.fetch("/widget.js")
        browser.fetch("/embed/site/launcher")
        browser.fetch("/embed/site")
        browser.call("PageService/GetWidget")
        browser.call("FileService/GetFileOptions")
        return browser

    def start_chat(self, browser, queue, address=None):
        word = create_word()
        topic = f"Hello, where is my order {word}?"
        fields = {"queueId": queue, "languages": ["en"], "reconnectTimeout": "60s"}
        fields |= {"timeZone": "Europe/Lisbon", "pageUrl": f"https://www.example.com/{create_id()}"}
        browser.call("VisitorService/EstimateWait", {"chat": fields})

        first_day = self.cluster.confirmed_day
        fields |= {"requestId": create_id(), "topic": topic, "queueChosen": True}
        fields |= {"contactDetails": {"email": address}} if address else {}
        chat_id = browser.call("VisitorService/StartChat", fields)["chat"]["chatId"]
        return self.record_chat(
            chat_id, word, first_day, expires=queue != "contracts", texts=[topic]
        )

    def talk(self, number):
        """A whole chat, with files, a reload and a rating."""
        is_contract = number % 4 == 0 and self.cluster.day <= CONTRACT_DAYS
        with self.open_browser(number) as browser:
            chat = self.start_chat(browser, "contracts" if is_contract else "support")
            visitor = Writer(browser, chat)

            with self.serve_chat(chat) as (agent, feed):
                for is_polling in (False, number % 5 == 0):
                    request = {"chatId": chat.id}
                    stream = browser.watch(
                        "ConversationService/WatchConversation", request, is_polling
                    )
                    answer, answer_number = agent.write("I am looking into it")
                    stream.wait_for_text(answer)
                    visitor.mark_read(answer_number)
                    question, question_number = visitor.write("Thank you, and one more question")
                    feed.wait_for_text(question)
                    agent.mark_read(question_number)
                    stream.close()

                (visitor, agent)[number % 2].send_file()
                stream = browser.watch("ConversationService/WatchConversation", request)

            stream.wait_for_text("CHAT_PHASE_CLOSED")
            rating = {"requestId": create_id(), "chatId": chat.id, "rating": 1 + number % 5}
            browser.call("VisitorService/RateChat", rating)
        self.former_browsers.append(browser.cookies)

    def close_tab(self, number):
        """The visitor leaves an address and an unsent upload. The answer follows by email."""
        address = f"visitor-{number}@example.org"
        with self.open_browser(number) as browser:
            chat = self.start_chat(browser, "support", address)
            stream = browser.watch("ConversationService/WatchConversation", {"chatId": chat.id})
            stream.wait_for_text(chat.word)
            Writer(browser, chat).upload()

        with self.serve_chat(chat) as (agent, _):
            self.due_emails.append((address, agent.write("You have left, so I write")[0]))
        self.counts["abandoned chats"] += 1

    def wait_in_vain(self, number):
        """No agent serves the queue. The visitor withdraws, or the chat expires after weeks."""
        with self.open_browser(number) as browser:
            chat = self.start_chat(browser, "unstaffed")
            stream = browser.watch("ConversationService/WatchConversation", {"chatId": chat.id})
            stream.wait_for_text(chat.word)
            if number % 2:
                browser.call(
                    "VisitorService/LeaveChat", {"requestId": create_id(), "chatId": chat.id}
                )
                chat.last_day = self.cluster.day
            else:
                chat.first_day += UNANSWERED_DAYS
                chat.last_day += UNANSWERED_DAYS + 1
        self.counts["abandoned chats"] += 1

    def write_email(self, number):
        """An email with a file gets a letter. Every other one replies to an earlier letter."""
        word = create_word()
        text = f"Please send me the invoice for my order {word}."
        content = random.randbytes(FILE_BYTES)
        message = email.message.EmailMessage()
        headers = {"From": f"customer-{number}@example.org", "To": SUPPORT_ADDRESS}
        if number % 2:
            with contextlib.suppress(IndexError):
                letter = self.former_letters.popleft()
                headers = {"From": letter["to"], "To": letter["headers"]["reply-to"]}
                headers["In-Reply-To"] = letter["headers"]["message-id"]
        headers |= {"Subject": "My invoice", "Message-ID": f"<{create_id()}@example.org>"}
        for name, value in headers.items():
            message[name] = value
        message.set_content(text)
        message.add_attachment(content, "application", "octet-stream", filename="order.log")

        first_day = self.cluster.confirmed_day
        with Client(self.cluster.host(random.choice(NODES)), key=self.mail_key) as mail_server:
            stored = json.loads(mail_server.fetch("/email", message.as_bytes()))
        require("chatId" in stored, f"an email was not stored: {stored}")
        digests = [digest_file(content)]
        chat = self.record_chat(
            stored["chatId"], word, first_day, texts=[text], file_digests=digests
        )
        self.counts["emails received"] += 1

        with self.serve_chat(chat) as (agent, _):
            due = (headers["From"], agent.write("Here is the invoice")[0])
        self.due_emails.append(due)
        letter = wait_for(f"a letter reaches {due[0]}", lambda: self.cluster.mail.find_email(*due))
        # A thread without end would reach the limit on one mailbox's replies.
        if number % 2 == 0:
            self.former_letters.append(letter)

    def visit(self, number):
        """Plays one customer. The number of kinds is a prime, so that all variants occur."""
        kinds = (self.talk, self.write_email, self.talk, self.close_tab, self.talk, self.talk)
        kinds += (self.wait_in_vain,)
        kinds[number % len(kinds)](number)

    def supervise(self):
        """A supervisor searches, and reads the week's report."""
        day = self.cluster.confirmed_day
        with Desk(self.cluster, NODES[day % len(NODES)], "maria", "supervisor") as desk:
            self.counts["sign-ins"] += 1
            self.follow(desk, desk.watch("InboxService/WatchInbox", {"list": "INBOX_LIST_ALL"}))
            require(search_chats(desk, "order") or not self.chats, "the search finds no chat")

            midnight = self.cluster.first_midnight + day * DAY_S
            week = {"fromDate": format_date(midnight - 6 * DAY_S), "toDate": format_date(midnight)}
            desk.call("ReportService/GetReport", {"range": week | {"timeZone": "UTC"}})
            desk.call("ReportService/GetTodayTotals", {"timeZone": "UTC"})
            desk.call("QualityService/ListLowRatings")


def create_word():
    """Returns letters only, because the nodes mask digits that look like a card's number."""
    return "".join(random.choices("bcdfghjklmnpqrtvwxz", k=12))


def format_date(seconds):
    return time.strftime("%Y-%m-%d", time.gmtime(seconds))
