"""Adapter test fixtures: simulators, raw servers and a canary secret that must never leak."""

from collections.abc import Callable, Iterator
from dataclasses import replace

import pytest
import stamina

from rollback_portal.adapters.github import unmarked_workflow
from rollback_portal.sdk import http_client
from rollback_portal.sdk.api_client import MAX_READ_ATTEMPTS
from rollback_portal.sdk.contract import AttemptContext, ConnectionConfig
from rollback_portal.simulators import Simulators
from tests.adapters.interfaces import excerpt
from tests.adapters.interfaces.recording import Exchange, record_exchanges
from tests.adapters.support.raw import RawServer, Responder, respond_with

CANARY = "canary-Zx81/Qp+77~never-shown"
Serve = Callable[[Responder], RawServer]
Connect = Callable[..., ConnectionConfig]


@pytest.fixture
def allow_loopback(monkeypatch: pytest.MonkeyPatch) -> None:
    """Allow outbound connections to the loopback network, where the test servers listen."""
    monkeypatch.setenv("OUTBOUND_ALLOW", "127.0.0.0/8")


@pytest.fixture
def serve(allow_loopback: None) -> Iterator[Serve]:
    """Start raw servers that are closed after the test."""
    servers: list[RawServer] = []

    def start(respond: Responder) -> RawServer:
        servers.append(RawServer(respond))
        return servers[-1]

    yield start
    for server in servers:
        server.close()


@pytest.fixture
def forbidden_server(serve: Serve) -> RawServer:
    """A server that must receive no requests, such as the target of a redirect."""
    return serve(respond_with(200, {"ok": True}))


@pytest.fixture
def connect(simulators: Simulators, allow_loopback: None) -> Connect:
    """Return a factory for a simulator's connection config, with optional settings and credentials overrides."""

    def access(slug: str, **overrides: dict[str, str]) -> ConnectionConfig:
        account = simulators.account(slug)
        settings = {**account["settings"], **overrides.get("settings", {})}
        credentials = {**account["credentials"], **overrides.get("credentials", {})}
        return ConnectionConfig(simulators.get_url(slug), settings, credentials)

    return access


@pytest.fixture
def check_against_spec(request: pytest.FixtureRequest) -> Iterator[None]:
    """Validate the exchanges of the test's action or check case against the provider's API spec excerpt, if any."""
    slug = next(
        operation.slug
        for name, operation in request.node.callspec.params.items()
        if name in ("action_case", "check_case")
    )
    exchanges: list[Exchange] = []
    with record_exchanges(exchanges):
        yield
    exchange_fields = (
        (exchange.method, exchange.url, exchange.request_body, exchange.status, exchange.response_body)
        for exchange in exchanges
    )
    assert [violation for exchange in exchange_fields for violation in excerpt.find_violations(slug, *exchange)] == []


@pytest.fixture
def no_retry_backoff() -> Iterator[None]:
    """Retry reads the usual number of times, without backoff."""
    with stamina.set_testing(True, attempts=MAX_READ_ATTEMPTS, cap=True):
        yield


@pytest.fixture
def attempt_context(monkeypatch: pytest.MonkeyPatch) -> AttemptContext:
    """Return the context of a first attempt."""
    # Every test uses this idempotency key, by which the GitHub adapter remembers its dispatches.
    monkeypatch.setattr(unmarked_workflow, "DISPATCHES", unmarked_workflow.DispatchCache())
    return AttemptContext(
        "idem-1",
        "attempt-1",
        "rp-marker-1",
        "Rolling back because of INC-1",
        deadline_seconds=5.0,
        baseline_readings={},
    )


@pytest.fixture
def second_attempt(attempt_context: AttemptContext) -> AttemptContext:
    """Return the context of a second attempt at the same step."""
    return replace(attempt_context, attempt_id="attempt-2")


@pytest.fixture
def log() -> Iterator[list[str]]:
    """Collect the log lines of every HTTP exchange in the test."""
    lines: list[str] = []
    with http_client.log_exchanges_to(lines.append):
        yield lines
