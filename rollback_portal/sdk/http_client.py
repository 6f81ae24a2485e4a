"""Outbound HTTP client, and the only module that imports httpx.

It never follows redirects, sends cookies or retries. A request has one of three outcomes: not sent (no byte left this
machine), response lost (sent, but no complete response arrived), or a response. The same holds for a request that is
routed through a runner, with the runner in the place of this machine.
"""

from __future__ import annotations

import json
import os
import threading
import time
import zlib
from collections.abc import Callable, Iterable, Iterator, Mapping
from contextlib import contextmanager
from contextvars import ContextVar
from dataclasses import dataclass, field, replace
from datetime import UTC, datetime
from email.utils import parsedate_to_datetime
from enum import Enum, auto
from functools import lru_cache
from typing import Any

import httpx

from rollback_portal.runner.network.edge_failures import EdgeFailure, classify_error, describe_tls_cause
from rollback_portal.runner.network.local_errors import is_host_down
from rollback_portal.sdk.contract import ErrorCategory, ErrorCause, ProviderError, always_permitted
from rollback_portal.sdk.network import certificates, egress_policy, runner_transport, transport
from rollback_portal.sdk.redaction import redact
from rollback_portal.sdk.runners import RunnerChannel
from rollback_portal.sdk.timestamps import parse_timestamp

CONNECT_TIMEOUT_SECONDS, READ_TIMEOUT_SECONDS, POOL_TIMEOUT_SECONDS, TOTAL_TIMEOUT_SECONDS = 3.0, 10.0, 3.0, 20.0
MAX_RESPONSE_BYTES = 10 * 1024 * 1024
DEFAULT_HEADERS = {
    "User-Agent": "rollback-portal",
    "Accept": "application/json",
    "Accept-Encoding": "identity",
}

exchange_listener: ContextVar[Callable[[str], None] | None] = ContextVar("exchange_listener", default=None)
response_listener: ContextVar[Callable[[Request, Response | None], None]] = ContextVar("response_listener")


class LocalFailure(Enum):
    """What stopped a request on the portal's side."""

    NETWORK = auto()  # routing, a firewall, exhausted resources or the outbound proxy
    DNS = auto()
    POLICY = auto()
    CONFIGURATION = auto()
    RUNNER = auto()


class TransportError(ProviderError):
    """A request got no complete response. With a `local_failure`, that says nothing about the server."""

    local_failure: LocalFailure | None = None
    edge_failure: EdgeFailure | None = None
    tls_cause = ""
    is_unanswered = False  # a timeout or an unreachable host, which lost packets can cause on either side


class NotSentError(TransportError):
    """No byte of the request left this machine."""

    default_category = ErrorCategory.UNREACHABLE


class MisconfiguredError(NotSentError):
    """The connection's settings or credentials rule out any request, so waiting does not help."""

    local_failure = LocalFailure.CONFIGURATION
    default_category = ErrorCategory.REJECTED


class NameResolutionError(NotSentError):
    """The DNS lookup failed locally, so nothing is known about the server."""

    local_failure = LocalFailure.DNS
    edge_failure = EdgeFailure.DNS


class AddressBlockedError(NotSentError):
    """The egress policy does not allow the address, so nothing is known about the server."""

    local_failure = LocalFailure.POLICY
    edge_failure = EdgeFailure.POLICY
    default_category = ErrorCategory.REJECTED


class ResponseLostError(TransportError):
    """The request was sent but no complete response arrived, so its effect is unknown."""

    default_category = ErrorCategory.NO_RESPONSE


class ResponseTooLargeError(ResponseLostError):
    """The response exceeds the size limit."""


class InvalidResponseError(ProviderError):
    """A complete response arrived, but it does not match the provider's documentation."""

    default_category = ErrorCategory.UNEXPECTED_RESPONSE


