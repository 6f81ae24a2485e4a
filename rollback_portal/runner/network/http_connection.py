"""One HTTP/1.1 exchange on a connection of its own. It never uses a proxy, follows a redirect or retries."""

from __future__ import annotations

import http.client
import io
import ipaddress
import socket
import ssl
import time
from typing import Any

from rollback_portal.runner.network.http_messages import Endpoint, RoutedRequest, RoutedResponse, Url
from rollback_portal.runner.network.local_errors import LocalNetworkError, is_local_connect_error
from rollback_portal.runner.network.tls import Validity

CONNECT_TIMEOUT_SECONDS, IDLE_TIMEOUT_SECONDS = 3.0, 10.0
CHUNK_BYTES = 64 * 1024
DENIED_NETWORKS = tuple(
    ipaddress.ip_network(cidr)
    for cidr in (
        *("169.254.0.0/16", "fe80::/10"),  # link-local, where most clouds serve instance metadata
        # The metadata services of Alibaba Cloud, Azure, Oracle Cloud, AWS and Google Cloud outside those networks.
        *("100.100.100.200/32", "168.63.129.16/32", "192.0.0.192/32", "fd00:ec2::/32", "fd20:ce::254/128"),
        *("0.0.0.0/8", "::/128", "224.0.0.0/4", "ff00::/8"),  # unspecified and multicast
    )
)
IPV4_EMBEDDING_NETWORKS = tuple(map(ipaddress.ip_network, ("::ffff:0:0/96", "64:ff9b::/96", "64:ff9b:1::/48", "::/96")))


class AddressDeniedError(Exception):
    """The host is, or resolves to, an IP address that no configuration can allow."""


def is_denied(address_text: str) -> bool:
    """Return True for a link-local or cloud metadata IP address, also when an IPv6 address embeds it."""
    address_without_zone, _, _ = address_text.partition("%")
    address = ipaddress.ip_address(address_without_zone)
    if isinstance(address, ipaddress.IPv6Address) and not address.is_loopback:
        if any(address in network for network in IPV4_EMBEDDING_NETWORKS):
            address = ipaddress.IPv4Address(address.packed[-4:])  # the IPv4 address is in the last four bytes
        elif address.sixtofour:
            address = address.sixtofour
    return any(address in network for network in DENIED_NETWORKS)


def resolve(endpoint: Endpoint) -> list[str]:
    """Return the host's IP addresses in resolver order. Raises OSError."""
    records = socket.getaddrinfo(endpoint.host, endpoint.port, type=socket.SOCK_STREAM)
    addresses = [str(socket_address[0]) for *_, socket_address in records]
    return list(dict.fromkeys(addresses))  # without duplicates


def dial(address: str, port: int) -> socket.socket:
    """Open a TCP connection to an IP address. Raises OSError."""
    return socket.create_connection((address, port), CONNECT_TIMEOUT_SECONDS)


