"""Network transport that connects only to vetted IP addresses, enforces a deadline and tracks whether data was sent.

DNS resolution, the SSRF guard and the overall deadline sit below HTTP, so that redirects, slow responses and DNS
rebinding cannot bypass them. `httpcore` uses this backend for every connection; TLS still verifies the certificate
against the hostname.
"""

from __future__ import annotations

import logging
import socket
import ssl
import struct
import sys
import time
from collections.abc import Callable, Iterable, Iterator
from contextlib import contextmanager
from contextvars import ContextVar
from dataclasses import dataclass
from typing import Any

import httpcore

from rollback_portal.runner.network.local_errors import LocalNetworkError, is_local_connect_error, is_local_socket_error
from rollback_portal.runner.network.tls import Validity
from rollback_portal.sdk.network import egress_policy, happy_eyeballs, proxy

logger = logging.getLogger(__name__)

# `tcpi_snd_mss`, `tcpi_last_data_sent` and `tcpi_last_data_recv` of Linux's `struct tcp_info`.
TCP_INFO_FIELDS = struct.Struct("=16xI24xI4xI")
LATE_READ_SECONDS = 0.01


class PermitWithdrawnError(Exception):
    """The caller revoked permission for the request before anything was sent."""


@dataclass
class Exchange:
    """The state of one request and response: its monotonic deadline, its guards, and whether sending has begun.

    With `server_timeout`, this process's own delays do not count against the server. Connecting then has only its own
    timeouts, the deadline starts with the first byte sent, and reading sets `server_seconds` where the kernel can tell.
    """

    deadline: float
    permit: Callable[[], bool]
    policy: egress_policy.EgressPolicy | None = None
    public_ports: frozenset[int] | None = None
    sent: bool = False
    server_timeout: float | None = None
    server_seconds: float | None = None
    certificate: Validity | None = None  # only if this exchange opened the connection

    def get_timeout(self, max_seconds: float | None, timeout_error: type[httpcore.TimeoutException]) -> float:
        """Return the timeout for one operation. Raises `timeout_error` if the deadline has passed."""
        seconds_left = self.deadline - time.monotonic()
        if self.server_timeout is not None:
            if not self.sent:
                seconds_left = self.server_timeout
            elif self.server_seconds is not None and self.server_seconds < self.server_timeout:
                seconds_left = max(seconds_left, LATE_READ_SECONDS)  # the rest may have arrived in time
        if seconds_left <= 0:
            raise timeout_error("request deadline exceeded")
        return seconds_left if max_seconds is None else min(max_seconds, seconds_left)

    def begin_sending(self) -> None:
        """Mark the request as sent. Before its first byte, raise `PermitWithdrawnError` if it is no longer allowed."""
        if not self.sent:
            if not self._is_permitted():
                raise PermitWithdrawnError
            self.sent = True
            if self.server_timeout is not None:
                self.deadline = time.monotonic() + self.server_timeout

    def _is_permitted(self) -> bool:
        try:
            return self.permit()
        except Exception:
            logger.exception("The permit check failed, so the request was not sent.")
            return False


current_exchange: ContextVar[Exchange] = ContextVar("exchange")


@contextmanager
def _raise_local_errors(is_local: Callable[[OSError], bool]) -> Iterator[None]:
    """Replace httpcore's error with LocalNetworkError if the system error behind it is this machine's."""
    try:
        yield
    except (httpcore.NetworkError, httpcore.TimeoutException) as error:
        if isinstance(error.__cause__, OSError) and is_local(error.__cause__):
            raise LocalNetworkError(error.__cause__.strerror or str(error)) from None
        raise


class GuardedStream(httpcore.NetworkStream):
    """A network stream that enforces the current exchange's deadline."""

    def __init__(self, stream: httpcore.NetworkStream) -> None:
        self.stream = stream

    def read(self, max_bytes: int, timeout: float | None = None) -> bytes:
        """Read available bytes within the exchange's deadline."""
        exchange = current_exchange.get()
        with _raise_local_errors(self._is_local_error):
            data = self.stream.read(max_bytes, exchange.get_timeout(timeout, httpcore.ReadTimeout))
        if data:
            self._time_server(exchange)
        return data

    def write(self, buffer: bytes, timeout: float | None = None) -> None:
        """Write within the deadline. The first write checks the exchange's permit."""
        exchange = current_exchange.get()
        seconds = exchange.get_timeout(timeout, httpcore.WriteTimeout)
        exchange.begin_sending()
        with _raise_local_errors(self._is_local_error):
            self.stream.write(buffer, seconds)
        self._time_server(exchange)

    def _is_local_error(self, error: OSError) -> bool:
        return is_local_socket_error(error, self.stream.get_extra_info("socket"))

    def _time_server(self, exchange: Exchange) -> None:
        if exchange.server_timeout is not None:
            exchange.server_seconds = _get_server_seconds(self.stream.get_extra_info("socket"))

    def close(self) -> None:
        """Close the connection."""
        self.stream.close()

    def start_tls(
        self, ssl_context: ssl.SSLContext, server_hostname: str | None = None, timeout: float | None = None
    ) -> httpcore.NetworkStream:
        """Start TLS, verifying the requested hostname rather than the IP address."""
        exchange = current_exchange.get()
        seconds = exchange.get_timeout(timeout, httpcore.ConnectTimeout)
        with _raise_local_errors(self._is_local_error):
            stream = self.stream.start_tls(ssl_context, server_hostname, seconds)
        exchange.certificate = Validity.from_peer(stream.get_extra_info("ssl_object").getpeercert())
        return GuardedStream(stream)

    def get_extra_info(self, info: str) -> object:
        """Delegate to the wrapped stream."""
        return self.stream.get_extra_info(info)


