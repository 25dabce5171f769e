"""Sends hostile email to a real Postfix that is set up by docs/guides/email.md.

Passes if Postfix sends no email, its queue ends empty, and a customer's email arrives.
Needs root and a network namespace of its own: `make test-release ARGS=postfix`.
"""

import argparse
import contextlib
import os
import pathlib
import re
import shutil
import smtplib
import sys
import tempfile

from cluster import (
    CONFIGURATION,
    ROOT,
    Cluster,
    enable_loopback,
    is_listening,
    run_program,
    wait_for,
)

PATIENCE_S = 300
CUSTOMER = "kim@customer.example"
HELP = "help@example.com"
REPLY = "reply@example.com"
WORKSPACE = {"name": "Acme", "support_addresses": [{"address": HELP, "queue": "support"}]}
NODE_FLAGS = (
    "--smtp=smtp+insecure://127.0.0.1:25",
    f"--email-from={HELP}",
    f"--email-reply-to={REPLY}",
    "--public-url=https://chat.example.com",
)
# Email that leaves is discarded, and its log line fails the test.
MAIN_CF = """
compatibility_level = 3.6
myhostname = mail.example.com
mydestination =
mynetworks = 192.0.2.1
inet_interfaces = 127.0.0.1
inet_protocols = ipv4
alias_maps =
local_header_rewrite_clients =
smtpd_peername_lookup = no
in_flow_delay = 0
default_transport = discard
queue_directory = {home}/queue
data_directory = {home}/postfix-data
maillog_file_prefixes = {home}
maillog_file = {home}/maillog
"""


def format_email(sender, to, headers="", body="Buy now", subject="Offer"):
    text = f"From: {sender}\nTo: {to}\nSubject: {subject}\n{headers}\n{body}\n"
    return text.replace("\n", "\r\n").encode("latin-1")


