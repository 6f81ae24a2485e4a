"""Classifies what stopped a request in front of the application. The portal uses it too."""

from __future__ import annotations

import socket
import ssl
from enum import StrEnum


class EdgeFailure(StrEnum):
    """A cause that says nothing about the release. The values are stored, and runners send them."""

    CERTIFICATE_EXPIRED = "certificate_expired"
    CERTIFICATE_MISMATCH = "certificate_mismatch"
    ORIGIN_CERTIFICATE = "origin_certificate"
    CERTIFICATE_NOT_YET_VALID = "certificate_not_yet_valid"
    CERTIFICATE_UNTRUSTED = "certificate_untrusted"
    TLS_REJECTED = "tls_rejected"
    DNS = "dns"
    NETWORK = "network"
    POLICY = "policy"

    def describe(self, host: str = "the site") -> str:
        return DESCRIPTIONS[self].format(host=host)


# Visitors get these too.
EDGE_OUTAGES = frozenset(
    {EdgeFailure.CERTIFICATE_EXPIRED, EdgeFailure.CERTIFICATE_MISMATCH, EdgeFailure.ORIGIN_CERTIFICATE}
)
# The rest of these may instead be due to the sender's own clock, trust store or resolver.
POSSIBLE_EDGE_OUTAGES = frozenset(EdgeFailure) - {EdgeFailure.NETWORK, EdgeFailure.POLICY}
DESCRIPTIONS = {
    EdgeFailure.CERTIFICATE_EXPIRED: "The certificate of {host} has expired",
    EdgeFailure.CERTIFICATE_MISMATCH: "The certificate of {host} is for another host name",
    EdgeFailure.ORIGIN_CERTIFICATE: "Cloudflare rejected the origin certificate of {host} (error 526)",
    EdgeFailure.CERTIFICATE_NOT_YET_VALID: "The certificate of {host} is not valid yet",
    EdgeFailure.CERTIFICATE_UNTRUSTED: "The certificate of {host} is not trusted",
    EdgeFailure.TLS_REJECTED: "The TLS handshake with {host} was rejected",
    EdgeFailure.DNS: "The DNS lookup for {host} failed",
    EdgeFailure.NETWORK: "The portal cannot reach {host}",
    EdgeFailure.POLICY: "The portal's egress policy blocks {host}",
}
FAILURES_BY_VERIFY_CODE = {
    9: EdgeFailure.CERTIFICATE_NOT_YET_VALID,  # X509_V_ERR_CERT_NOT_YET_VALID
    10: EdgeFailure.CERTIFICATE_EXPIRED,  # X509_V_ERR_CERT_HAS_EXPIRED
    62: EdgeFailure.CERTIFICATE_MISMATCH,  # X509_V_ERR_HOSTNAME_MISMATCH
    64: EdgeFailure.CERTIFICATE_MISMATCH,  # X509_V_ERR_IP_ADDRESS_MISMATCH
}
# OpenSSL's codes for the alerts of a running TLS server, such as one that has no certificate for the name.
# A handshake that is merely cut off is not listed, because a crashed release behind a TCP proxy causes that.
REJECTION_ALERTS = frozenset(
    {
        "SSLV3_ALERT_HANDSHAKE_FAILURE",
        "TLSV1_ALERT_INTERNAL_ERROR",
        "TLSV1_ALERT_PROTOCOL_VERSION",
        "TLSV1_UNRECOGNIZED_NAME",
        "TLSV13_ALERT_CERTIFICATE_REQUIRED",
    }
)
# By OpenSSL's verification code or reason.
TLS_CAUSES: dict[int | str, str] = {
    18: "It is self-signed.",
    19: "Its root CA is not in the trust store.",
    20: "Its issuer is unknown.",
    "WRONG_VERSION_NUMBER": "The port does not use TLS.",
    "TLSV1_ALERT_PROTOCOL_VERSION": "The server supports neither TLS 1.2 nor 1.3.",
    "UNSUPPORTED_PROTOCOL": "The server supports neither TLS 1.2 nor 1.3.",
    "TLSV1_UNRECOGNIZED_NAME": "The server does not know this host name.",
    "TLSV13_ALERT_CERTIFICATE_REQUIRED": "The server requires a client certificate.",
}


def describe_tls_cause(error: BaseException) -> str:
    """Return a sentence on the TLS error that the error is or wraps, if its `EdgeFailure` does not say it all."""
    if isinstance(error, ssl.SSLCertVerificationError) and error.verify_code not in FAILURES_BY_VERIFY_CODE:
        return TLS_CAUSES.get(error.verify_code) or f"OpenSSL reports: {error.verify_message}."
    if isinstance(error, OSError):
        return TLS_CAUSES.get(getattr(error, "reason", ""), "")
    cause = error.__cause__ or error.__context__
    return describe_tls_cause(cause) if cause else ""


def classify_error(error: BaseException) -> EdgeFailure | None:
    """Return the TLS or DNS failure that the error is or wraps, if any."""
    if isinstance(error, ssl.SSLCertVerificationError):
        return FAILURES_BY_VERIFY_CODE.get(error.verify_code, EdgeFailure.CERTIFICATE_UNTRUSTED)
    if isinstance(error, ssl.SSLError) and getattr(error, "reason", None) in REJECTION_ALERTS:
        return EdgeFailure.TLS_REJECTED
    if isinstance(error, socket.gaierror):
        return EdgeFailure.DNS
    if isinstance(error, OSError):  # a LocalNetworkError can wrap an error about the outbound proxy's own certificate
        return None
    cause = error.__cause__ or error.__context__
    return classify_error(cause) if cause else None