@dataclass(frozen=True)
class Pool:
    """Identifies a connection pool. A request waits only for connections of its own pool."""

    name: str = "providers"
    max_connections: int = 50


@dataclass(frozen=True)
class Bulkhead:
    """Keeps a thread's slow requests from holding what others need, whichever adapter sends them.

    They use `pool`, and `release_resources` is called before each.
    """

    pool: Pool
    release_resources: Callable[[], None]

    @contextmanager
    def activate(self) -> Iterator[None]:
        token = current_bulkhead.set(self)
        try:
            yield
        finally:
            current_bulkhead.reset(token)


current_bulkhead: ContextVar[Bulkhead | None] = ContextVar("current_bulkhead", default=None)


@dataclass(frozen=True)
class Route:
    """Per-server network settings: a custom CA certificate (PEM), an egress policy override and mutual TLS.

    `client_certificate` is a certificate chain followed by its unencrypted private key, as PEM. With a `runner`, the
    request is sent from there, and the runner's allowlist applies instead of the egress policy.
    """

    authority: str = ""
    policy: egress_policy.EgressPolicy | None = None
    client_certificate: str = field(default="", repr=False)
    runner: RunnerChannel | None = field(default=None, compare=False)
    pool: Pool = Pool()


@dataclass(frozen=True)
class Request:
    """An outbound request. `name` is the provider's name for messages; `secrets` are redacted from them.

    `read_only` and `attempt_id` matter only to a runner, which starts a read without asking for permission.
    """

    name: str
    method: str
    url: str
    headers: Mapping[str, str]
    body: bytes = b""
    secrets: tuple[str, ...] = ()
    display_path: str = ""  # defaults to the path and query
    route: Route = Route()
    read_only: bool = False
    attempt_id: str = ""


@dataclass(frozen=True)
class Limits:
    """Time, size and egress limits. `truncate` returns the start of an oversized body instead of raising.

    With `times_server`, `total_seconds` and the response's `seconds` cover only the wait for the server's response,
    so that the load on this machine does not distort them.
    """

    total_seconds: float = TOTAL_TIMEOUT_SECONDS
    max_bytes: int = MAX_RESPONSE_BYTES
    truncate: bool = False
    policy: egress_policy.EgressPolicy | None = None
    public_ports: frozenset[int] | None = None
    times_server: bool = False


@dataclass(frozen=True)
class Response:
    """A complete response. Header names are lower case; `seconds` is the total duration."""

    name: str
    status: int
    headers: Mapping[str, str]
    body: bytes
    seconds: float
    certificate: certificates.Validity | None = None

    @property
    def ok(self) -> bool:
        """Whether the status is 2xx."""
        return 200 <= self.status < 300

    @property
    def server_time(self) -> datetime:
        """The `Date` header, to compare with the server's timestamps without clock skew. Defaults to the local time."""
        try:
            sent_at = parsedate_to_datetime(self.headers.get("date", ""))
        except ValueError, OverflowError:
            return datetime.now(UTC)
        return parse_timestamp(sent_at, default_zone=UTC) or datetime.now(UTC)

    def json(self) -> Any:
        """Return the parsed body. Raises InvalidResponseError."""
        try:
            return json.loads(self.body)
        except ValueError, RecursionError:
            media_type, _, _ = self.headers.get("content-type", "").partition(";")
            content_type = media_type or "no content type"
            raise InvalidResponseError(f"{self.name} returned {self.status} with a non-JSON body ({content_type}).")

    def json_or_none(self) -> object:
        """Return the parsed body, or None if it is not JSON, such as a proxy's error page."""
        try:
            return self.json()
        except InvalidResponseError:
            return None


@contextmanager
def log_exchanges_to(listener: Callable[[str], None]) -> Iterator[None]:
    """Pass one redacted line for each request and each response in the block to `listener`."""
    token = exchange_listener.set(listener)
    try:
        yield
    finally:
        exchange_listener.reset(token)


