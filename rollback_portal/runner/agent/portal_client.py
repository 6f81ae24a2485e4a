"""HTTPS requests to the portal's runner endpoints."""

from __future__ import annotations

import http.client
import ipaddress
import json
import random
import ssl
import urllib.request
from collections.abc import Iterator, Mapping
from http import HTTPStatus
from typing import Any
from urllib.parse import urlsplit

from rollback_portal.distribution import VERSION
from rollback_portal.runner.targets.base import ConfigurationError

DEFAULT_TIMEOUT_SECONDS = 30.0
MAX_RESPONSE_BYTES = 64 * 1024 * 1024
MAX_DETAIL_LENGTH = 300
MIN_RETRY_SECONDS, MAX_RETRY_SECONDS = 0.25, 4.0  # a low cap, so that the runner is back soon after the portal is
_TEMPORARY_STATUSES = (HTTPStatus.REQUEST_TIMEOUT, HTTPStatus.TOO_MANY_REQUESTS)


class PortalError(Exception):
    """A request failed. `status` is set only if the portal itself rejected it, so that a retry cannot help.

    A 401 or 404 from a proxy in front of a restarting portal is not a problem document, and has no `status`.
    """

    def __init__(self, message: str, status: int | None = None) -> None:
        super().__init__(message)
        self.status = status


class PortalClient:
    """A thread-safe client that honours `HTTPS_PROXY` and `NO_PROXY`, and never follows a redirect."""

    def __init__(self, url: str, ca_file: str = "", token: str = "") -> None:
        """Raises ConfigurationError for an unsuitable URL or CA file."""
        self.url = _validate_url(url)
        self._headers = {"Content-Type": "application/json", "User-Agent": f"rollback-portal-runner/{VERSION}"}
        if token:
            self._headers["Authorization"] = f"Bearer {token}"
        self._opener = urllib.request.OpenerDirector()  # unlike build_opener(), it has no redirect handler
        if urlsplit(self.url).scheme == "https":
            self._opener.add_handler(urllib.request.ProxyHandler())
            self._opener.add_handler(urllib.request.HTTPSHandler(context=_create_tls_context(ca_file)))
        else:
            self._opener.add_handler(urllib.request.HTTPHandler())

    def post(
        self, path: str, body: Mapping[str, object], timeout_seconds: float = DEFAULT_TIMEOUT_SECONDS
    ) -> dict[str, Any]:
        """Send one request and return the response's JSON object. Raises PortalError."""
        url = f"{self.url}/runner/v1/{path}"
        request = urllib.request.Request(url, json.dumps(body).encode(), self._headers)  # noqa: S310 (validated scheme)
        try:
            with self._opener.open(request, timeout=timeout_seconds) as response:
                content = response.read(MAX_RESPONSE_BYTES)
        except (OSError, ValueError, http.client.HTTPException) as error:
            raise PortalError(_describe_connection_error(error)) from None
        return _parse_response(response.status, response.headers.get_content_type(), content)


def generate_retry_delays() -> Iterator[float]:
    """Yield exponentially growing delays in seconds, with jitter."""
    delay = MIN_RETRY_SECONDS
    while True:
        yield random.uniform(delay / 2, delay)  # noqa: S311 (jitter, not a secret)
        delay = min(delay * 2, MAX_RETRY_SECONDS)


def _parse_response(status: int, content_type: str, content: bytes) -> dict[str, Any]:
    try:
        document = json.loads(content)
    except (ValueError, RecursionError):
        document = None
    if 300 <= status < 400:
        raise PortalError(f"The server responded with a redirect ({status}). Use the portal's exact base URL.")
    if not isinstance(document, dict):
        raise PortalError(f"The server responded with HTTP {status}, but not with the portal's JSON.")
    if 200 <= status < 300:
        return document

    raw_detail = str(document.get("detail", ""))[:MAX_DETAIL_LENGTH]
    detail = "".join(char for char in raw_detail if char.isprintable())
    message = f"The server responded with HTTP {status}. {detail}".strip()
    is_from_portal = content_type == "application/problem+json"
    is_temporary = status >= 500 or status in _TEMPORARY_STATUSES
    if is_from_portal and not is_temporary:
        raise PortalError(message, status)  # a status tells the caller that a retry cannot help
    raise PortalError(message)


def _describe_connection_error(error: Exception) -> str:
    # URLError wraps the underlying error in `reason`, but the `reason` of an SSLError is only a code.
    cause = error if isinstance(error, ssl.SSLError) else getattr(error, "reason", error)
    if isinstance(cause, ssl.SSLCertVerificationError):
        return f"The portal's certificate is not trusted ({cause.verify_message}). For a private CA, set --ca-file."
    if isinstance(cause, ValueError | http.client.InvalidURL):  # their text may quote the proxy's password
        return "The request could not be sent. Check the portal's URL and HTTPS_PROXY."
    description = getattr(cause, "strerror", None) or cause
    return f"The connection failed ({description})."


def _create_tls_context(ca_file: str) -> ssl.SSLContext:
    try:
        return ssl.create_default_context(cafile=ca_file or None)
    except OSError as error:
        raise ConfigurationError(f"Could not load certificates from {ca_file} ({error.strerror}).") from None


def _validate_url(url: str) -> str:
    """Return the portal's URL without a trailing slash. Raises ConfigurationError if it is malformed or insecure."""
    malformed_error = ConfigurationError(
        "The portal's URL must look like https://portal.example.com, without credentials."
    )
    try:
        parts = urlsplit(url.strip())
        port = parts.port
    except ValueError:
        raise malformed_error from None
    if parts.scheme not in ("http", "https"):
        raise malformed_error
    if not parts.hostname or port == 0:
        raise malformed_error
    has_credentials = "@" in parts.netloc
    if has_credentials or parts.query or parts.fragment:
        raise malformed_error
    if parts.scheme == "http" and not _is_loopback(parts.hostname):
        raise ConfigurationError("The portal's URL must use HTTPS, unless the portal is on this machine (localhost).")
    return parts.geturl().rstrip("/")


def _is_loopback(hostname: str) -> bool:
    try:
        return ipaddress.ip_address(hostname).is_loopback
    except ValueError:
        return hostname == "localhost"