def _get_server_seconds(connection: socket.socket) -> float | None:
    """Return the time from the last byte sent to the last byte received, by the kernel's clock. Linux only.

    Unlike a clock that this process reads, it does not include waiting for the CPU or the GIL.
    """
    if sys.platform != "linux":
        return None
    try:
        tcp_info = connection.getsockopt(socket.IPPROTO_TCP, socket.TCP_INFO, TCP_INFO_FIELDS.size)
        segment_size, sent_ms_ago, received_ms_ago = TCP_INFO_FIELDS.unpack(tcp_info)
    except OSError, struct.error:  # an emulated kernel may lack the option
        return None
    if not segment_size:  # or fill in only some of its fields
        return None
    return max(int(sent_ms_ago - received_ms_ago), 0) / 1000


class GuardedBackend(httpcore.NetworkBackend):
    """A network backend that connects only to IP addresses allowed by the egress policy."""

    def __init__(self) -> None:
        self.backend = httpcore.SyncBackend()

    def connect_tcp(
        self,
        host: str,
        port: int,
        timeout: float | None = None,
        local_address: str | None = None,
        socket_options: Iterable[Any] | None = None,
    ) -> httpcore.NetworkStream:
        """Resolve the host once and connect to the first IP address that responds.

        A configured proxy is skipped for private addresses, which resolve() returns only if the operator allows them.
        Raises the egress policy's error if the host is blocked or cannot be resolved, and LocalNetworkError if this
        machine or the proxy stopped the connection.
        """
        exchange = current_exchange.get()  # the current request's deadline and egress policy
        proxy_server = proxy.get_proxy_for(host, port)
        addresses = egress_policy.resolve(
            host,
            port,
            allow=exchange.policy,
            public_ports=exchange.public_ports,
            resolved_by_proxy=proxy_server is not None,
        )
        has_private_address = any(not egress_policy.is_public(address) for address in addresses)
        if has_private_address:
            proxy_server = None
        if proxy_server:
            dial_addresses = egress_policy.system_lookup(proxy_server.host, egress_policy.DNS_TIMEOUT_SECONDS)
            dial_port = proxy_server.port
        else:
            dial_addresses = addresses
            dial_port = port

        deadline = time.monotonic() + exchange.get_timeout(timeout, httpcore.ConnectTimeout)

        def seconds_left() -> float:
            return max(deadline - time.monotonic(), 0.01)  # a timeout of zero would make the socket non-blocking

        def dial(address: egress_policy.IPAddress) -> httpcore.NetworkStream:
            with _raise_local_errors(lambda error: is_local_connect_error(error, str(address), dial_port)):
                return self.backend.connect_tcp(str(address), dial_port, seconds_left(), local_address, socket_options)

        try:
            stream = happy_eyeballs.connect_first(dial, dial_addresses, seconds_left())
        except (httpcore.ConnectError, httpcore.ConnectTimeout) as error:
            if proxy_server:
                raise LocalNetworkError(f"{proxy_server.name} is unreachable: {error}") from None
            raise
        if proxy_server:
            stream = proxy.open_tunnel(stream, proxy_server, host, port, seconds_left)
        return GuardedStream(stream)


def create_guarded_pool(
    ssl_context: ssl.SSLContext, *, max_keepalive: int, max_connections: int = 50
) -> httpcore.ConnectionPool:
    """Return a pool of guarded HTTP/1.1 connections that keeps up to `max_keepalive` idle connections."""
    return httpcore.ConnectionPool(
        ssl_context=ssl_context,
        max_connections=max_connections,
        max_keepalive_connections=max_keepalive,
        keepalive_expiry=10.0,
        network_backend=GuardedBackend(),
    )