def send(
    request: Request,
    limits: Limits | None = None,
    *,
    permit: Callable[[], bool] = always_permitted,
    fresh: bool = True,
) -> Response:
    """Send one request and return the response, whatever its status.

    `permit` is called just before sending, and stops the request by returning False. `fresh` forces a new connection.
    Raises NotSentError or ResponseLostError; their messages contain no secrets.
    """
    limits = limits or Limits()
    if bulkhead := current_bulkhead.get():
        bulkhead.release_resources()
        request = replace(request, route=replace(request.route, pool=bulkhead.pool))
    display_path = request.display_path or _get_url_path(request.url)
    _notify_listener(request, f"→ {request.method} {display_path}")
    on_response = response_listener.get(lambda request, response: None)  # it gets both unredacted
    try:
        if request.route.runner:
            response = _send_through_runner(request.route.runner, request, limits, permit)
        else:
            response = _send_directly(request, limits, permit, fresh)
    except ProviderError as error:
        _notify_listener(request, f"✕ {error}")
        on_response(request, None)
        raise
    _notify_listener(request, f"← {response.status} in {response.seconds * 1000:.0f} ms")
    on_response(request, response)
    return response


def _send_through_runner(
    runner: RunnerChannel, request: Request, limits: Limits, permit: Callable[[], bool]
) -> Response:
    """Have a runner, an agent in the user's network, send the request. Raises NotSentError or ResponseLostError."""
    limits = replace(limits, max_bytes=min(limits.max_bytes, runner_transport.MAX_RESPONSE_BYTES))
    validated_url = _build_httpx_request(request).url
    routed_request = runner_transport.RoutedRequest(
        method=request.method,
        url=str(validated_url),
        headers={**DEFAULT_HEADERS, **request.headers},
        body=request.body,
        max_response_bytes=limits.max_bytes,
        ca_pem=request.route.authority,
        client_pem=request.route.client_certificate,
    )
    # `permit` lets the caller cancel the request just before it is sent. The transport calls it only for mutations,
    # so a read that can be cancelled is sent as one too.
    is_cancellable = permit is not always_permitted
    is_plain_read = request.read_only and not is_cancellable
    mutation = None if is_plain_read else runner_transport.Mutation(request.attempt_id, limits.total_seconds, permit)

    try:
        response = runner_transport.send(runner, routed_request, limits.total_seconds, mutation)
    except runner_transport.NotDeliveredError as error:
        message = f"The request to {request.name} was not sent. {error}"
        raise NotSentError(redact(message, request.secrets), cause=ErrorCause(ErrorCategory.UNREACHABLE)) from None
    except runner_transport.UnknownResultError as error:
        message = f"The runner returned no response from {request.name}. {error}"
        raise ResponseLostError(redact(message, request.secrets)) from None
    return decode_routed_response(request, response, limits)


def decode_routed_response(request: Request, response: runner_transport.RoutedResponse, limits: Limits) -> Response:
    """Decompress a response that a runner returned, within the size limit. Raises ResponseLostError."""
    # Check the size before decompressing, because the runner truncates the compressed bytes.
    if len(response.body) > limits.max_bytes and not limits.truncate:
        raise _build_too_large_error(request, limits)
    body = _read_body(request, response.headers, [response.body], limits)
    return Response(request.name, response.status, response.headers, body, response.seconds)


