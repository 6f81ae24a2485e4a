"""A local SMTP server and Web Push service for notification tests."""

from __future__ import annotations

import hmac
import json
import os
import socketserver
import ssl
import threading
from base64 import b64decode, b64encode, urlsafe_b64encode
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from email import message_from_bytes, policy
from email.message import EmailMessage
from http.server import BaseHTTPRequestHandler
from typing import Any

from cryptography.hazmat.primitives.asymmetric import ec
from cryptography.hazmat.primitives.ciphers.aead import AESGCM
from cryptography.hazmat.primitives.hashes import SHA256
from cryptography.hazmat.primitives.kdf.hkdf import HKDF
from cryptography.hazmat.primitives.serialization import Encoding, PublicFormat

from tests.support.servers import IgnoreDisconnectsMixin, LocalHTTPServer, read_body

MAX_COMMAND_BYTES = 512  # RFC 5321, 4.5.3.1.4
CERTIFICATE_ALERTS = ("TLSV1_ALERT_UNKNOWN_CA", "SSLV3_ALERT_BAD_CERTIFICATE")
CRAM_CHALLENGE = b"<1896.697170952@mail.example>"


class MailServer(IgnoreDisconnectsMixin, socketserver.ThreadingTCPServer):
    """An SMTP server that stores messages and rejects recipients that start with "gone".

    `answers` maps substrings of a command to replies, and the key `END_OF_DATA` to the reply to a message. After
    `sending_limit` messages, `limit_answers` applies too. `breaks_off` disconnects after DATA. With a `certificate` it
    offers STARTTLS, and only then the AUTH `mechanisms`. If there are `users` (passwords or access tokens by name), it
    requires authentication. `commands` lists the verbs received.
    """

    END_OF_DATA = b".\r\n"
    daemon_threads = True

    def __init__(self) -> None:
        self.mails: list[EmailMessage] = []
        self.commands: list[str] = []
        self.answers = {b"<gone": "550 5.1.1 no such mailbox"}
        self.sending_limit = 0
        self.limit_answers: dict[bytes, str] = {}
        self.breaks_off = False
        self.before_acceptance: Callable[[], object] = lambda: None
        self.certificate: ssl.SSLContext | None = None
        self.mechanisms = "PLAIN"
        self.users: dict[str, str] = {}
        super().__init__(("127.0.0.1", 0), _SmtpHandler)

    def find_answer(self, line: bytes) -> str:
        """Return the configured reply to a command, or an empty string."""
        answers = self.answers | (self.limit_answers if len(self.mails) >= self.sending_limit else {})
        return next((reply for text, reply in answers.items() if text.lower() in line.lower()), "")


class _SmtpHandler(socketserver.StreamRequestHandler):
    server: MailServer
    tls_started = is_authenticated = in_transaction = False

    def handle(self) -> None:
        self._send_line("220 here")
        while line := self.rfile.readline():
            verb = line[:4].upper()
            self.server.commands.append(verb.decode())
            reply = self.server.find_answer(line) or self._build_reply(verb, line)
            if not reply:
                return
            self._send_line(reply)
            if reply.startswith(("221", "421")):
                return
            if verb == b"STAR":
                self._start_tls()

    def _build_reply(self, verb: bytes, line: bytes) -> str:
        if len(line) > MAX_COMMAND_BYTES:
            return "500 5.5.2 line too long"
        if verb == b"EHLO":
            plain_extension = "STARTTLS" if self.server.certificate else "8BITMIME"
            return f"250-here\r\n250 {f'AUTH {self.server.mechanisms}' if self.tls_started else plain_extension}"
        if verb == b"AUTH":
            self.is_authenticated = self._authenticate(*line.decode().split()[1:])
            return "235 2.7.0 welcome" if self.is_authenticated else "535 5.7.8 wrong credentials"
        if verb == b"MAIL" and self.server.users and not self.is_authenticated:
            return "530 5.7.0 authentication required"
        if verb == b"MAIL" and self.in_transaction:
            return "503 5.5.1 nested MAIL command"
        self.in_transaction = verb in (b"MAIL", b"RCPT")
        if verb == b"DATA":
            return self._receive_message()
        return {b"QUIT": "221 bye", b"STAR": "220 now"}.get(verb, "250 fine")

    def _receive_message(self) -> str:
        self._send_line("354 end data with a single dot")
        lines = []
        for line in iter(self.rfile.readline, MailServer.END_OF_DATA):
            if not line:  # the client disconnected
                return ""
            lines.append(line.removeprefix(b"."))
        if rejection := self.server.find_answer(MailServer.END_OF_DATA):
            return rejection
        self.server.mails.append(message_from_bytes(b"".join(lines), policy=policy.default))  # type: ignore[arg-type]
        self.server.before_acceptance()
        return "" if self.server.breaks_off else "250 fine"

    def _authenticate(self, mechanism: str, initial_response: str = "") -> bool:
        users = self.server.users
        if mechanism == "LOGIN":
            return (self._challenge(b"Username:"), self._challenge(b"Password:")) in users.items()
        if mechanism == "CRAM-MD5":
            user, digest = self._challenge(CRAM_CHALLENGE).split()
            return digest == hmac.new(users[user].encode(), CRAM_CHALLENGE, "md5").hexdigest()
        response = b64decode(initial_response).decode() or self._challenge(b"")
        if mechanism == "PLAIN":
            return response in [f"\0{user}\0{password}" for user, password in users.items()]
        if response in [f"user={user}\1auth=Bearer {token}\1\1" for user, token in users.items()]:
            return True
        self._challenge(b'{"status":"401","schemes":"bearer"}')  # as Gmail does
        return False

    def _challenge(self, challenge: bytes) -> str:
        self._send_line(f"334 {b64encode(challenge).decode()}")
        return b64decode(self.rfile.readline()).decode()

    def _start_tls(self) -> None:
        assert self.server.certificate is not None
        try:
            self.connection = self.server.certificate.wrap_socket(self.connection, server_side=True)
        except ssl.SSLError as error:
            if error.reason in CERTIFICATE_ALERTS:  # some tests offer an untrusted certificate on purpose
                raise ConnectionAbortedError("The client rejected the certificate.") from error
            raise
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
    """Run a push service for the browser and yield its endpoint URL.

    It applies Apple's rule of at most one VAPID token per hour, so it accepts only the first token that it sees.
    """

    class Service(BaseHTTPRequestHandler):
        def do_POST(self) -> None:
            body = read_body(self)
            browser.headers.append(dict(self.headers))
            is_same_token = self.headers["Authorization"] == browser.headers[0]["Authorization"]
            if is_same_token:
                browser.got.append(browser.decrypt(body))
            self.send_response(browser.status if is_same_token else 403)
            self.send_header("Content-Length", "0")
            self.end_headers()

        def log_message(self, *args: object) -> None:
            """Suppress request logging."""

    with LocalHTTPServer(("127.0.0.1", 0), Service) as server:
        threading.Thread(target=server.serve_forever, args=(0.02,), daemon=True).start()
        yield f"http://127.0.0.1:{server.server_port}/for/this-browser"
        server.shutdown()
