"""HTTP provider: success conditions, observation conditions and endpoint checks."""

from dataclasses import replace
from typing import Any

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
from rollback_portal.sdk.network import egress_policy
from rollback_portal.sdk.redaction import redact
from rollback_portal.simulators import Simulators
from tests.adapters.conftest import CANARY, Connect, Serve
from tests.adapters.support.raw import RawServer, reset_connection, respond_by_route, respond_in_sequence, respond_with

PATH = "/admin/feature-flags"
FLAGS_OFF = {"splitViewLayout": {"enabled": False}, "aiSummarization": {"enabled": False}}
SET = ActionCall(
    "set", {"method": "PATCH", "path": PATH, "json": FLAGS_OFF, "observed": {"path": PATH, "json": FLAGS_OFF}}
)


@pytest.fixture
def http() -> Provider:
    """The adapter."""
    return get_provider("http")


def build_access(server: RawServer, **headers: str) -> ConnectionConfig:
    """Return a connection config that points at a raw server."""
    return ConnectionConfig(server.url, {}, {"headers": headers})


def send_call(success: Any) -> ActionCall:
    """Build a `send` call with a success condition."""
    return ActionCall("send", {"method": "POST", "path": "/flags", "json": {"a": 1}, "success": success})


def set_call(**observed: Any) -> ActionCall:
    """Build a `set` call with an observation condition."""
    return ActionCall("set", {"method": "PUT", "path": "/flags", "observed": {"path": "/flags", **observed}})


def test_set_disables_several_flags_in_one_verified_request(
    http: Provider, connect: Connect, attempt_context: AttemptContext, simulators: Simulators
) -> None:
    access = connect("http")
    before = http.observe(access, SET)
    assert (before.state, before.identity) == (
        ObservedState.OTHER,
        {"/splitViewLayout/enabled": True, "/aiSummarization/enabled": True},
    )
    assert http.verify(access, SET, attempt_context).status is VerificationStatus.NOT_YET
    assert http.apply(access, SET, attempt_context).kind is OutcomeKind.SUCCEEDED
    assert http.verify(access, SET, attempt_context).status is VerificationStatus.SATISFIED
    assert len(simulators.journal("http")) == 1
    assert http.action("set").idempotency_class is IdempotencyClass.ABSOLUTE
    assert http.action("send").idempotency_class is IdempotencyClass.UNREPEATABLE


@pytest.mark.parametrize(
    ("success", "status", "body", "kind"),
    [
        ({"status": 200}, 200, {}, OutcomeKind.SUCCEEDED),
        ({"status": [200, 409]}, 409, {}, OutcomeKind.SUCCEEDED),
        ({"status": 201}, 200, {}, OutcomeKind.AMBIGUOUS),
        ({"status": [201]}, 404, {}, OutcomeKind.REJECTED),
        ({"json": {"ok": True}}, 200, {"ok": True, "more": 1}, OutcomeKind.SUCCEEDED),
        ({"json": {"ok": True}}, 200, {"ok": 1}, OutcomeKind.AMBIGUOUS),
        ({"json": {"ok": True}}, 200, {"ok": False}, OutcomeKind.AMBIGUOUS),
        ({"json": {"ok": True}}, 200, b"<html>", OutcomeKind.AMBIGUOUS),
        ({"json": {"error": None}}, 200, {}, OutcomeKind.SUCCEEDED),
        ({"contains": "done"}, 200, b"all done", OutcomeKind.SUCCEEDED),
        ({"contains": "done"}, 200, b"queued", OutcomeKind.AMBIGUOUS),
        ({"contains": "done"}, 500, b"done", OutcomeKind.AMBIGUOUS),
        ({"contains": "done"}, 429, b"done", OutcomeKind.RETRY_LATER),
        ({"status": 200}, 302, b"", OutcomeKind.AMBIGUOUS),
        ({"status": 200}, 307, b"", OutcomeKind.REJECTED),
    ],
)
def test_outcome_follows_success_condition(
    success: Any,
    status: int,
    body: Any,
    kind: OutcomeKind,
    http: Provider,
    serve: Serve,
    attempt_context: AttemptContext,
) -> None:
    server = serve(respond_with(status, body))
    outcome = http.apply(build_access(server), send_call(success), attempt_context)
    assert outcome.kind is kind, outcome.message
    assert len(server.requests) == 1


