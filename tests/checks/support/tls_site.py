"""An HTTPS server on loopback whose certificate can be replaced while it runs."""

import socket
import ssl
import threading
from contextlib import suppress
from datetime import UTC, datetime, timedelta
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

import pytest
from cryptography import x509
from cryptography.hazmat.primitives import hashes
from cryptography.hazmat.primitives.asymmetric import ec
from cryptography.hazmat.primitives.serialization import Encoding, NoEncryption, PrivateFormat

from rollback_portal.sdk import http_client
from rollback_portal.sdk.network import egress_policy

HOST = "shop.test"


class TlsHandler(BaseHTTPRequestHandler):
    def do_GET(self):
        location = self.server.redirects.get(self.path)
        self.send_response_only(302 if location else self.server.status)
        if location:
            self.send_header("Location", location)
        self.send_header("Server", self.server.software)
        self.send_header("Content-Length", "0")
        self.end_headers()


class TlsSite(ThreadingHTTPServer):
    request_queue_size = 64

    def __init__(self, directory):
        super().__init__(("127.0.0.1", 0), TlsHandler)
        self.url = f"https://{HOST}:{self.server_port}"
        self.status, self.software, self.redirects = 200, "nginx", {}
        self.trust_store = directory / "trusted.pem"
        self.resolves = True
        self.contexts = {
            "valid": self.create_context("valid"),
            "certificate_expired": self.create_context("expired", start_days=-30),
            "certificate_not_yet_valid": self.create_context("early", start_days=1),
            "certificate_mismatch": self.create_context("mismatch", host="other.test"),
            "certificate_untrusted": self.create_context("untrusted", is_trusted=False),
            "tls_rejected": ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER),  # it has no certificate
        }
        self.context = self.contexts["valid"]

    def create_context(self, label, *, start_days=-1, days=7, host=HOST, is_trusted=True):
        key, start = ec.generate_private_key(ec.SECP256R1()), datetime.now(UTC) + timedelta(days=start_days)
        name = x509.Name([x509.NameAttribute(x509.NameOID.COMMON_NAME, label)])
        builder = x509.CertificateBuilder(name, name, key.public_key(), 1, start, start + timedelta(days=days))
        builder = builder.add_extension(x509.SubjectAlternativeName([x509.DNSName(host)]), False)
        pem = builder.sign(key, hashes.SHA256()).public_bytes(Encoding.PEM)
        if is_trusted:
            with self.trust_store.open("ab") as trust_store:
                trust_store.write(pem)
        path = self.trust_store.with_stem(label)
        path.write_bytes(pem + key.private_bytes(Encoding.PEM, PrivateFormat.PKCS8, NoEncryption()))
        context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        context.load_cert_chain(path)
        return context

    def fail_with(self, cause):
        if cause == "dns":
            self.resolves = False
        elif cause == "origin_certificate":
            self.status, self.software = 526, "cloudflare"
        else:
            self.context = self.contexts[cause]

    def repair(self):
        self.context, self.resolves = self.contexts["valid"], True

    def finish_request(self, request, address):
        if self.context is None:  # like a TCP proxy with nothing behind it
            return
        # The client abandons the handshake when it rejects the certificate.
        with suppress(ssl.SSLError, ConnectionError), self.context.wrap_socket(request, server_side=True) as connection:
            super().finish_request(connection, address)


@pytest.fixture
def tls_site(tmp_path, monkeypatch):
    getaddrinfo = socket.getaddrinfo

    def resolve(host, *args, **kwargs):
        if host not in (HOST, f"www.{HOST}"):
            return getaddrinfo(host, *args, **kwargs)
        if not site.resolves:
            raise socket.gaierror(socket.EAI_NONAME, "Name or service not known")
        return getaddrinfo("127.0.0.1", *args, **kwargs)

    with TlsSite(tmp_path) as site:
        monkeypatch.setattr(socket, "getaddrinfo", resolve)
        monkeypatch.setattr(egress_policy, "_dns_cache", {})
        monkeypatch.setenv("OUTBOUND_ALLOW", "127.0.0.0/8")
        monkeypatch.setenv("NO_PROXY", "*")
        monkeypatch.setenv("SSL_CERT_FILE", str(site.trust_store))
        http_client._get_transport.cache_clear()
        threading.Thread(target=site.serve_forever, args=(0.01,), daemon=True).start()
        yield site
        site.shutdown()
    http_client._get_transport.cache_clear()
