"""TLS contexts for a connection's own CA and client certificate, shared by direct and routed requests."""

from __future__ import annotations

import os
import ssl
import sys
import tempfile


def create_context(ca_pem: str) -> ssl.SSLContext:
    """Return a context that trusts only `ca_pem`, or the system's CAs if it is empty. Raises OSError."""
    if not ca_pem:
        return ssl.create_default_context()
    context = ssl.create_default_context(cadata=ca_pem)
    # Self-signed cluster CAs lack the key identifiers that Python requires since 3.13. RFC 5280 allows a root
    # certificate to omit them.
    context.verify_flags &= ~ssl.VERIFY_X509_STRICT
    return context


def load_client_certificate(context: ssl.SSLContext, pem: str) -> None:
    """Load a certificate chain and its unencrypted private key. Raises OSError, which includes ssl.SSLError.

    The `ssl` module loads keys only from a path. On Linux, that is an in-memory file; elsewhere, a private temporary
    file. The empty password stops OpenSSL from prompting for one.
    """
    if sys.platform == "linux":
        with open(os.memfd_create("client-certificate"), "wb", buffering=0) as memory_file:
            memory_file.write(pem.encode())
            context.load_cert_chain(f"/proc/self/fd/{memory_file.fileno()}", password="")
    else:
        with tempfile.NamedTemporaryFile(buffering=0) as temporary_file:
            temporary_file.write(pem.encode())
            context.load_cert_chain(temporary_file.name, password="")
