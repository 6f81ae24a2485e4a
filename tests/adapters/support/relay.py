"""A TCP relay to the test Postgres server (on a Unix socket) that can drop connections on demand."""

from __future__ import annotations

import contextlib
import datetime
import ipaddress
import socket
import ssl
import struct
import threading
from pathlib import Path

from cryptography import x509
from cryptography.hazmat.primitives import hashes, serialization
from cryptography.hazmat.primitives.asymmetric import ec

from tests.descriptors import wait_until_readable

SSL_REQUEST = struct.pack(">II", 8, 80877103)
COMMIT = b"Q\x00\x00\x00\x0bCOMMIT\x00"  # as psycopg sends it: a simple query


class Relay:
    """Listens on a free port of 127.0.0.1 and drops any connection whose request contains `cut_at`.

    With `deliver`, the request still reaches the server and only the response is lost. With `hold`, the connection goes
    silent instead of being dropped. With `tls`, the relay terminates TLS.
    """

    def __init__(self, host: str, port: int) -> None:
        self.upstream_host, self.upstream_port = host, port
        self.cut_at, self.deliver, self.hold = b"", True, False
        self.skip, self.once = 0, False
        self.tls: ssl.SSLContext | None = None
        self.past = ""  # database for time travel connections, as in Neon's proxy
        self.connections = 0
        self.swallowing = threading.Event()
        self.listener = socket.create_server(("127.0.0.1", 0))
        self.port = self.listener.getsockname()[1]
        threading.Thread(target=self._accept, daemon=True).start()

    def cut_once(self, pattern: bytes, *, skip: int = 0) -> None:
        """Drop one connection at `pattern` after letting `skip` matches through. Later connections work."""
        self.cut_at, self.skip, self.once = pattern, skip, True

    def close(self) -> None:
        """Stop listening."""
        self.listener.close()

    def _accept(self) -> None:
        while True:
            try:
                client, _ = self.listener.accept()
            except OSError:
                return
            self.connections += 1
            threading.Thread(target=self._relay_connection, args=(client,), daemon=True).start()

    def _relay_connection(self, client: socket.socket) -> None:
        if self.tls:
            with contextlib.suppress(OSError):  # e.g. the client rejects the certificate
                self._relay_both_directions(self._start_tls(client), self._connect_upstream())
            return
        upstream = self._connect_upstream()
        if self.past:
            upstream.sendall(self._rewrite_startup_packet(client.recv(65536)))
        threading.Thread(target=self._relay_requests, args=(client, upstream), daemon=True).start()
        self._relay_responses(client, upstream)

    def _rewrite_startup_packet(self, packet: bytes) -> bytes:
        """Route a startup packet with `neon_timestamp` to the `past` database and strip that option."""
        # After the 4-byte length and 4-byte protocol version come NUL-terminated names and values.
        fields = packet[8:].split(b"\0")
        params = dict(zip(fields[::2], fields[1::2], strict=False))
        if params.get(b"options", b"").startswith(b"neon_timestamp:"):
            params[b"database"] = self.past.encode()
            del params[b"options"]
            body = b"".join(name + b"\0" + value + b"\0" for name, value in params.items() if name) + b"\0"
            return struct.pack(">I", len(body) + 8) + packet[4:8] + body
        return packet

    def _relay_both_directions(self, client: socket.socket, upstream: socket.socket) -> None:
        """Relay both directions in one thread, because a TLS socket is not thread-safe."""
        with client, upstream:
            while True:
                # Only a TLS socket has pending(), for decrypted bytes that select() cannot see; int() gives 0
                # otherwise.
                pending_bytes = getattr(client, "pending", int)()
                ready = [client] if pending_bytes else wait_until_readable(client, upstream)
                for side in ready:
                    if not (data := side.recv(65536)):
                        return
                    (upstream if side is client else client).sendall(data)

    def _start_tls(self, client: socket.socket) -> socket.socket:
        """Handle the initial SSLRequest and return the TLS socket."""
        assert self.tls is not None
        first_packet = client.recv(8)
        client.sendall(b"S" if first_packet == SSL_REQUEST else b"N")
        return self.tls.wrap_socket(client, server_side=True)

    def _connect_upstream(self) -> socket.socket:
        if self.upstream_host.startswith("/"):
            upstream = socket.socket(socket.AF_UNIX)
            upstream.connect(f"{self.upstream_host}/.s.PGSQL.{self.upstream_port}")
            return upstream
        return socket.create_connection((self.upstream_host, self.upstream_port))

    def _relay_requests(self, client: socket.socket, upstream: socket.socket) -> None:
        """Forward client data.

        At `cut_at`, start dropping responses, and drop the request too unless `deliver` is set.
        """
        with contextlib.suppress(OSError), upstream:
            while data := client.recv(65536):
                if self.cut_at and self.cut_at in data and not self._consume_skip():
                    self.swallowing.set()
                    if not self.deliver:
                        break
                upstream.sendall(data)
            upstream.shutdown(socket.SHUT_RDWR)

    def _consume_skip(self) -> bool:
        """Use up one of the `cut_at` matches to let through; return False if none were left."""
        self.skip -= 1
        return self.skip >= 0

    def _relay_responses(self, client: socket.socket, upstream: socket.socket) -> None:
        """Forward server data until the cut, then discard it (with `hold`) or reset the client connection."""
        with contextlib.suppress(OSError), client:
            while data := upstream.recv(65536):
                if self.swallowing.is_set() and self.hold:
                    continue
                if self.swallowing.is_set():
                    if self.once:
                        self.cut_at, self.once = b"", False
                        self.swallowing.clear()
                    client.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", 1, 0))
                    break
                client.sendall(data)
            client.shutdown(socket.SHUT_RDWR)


def write_certificate(folder: Path, address: str) -> Path:
    """Write a self-signed certificate for an IP address and its key to one PEM file; return the path."""
    key, now = ec.generate_private_key(ec.SECP256R1()), datetime.datetime.now(datetime.UTC)
    name = x509.Name([x509.NameAttribute(x509.NameOID.COMMON_NAME, "Test server")])
    expires_at = now + datetime.timedelta(days=1)
    builder = x509.CertificateBuilder(name, name, key.public_key(), x509.random_serial_number(), now, expires_at)
    alternative = x509.SubjectAlternativeName([x509.IPAddress(ipaddress.ip_address(address))])
    signed_certificate = builder.add_extension(alternative, False).sign(key, hashes.SHA256())
    pem, no_encryption = serialization.Encoding.PEM, serialization.NoEncryption()
    path = folder / "certificate.pem"
    path.write_bytes(
        signed_certificate.public_bytes(pem) + key.private_bytes(pem, serialization.PrivateFormat.PKCS8, no_encryption)
    )
    return path