@pytest.mark.parametrize(
    ("condition", "status", "body", "expected_state"),
    [
        ({"json": {"on": False}}, 200, {"on": False}, ObservedState.DESIRED),
        ({"json": {"on": False}}, 200, {"on": True}, ObservedState.OTHER),
        ({"json": {"on": False}}, 200, {"off": True}, ObservedState.UNREADABLE),
        ({"json": {"on": False}}, 200, [], ObservedState.UNREADABLE),
        ({"json": {"on": False}}, 200, b"<html>", ObservedState.UNREADABLE),
        ({"json": {"on": False}}, 404, {}, ObservedState.OTHER),
        ({"json": ["a"]}, 200, ["a"], ObservedState.DESIRED),
        ({"status": 404}, 404, {}, ObservedState.DESIRED),
        ({"status": 404}, 200, {}, ObservedState.OTHER),
        ({"status": [404, 410]}, 410, {}, ObservedState.DESIRED),
        ({"contains": "off"}, 200, b"it is off", ObservedState.DESIRED),
        ({"contains": "off"}, 200, b"it is on", ObservedState.OTHER),
        ({"contains": "off"}, 401, b"it is off", ObservedState.UNREADABLE),
        ({"contains": "off"}, 503, b"it is off", ObservedState.UNREADABLE),
        ({"contains": "off"}, 302, b"it is off", ObservedState.UNREADABLE),
    ],
)
def test_observed_state_follows_observation_condition(
    condition: Any, status: int, body: Any, expected_state: ObservedState, http: Provider, serve: Serve
) -> None:
    server = serve(respond_with(status, body))
    observation = http.observe(build_access(server), set_call(**condition))
    assert observation.state is expected_state, observation.summary
    assert {request.method for request in server.requests} == {"GET"}


def test_only_declared_fields_count_as_drift(http: Provider, serve: Serve) -> None:
    # Only "on" is in the step's condition; "seen" is an unrelated field.
    bodies = [{"on": True, "seen": 1}, {"on": True, "seen": 2}, {"on": False, "seen": 2}]
    server = serve(respond_in_sequence(*(respond_with(200, body) for body in bodies)))
    initial, unrelated_change, flag_change = (
        http.observe(build_access(server), set_call(json={"on": False})).identity for _ in bodies
    )
    assert initial == unrelated_change == {"/on": True}
    assert flag_change == {"/on": False}


def test_secret_in_observed_state_is_redacted(http: Provider, serve: Serve) -> None:
    server = serve(respond_with(200, {"key": f"it is {CANARY}", "list": [CANARY] * 50}))
    access = build_access(server, Authorization=f"Bearer {CANARY}")
    output = repr(http.observe(access, set_call(json={"key": "x", "list": []}, contains=CANARY)))
    output += repr(
        http.run_check(access, ActionCall("check", {"path": "/flags", "contains": CANARY, "header": {"x": CANARY}}))
    )
    assert redact(output, [CANARY]) == output


INVALID_PARAMETERS = [
    {"success": 7},
    {"success": {}},
    {"success": {"state": 200}},
    {"success": {"status": 700}},
    {"success": {"status": "200"}},
    {"success": {"status": [True]}},
    {"success": {"contains": 7}},
    {"success": {"json": {}}},
    {"observed": {"json": {"a": 1}}},
    {"observed": {"path": "/x"}},
    {"observed": {"path": "/../x", "json": {"a": 1}}},
    {"observed": {"path": "//evil.example", "json": {"a": 1}}},
    {"observed": "/flags"},
    {"method": "GET"},
    {"path": "/a/%252e%252e/b"},
]


@pytest.mark.parametrize("change", INVALID_PARAMETERS, ids=str)
def test_invalid_condition_is_rejected_before_any_request(
    change: dict[str, Any], http: Provider, serve: Serve, attempt_context: AttemptContext
) -> None:
    server = serve(respond_with(200, {}))
    call = replace(SET, parameters={**SET.parameters, **change})
    assert len(http.validate_action(call)) == 1
    assert http.apply(build_access(server), call, attempt_context).kind is OutcomeKind.REJECTED
    assert server.requests == []


CHECK_PARAMETERS = {
    "path": "/api/health",
    "status": 200,
    "contains": "ok",
    "header": "X-Version: v2.30.4",
    "within_ms": 2000,
}


def test_check_reports_status_latency_body_and_header(http: Provider, serve: Serve) -> None:
    page = respond_with(200, {"status": "ok", "db": "up"}, {"X-Version": "v2.30.4"})
    server = serve(respond_by_route({"GET /base/api/health": page}))
    access = replace(build_access(server, Authorization="Bearer secret-123"), base_url=f"{server.url}/base/")
    result = http.run_check(access, ActionCall("check", {**CHECK_PARAMETERS, "json": {"db": "up"}}))
    assert result.passed is True, result.message
    marks, texts = zip(*result.readings, strict=True)
    assert set(marks) == {"done"}
    assert texts[0] == "returned 200"
    assert any(text.startswith("took ") and text.endswith(" ms") for text in texts)
    assert texts[-1] == "X-Version: v2.30.4"
    assert server.requests[0].headers["authorization"] == "Bearer secret-123"


