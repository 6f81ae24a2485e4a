"""Open long-lived sockets for non-HTTP protocols, subject to the egress policy."""

from __future__ import annotations

import socket
import time

import httpcore

from rollback_portal.sdk.contract import always_permitted
from rollback_portal.sdk.http_client import NotSentError
from rollback_portal.sdk.network import certificates, egress_policy, transport

CONNECT_TIMEOUT_SECONDS = 10.0


def open_websocket_socket(url: str, provider_name: str) -> socket.socket:
    """Open a socket to a ws:// or wss:// URL, with TLS for wss. Raises `NotSentError`."""
    secure = url.startswith("wss://")
    if not secure and not url.startswith("ws://"):
        raise NotSentError(f"{provider_name} provided an invalid WebSocket URL. Nothing was sent.")
    http_url = "http" + url.removeprefix("ws")  # ws:// becomes http://, and wss:// becomes https://
    try:
        host, port = egress_policy.parse_host_and_port(http_url)
    except egress_policy.AddressNotAllowedError as error:
        raise NotSentError(f"Could not connect to {provider_name}. {error}") from None
    return open_socket(host, port, provider_name, secure=secure)


def open_socket(
    host: str, port: int, provider_name: str, *, secure: bool, timeout: float = CONNECT_TIMEOUT_SECONDS
) -> socket.socket:
    """Open a socket to a host, with implicit TLS if `secure`. Raises `NotSentError`."""
    # The guarded backend reads its deadline from this context variable.
    exchange = transport.Exchange(time.monotonic() + timeout, always_permitted)
    token = transport.current_exchange.set(exchange)
    try:
        stream = transport.GuardedBackend().connect_tcp(host, port, timeout)
        if secure:
            stream = stream.start_tls(certificates.create_ssl_context(), host, timeout)
    except (egress_policy.AddressNotAllowedError, egress_policy.UnknownHostError) as policy_error:
        raise NotSentError(f"Could not connect to {provider_name}. {policy_error}") from None
    except (httpcore.NetworkError, httpcore.TimeoutException, OSError) as error:
        raise NotSentError(
            f"Could not connect to {provider_name} at {host}:{port} ({str(error) or type(error).__name__})."
        ) from None
    finally:
        transport.current_exchange.reset(token)
    sock: socket.socket = stream.get_extra_info("socket")
    return sock