def _send_directly(request: Request, limits: Limits, permit: Callable[[], bool], fresh: bool) -> Response:
    """Send the request from this machine, and report a failure as either not sent or response lost.

    `permit` is called just before the first byte, and stops the request by returning False. `fresh` disables reuse of
    connections.
    """
    started_at = time.monotonic()
    # The transport takes its deadline and egress rules from this context variable, and sets `exchange.sent`.
    exchange = transport.Exchange(
        started_at + limits.total_seconds,
        permit,
        policy=limits.policy or request.route.policy,
        public_ports=limits.public_ports,
        server_timeout=limits.total_seconds if limits.times_server else None,
    )
    token = transport.current_exchange.set(exchange)
    failure: ProviderError
    try:
        return _perform_request(request, limits, started_at, fresh)
    except egress_policy.AddressNotAllowedError as error:
        failure = AddressBlockedError(_format_not_sent_message(request, error))
    except ProviderError as error:
        failure = error
    except egress_policy.UnknownHostError as error:
        failure = NameResolutionError(_format_not_sent_message(request, error))
    except transport.PermitWithdrawnError as error:
        failure = NotSentError(_format_not_sent_message(request, error))
    except (httpx.HTTPError, OSError) as error:
        failure = _build_transport_error(request, error, was_sent=exchange.sent)
    finally:
        transport.current_exchange.reset(token)
    raise failure  # outside the handlers, so that the unredacted original error is not chained


def _build_transport_error(request: Request, error: httpx.HTTPError | OSError, *, was_sent: bool) -> TransportError:
    failure: TransportError
    if was_sent:
        failure = ResponseLostError(_format_lost_message(request, error))
    else:
        failure = NotSentError(_format_not_sent_message(request, error))
    failure.is_unanswered = isinstance(error, httpx.TimeoutException) or is_host_down(error)
    # httpx wraps every error that a server can cause. An OSError is a LocalNetworkError, or came before connecting.
    if isinstance(error, OSError | httpx.PoolTimeout):
        failure.local_failure = LocalFailure.NETWORK
        failure.edge_failure = EdgeFailure.NETWORK
    elif isinstance(error, httpx.LocalProtocolError):
        failure.local_failure = LocalFailure.CONFIGURATION
    else:
        failure.edge_failure = classify_error(error)
        failure.tls_cause = describe_tls_cause(error)
    return failure


def _perform_request(request: Request, limits: Limits, started_at: float, fresh: bool) -> Response:
    """Send the request and read its response. With `fresh`, use a new connection instead of a kept-alive one."""
    httpx_request = _build_httpx_request(request)
    keepalive_connections = 0 if fresh else 20
    ca_pem = request.route.authority
    client_certificate = request.route.client_certificate
    with _transport_lock:  # otherwise each of a process's first concurrent requests loads the CA bundle
        http_transport = _get_transport(keepalive_connections, ca_pem, client_certificate, request.route.pool)
    response = http_transport.handle_request(httpx_request)
    try:
        body = _read_body(request, response.headers, response.stream, limits)  # type: ignore[arg-type]  # a sync stream
    finally:
        response.close()
    headers = {name.lower(): value for name, value in response.headers.items()}
    exchange = transport.current_exchange.get()
    seconds = time.monotonic() - started_at if exchange.server_seconds is None else exchange.server_seconds
    return Response(request.name, response.status_code, headers, body, seconds, exchange.certificate)


def _build_httpx_request(request: Request) -> httpx.Request:
    headers = {**DEFAULT_HEADERS, **request.headers}
    for name, value in headers.items():
        header_text = name + value
        if not header_text.isascii() or not header_text.isprintable():
            raise MisconfiguredError(
                f"The {name!r} header for {request.name} contains invalid characters, such as a line break. "
                "The request was not sent. Re-enter the connection's credentials."
            )
    timeouts = {
        "connect": CONNECT_TIMEOUT_SECONDS,
        "read": READ_TIMEOUT_SECONDS,
        "write": READ_TIMEOUT_SECONDS,
        "pool": POOL_TIMEOUT_SECONDS,
    }
    try:
        egress_policy.parse_host_and_port(request.url)  # validates the URL
        return httpx.Request(
            request.method,
            request.url,
            headers=headers,
            content=request.body,
            extensions={"timeout": timeouts},
        )
    except httpx.InvalidURL, ValueError:
        raise MisconfiguredError(f"The URL for {request.name} is invalid. The request was not sent.")


