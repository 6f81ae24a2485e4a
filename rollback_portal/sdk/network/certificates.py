"""Whose certificates are believed: the public authorities, those that the operator adds with SSL_CERT_FILE, or the one
that a connection brings for its own server.
"""

from __future__ import annotations

import base64
import binascii
import os
import re
import ssl

import certifi

HEAD, END = "-----BEGIN CERTIFICATE-----", "-----END CERTIFICATE-----"


class NoCertificate(ValueError):
    """A text that was given as a certificate holds none; the text is a sentence for people."""


def trusting(authority: str = "") -> ssl.SSLContext:
    """Return a context that checks certificates and names. Raises OSError for what cannot be read.

    A company's own authority is needed besides the public ones: the same portal speaks to both. A server that comes
    with an `authority` of its own (PEM) is believed by that one alone.
    """
    if authority:
        context = ssl.create_default_context(cadata=authority)
        # Clusters sign for themselves without the key identifiers that Python insists on since 3.13. RFC 5280 lets a
        # root leave them out.
        context.verify_flags &= ~ssl.VERIFY_X509_STRICT
        return context
    context = ssl.create_default_context(cafile=certifi.where())
    if own := os.environ.get("SSL_CERT_FILE", ""):
        context.load_verify_locations(cafile=own)
    return context


def authority_in(text: str) -> str:
    """Return the certificates in a text as PEM. Raises NoCertificate.

    Taken are a PEM file, also on one line as a form field leaves it, base64 of one, and a kubeconfig file that has it.
    """
    text = text.strip().strip("\"'").replace("\\n", "\n")
    if named := set(re.findall(r"certificate-authority-data\W+([A-Za-z0-9+/=]+)", text)):
        if len(named) > 1:
            raise NoCertificate("This kubeconfig file names several clusters. Copy the certificate of one of them.")
        text = named.pop()
    if HEAD not in text:
        text = _decoded(text)
    bodies = re.findall(f"{HEAD}(.*?){END}", text, re.DOTALL)
    found = []
    for body in bodies:
        try:
            found.append(ssl.DER_cert_to_PEM_cert(base64.b64decode("".join(body.split()), validate=True)))
            ssl.create_default_context(cadata=found[-1])
        except (binascii.Error, ssl.SSLError):
            raise NoCertificate("The certificate is damaged or not whole. Copy it again from BEGIN to END.") from None
    if not found:
        raise NoCertificate(
            "The text given as certificate holds none. It is the cluster's ca.crt, which begins with "
            "BEGIN CERTIFICATE, or certificate-authority-data from a kubeconfig file."
        )
    return "".join(found)


def _decoded(text: str) -> str:
    """Return what base64 stands for: a PEM file, or one certificate without its frame."""
    try:
        raw = base64.b64decode("".join(text.split()), validate=True)
    except (binascii.Error, ValueError):
        return ""
    return raw.decode("ascii", "replace") if raw.startswith(b"-----") else ssl.DER_cert_to_PEM_cert(raw)
