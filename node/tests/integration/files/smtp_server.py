"""Runs aiosmtpd, and prints each email as a line of JSON.

Usage: smtp_server.py PORT starttls|tls|plain CERTIFICATE KEY
"""
import asyncio
import email.policy
import json
import ssl
import sys

from aiosmtpd.smtp import SMTP, AuthResult


class Handler:
    stalled = False

    async def handle_DATA(self, server, session, envelope):
        message = email.message_from_bytes(envelope.content, policy=email.policy.default)
        to = ",".join(envelope.rcpt_tos)
        fields = {"to": to, "id": message["Message-ID"], "subject": message["Subject"]}
        fields |= {"text": message.get_content(), "authenticated": bool(session.authenticated)}
        print(json.dumps(fields), flush=True)
        if to.startswith("stall@") and not self.stalled:
            # The sender never learns that this email arrived.
            self.stalled = True
            await asyncio.Future()
        return f"550 {to} is unknown" if to.startswith("unknown@") else "250 OK"


def authenticate(server, session, envelope, mechanism, login):
    return AuthResult(success=tuple(login) == (b"meridian", b"s3cret"), handled=False)


async def main(port, mode, certificate, key):
    tls = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    tls.load_cert_chain(certificate, key)
    handler = Handler()
    options = {"hostname": "test", "authenticator": authenticate, "auth_require_tls": False}
    if mode == "starttls":
        options |= {"tls_context": tls, "require_starttls": True}
    server = await asyncio.get_running_loop().create_server(
        lambda: SMTP(handler, **options), "127.0.0.1", port, ssl=tls if mode == "tls" else None
    )
    print("{}", flush=True)
    await server.serve_forever()


asyncio.run(main(*sys.argv[1:]))
