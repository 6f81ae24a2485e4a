"""The generic HTTP request action: sent once, as declared, with no observable effect."""

import pytest

from apps.providers.registry import get_provider
from rollback_portal.sdk.contract import (
    ActionCall,
    AttemptContext,
    ConnectionConfig,
    IdempotencyClass,
    ObservedState,
    OutcomeKind,
    Provider,
    VerificationStatus,
)
from tests.adapters.conftest import Serve
from tests.adapters.support.raw import reset_connection, respond_with


@pytest.fixture
def http_request() -> Provider:
    """The adapter."""
    return get_provider("http")


def request_call(method: str = "POST", path: str = "/hook", **parameters: object) -> ActionCall:
    return ActionCall("request", {"method": method, "path": path, **parameters})


@pytest.mark.parametrize("headers", [{"X-Key": "secret-123"}, '{"X-Key": "secret-123"}'])
def test_request_is_sent_as_declared(
    headers: object, http_request: Provider, serve: Serve, attempt_context: AttemptContext
) -> None:
    server = serve(respond_with(204))
    access = ConnectionConfig(f"{server.url}/base", {}, {"headers": headers})
    outcome = http_request.apply(access, request_call("PUT", "/x?y=1", json={"a": [1]}), attempt_context)
    assert outcome.kind is OutcomeKind.SUCCEEDED
    (request,) = server.requests
    assert (request.method, request.target) == ("PUT", "/base/x?y=1")
    assert request.headers["x-key"] == "secret-123"
    assert request.json() == {"a": [1]}


def test_headers_and_body_are_optional(http_request: Provider, serve: Serve, attempt_context: AttemptContext) -> None:
    server = serve(respond_with(200))
    assert (
        http_request.apply(ConnectionConfig(server.url, {}, {}), request_call("GET"), attempt_context).kind
        is OutcomeKind.SUCCEEDED
    )
    assert server.requests[0].body == b""


def test_lost_response_is_ambiguous_and_unobservable(
    http_request: Provider, serve: Serve, attempt_context: AttemptContext
) -> None:
    access = ConnectionConfig(serve(reset_connection).url, {}, {})
    assert http_request.apply(access, request_call(), attempt_context).kind is OutcomeKind.AMBIGUOUS
    assert http_request.observe(access, request_call()).state is ObservedState.UNREADABLE
    assert http_request.action("request").idempotency_class is IdempotencyClass.UNREPEATABLE
    # With nothing to read back, verification always passes.
    assert http_request.verify(access, request_call(), attempt_context).status is VerificationStatus.SATISFIED


@pytest.mark.parametrize(
    ("method", "path"),
    [
        *(("POST", path) for path in ("hook", "//evil.example/", "http://evil.example/", "/a/../b", "/a/%2e%2E/b")),
        *(("POST", path) for path in ("/a\\b", "/a#b", "/a b", "/a\r\nX: y", "/ä", "", "/..", "/x%2f..%2fy")),
        *((method, "/") for method in ("TRACE", "CONNECT", "post", "")),
    ],
)
def test_invalid_method_or_path_is_rejected(
    method: str, path: str, http_request: Provider, serve: Serve, attempt_context: AttemptContext
) -> None:
    server = serve(respond_with(200))
    outcome = http_request.apply(ConnectionConfig(server.url, {}, {}), request_call(method, path), attempt_context)
    assert outcome.kind is OutcomeKind.REJECTED
    assert server.requests == []


def test_malformed_headers_are_reported(http_request: Provider, serve: Serve, attempt_context: AttemptContext) -> None:
    access = ConnectionConfig(serve(respond_with(200)).url, {}, {"headers": "not json"})
    outcome = http_request.apply(access, request_call(), attempt_context)
    assert outcome.kind is OutcomeKind.REJECTED
    assert "headers" in outcome.message
    assert http_request.check_connection(access)[0].level == "error"
