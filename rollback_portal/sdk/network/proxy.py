"""Reach the outside through a company's proxy: it is asked for a tunnel (CONNECT), in which everything else is as ever.

So TLS still checks the certificate of whom we want to reach, and a request that the proxy refuses was not sent.
Source: RFC 9110, 9.3.6; the variables are those of curl.
"""

from __future__ import annotations

import base64
from collections.abc import Callable
from dataclasses import dataclass
from urllib.parse import unquote, urlsplit
from urllib.request import getproxies_environment, proxy_bypass

import httpcore

from rollback_portal.sdk.network import certificates

LONGEST_ANSWER = 16_384
PORTS = {"http": 8080, "https": 443}


@dataclass(frozen=True)
class Proxy:
    """Where the proxy is, whether it is spoken to in TLS, and how we sign in there."""

    host: str
    port: int
    tls: bool = False
    sign_in: str = ""

    @property
    def name(self) -> str:
        """What sentences call it; the password is not in it."""
        return f"the proxy {self.host}:{self.port}"


def towards(host: str, port: int) -> Proxy | None:
    """Return the proxy that HTTPS_PROXY names, or None where NO_PROXY leaves the host out.

    Raises httpcore.ConnectError for a text that names none.
    """
    address = getproxies_environment().get("https", "")
    if not address or proxy_bypass(f"{host}:{port}"):
        return None
    parts = urlsplit(address if "://" in address else f"http://{address}")
    try:
        found, at = parts.hostname, parts.port
    except ValueError:
        found, at = None, None
    if parts.scheme not in PORTS or not found:
        raise httpcore.ConnectError("HTTPS_PROXY must be an address such as http://proxy.example:3128")
    plain = f"{unquote(parts.username or '')}:{unquote(parts.password or '')}"
    sign_in = base64.b64encode(plain.encode()).decode() if parts.username else ""
    return Proxy(found, at or PORTS[parts.scheme], parts.scheme == "https", sign_in)


def tunnel(
    stream: httpcore.NetworkStream, proxy: Proxy, host: str, port: int, left: Callable[[], float]
) -> httpcore.NetworkStream:
    """Return the connection to `host` that the proxy makes. `left` tells the seconds that remain.

    Raises httpcore.ConnectError where the proxy does not make one.
    """
    if proxy.tls:
        stream = stream.start_tls(certificates.trusting(), proxy.host, left())
    target = f"[{host}]:{port}" if ":" in host else f"{host}:{port}"
    lines = [f"CONNECT {target} HTTP/1.1", f"Host: {target}"]
    lines += [f"Proxy-Authorization: Basic {proxy.sign_in}"] if proxy.sign_in else []
    stream.write(("\r\n".join(lines) + "\r\n\r\n").encode(), left())
    answer = b""
    while not answer.endswith(b"\r\n\r\n"):
        # Byte by byte: what follows the head belongs to whom we want to reach.
        piece = stream.read(1, left())
        answer += piece
        if not piece or len(answer) > LONGEST_ANSWER:
            stream.close()
            raise httpcore.ConnectError(f"{proxy.name} did not answer as a proxy does")
    status = answer.split(b"\r\n")[0].decode("ascii", "replace").partition(" ")[2]
    if not status.startswith("2"):
        stream.close()
        advice = "; HTTPS_PROXY needs its user name and password" if status.startswith("407") else ""
        raise httpcore.ConnectError(f"{proxy.name} refused the connection: {status[:80]}{advice}")
    return stream
