"""Outbound connections through an HTTP CONNECT proxy (RFC 9110, 9.3.6).

TLS inside the tunnel still verifies the target's certificate, and a request that the proxy rejects was never sent. The
environment variables follow curl's conventions.
"""

from __future__ import annotations

import base64
import re
from collections.abc import Callable
from dataclasses import dataclass, field
from urllib.parse import unquote, urlsplit
from urllib.request import getproxies_environment, proxy_bypass

import httpcore

from rollback_portal.runner.network.local_errors import LocalNetworkError
from rollback_portal.sdk.network import certificates
from rollback_portal.url_settings import InvalidUrlError, normalise_url

MAX_RESPONSE_BYTES = 16_384
DEFAULT_PORTS = {"http": 8080, "https": 443}
UPSTREAM_FAILURE_STATUSES = ("500", "502", "503", "504")  # what proxies return if they cannot connect to the target
# The error codes with which a proxy reports a failure of its own: RFC 9209, and Squid's (101 is ENETUNREACH).
OWN_FAILURE_RE = re.compile(
    rb"^proxy-status:.*error=(?:dns_|proxy_|destination_ip_|connection_limit_reached)"
    rb"|^x-squid-error: *(?:ERR_DNS_FAIL|ERR_SOCKET_FAILURE|ERR_CONNECT_FAIL 101\b)",
    re.IGNORECASE | re.MULTILINE,
)


@dataclass(frozen=True)
class Proxy:
    """A proxy's host and port, whether it uses TLS, and its base64 Basic credentials."""

    host: str
    port: int
    tls: bool = False
    basic_auth: str = field(default="", repr=False)

    @property
    def name(self) -> str:
        """A label for error messages, without the credentials."""
        return f"the proxy {self.host}:{self.port}"


def get_proxy_for(host: str, port: int) -> Proxy | None:
    """Return the proxy from HTTPS_PROXY, or None if it is unset or NO_PROXY excludes the host.

    Raises LocalNetworkError if HTTPS_PROXY is malformed.
    """
    #: HTTPS_PROXY [outbound]: Proxy for outbound requests, including `http://` URLs, such as
    #: `http://user:password@proxy.example.com:3128`. It must allow `CONNECT`. Destinations in `OUTBOUND_ALLOW` bypass
    #: it.
    proxy_url = getproxies_environment().get("https", "")
    #: NO_PROXY [outbound]: Hosts that bypass the proxy. A domain includes its subdomains.
    if not proxy_url or proxy_bypass(f"{host}:{port}"):
        return None

    if "://" not in proxy_url:
        proxy_url = f"http://{proxy_url}"
    try:
        url_parts = urlsplit(normalise_url("HTTPS_PROXY", proxy_url))
    except InvalidUrlError as error:
        raise LocalNetworkError(str(error).removesuffix(".")) from None
    if url_parts.scheme not in DEFAULT_PORTS or not url_parts.hostname:
        raise LocalNetworkError("HTTPS_PROXY must be a URL such as http://proxy.example:3128")
    proxy_port = url_parts.port or DEFAULT_PORTS[url_parts.scheme]

    basic_auth = ""
    if url_parts.username:
        username = unquote(url_parts.username)
        password = unquote(url_parts.password or "")
        basic_auth = base64.b64encode(f"{username}:{password}".encode()).decode()
    return Proxy(url_parts.hostname, proxy_port, tls=url_parts.scheme == "https", basic_auth=basic_auth)


def open_tunnel(
    stream: httpcore.NetworkStream, proxy: Proxy, host: str, port: int, seconds_remaining: Callable[[], float]
) -> httpcore.NetworkStream:
    """Open a CONNECT tunnel to `host` and return its stream.

    Raises httpcore.ConnectError or ReadTimeout if the proxy could not reach the host, and LocalNetworkError if the
    proxy itself failed or rejected the request.
    """
    try:
        if proxy.tls:
            stream = stream.start_tls(certificates.create_ssl_context(), proxy.host, seconds_remaining())
        response_head = _send_connect(stream, proxy, host, port, seconds_remaining)
    except (httpcore.NetworkError, httpcore.TimeoutException) as error:
        stream.close()
        if isinstance(error, httpcore.ReadTimeout):  # a proxy responds only once it has connected to the host
            raise
        raise LocalNetworkError(f"{proxy.name} failed: {error}") from None

    status_line, _, _ = response_head.decode("ascii", "replace").partition("\r\n")
    _http_version, _, status = status_line.partition(" ")  # such as "200 Connection established"
    if status.startswith("2"):
        return stream
    stream.close()
    if status.startswith(UPSTREAM_FAILURE_STATUSES) and not OWN_FAILURE_RE.search(response_head):
        raise httpcore.ConnectError(f"{proxy.name} could not reach it: {status[:80]}")
    advice = "; add the proxy username and password to HTTPS_PROXY" if status.startswith("407") else ""
    raise LocalNetworkError(f"{proxy.name} rejected the connection: {status[:80]}{advice}")


def _send_connect(
    stream: httpcore.NetworkStream, proxy: Proxy, host: str, port: int, seconds_remaining: Callable[[], float]
) -> bytes:
    """Send the CONNECT request, and return the response's status line and headers."""
    target = f"[{host}]:{port}" if ":" in host else f"{host}:{port}"
    lines = [f"CONNECT {target} HTTP/1.1", f"Host: {target}"]
    if proxy.basic_auth:
        lines.append(f"Proxy-Authorization: Basic {proxy.basic_auth}")
    request_head = "\r\n".join(lines) + "\r\n\r\n"
    stream.write(request_head.encode(), seconds_remaining())

    response_head = b""
    while not response_head.endswith(b"\r\n\r\n"):
        # Read one byte at a time: anything after the headers belongs to the tunnelled connection.
        byte = stream.read(1, seconds_remaining())
        response_head += byte
        if not byte or len(response_head) > MAX_RESPONSE_BYTES:
            raise httpcore.ReadError("invalid CONNECT response")
    return response_head
