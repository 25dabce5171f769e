"""Runs aiosmtpd, and prints each email as a line of JSON.

Usage: smtp_server.py PORT starttls|tls|plain|refuse-sender CERTIFICATE KEY
"""

import asyncio
import email.policy
import json
import ssl
import sys

from aiosmtpd.smtp import SMTP, AuthResult


class Handler:
    stalled = False

    def __init__(self, mode):
        self.mode = mode

    async def handle_MAIL(self, server, session, envelope, address, options):
        if session.host_name != "chat.example.com":
            return "550 5.7.1 greet with your public name"
        if self.mode == "refuse-sender":
            return "550 5.7.1 not your domain"
        envelope.mail_from = address
        return "250 OK"

    async def handle_RCPT(self, server, session, envelope, address, options):
        if address.startswith("unknown@"):
            return f"550 5.1.1 {address} is unknown"
        if address.startswith("later@"):
            return "450 4.1.2 domain not found"
        if address.startswith("denied@"):
            return "554 5.7.1 access denied"
        envelope.rcpt_tos.append(address)
        return "250 OK"

    async def handle_DATA(self, server, session, envelope):
        message = email.message_from_bytes(envelope.content, policy=email.policy.default)
        to = ",".join(envelope.rcpt_tos)
        fields = {"to": to, "id": message["Message-ID"], "subject": message["Subject"]}
        fields["ascii"] = envelope.content.isascii()
        fields |= {
            "references": message["References"],
            "authenticated": bool(session.authenticated),
        }
        fields |= {"parent": message["In-Reply-To"], "automatic": message["Auto-Submitted"]}
        fields["sender"] = message["From"].addresses[0].display_name
        fields["from"] = message["From"].addresses[0].addr_spec
        fields["raw"] = envelope.content.decode(errors="replace")
        if message["Reply-To"]:
            fields["reply_to"] = message["Reply-To"].addresses[0].addr_spec
        for name, kind in [("text", "plain"), ("html", "html")]:
            if body := message.get_body((kind,)):
                fields[name] = body.get_content().replace("\r\n", "\n")
        if message.get_content_type() == "multipart/mixed":
            fields["files"] = {
                p.get_filename(): p.get_payload(decode=True).decode()
                for p in message.iter_attachments()
            }
        print(json.dumps(fields), flush=True)
        if to.startswith("stall@") and not self.stalled:
            # The sender never learns that this email arrived.
            self.stalled = True
            await asyncio.Future()
        return "250 OK"


def authenticate(server, session, envelope, mechanism, login):
    return AuthResult(success=tuple(login) == (b"meridian", b"s3cret"), handled=False)


async def main(port, mode, certificate, key):
    tls = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    tls.load_cert_chain(certificate, key)
    handler = Handler(mode)
    options = {"hostname": "test", "authenticator": authenticate, "auth_require_tls": False}
    if mode in ("starttls", "refuse-sender"):
        options |= {"tls_context": tls, "require_starttls": True}
    server = await asyncio.get_running_loop().create_server(
        lambda: SMTP(handler, **options), "127.0.0.1", port, ssl=tls if mode == "tls" else None
    )
    print("{}", flush=True)
    await server.serve_forever()


asyncio.run(main(*sys.argv[1:]))
