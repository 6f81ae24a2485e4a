"""TLS configuration: the public and system CAs plus SSL_CERT_FILE, or a connection's own CA and client certificates."""

from __future__ import annotations

import base64
import binascii
import os
import re
import ssl
from pathlib import Path

import certifi

from rollback_portal.runner.network.tls import Validity, create_context, find_system_bundle, load_client_certificate

__all__ = [
    "InvalidCertificateError",
    "Validity",
    "create_ssl_context",
    "extract_ca_pem",
    "load_client_certificate",
    "read_trusted_cas",
]

PEM_HEADER, PEM_FOOTER = "-----BEGIN CERTIFICATE-----", "-----END CERTIFICATE-----"


class InvalidCertificateError(ValueError):
    """The text contains no usable certificate. The message is user-facing."""


def create_ssl_context(ca_pem: str = "") -> ssl.SSLContext:
    """Return an SSL context that verifies certificates and hostnames. Raises OSError for an unreadable CA.

    SSL_CERT_FILE adds to the public CAs, because the portal connects to both internal and public hosts. If `ca_pem` is
    given, it is the only trusted CA.
    """
    context = create_context(ca_pem)
    if ca_pem:
        return context
    context.load_verify_locations(cafile=certifi.where())
    #: SSL_CERT_FILE [outbound]: PEM file of private CA certificates, trusted in addition to the public and system CAs.
    #: For Postgres connections, it replaces them.
    if extra_ca_file := os.environ.get("SSL_CERT_FILE", ""):
        context.load_verify_locations(cafile=extra_ca_file)
    if "SSL_CERT_FILE" in os.environ and (bundle := find_system_bundle()):  # `create_context` then leaves it out
        context.load_verify_locations(cafile=bundle)
    return context


def read_trusted_cas() -> bytes:
    """Return the public and system CAs as one bundle, for a client with its own TLS library."""
    paths = (certifi.where(), find_system_bundle())
    return b"\n".join(path.read_bytes() for path in {Path(path).resolve() for path in paths if path})


def _build_pem(base64_body: str) -> str:
    """Return a well-formed PEM certificate from its base64 body. Raises InvalidCertificateError."""
    without_whitespace = "".join(base64_body.split())
    try:
        der_bytes = base64.b64decode(without_whitespace, validate=True)
        pem = ssl.DER_cert_to_PEM_cert(der_bytes)
        ssl.create_default_context(cadata=pem)  # validates the certificate
    except binascii.Error, ssl.SSLError:
        raise InvalidCertificateError(
            "The certificate is invalid or incomplete. Paste it again, including the BEGIN and END lines."
        ) from None
    return pem


def extract_ca_pem(text: str) -> str:
    """Return the certificates in `text` as PEM. Raises InvalidCertificateError.

    Accepts PEM (also collapsed to one line by a form field), base64-encoded PEM, or a kubeconfig file.
    """
    text = text.strip().strip("\"'").replace("\\n", "\n")  # undo the quoting of a pasted string
    kubeconfig_cas = set(re.findall(r"certificate-authority-data\W+([A-Za-z0-9+/=]+)", text))
    if kubeconfig_cas:
        if len(kubeconfig_cas) > 1:
            raise InvalidCertificateError(
                "This kubeconfig file contains several clusters. Paste the certificate of a single cluster."
            )
        text = kubeconfig_cas.pop()
    if PEM_HEADER not in text:
        text = _decode_base64_certificate(text)
    bodies = re.findall(f"{PEM_HEADER}(.*?){PEM_FOOTER}", text, re.DOTALL)
    if not bodies:
        raise InvalidCertificateError(
            "No certificate found. Paste the cluster's ca.crt (starting with BEGIN CERTIFICATE) or the "
            "certificate-authority-data value from a kubeconfig file."
        )
    return "".join(_build_pem(body) for body in bodies)


def _decode_base64_certificate(text: str) -> str:
    """Decode a base64 PEM file or DER certificate to PEM. Return "" for invalid base64."""
    try:
        decoded_bytes = base64.b64decode("".join(text.split()), validate=True)
    except binascii.Error, ValueError:
        return ""
    is_pem = decoded_bytes.startswith(b"-----")
    if is_pem:
        return decoded_bytes.decode("ascii", "replace")
    return ssl.DER_cert_to_PEM_cert(decoded_bytes)
