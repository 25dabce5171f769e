"""A mail provider on loopback: Dovecot, a token endpoint, and the recipient of outgoing email."""

import base64
import email
import email.policy
import grp
import http.server
import imaplib
import json
import os
import pathlib
import pwd
import queue
import secrets
import smtplib
import ssl
import subprocess
import threading
import urllib.parse

from aiosmtpd.controller import Controller

from cluster import find_free_ports, wait_listening

MAILBOX = "help@example.com"
TIMEOUT_S = 60

# The syntax is that of Dovecot 2.3, in Debian 12. No process changes its user or its root.
DOVECOT_CONFIG = """
base_dir = {home}/run
state_dir = {home}/state
log_path = /dev/stderr
listen = 127.0.0.1
protocols = imap submission lmtp
default_internal_user = {user}
default_internal_group = {group}
default_login_user = {user}
first_valid_uid = 1
mail_location = maildir:{home}/mail
recipient_delimiter = +
hostname = mail.example.com
ssl_cert = <{home}/server.pem
ssl_key = <{home}/server.key
submission_relay_host = 127.0.0.1
submission_relay_port = {relay}
auth_failure_delay = 0
auth_mechanisms = {mechanisms}
passdb {{
  {passdb}
}}
userdb {{
  driver = static
  args = uid={user} gid={group} home={home} allow_all_users=yes
}}
service anvil {{
  chroot =
  unix_listener anvil-auth-penalty {{
    mode = 0
  }}
}}
service imap-login {{
  chroot =
  inet_listener imap {{
    port = 0
  }}
  inet_listener imaps {{
    port = {imaps}
  }}
}}
service submission-login {{
  chroot =
  inet_listener submission {{
    port = {submission}
  }}
  inet_listener submissions {{
    port = {submissions}
    ssl = yes
  }}
}}
service lmtp {{
  inet_listener lmtp {{
    port = {lmtp}
  }}
}}
"""
OAUTH_CONFIG = """
introspection_mode = post
introspection_url = {url}/introspect
username_attribute = email
active_attribute = active
active_value = true
"""


def start_server(stack, command, port, **options):
    """Starts a process that ends with `stack`, and waits until it listens."""
    process = subprocess.Popen(command, stdin=subprocess.DEVNULL, **options)
    stack.callback(process.wait)
    stack.callback(process.terminate)
    wait_listening(process, ("127.0.0.1", port))


class TokenHandler(http.server.BaseHTTPRequestHandler):
    """Issues tokens for the grants of Microsoft and Google, and tells Dovecot which are valid."""

    def do_POST(self):
        body = self.rfile.read(int(self.headers["content-length"])).decode()
        form = dict(urllib.parse.parse_qsl(body))
        provider = self.server.provider

        if self.path == "/introspect":
            self.respond(200, {"active": form["token"] == provider.token, "email": MAILBOX})
        elif self.is_granted(form):
            # The proxy renews so short a token at each login.
            self.respond(200, {"access_token": provider.token, "expires_in": 60})
        else:
            self.respond(401, {"error": "invalid_client"})

    def is_granted(self, form):
        if form["grant_type"] == "client_credentials":
            return form.get("client_secret") == self.server.provider.secret

        claims = json.loads(base64.urlsafe_b64decode(form["assertion"].split(".")[1] + "=="))
        return claims["sub"] == MAILBOX and claims["scope"] == "https://mail.google.com/"

    def respond(self, status, document):
        body = json.dumps(document).encode()
        self.send_response(status)
        self.send_header("content-type", "application/json")
        self.send_header("content-length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)

    def log_message(self, *_):
        pass


class Provider:
    """Hosts MAILBOX. With `oauth`, it accepts no password."""

    def __init__(self, stack, home, certs, oauth, log):
        self.oauth = oauth
        self.secret = secrets.token_hex() + ("~." if oauth else '"\\')
        self.token = secrets.token_hex()
        self.sent = queue.Queue()
        self.tls = ssl.create_default_context(cafile=certs / "ca.pem")
        self.ports = find_free_ports("imaps", "submission", "submissions", "lmtp", "relay")

        tokens = http.server.ThreadingHTTPServer(("127.0.0.1", 0), TokenHandler)
        tokens.provider = self
        self.url = f"http://127.0.0.1:{tokens.server_port}"
        threading.Thread(target=tokens.serve_forever, daemon=True).start()
        stack.callback(tokens.server_close)
        stack.callback(tokens.shutdown)

        relay = Controller(self, hostname="127.0.0.1", port=self.ports["relay"])
        relay.start()
        stack.callback(relay.stop)
        self.start_dovecot(stack, pathlib.Path(home), certs, log)

    def start_dovecot(self, stack, home, certs, log):
        # Dovecot refuses to keep email as root.
        owner = pwd.getpwuid(os.getuid()) if os.getuid() else pwd.getpwnam("nobody")
        driver = "oauth2" if self.oauth else "passwd-file"
        passwords = f"{MAILBOX}:{{PLAIN}}{self.secret}\n"
        files = {
            "server.pem": (certs / "node-1.pem").read_text(),
            "server.key": (certs / "node-1.key").read_text(),
            "passdb": OAUTH_CONFIG.format(url=self.url) if self.oauth else passwords,
            "dovecot.conf": DOVECOT_CONFIG.format(
                home=home,
                user=owner.pw_name,
                group=grp.getgrgid(owner.pw_gid).gr_name,
                mechanisms="xoauth2 oauthbearer" if self.oauth else "plain",
                passdb=f"driver = {driver}\n  args = {home}/passdb",
                **self.ports,
            ),
        }
        for name, content in files.items():
            (home / name).write_text(content)
        for path in [home, *home.iterdir()]:
            os.chown(path, owner.pw_uid, -1)

        command = ["dovecot", "-F", "-c", home / "dovecot.conf"]
        user = (
            {} if os.getuid() else {"user": owner.pw_uid, "group": owner.pw_gid, "extra_groups": []}
        )
        start_server(stack, command, self.ports["imaps"], stdout=log, stderr=log, **user)

    async def handle_DATA(self, _server, _session, envelope):
        message = email.message_from_bytes(envelope.content, policy=email.policy.default)
        self.sent.put((envelope.rcpt_tos, message))
        return "250 OK"

    def deliver(self, message, recipient):
        with smtplib.LMTP("127.0.0.1", self.ports["lmtp"]) as server:
            server.send_message(message, to_addrs=[recipient])

    def connect_imap(self):
        return imaplib.IMAP4_SSL("localhost", self.ports["imaps"], ssl_context=self.tls)

    def open_folder(self, folder):
        """Opens a folder as a person's mail program would."""
        imap = self.connect_imap()
        if self.oauth:
            imap.authenticate("XOAUTH2", lambda _: f"user={MAILBOX}\1auth=Bearer {self.token}\1\1")
        else:
            imap.login(MAILBOX, self.secret)
        imap.select(folder)
        return imap

    def count_emails(self, folder):
        with self.open_folder(folder) as imap:
            return len(imap.search(None, "ALL")[1][0].split())
