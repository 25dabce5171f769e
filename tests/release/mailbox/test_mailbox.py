"""Tests docs/guides/mailbox.md against Dovecot. `make test-release ARGS=mailbox` runs it."""

import concurrent.futures
import contextlib
import email.message
import email.utils
import imaplib
import smtplib
import time
import unittest

from guide import Installation
from servers import MAILBOX, TIMEOUT_S

CUSTOMER = "mia@customer.example"


class MailboxTest(unittest.TestCase):
    @contextlib.contextmanager
    def install(self, heading="Microsoft 365"):
        with contextlib.ExitStack() as stack:
            self.site = Installation(stack, heading)
            self.provider = self.site.provider
            try:
                self.site.follow_guide()
                yield
            except Exception:
                print((self.site.home / "log").read_text(errors="replace"))
                raise

    def write_email(self, text, to=MAILBOX, attachment=None, parent=None):
        message = email.message.EmailMessage()
        message["From"] = CUSTOMER
        message["To"] = to
        message["Subject"] = "Order 7731"
        message["Message-ID"] = email.utils.make_msgid(domain="customer.example")
        if parent:
            message.replace_header("Subject", parent["Subject"])
            message["In-Reply-To"] = parent["Message-ID"]
            message["References"] = f"{parent['References']} {parent['Message-ID']}"
        message.set_content(text)
        if attachment:
            message.add_attachment(attachment, "application", "pdf", filename="scan.pdf")
        self.provider.deliver(message, to)
        return message

    def assert_folders(self, inbox=0, done=0, rejected=0):
        counts = map(self.provider.count_emails, ["INBOX", "Meridian-Done", "Meridian-Rejected"])
        self.assertEqual(list(counts), [inbox, done, rejected])

    def assert_chats(self, *texts):
        chats = self.site.read_chats()
        self.assertEqual(len(chats), len(texts), chats)
        for text in texts:
            self.assertTrue(any(text in chat for chat in chats), (text, chats))

    def assert_letter(self, letter, text, earlier):
        ids = [message["Message-ID"].strip() for message in earlier]
        self.assertEqual(letter["References"].split(), ids)
        self.assertEqual(letter["In-Reply-To"].strip(), ids[-1])
        self.assertEqual(letter["Subject"], "Re: Order 7731")
        self.assertRegex(letter["From"].addresses[0].display_name, r"^Ana \(")
        self.assertIsNone(letter["Auto-Submitted"])
        lines = letter.get_body(["plain"]).get_content().strip().splitlines()
        self.assertEqual(lines, [text, "", "Ana", "Acme"])

    def hold_conversation(self):
        self.assertIn("accepted the email", self.site.operate("email", "test", "you@example.com"))
        self.provider.sent.get(timeout=TIMEOUT_S)

        question = self.write_email("Where is my parcel? Grüße")
        self.assertTrue(self.site.fetch())
        self.site.answer_chat("It arrives on Monday.")

        recipients, answer = self.provider.sent.get(timeout=TIMEOUT_S)
        self.assertEqual(recipients, [CUSTOMER])
        self.assert_letter(answer, "It arrives on Monday.", [question])
        reply_to = answer["Reply-To"].addresses[0].addr_spec
        self.assertRegex(reply_to, r"^help\+\w+@example\.com$")

        reply = self.write_email("Monday suits me.", to=reply_to, parent=answer)
        self.assertTrue(self.site.fetch())
        [chat] = self.site.read_chats()
        self.assertRegex(chat, "(?s)my parcel. Grüße.*arrives on Monday.*Monday suits me")
        self.assert_folders(done=2)

        self.site.send_answer("Then it is **settled**.")
        _, last = self.provider.sent.get(timeout=TIMEOUT_S)
        self.assert_letter(last, "Then it is settled.", [question, answer, reply])
        self.assertIn("<strong>settled</strong>", last.get_body(["html"]).get_content())

    def test_microsoft_365(self):
        with self.install("Microsoft 365"):
            self.hold_conversation()

    def test_google_workspace(self):
        with self.install("Google Workspace"):
            self.hold_conversation()

    def test_any_other_server(self):
        with self.install("Any other server"):
            self.hold_conversation()

    def test_provider_refuses_passwords(self):
        with self.install():
            with self.provider.connect_imap() as imap, self.assertRaises(imaplib.IMAP4.error):
                imap.login(MAILBOX, self.provider.secret)

            port = self.provider.ports["submissions"]
            with smtplib.SMTP_SSL("localhost", port, context=self.provider.tls) as smtp:
                smtp.ehlo()
                with self.assertRaises(smtplib.SMTPAuthenticationError):
                    smtp.user, smtp.password = MAILBOX, self.provider.secret
                    smtp.auth("PLAIN", smtp.auth_plain)

    def test_email_test_names_the_guide(self):
        with self.install():
            self.site.start_node(
                MERIDIAN_SMTP=f"smtp://localhost:{self.provider.ports['submission']}"
            )
            report = self.site.operate("email", "test", "you@example.com", check=False)
            self.assertRegex(report, "passwords are off.*docs/guides/mailbox.md")

    def test_opened_empty_and_large_emails_arrive(self):
        with self.install():
            self.write_email("Opened by a colleague")
            with self.provider.open_folder("INBOX") as imap:
                imap.store("1", "+FLAGS", r"(\Seen \Answered)")
            self.write_email("")
            self.write_email("Looks like IMAP:\n* BYE now\n1009 OK done\n.\nThe end")
            self.write_email("A large scan", attachment=b"%PDF-" + bytes(15_000_000))

            self.assertTrue(self.site.fetch())
            self.assert_chats("Opened by a colleague", "Order 7731", "The end", "A large scan")
            self.assert_folders(done=4)

    def test_rejected_email_is_kept_and_reported_once(self):
        with self.install():
            self.write_email("For an alias", to="sales@example.com")
            self.write_email("Far too long. " * 50_000)
            self.write_email("Far too large", attachment=b"%PDF-" + bytes(25_000_000))
            self.write_email("An ordinary question")

            for _ in range(2):
                self.assertTrue(self.site.fetch())
                self.assert_chats("An ordinary question", "Email was rejected")
                self.assert_folders(done=1, rejected=3)

    def test_email_waits_for_the_cluster_and_the_key(self):
        with self.install():
            self.write_email("Anybody there?")
            self.assertFalse(
                self.site.fetch(MERIDIAN_TOKEN_FILE=self.site.home / "secrets/smtp-password")
            )
            self.site.node.close()
            self.assertFalse(self.site.fetch())
            self.assert_folders(inbox=1)

            self.site.start_node()
            self.assertTrue(self.site.fetch())
            self.assert_chats("Anybody there?")

    def test_expired_secret_is_reported_and_renewed(self):
        with self.install():
            self.assertTrue(self.site.fetch())
            self.provider.secret = "renewed"
            self.write_email("Still there?")
            self.assertFalse(self.site.fetch())
            self.assertFalse(self.site.fetch())
            self.assert_chats()

            failing = self.site.home / "meridian-mailbox/failing-since"
            self.assertTrue(failing.exists())
            failing.write_text(str(int(time.time()) - 16 * 60))
            self.assertFalse(self.site.fetch())
            self.assert_chats("Email is delayed")

            self.site.save_password()
            self.site.start_proxy()
            self.assertTrue(self.site.fetch())
            self.assert_chats("Email is delayed", "Still there?")
            self.assertFalse(failing.exists())

    def test_servers_may_fetch_at_once(self):
        with self.install():
            self.assertTrue(self.site.fetch())
            texts = [f"Question {number}." for number in range(8)]
            for text in texts:
                self.write_email(text)

            with concurrent.futures.ThreadPoolExecutor() as pool:
                runs = [
                    pool.submit(self.site.fetch, IMAPFILTER_HOME=self.site.home / name)
                    for name in "abc"
                ]
            self.assertEqual([run.result() for run in runs], [True] * 3)
            self.assert_chats(*texts)
            self.assertEqual(self.provider.count_emails("INBOX"), 0)