def build_hostile(number):
    """Returns the arguments of `send_email`. The kinds take turns."""
    victim = f"victim{number}@stranger.example"
    multipart = "Content-Type: multipart/mixed; boundary=b\n"
    # The size limit of the first is close to the node's. The second exceeds both.
    large = [29_900_000, 31_000_000, 400_000][min(number // 20, 2)]
    kinds = [
        (REPLY, format_email(victim, REPLY)),
        (HELP, format_email(victim, HELP, body=("word " * 19 + "abc\n") * (large // 100))),
        (HELP, format_email(victim, HELP, f"Delivered-To: {HELP}\n")),
        (HELP, format_email(victim, HELP), "NOTIFY=SUCCESS,DELAY,FAILURE"),
        (f"reply+{'a' * 30}@example.com", format_email(victim, REPLY)),
        ("reply+x@example.com", format_email(victim, REPLY)),
        (
            ["nobody", "postmaster", "mailer-daemon"][number % 3] + "@example.com",
            format_email(victim, HELP),
        ),
        ("help%stranger.example@example.com", format_email(victim, HELP)),
        (HELP, format_email(victim, HELP, multipart, "--b\n\n" * 300)),
        (HELP, format_email(victim, HELP, "X-Filler: a\n" * 20_000)),
        (HELP, format_email(victim, HELP, body="", subject="")),
        (REPLY, b"\0\xff\xfe no email %d\r\n" % number),
        (HELP, format_email(victim, HELP, "Received: by a.example\n" * 60)),
        (HELP, format_email(victim, HELP, "Auto-Submitted: auto-replied\n")),
        *[(HELP, format_email(victim, HELP, f"Reply-To: {CUSTOMER}\n", f"Buy {number}"))] * 3,
        *[(HELP, format_email(CUSTOMER, HELP, body=f"Buy {number}"))] * 3,
    ]
    return victim, *kinds[number % len(kinds)]


def send_email(sender, recipient, message, *options):
    """Returns true if Postfix takes the email."""
    with smtplib.SMTP("127.0.0.1", 25, "client.example", timeout=PATIENCE_S) as server:
        try:
            server.sendmail(sender, [recipient], message, rcpt_options=options)
        except (smtplib.SMTPResponseException, smtplib.SMTPRecipientsRefused):
            return False
    return True


class MailSite:
    """A node, and a Postfix that has all its files in one directory."""

    def __init__(self, stack, programs):
        self.stack = stack
        self.home = pathlib.Path(stack.enter_context(tempfile.TemporaryDirectory()))
        self.home.chmod(0o755)
        self.cluster = stack.enter_context(Cluster(programs, nodes=(1,)))
        self.url = f"http://{self.cluster.format_address(1)}"
        # Postfix runs the command as a user that may be unable to enter the build's directory.
        self.command = pathlib.Path(shutil.copy(programs / "meridian", self.home))
        self.environment = {
            "PATH": os.environ["PATH"] + ":/usr/sbin",
            "HOME": str(self.home),
            "MAIL_CONFIG": str(self.home / "postfix"),
            "MERIDIAN_ENDPOINTS": self.url,
        }

    def run(self, *command):
        return run_program(*command, limit_s=PATIENCE_S, cwd=self.home, env=self.environment)

    def start_node(self):
        self.cluster.start(NODE_FLAGS)
        self.cluster.configure(CONFIGURATION | {"workspace": WORKSPACE})
        key = self.cluster.run_checked(
            "keys", "create", "mail", "--role", "visitor", "--for", "mail"
        )
        (self.home / "mail-key").write_text(key)

    def start_postfix(self):
        for folder in ["postfix", "queue"]:
            (self.home / folder).mkdir()
        (self.home / "postfix/main.cf").write_text(MAIN_CF.format(home=self.home))
        shutil.copy("/usr/share/postfix/master.cf.dist", self.home / "postfix/master.cf")
        self.run("postconf", "-F", "*/*/chroot = n")

        self.run("postfix", "start")
        self.stack.callback(self.run, "postfix", "stop")
        self.run("bash", "-ec", self.read_guide())
        wait_for("Postfix listens", lambda: is_listening(("127.0.0.1", 25)), PATIENCE_S)

    def read_guide(self):
        """Returns the guide's commands. An existing user stands in for the one that they add."""
        section = (ROOT / "docs/guides/email.md").read_text().split("## Set up Postfix\n")[1]
        commands = re.search(r"^```\w+\n(.*?)^```", section, flags=re.M | re.S)[1]
        for old, new in [
            ("useradd --system", "id"),
            ("meridian-mail", "nobody"),
            ("/etc/meridian", self.home),
            ("/usr/bin/meridian", self.command),
            ("https://chat.example.com", self.url),
        ]:
            commands = commands.replace(old, str(new))
        return commands

    def read_log(self):
        return (self.home / "maillog").read_text(errors="replace")

    def count_queued(self, *queues):
        return sum(
            path.is_file() for queue in queues for path in (self.home / "queue" / queue).rglob("*")
        )

    def wait_delivered(self, count):
        """Waits until the log has that many attempts, and Postfix has no more work."""

        def is_done():
            attempts = len(re.findall(r"relay=meridian,.* status=", self.read_log()))
            return attempts >= count and not self.count_queued("incoming", "active")

        wait_for("Postfix has tried each email", is_done, PATIENCE_S)


def send_flood(count):
    """Sends the hostile emails, and the customer's among them. Returns how many Postfix took."""
    taken = 0
    for number in range(count):
        taken += send_email(*build_hostile(number))
        if number == count * 3 // 4:
            others = ",\n ".join(f"member{member}@club.example" for member in range(120))
            question = format_email(CUSTOMER, others, body="It is broken", subject="My lamp")
            assert send_email(CUSTOMER, HELP, question)
            taken += 1
    return taken


def send_to_broken_command(site, attempts):
    """Sends an email while the command crashes, and lets Postfix retry after the repair."""
    site.command.rename(site.home / "saved")
    site.command.write_text("#!/bin/sh\nexit 101\n")
    site.command.chmod(0o755)
    sender = "pia@customer.example"
    assert send_email(sender, HELP, format_email(sender, HELP, subject="My chair"))
    site.wait_delivered(attempts + 1)

    deferred = site.count_queued("deferred")
    (site.home / "saved").replace(site.command)
    site.run("postqueue", "-f")
    site.wait_delivered(attempts + 1 + deferred)


def expire_queue(site):
    """Lets the five days pass, after which Postfix bounces each email that it still has."""
    site.run("postsuper", "-e", "ALL", "deferred")
    site.run("postqueue", "-f")
    wait_for(
        "the queue is empty",
        lambda: not site.count_queued("deferred", "incoming", "active"),
        PATIENCE_S,
    )


def list_faults(site):
    faults = []
    if queued := site.count_queued("deferred", "hold"):
        faults.append(f"{queued} emails are still queued")
        expire_queue(site)

    sent = r"^.*(?:status=bounced|notification:|postfix/(?:discard|smtp)\[).*$"
    faults += re.findall(sent, site.read_log(), flags=re.M)

    chats = site.cluster.run_checked("chats", "list", "--output=json")
    faults += [
        f"'{subject}' reached no chat"
        for subject in ["My lamp", "My chair"]
        if subject not in chats
    ]
    return faults


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument(
        "programs", type=pathlib.Path, help="the directory of meridian and meridian-node"
    )
    parser.add_argument("--count", type=int, default=200, help="the number of hostile emails")
    arguments = parser.parse_args()
    enable_loopback()

    with contextlib.ExitStack() as stack:
        site = MailSite(stack, arguments.programs.resolve())
        site.start_node()
        site.start_postfix()

        taken = send_flood(arguments.count)
        site.wait_delivered(taken)
        send_to_broken_command(site, taken)

        faults = list_faults(site)
        node = site.cluster.endpoint(1)
        lines = node.call("EmailService/ListIgnoredEmails", {}).get("emails", [])
        ignored = sum(line.get("count", 1) for line in lines)
        stored = site.read_log().count("added the email to chat")
        if stored + ignored != taken + 1:
            faults.append("some emails are neither in a chat nor in the ignored list")

    print(*faults, sep="\n")
    print(f"Postfix took {taken + 1} emails: {stored} reached a chat, and {ignored} were ignored.")
    return 1 if faults else 0


if __name__ == "__main__":
    sys.exit(main())
