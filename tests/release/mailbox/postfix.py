"""Sends hostile email to a real Postfix that is set up by docs/guides/email.md.

Passes if Postfix sends no email, its queue ends empty, and a customer's email arrives.
Needs root and a network namespace of its own: `make test-release ARGS=postfix`.
"""

import argparse
import contextlib
import json
import os
import pathlib
import re
import shutil
import smtplib
import socket
import subprocess
import sys
import tempfile
import time
import urllib.request

ROOT = pathlib.Path(__file__).resolve().parents[3]
PATIENCE_S = 300
NODE = "http://127.0.0.1:7000"
CUSTOMER = "kim@customer.example"
HELP = "help@example.com"
REPLY = "reply@example.com"
TEAM = f"""
workspace:
  name: Acme
  support_addresses: [{{address: {HELP}, queue: support}}]
regions: [{{id: eu, time_zone: UTC, schedule: always}}]
schedules:
  - {{id: always, time_zone: UTC, week: [{{days: [mon, tue, wed, thu, fri, sat, sun], from: "00:00", to: "24:00"}}]}}
queues: [{{id: support}}]
agents:
  - {{id: ana, name: Ana, region: eu, capacity: 1, queues: [support], languages: [{{language: en, level: native}}]}}
"""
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
        (["nobody", "postmaster", "mailer-daemon"][number % 3] + "@example.com", format_email(victim, HELP)),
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


def wait_until(goal, is_reached):
    deadline = time.monotonic() + PATIENCE_S
    while not is_reached():
        assert time.monotonic() < deadline, f"timed out until {goal}"
        time.sleep(0.2)


def is_listening(port):
    with socket.socket() as probe:
        return probe.connect_ex(("127.0.0.1", port)) == 0


class MailSite:
    """A node and a Postfix, with all their files in one directory."""

    def __init__(self, stack, programs):
        self.stack = stack
        self.home = pathlib.Path(stack.enter_context(tempfile.TemporaryDirectory()))
        self.home.chmod(0o755)
        self.programs = programs
        # Postfix runs the command as a user that may be unable to enter the build's directory.
        self.command = pathlib.Path(shutil.copy(programs / "meridian", self.home))
        self.environment = {
            "PATH": os.environ["PATH"] + ":/usr/sbin",
            "HOME": str(self.home),
            "MAIL_CONFIG": str(self.home / "postfix"),
            "MERIDIAN_ENDPOINTS": NODE,
        }

    def run(self, *command):
        done = subprocess.run(command, cwd=self.home, env=self.environment, text=True, capture_output=True)
        assert done.returncode == 0, f"{command}: {done.stdout}{done.stderr}"
        return done.stdout

    def operate(self, *words):
        return self.run(self.programs / "meridian", *words, f"--timeout={PATIENCE_S}s")

    def start_node(self):
        flags = f"""--node-id=1 --region=eu --data-dir=data --listen=127.0.0.1:7000
            --peer-listen=127.0.0.1:7001 --smtp=smtp+insecure://127.0.0.1:25 --email-from={HELP}
            --email-reply-to={REPLY} --public-url=https://chat.example.com"""
        log = self.stack.enter_context(open(self.home / "node.log", "w"))
        command = [self.programs / "meridian-node", *flags.split()]
        node = subprocess.Popen(command, cwd=self.home, stdout=log, stderr=log)
        self.stack.callback(node.wait)
        self.stack.callback(node.kill)
        wait_until("the node listens", lambda: node.poll() is not None or is_listening(7000))
        assert node.poll() is None, (self.home / "node.log").read_text()

        self.operate("cluster", "init", "--member=1=eu@127.0.0.1:7001")
        (self.home / "team.yaml").write_text(TEAM)
        self.operate("apply", "-f", "team.yaml")
        key = self.operate("keys", "create", "mail", "--role", "visitor", "--for", "mail")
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
        wait_until("Postfix listens", lambda: is_listening(25))

    def read_guide(self):
        """Returns the guide's commands. An existing user stands in for the one that they add."""
        section = (ROOT / "docs/guides/email.md").read_text().split("## Set up Postfix\n")[1]
        commands = re.search(r"^```\w+\n(.*?)^```", section, flags=re.M | re.S)[1]
        for old, new in [
            ("useradd --system", "id"),
            ("meridian-mail", "nobody"),
            ("/etc/meridian", self.home),
            ("/usr/bin/meridian", self.command),
            ("https://chat.example.com", NODE),
        ]:
            commands = commands.replace(old, str(new))
        return commands

    def read_log(self):
        return (self.home / "maillog").read_text(errors="replace")

    def count_queued(self, *queues):
        return sum(path.is_file() for queue in queues for path in (self.home / "queue" / queue).rglob("*"))

    def wait_delivered(self, count):
        """Waits until the log has that many attempts, and Postfix has no more work."""

        def is_done():
            attempts = len(re.findall(r"relay=meridian,.* status=", self.read_log()))
            return attempts >= count and not self.count_queued("incoming", "active")

        wait_until("Postfix has tried each email", is_done)

    def call(self, method, **body):
        headers = {"content-type": "application/json"}
        request = urllib.request.Request(f"{NODE}/livechat.v1.{method}", json.dumps(body).encode(), headers)
        with urllib.request.urlopen(request, timeout=PATIENCE_S) as response:
            return json.load(response)


def send_flood(count):
    """Sends the hostile emails, and the customer's in their midst. Returns how many Postfix took."""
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
    wait_until("the queue is empty", lambda: not site.count_queued("deferred", "incoming", "active"))


def list_faults(site):
    faults = []
    if queued := site.count_queued("deferred", "hold"):
        faults.append(f"{queued} emails are still queued")
        expire_queue(site)

    sent = r"^.*(?:status=bounced|notification:|postfix/(?:discard|smtp)\[).*$"
    faults += re.findall(sent, site.read_log(), flags=re.M)

    chats = site.operate("chats", "list", "--output=json")
    faults += [f"'{subject}' reached no chat" for subject in ["My lamp", "My chair"] if subject not in chats]
    return faults


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("programs", type=pathlib.Path, help="the directory of meridian and meridian-node")
    parser.add_argument("--count", type=int, default=200, help="the number of hostile emails")
    arguments = parser.parse_args()
    subprocess.run(["ip", "link", "set", "lo", "up"], check=True)

    with contextlib.ExitStack() as stack:
        site = MailSite(stack, arguments.programs.resolve())
        site.start_node()
        site.start_postfix()

        taken = send_flood(arguments.count)
        site.wait_delivered(taken)
        send_to_broken_command(site, taken)

        faults = list_faults(site)
        lines = site.call("EmailService/ListIgnoredEmails").get("emails", [])
        ignored = sum(line.get("count", 1) for line in lines)
        stored = site.read_log().count("added the email to chat")
        if stored + ignored != taken + 1:
            faults.append("some emails are neither in a chat nor in the ignored list")

    print(*faults, sep="\n")
    print(f"Postfix took {taken + 1} emails: {stored} reached a chat, and {ignored} were ignored.")
    return 1 if faults else 0


if __name__ == "__main__":
    sys.exit(main())