def _read_body(request: Request, headers: Mapping[str, str], chunks: Iterable[bytes], limits: Limits) -> bytes:
    """Read and decompress the body, stopping at `limits.max_bytes` so that a compression bomb is harmless."""
    is_compressed = headers.get("content-encoding", "").lower() in ("gzip", "deflate")
    decompressor = zlib.decompressobj(wbits=47) if is_compressed else None  # 47: detect gzip or zlib
    body = bytearray()
    try:
        for chunk in chunks:
            if decompressor:
                max_length = limits.max_bytes + 1 - len(body)  # one extra byte reveals an oversized body
                body += decompressor.decompress(chunk, max_length)
                if decompressor.unused_data:  # zlib would keep everything that follows the compressed stream
                    break
            else:
                body += chunk
            if len(body) > limits.max_bytes:
                break
    except zlib.error:
        raise ResponseLostError(f"Could not decompress the response from {request.name}.") from None
    if len(body) > limits.max_bytes and not limits.truncate:
        raise _build_too_large_error(request, limits)
    return bytes(body[: limits.max_bytes])


def _build_too_large_error(request: Request, limits: Limits) -> ResponseTooLargeError:
    return ResponseTooLargeError(f"The response from {request.name} exceeds the {limits.max_bytes // 1024} KB limit.")


class _GuardedTransport(httpx.HTTPTransport):
    """The httpx transport, with a connection pool that enforces the egress policy."""

    def __init__(self, kept_alive: int, authority: str, client_certificate: str, pool: Pool) -> None:
        """Keep up to `kept_alive` idle connections. `authority` is the PEM of the only CA to trust, if any."""
        context = certificates.create_ssl_context(authority)
        if client_certificate:
            certificates.load_client_certificate(context, client_certificate)
        super().__init__(verify=context, trust_env=False)
        # Replace httpx's pool with one whose connections are checked against the egress policy.
        self._pool = transport.create_guarded_pool(
            context, max_keepalive=kept_alive, max_connections=pool.max_connections
        )


MAX_CACHED_TRANSPORTS = 100  # one per CA and client certificate; evicted ones are recreated on demand
_get_transport = lru_cache(maxsize=MAX_CACHED_TRANSPORTS)(_GuardedTransport)
_transport_lock = threading.Lock()
if hasattr(os, "register_at_fork"):
    os.register_at_fork(
        before=_transport_lock.acquire, after_in_parent=_transport_lock.release, after_in_child=_transport_lock.release
    )
    os.register_at_fork(after_in_child=_get_transport.cache_clear)


def _get_url_path(url: str) -> str:
    return "/" + url.split("://", 1)[-1].partition("/")[2]


def _get_url_host(url: str) -> str:
    return url.split("://", 1)[-1].partition("/")[0]


def _notify_listener(request: Request, line: str) -> None:
    if listener := exchange_listener.get():
        listener(redact(line, request.secrets))


def _format_not_sent_message(request: Request, error: Exception) -> str:
    """Speak only of this request. The message may be quoted in a run whose earlier requests changed something."""
    if isinstance(error, transport.PermitWithdrawnError):
        return f"The request to {request.name} was stopped before it was sent."
    if isinstance(error, egress_policy.AddressNotAllowedError | egress_policy.UnknownHostError):
        return f"The request to {request.name} was not sent. {error}"
    reason = redact(str(error), request.secrets) or type(error).__name__
    return f"Could not connect to {request.name} at {_get_url_host(request.url)} ({reason})."


def _format_lost_message(request: Request, error: Exception) -> str:
    if isinstance(error, httpx.TimeoutException):
        return f"The request was sent to {request.name}, but the response timed out."
    reason = redact(str(error), request.secrets) or type(error).__name__
    return (
        f"The request was sent to {request.name}, but the connection closed before the response was complete "
        f"({reason})."
    )