@pytest.mark.parametrize(
    ("expectation", "message"),
    [
        ({"status": 204}, "returned 200 (expected 204)"),
        ({"contains": "ready"}, "does not contain “ready”"),
        ({"header": "X-Version: v2.31.0"}, "X-Version is “v2.30.4”, expected “v2.31.0”"),
        ({"header": {"X-Build": ""}}, "X-Build is missing, expected any value"),
        ({"json": {"status": "degraded"}}, "does not match"),
        ({"within_ms": 0}, "(maximum 0 ms)"),
    ],
)
def test_check_reports_unmet_expectation(expectation: Any, message: str, http: Provider, serve: Serve) -> None:
    server = serve(respond_with(200, {"status": "ok"}, {"X-Version": "v2.30.4"}))
    result = http.run_check(build_access(server), ActionCall("check", {"path": "/", **expectation}))
    assert result.passed is False
    assert message in result.message


def test_check_is_not_retried(http: Provider, serve: Serve) -> None:
    server = serve(respond_in_sequence(respond_with(503, {}), respond_with(200, {})))
    assert http.run_check(build_access(server), ActionCall("check", {"path": "/"})).passed is False
    assert len(server.requests) == 1


def test_redirect_fails_check_and_is_not_followed(http: Provider, serve: Serve) -> None:
    server = serve(respond_with(302, b"", {"Location": "/elsewhere"}))
    assert http.run_check(build_access(server), ActionCall("check", {"path": "/"})).passed is False
    assert [request.target for request in server.requests] == ["/"]


@pytest.mark.parametrize("parameters", [{}, {"path": "x"}, {"path": "/..%2f"}, {"path": "/", "status": "200"}])
def test_invalid_check_sends_no_request(parameters: dict[str, Any], http: Provider, serve: Serve) -> None:
    server = serve(respond_with(200, {}))
    # None means that the check could not be evaluated.
    assert http.run_check(build_access(server), ActionCall("check", parameters)).passed is None
    assert server.requests == []


def test_connection_reset_gives_unknown_result(http: Provider, serve: Serve) -> None:
    assert http.run_check(build_access(serve(reset_connection)), ActionCall("check", {"path": "/"})).passed is None


DISALLOWED_URLS = [
    *("http://127.0.0.1", "http://[::1]", "http://0.0.0.0", "http://169.254.169.254", "http://[fd00:ec2::254]"),
    *("http://100.64.0.1", "http://10.0.0.1", "http://172.16.0.1", "http://192.168.0.1", "http://224.0.0.1"),
    *("http://[fe80::1]", "http://[fc00::1]", "http://[::ffff:169.254.169.254]", "http://[64:ff9b::a9fe:a9fe]"),
    *("http://[2002:7f00:1::]", "http://2130706433", "http://0177.0.0.1", "http://0x7f.1", "http://127.1"),
    *("http://localhost.", "http://a。b", "http://a@127.0.0.1", "http://a\\b", "http://a#@127.0.0.1", "http://a!b.c"),
    *("file:///etc/passwd", "gopher://127.0.0.1", "ftp://127.0.0.1", "unix:///tmp/x"),
]


@pytest.mark.usefixtures("no_retry_backoff")
@pytest.mark.parametrize("base_url", DISALLOWED_URLS)
def test_ssrf_guard_blocks_actions_observations_and_checks(
    base_url: str, http: Provider, attempt_context: AttemptContext, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setenv("OUTBOUND_ALLOW", "")
    with pytest.raises(egress_policy.AddressNotAllowedError):
        egress_policy.validate_url(base_url, egress_policy.EgressPolicy())
    access = ConnectionConfig(base_url, {}, {"headers": {"X-Key": CANARY}})
    outcome = http.apply(access, SET, attempt_context)
    assert outcome.kind in (OutcomeKind.NOT_SENT, OutcomeKind.REJECTED)
    assert http.observe(access, SET).state is ObservedState.UNREADABLE
    assert http.run_check(access, ActionCall("check", {"path": "/"})).passed is None
    assert CANARY not in outcome.message


def test_secret_headers_over_plain_http_are_warned_about(http: Provider, serve: Serve) -> None:
    server = serve(respond_with(200))
    assert "encryption" in {
        finding.code for finding in http.check_connection(build_access(server, Authorization="Bearer x"))
    }
    assert "encryption" not in {finding.code for finding in http.check_connection(build_access(server))}
