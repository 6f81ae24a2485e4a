"""A local SMTP server and Web Push service for notification tests."""

from __future__ import annotations

import json
import os
import socketserver
import ssl
import threading
from base64 import b64decode, urlsafe_b64encode
from collections.abc import Iterator
from contextlib import contextmanager
from email import message_from_bytes, policy
from email.message import EmailMessage
from http.server import BaseHTTPRequestHandler, HTTPServer
from typing import Any

from cryptography.hazmat.primitives.asymmetric import ec
from cryptography.hazmat.primitives.ciphers.aead import AESGCM
from cryptography.hazmat.primitives.hashes import SHA256
from cryptography.hazmat.primitives.kdf.hkdf import HKDF
from cryptography.hazmat.primitives.serialization import Encoding, PublicFormat


class MailServer(socketserver.ThreadingTCPServer):
    """An SMTP server that stores messages and rejects recipients that start with "gone".

    `answers` maps substrings of a command to replies; `breaks_off` disconnects after DATA. With a `certificate` it
    offers STARTTLS, and only then AUTH for `users`.
    """

    daemon_threads = True

    def __init__(self) -> None:
        self.mails: list[EmailMessage] = []
        self.answers = {b"<gone": "550 no such mailbox"}
        self.breaks_off = False
        self.certificate: ssl.SSLContext | None = None
        self.users: dict[str, str] = {}
        super().__init__(("127.0.0.1", 0), _SmtpHandler)


class _SmtpHandler(socketserver.StreamRequestHandler):
    server: MailServer
    tls_started = False

    def handle(self) -> None:
        self._send_line("220 here")
        while line := self.rfile.readline():
            verb = line[:4].upper()
            canned_reply = next((reply for text, reply in self.server.answers.items() if text in line), "")
            if verb == b"DATA" and not canned_reply:
                self._send_line("354 end data with a single dot")
                lines = [data_line.removeprefix(b".") for data_line in iter(self.rfile.readline, b".\r\n")]
                mail = message_from_bytes(b"".join(lines), policy=policy.default)
                self.server.mails.append(mail)  # type: ignore[arg-type]
                if self.server.breaks_off:
                    return
            self._send_line(canned_reply or self._build_reply(verb, line))
            if verb == b"STAR":
                self._start_tls()

    def _build_reply(self, verb: bytes, line: bytes) -> str:
        if verb == b"EHLO":
            extensions = "AUTH PLAIN" if self.tls_started else "STARTTLS" if self.server.certificate else "8BITMIME"
            return f"250-here\r\n250 {extensions}"
        if verb == b"AUTH":
            _, user, password = b64decode(line.split()[2]).decode().split("\0")
            return "235 welcome" if self.server.users.get(user) == password else "535 wrong password"
        return {b"QUIT": "221 bye", b"STAR": "220 now"}.get(verb, "250 fine")

    def _start_tls(self) -> None:
        assert self.server.certificate is not None
        self.connection = self.server.certificate.wrap_socket(self.connection, server_side=True)
        self.rfile, self.wfile = self.connection.makefile("rb"), self.connection.makefile("wb", buffering=0)
        self.tls_started = True

    def _send_line(self, text: str) -> None:
        self.wfile.write(f"{text}\r\n".encode())


class Browser:
    """A Web Push subscriber that provides its keys and decrypts notifications."""

    def __init__(self) -> None:
        self.key, self.secret = ec.generate_private_key(ec.SECP256R1()), os.urandom(16)
        self.status, self.got, self.headers = 201, [], []  # type: ignore[var-annotated]

    def build_subscription(self, endpoint: str) -> dict[str, str]:
        """Return the subscription fields that the browser sends to the portal."""
        keys = {"public_key": self._public_key_bytes, "secret": self.secret}
        return {
            "endpoint": endpoint,
            **{name: urlsafe_b64encode(key).decode().strip("=") for name, key in keys.items()},
        }

    @property
    def _public_key_bytes(self) -> bytes:
        return self.key.public_key().public_bytes(Encoding.X962, PublicFormat.UncompressedPoint)

    def decrypt(self, body: bytes) -> dict[str, Any]:
        """Decrypt a notification (RFC 8291)."""
        # Header: 16-byte salt, 4-byte record size, 1-byte key length, then the sender's public key.
        salt, sender_key, ciphertext = body[:16], body[21 : 21 + body[20]], body[21 + body[20] :]
        shared_secret = self.key.exchange(
            ec.ECDH(), ec.EllipticCurvePublicKey.from_encoded_point(ec.SECP256R1(), sender_key)
        )
        key_material = HKDF(SHA256(), 32, self.secret, b"WebPush: info\0" + self._public_key_bytes + sender_key).derive(
            shared_secret
        )
        key = HKDF(SHA256(), 16, salt, b"Content-Encoding: aes128gcm\0").derive(key_material)
        nonce = HKDF(SHA256(), 12, salt, b"Content-Encoding: nonce\0").derive(key_material)
        payload: dict[str, Any] = json.loads(AESGCM(key).decrypt(nonce, ciphertext, None).rstrip(b"\0")[:-1])
        return payload


@contextmanager
def mail_server() -> Iterator[MailServer]:
    """Run a local SMTP server for the duration of the block."""
    with MailServer() as server:
        threading.Thread(target=server.serve_forever, args=(0.02,), daemon=True).start()
        yield server
        server.shutdown()


@contextmanager
def push_service(browser: Browser) -> Iterator[str]:
    """Run a push service for the browser and yield its endpoint URL."""

    class Service(BaseHTTPRequestHandler):
        def do_POST(self) -> None:
            body = self.rfile.read(int(self.headers["Content-Length"]))
            browser.headers.append(dict(self.headers))
            browser.got.append(browser.decrypt(body))
            self.send_response(browser.status)
            self.send_header("Content-Length", "0")
            self.end_headers()

        def log_message(self, *args: object) -> None:
            """Suppress request logging."""

    with HTTPServer(("127.0.0.1", 0), Service) as server:
        threading.Thread(target=server.serve_forever, args=(0.02,), daemon=True).start()
        yield f"http://127.0.0.1:{server.server_port}/for/this-browser"
        server.shutdown()
