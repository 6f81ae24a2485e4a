"""Outbound connections through an HTTP CONNECT proxy (RFC 9110, 9.3.6).

TLS inside the tunnel still verifies the target's certificate, and a request that the proxy rejects was never sent. The
environment variables follow curl's conventions.
"""

from __future__ import annotations

import base64
from collections.abc import Callable
from dataclasses import dataclass
from urllib.parse import unquote, urlsplit
from urllib.request import getproxies_environment, proxy_bypass

import httpcore

from rollback_portal.sdk.network import certificates

MAX_RESPONSE_BYTES = 16_384
DEFAULT_PORTS = {"http": 8080, "https": 443}


@dataclass(frozen=True)
class Proxy:
    """A proxy's host and port, whether it uses TLS, and its base64 Basic credentials."""

    host: str
    port: int
    tls: bool = False
    basic_auth: str = ""

    @property
    def name(self) -> str:
        """A label for error messages, without the credentials."""
        return f"the proxy {self.host}:{self.port}"


def get_proxy_for(host: str, port: int) -> Proxy | None:
    """Return the proxy from HTTPS_PROXY, or None if it is unset or NO_PROXY excludes the host.

    Raises httpcore.ConnectError if HTTPS_PROXY is malformed.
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
    url_parts = urlsplit(proxy_url)
    malformed_error = httpcore.ConnectError("HTTPS_PROXY must be a URL such as http://proxy.example:3128")
    if url_parts.scheme not in DEFAULT_PORTS or not url_parts.hostname:
        raise malformed_error
    try:
        proxy_port = url_parts.port or DEFAULT_PORTS[url_parts.scheme]
    except ValueError:
        raise malformed_error from None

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

    Raises httpcore.ConnectError if the proxy rejects the request or sends an invalid response.
    """
    if proxy.tls:
        stream = stream.start_tls(certificates.create_ssl_context(), proxy.host, seconds_remaining())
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
            stream.close()
            raise httpcore.ConnectError(f"{proxy.name} returned an invalid CONNECT response")

    status_line, _, _ = response_head.decode("ascii", "replace").partition("\r\n")
    _http_version, _, status = status_line.partition(" ")  # such as "200 Connection established"
    if not status.startswith("2"):
        stream.close()
        advice = "; add the proxy username and password to HTTPS_PROXY" if status.startswith("407") else ""
        raise httpcore.ConnectError(f"{proxy.name} rejected the connection: {status[:80]}{advice}")
    return stream
