"""Open a connection that stays open, to addresses that the guard lets through, for the protocols that are not HTTP."""

from __future__ import annotations

import socket
import time

import httpcore

from rollback_portal.sdk.contract import always_permitted
from rollback_portal.sdk.http_client import NotSent
from rollback_portal.sdk.network import certificates, egress_policy, transport

DIAL_SECONDS = 10.0


def dial(address: str, name: str) -> socket.socket:
    """Return a connection to a ws:// or wss:// address, with TLS for wss; `name` is for sentences. Raises NotSent."""
    secure = address.startswith("wss://")
    if not secure and not address.startswith("ws://"):
        raise NotSent(f"{name} named an address that is no WebSocket. Nothing was sent.")
    try:
        host, port = egress_policy.split_address(f"http{address.removeprefix('ws')}")
    except egress_policy.AddressRefused as refused:
        raise NotSent(f"{name} was not called: {refused}") from None
    return connected(host, port, name, secure=secure)


def connected(host: str, port: int, name: str, *, secure: bool, seconds: float = DIAL_SECONDS) -> socket.socket:
    """Return a connection to a host, with TLS from its first byte where it is `secure`. Raises NotSent."""
    exchange = transport.Exchange(time.monotonic() + seconds, always_permitted)
    token = transport.current.set(exchange)
    try:
        stream = transport.GuardedBackend().connect_tcp(host, port, seconds)
        if secure:
            stream = stream.start_tls(certificates.trusting(), host, seconds)
    except (egress_policy.AddressRefused, egress_policy.AddressUnknown) as refused:
        raise NotSent(f"{name} was not called: {refused}") from None
    except (httpcore.NetworkError, httpcore.TimeoutException, OSError) as error:
        raise NotSent(f"{name} could not be reached at {host}:{port} ({error or type(error).__name__}).") from None
    finally:
        transport.current.reset(token)
    found: socket.socket = stream.get_extra_info("socket")
    return found