class Connection:
    """An open connection on which nothing has been sent yet.

    The host is resolved once, and only the checked addresses are dialled, so DNS rebinding has no effect. The
    constructor raises AddressDeniedError or OSError.
    """

    def __init__(self, url: Url, tls_context: ssl.SSLContext | None) -> None:
        started_at = time.monotonic()
        addresses = resolve(url.endpoint)
        if any(map(is_denied, addresses)):
            raise AddressDeniedError(f"{url.endpoint.host} resolves to a link-local or cloud metadata IP address.")
        self.url = url
        self.socket = _dial_first(addresses, url.endpoint.port)
        self.certificate: Validity | None = None
        if tls_context:
            self.socket = tls_socket = tls_context.wrap_socket(self.socket, server_hostname=url.endpoint.host)
            self.certificate = Validity.from_peer(tls_socket.getpeercert())
        self.connect_seconds = time.monotonic() - started_at

    def close(self) -> None:
        """Close the connection. Closing it again has no effect."""
        self.socket.close()

    def ensure_idle(self) -> None:
        """Raise OSError if the server has closed the connection, or sent something, before the request."""
        self.socket.setblocking(False)
        try:
            self.socket.recv(1)
        except (BlockingIOError, ssl.SSLWantReadError):
            return  # nothing to read, so the connection is open and idle
        raise ConnectionError("the server closed the connection")

    def exchange(self, request: RoutedRequest, timeout_seconds: float) -> RoutedResponse:
        """Send the request and read its response. Raises OSError or HTTPException; the request may have arrived."""
        started_at = time.monotonic()
        stream = _DeadlineStream(self.socket, started_at + timeout_seconds)
        stream.send(self._build_head(request) + request.body)
        with http.client.HTTPResponse(stream, method=request.method) as response:  # type: ignore[arg-type]  # it only calls makefile()
            response.begin()
            has_truncated_headers = stream.is_at_end  # http.client raises no error for this
            is_interim_response = response.status < 200  # the final headers have not been read
            if has_truncated_headers or is_interim_response:
                raise http.client.HTTPException("incomplete headers")
            body = self._read_body(response, request.max_response_bytes)

        headers = {}
        for name in response.headers:
            values = response.headers.get_all(name, ())
            headers[name.lower()] = ", ".join(map(str, values))
        total_seconds = self.connect_seconds + time.monotonic() - started_at
        return RoutedResponse(response.status, headers, body, total_seconds)

    @staticmethod
    def _read_body(response: http.client.HTTPResponse, max_bytes: int) -> bytes:
        """Read at most `max_bytes` + 1 bytes. The extra byte lets the caller detect an oversized body."""
        body = response.read(max_bytes + 1)
        is_oversized = len(body) > max_bytes
        # http.client raises no error if the body is shorter than its Content-Length.
        unread_byte_count = response.length
        if unread_byte_count and not is_oversized:
            raise http.client.HTTPException("incomplete body")
        return body

    def _build_head(self, request: RoutedRequest) -> bytes:
        headers = {"Host": self.url.host_header, **request.headers, "Connection": "close"}
        if request.body or request.method in ("POST", "PUT", "PATCH"):
            headers["Content-Length"] = str(len(request.body))
        lines = [f"{request.method} {self.url.path} HTTP/1.1"]
        lines += [f"{name}: {value}" for name, value in headers.items()]
        head = "\r\n".join(lines) + "\r\n\r\n"
        return head.encode("ascii")


def _dial_first(addresses: list[str], port: int) -> socket.socket:
    """Connect to the first address that accepts. Raises LocalNetworkError only if no attempt left this machine."""
    failure: OSError = LocalNetworkError("the host has no IP address")
    for address in addresses:
        try:
            return dial(address, port)
        except OSError as error:
            if not is_local_connect_error(error, address, port):
                failure = error
            elif isinstance(failure, LocalNetworkError):
                failure = LocalNetworkError(error.strerror or str(error))
    raise failure


class _DeadlineStream(io.RawIOBase):
    """A socket with one deadline for all operations, so that a slow response cannot hold the job."""

    def __init__(self, sock: socket.socket, deadline: float) -> None:
        self.socket = sock
        self.deadline = deadline
        self.is_at_end = False

    def send(self, data: bytes) -> None:
        for offset in range(0, len(data), CHUNK_BYTES):
            self._set_timeout()
            self.socket.sendall(data[offset : offset + CHUNK_BYTES])

    def makefile(self, mode: str) -> io.BufferedReader:
        return io.BufferedReader(self)

    def readable(self) -> bool:
        return True

    def readinto(self, buffer: Any) -> int:
        self._set_timeout()
        count = self.socket.recv_into(buffer)
        self.is_at_end = not count
        return count

    def _set_timeout(self) -> None:
        seconds_left = self.deadline - time.monotonic()
        if seconds_left <= 0:
            raise TimeoutError
        self.socket.settimeout(min(seconds_left, IDLE_TIMEOUT_SECONDS))
