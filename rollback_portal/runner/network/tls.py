"""TLS contexts and certificates, shared by direct and routed requests."""

from __future__ import annotations

import os
import ssl
import tempfile
from collections.abc import Mapping
from dataclasses import dataclass
from datetime import UTC, datetime
from pathlib import Path

# A Python from conda or uv may not look where the system keeps its bundle.
SYSTEM_BUNDLES = (
    "/etc/ssl/certs/ca-certificates.crt",  # Debian, Ubuntu, Alpine
    "/etc/pki/ca-trust/extracted/pem/tls-ca-bundle.pem",  # Fedora, RHEL
    "/etc/ssl/ca-bundle.pem",  # SUSE
    "/etc/ssl/cert.pem",  # macOS, without the keychain
)


@dataclass(frozen=True)
class Validity:
    """When a server's certificate is valid."""

    starts_at: datetime
    expires_at: datetime

    @classmethod
    def from_peer(cls, certificate: Mapping[str, object] | None) -> Validity | None:
        """Read the result of `getpeercert()`, which is empty unless the certificate was verified."""
        if not certificate:
            return None
        return cls.from_json([ssl.cert_time_to_seconds(str(certificate[key])) for key in ("notBefore", "notAfter")])

    @classmethod
    def from_json(cls, timestamps: object) -> Validity | None:
        """Return None for anything but a period. A certificate that ends in the year 9999 never expires."""
        match timestamps:
            case [int(start), int(end)] if 0 <= start <= end < datetime(9999, 1, 1, tzinfo=UTC).timestamp():
                return cls(datetime.fromtimestamp(start, UTC), datetime.fromtimestamp(end, UTC))
        return None

    def as_json(self) -> list[int]:
        return [int(self.starts_at.timestamp()), int(self.expires_at.timestamp())]


def find_system_bundle() -> str | None:
    return next((path for path in SYSTEM_BUNDLES if os.access(path, os.R_OK) and Path(path).stat().st_size), None)


def create_context(ca_pem: str) -> ssl.SSLContext:
    """Return a context that trusts only `ca_pem`, or else SSL_CERT_FILE, or else the system's CAs. Raises OSError."""
    context = ssl.create_default_context(cadata=ca_pem or None)
    if not ca_pem and "SSL_CERT_FILE" not in os.environ and (bundle := find_system_bundle()):
        loaded_bundle = ssl.get_default_verify_paths().cafile
        if not loaded_bundle or not Path(bundle).samefile(loaded_bundle):
            context.load_verify_locations(cafile=bundle)
    # Private CAs often lack the key identifiers that Python requires since 3.13. RFC 5280 allows a root
    # certificate to omit them.
    context.verify_flags &= ~ssl.VERIFY_X509_STRICT
    return context


def load_client_certificate(context: ssl.SSLContext, pem: str) -> None:
    """Load a certificate chain and its unencrypted private key. Raises OSError, which includes ssl.SSLError.

    The `ssl` module loads keys only from a path. If possible, that is an in-memory file, and otherwise a private
    temporary one. The empty password stops OpenSSL from prompting for one.
    """
    if hasattr(os, "memfd_create"):  # some builds for Linux lack it
        with open(os.memfd_create("client-certificate"), "wb", buffering=0) as memory_file:
            memory_file.write(pem.encode())
            context.load_cert_chain(f"/proc/self/fd/{memory_file.fileno()}", password="")
    else:
        with tempfile.NamedTemporaryFile(buffering=0) as temporary_file:
            temporary_file.write(pem.encode())
            context.load_cert_chain(temporary_file.name, password="")
