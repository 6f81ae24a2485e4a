"""Linear adapter: idempotent creation with client-generated IDs, and errors classified by GraphQL type."""

import uuid
from dataclasses import replace
from typing import Any

import pytest

from apps.providers.registry import get_provider
from rollback_portal.adapters.linear.client import build_authorization_header, derive_entity_id, get_retry_delay
from rollback_portal.sdk.contract import (
    ActionCall,
    AttemptContext,
    ConnectionConfig,
    Finding,
    ObservedState,
    Outcome,
    OutcomeKind,
    Provider,
    VerificationStatus,
)
from rollback_portal.sdk.http_client import Response
from rollback_portal.simulators import Simulators
from tests.adapters.conftest import Connect, Serve
from tests.adapters.support.raw import RawRequest as Request
from tests.adapters.support.raw import respond_with

CREATE = ActionCall("create_issue", {"title": "Share links fail"})
COMMENT = ActionCall("comment", {"issue": "MOT-12", "body": "Rolled back."})
LINK = ActionCall("link", {"issue": "MOT-12", "url": "https://portal.example/r/1", "title": "RB-1"})
SET_DONE = ActionCall("set_status", {"issue": "MOT-12", "status": "Done"})
TEAM = {"teams": {"nodes": [{"id": "t1", "key": "PP", "name": "Portal"}]}}


@pytest.fixture
def linear() -> Provider:
    """The adapter."""
    return get_provider("linear")


@pytest.fixture
def access(connect: Connect) -> ConnectionConfig:
    """Connection config for the simulator."""
    return connect("linear")


def get_workspace_state(simulators: Simulators) -> dict[str, Any]:
    """Return the simulator's state of the Motion Mavericks workspace."""
    workspace: dict[str, Any] = simulators.state("linear")["workspaces"]["motion-mavericks"]
    return workspace


def apply_successfully(
    linear: Provider, access: ConnectionConfig, call: ActionCall, attempt: AttemptContext
) -> Outcome:
    """Apply a call and assert that it succeeded."""
    outcome = linear.apply(access, call, attempt)
    assert outcome.kind is OutcomeKind.SUCCEEDED, outcome.message
    return outcome


def build_access(server: Any, token: str = "lin_api_123456", **settings: str) -> ConnectionConfig:
    """Return a connection config that points at a raw server."""
    return ConnectionConfig(server.url, {"team": "PP", **settings}, {"token": token})


def serve_graphql(serve: Serve, mutation: Any, **queries: Any) -> Any:
    """Start a server that responds to queries by field name and to every mutation with `mutation`."""

    def respond(request: Request, connection: Any) -> None:
        text = request.json()["query"]
        query_data = next((data for name, data in queries.items() if f"{name}(" in text), {})
        (mutation if text.startswith("mutation") else respond_with(200, {"data": query_data}))(request, connection)

    return serve(respond)


def graphql_error(status: int, kind: str, **extensions: Any) -> Any:
    """Return a responder that sends one GraphQL error of this type."""
    error = {"message": "Request failed", "extensions": {"type": kind, **extensions}}
    return respond_with(status, {"errors": [error], "data": None})


def get_finding_levels(findings: list[Finding], code: str) -> set[str]:
    return {finding.level for finding in findings if finding.code == code}


def test_all_attempts_of_step_derive_same_uuid4(
    attempt_context: AttemptContext, second_attempt: AttemptContext
) -> None:
    assert derive_entity_id(attempt_context) == derive_entity_id(second_attempt)
    assert uuid.UUID(derive_entity_id(attempt_context)).version == 4
    assert uuid.UUID(derive_entity_id(attempt_context)).variant == uuid.RFC_4122
    assert derive_entity_id(replace(attempt_context, idempotency_key="other")) != derive_entity_id(attempt_context)


@pytest.mark.parametrize("call", [CREATE, COMMENT, LINK], ids=lambda call: call.action)
def test_retried_attempt_creates_no_duplicate(
    linear: Provider,
    access: ConnectionConfig,
    attempt_context: AttemptContext,
    second_attempt: AttemptContext,
    simulators: Simulators,
    call: ActionCall,
) -> None:
    # Make Linear reject a duplicate link instead of updating it.
    simulators.update_settings("linear", upserts_links=False)
    assert linear.observe(access, call, attempt_context).state is ObservedState.OTHER
    simulators.inject_fault("reset_after", slug="linear")
    assert linear.apply(access, call, attempt_context).kind is OutcomeKind.AMBIGUOUS
    outcome = apply_successfully(linear, access, call, second_attempt)
    assert "already" in outcome.message
    assert len(simulators.effects("linear")) == 1
    assert linear.verify(access, call, second_attempt).status is VerificationStatus.SATISFIED
    # Links are identified by URL; issues and comments by an ID derived from the idempotency key.
    assert linear.observe(access, call, replace(attempt_context, idempotency_key="other")).state is (
        ObservedState.DESIRED if call is LINK else ObservedState.OTHER
    )


def test_link_to_same_url_is_updated(
    linear: Provider,
    access: ConnectionConfig,
    attempt_context: AttemptContext,
    second_attempt: AttemptContext,
    simulators: Simulators,
) -> None:
    apply_successfully(linear, access, LINK, attempt_context)
    apply_successfully(linear, access, LINK, replace(second_attempt, idempotency_key="other"))
    assert len(get_workspace_state(simulators)["attachments"]) == 1


def test_issue_is_created_with_all_fields(
    linear: Provider, access: ConnectionConfig, attempt_context: AttemptContext, simulators: Simulators
) -> None:
    fields = {"description": "**Since** v2.31.0", "priority": "urgent", "status": "in progress", "labels": ["Incident"]}
    assignee_email = "technical-lead@motion-mavericks.example"
    call = ActionCall("create_issue", {**CREATE.parameters, **fields, "assignee": assignee_email})
    outcome = apply_successfully(linear, access, call, attempt_context)
    # The simulator's last seeded issue is MOT-12.
    assert (outcome.evidence["identifier"], outcome.external_url.endswith("/issue/MOT-13")) == ("MOT-13", True)
    (created_issue,) = (issue for issue in get_workspace_state(simulators)["issues"].values() if issue["number"] == 13)
    assert (created_issue["id"], created_issue["priority"], created_issue["description"]) == (
        derive_entity_id(attempt_context),
        1,  # urgent
        "**Since** v2.31.0",
    )
    assert get_workspace_state(simulators)["states"][created_issue["state"]]["name"] == "In Progress"
    assert created_issue["labels"] == [get_workspace_state(simulators)["labels"][0]["id"]]
    assert created_issue["assignee"] == get_workspace_state(simulators)["users"][1]["id"]


@pytest.mark.parametrize("fields", [{"labels": ["nonsense"]}, {"assignee": "nobody@x.example"}, {"status": "Shipped"}])
def test_unknown_label_assignee_or_status_is_rejected_before_any_mutation(
    linear: Provider,
    access: ConnectionConfig,
    attempt_context: AttemptContext,
    simulators: Simulators,
    fields: dict[str, Any],
) -> None:
    outcome = linear.apply(access, ActionCall("create_issue", {**CREATE.parameters, **fields}), attempt_context)
    assert (outcome.kind, "Nothing was sent" in outcome.message) == (OutcomeKind.REJECTED, True)
    assert simulators.journal("linear") == []


def test_inverse_restores_previous_status(
    linear: Provider, access: ConnectionConfig, attempt_context: AttemptContext, simulators: Simulators
) -> None:
    inverse = linear.inverse_of(SET_DONE, linear.observe(access, SET_DONE))
    assert inverse == ActionCall("set_status", {"issue": "MOT-12", "status": "Todo"})
    apply_successfully(linear, access, SET_DONE, attempt_context)
    assert linear.inverse_of(SET_DONE, linear.observe(access, SET_DONE)) is None, (
        "no undo is needed if the status is already set"
    )
    apply_successfully(linear, access, inverse, attempt_context)
    assert linear.observe(access, SET_DONE).identity == {"status": "Todo"}
    # Creating an issue has no inverse.
    assert linear.inverse_of(CREATE, linear.observe(access, CREATE)) is None


def test_external_status_change_is_drift(linear: Provider, access: ConnectionConfig, simulators: Simulators) -> None:
    planned = linear.observe(access, SET_DONE)
    simulators.run_action("linear", "move", identifier="MOT-12", status="Canceled")
    assert linear.observe(access, SET_DONE).identity != planned.identity


def test_unknown_status_error_lists_valid_statuses(linear: Provider, access: ConnectionConfig) -> None:
    observation = linear.observe(access, ActionCall("set_status", {"issue": "MOT-12", "status": "Shipped"}))
    assert (observation.state, "Backlog, Todo, In Progress" in observation.summary) == (ObservedState.UNREADABLE, True)


def test_missing_issue_is_unreadable_and_rejected(
    linear: Provider, access: ConnectionConfig, attempt_context: AttemptContext, simulators: Simulators
) -> None:
    simulators.run_action("linear", "remove", identifier="MOT-12")
    for call in (COMMENT, LINK, SET_DONE):
        assert linear.observe(access, call).state is ObservedState.UNREADABLE
        assert linear.apply(access, call, attempt_context).kind is OutcomeKind.REJECTED
    assert simulators.journal("linear") == []


def test_issue_status_check_compares_current_status(
    linear: Provider, access: ConnectionConfig, simulators: Simulators
) -> None:
    call = ActionCall("issue_status", {"issue": "MOT-11", "status": "Done"})
    assert linear.run_check(access, call).passed is False
    simulators.run_action("linear", "move", identifier="MOT-11", status="Done")
    assert linear.run_check(access, call).passed is True
    # An unknown or malformed issue makes the result unknown (None).
    assert linear.run_check(access, ActionCall("issue_status", {"issue": "MOT-99", "status": "Done"})).passed is None
    assert linear.run_check(access, ActionCall("issue_status", {"issue": "nonsense", "status": "Done"})).passed is None


@pytest.mark.parametrize(
    ("status", "error_type", "extensions", "expected_outcome"),
    [
        (200, "invalid input", {}, OutcomeKind.REJECTED),
        (200, "forbidden", {}, OutcomeKind.REJECTED),
        (400, "authentication error", {}, OutcomeKind.REJECTED),
        (200, "feature not accessible", {}, OutcomeKind.REJECTED),
        (200, "usage limit exceeded", {}, OutcomeKind.REJECTED),
        (200, "user error", {}, OutcomeKind.REJECTED),
        (400, "graphql error", {}, OutcomeKind.REJECTED),
        (400, "ratelimited", {}, OutcomeKind.RETRY_LATER),
        (429, "ratelimited", {}, OutcomeKind.RETRY_LATER),
        (200, "ratelimited", {}, OutcomeKind.RETRY_LATER),
        (400, "", {"code": "RATELIMITED"}, OutcomeKind.RETRY_LATER),
        (400, "other", {"code": "RATELIMITED"}, OutcomeKind.RETRY_LATER),
        (200, "internal error", {}, OutcomeKind.AMBIGUOUS),
        (400, "lock timeout", {}, OutcomeKind.AMBIGUOUS),
        (403, "network error", {}, OutcomeKind.AMBIGUOUS),
        (200, "", {}, OutcomeKind.AMBIGUOUS),
        (400, "something new", {}, OutcomeKind.AMBIGUOUS),
    ],
)
def test_outcome_follows_error_type_not_http_status(
    linear: Provider,
    serve: Serve,
    attempt_context: AttemptContext,
    status: int,
    error_type: str,
    extensions: dict[str, str],
    expected_outcome: OutcomeKind,
) -> None:
    server = serve_graphql(serve, graphql_error(status, error_type, **extensions), teams=TEAM)
    assert linear.apply(build_access(server), CREATE, attempt_context).kind is expected_outcome
    assert sum(request.json()["query"].startswith("mutation") for request in server.requests) == 1


@pytest.mark.parametrize(
    "payload",
    [
        {"success": False, "issue": None},
        {"success": True, "issue": None},
        {"success": False, "issue": {"id": "x"}},
        None,
    ],
)
def test_unconfirmed_mutation_is_ambiguous(
    linear: Provider, serve: Serve, attempt_context: AttemptContext, payload: Any
) -> None:
    server = serve_graphql(serve, respond_with(200, {"data": {"issueCreate": payload}}), teams=TEAM)
    assert linear.apply(build_access(server), CREATE, attempt_context).kind is OutcomeKind.AMBIGUOUS


def test_user_facing_error_message_is_shown(
    linear: Provider, access: ConnectionConfig, attempt_context: AttemptContext, simulators: Simulators
) -> None:
    simulators.update_settings("linear", issue_limit=2)
    outcome = linear.apply(access, CREATE, attempt_context)
    assert (outcome.kind, outcome.needs_operator) == (OutcomeKind.REJECTED, True)
    assert "You've reached the issue limit" in outcome.message
    assert get_finding_levels(linear.check_connection(access), "plan") == {"warning"}
    simulators.update_settings("linear", rights="read", issue_limit=None)
    assert "scope: `write`" in linear.apply(access, CREATE, attempt_context).message


@pytest.mark.parametrize("ticks_per_second", [1, 1000])
def test_rate_limit_reset_is_parsed_in_seconds_and_milliseconds(ticks_per_second: int) -> None:
    now = 1_770_000_000.0
    headers = {
        "x-ratelimit-requests-remaining": "0",
        "x-ratelimit-requests-reset": str(int(now + 42) * ticks_per_second),
    }
    # The limit resets in 42 seconds. Retry-After takes precedence, and no delay applies while requests remain.
    assert get_retry_delay(Response("Linear", 400, headers, b"", 0.1), now) == 42
    complexity = {name.replace("requests", "complexity"): value for name, value in headers.items()}
    assert get_retry_delay(Response("Linear", 400, complexity, b"", 0.1), now) == 42
    assert get_retry_delay(Response("Linear", 429, {**headers, "retry-after": "7"}, b"", 0.1), now) == 7
    assert get_retry_delay(Response("Linear", 429, {"x-ratelimit-requests-remaining": "9"}, b"", 0.1), now) is None


@pytest.mark.parametrize("unit", ["ms", "s"])
def test_rate_limit_before_mutation_is_retried_later(
    linear: Provider, access: ConnectionConfig, attempt_context: AttemptContext, simulators: Simulators, unit: str
) -> None:
    simulators.update_settings("linear", requests_left=0, reset_in=unit)
    assert linear.apply(access, CREATE, attempt_context).kind is OutcomeKind.RETRY_LATER
    assert linear.observe(access, SET_DONE).state is ObservedState.UNREADABLE
    assert simulators.journal("linear") == []


def test_lists_are_paginated_to_last_page(linear: Provider, serve: Serve) -> None:
    issue = {"id": "i1", "identifier": "PP-1", "state": {"id": "s1", "name": "Todo"}, "team": {"id": "t1"}}

    def respond(request: Request, connection: Any) -> None:
        request_body = request.json()
        is_last_page = request_body["variables"].get("after") == "c1"
        nodes = [{"id": "s9", "name": "Done"}] if is_last_page else [{"id": "s1", "name": "Todo"}]
        page = {"nodes": nodes, "pageInfo": {"hasNextPage": not is_last_page, "endCursor": "c1"}}
        data = {"team": {"states": page}} if "states(" in request_body["query"] else {"issue": issue}
        respond_with(200, {"data": data})(request, connection)

    observation = linear.observe(
        build_access(serve(respond)), ActionCall("set_status", {"issue": "PP-1", "status": "Done"})
    )
    assert (observation.state, observation.identity) == (ObservedState.OTHER, {"status": "Todo"})


@pytest.mark.parametrize(
    ("token", "sign_in", "header"),
    [
        ("lin_api_abc", "", "lin_api_abc"),
        ("lin_oauth_abc", "", "Bearer lin_oauth_abc"),
        ("Bearer abcdef", "", "Bearer abcdef"),
        ("abcdef", "", "abcdef"),
        ("abcdef", "OAuth token", "Bearer abcdef"),
        ("Bearer lin_api_abc", "personal API key", "lin_api_abc"),
    ],
)
def test_api_key_is_sent_bare_and_oauth_token_as_bearer(token: str, sign_in: str, header: str) -> None:
    assert build_authorization_header(ConnectionConfig("", {"sign_in": sign_in}, {"token": token})) == header


def test_preflight_reports_identity_team_and_rate_limit(
    linear: Provider, access: ConnectionConfig, connect: Connect, simulators: Simulators
) -> None:
    findings = linear.check_connection(access)
    assert "Motion Mavericks as Rollback Portal using a personal API key" in findings[0].message
    assert {finding.level for finding in findings} == {"ok"}
    oauth = connect("linear", credentials={"token": "lin_oauth_simulatedmotionmavericks"})
    assert ["OAuth" in finding.message for finding in linear.check_connection(oauth)[:2]] == [True, True]
    assert "OAuth" not in findings[1].message, "an API key does not expire"
    simulators.update_settings("linear", requests_left=20)
    assert get_finding_levels(linear.check_connection(access), "rate-limit") == {"warning"}
    assert get_finding_levels(linear.check_connection(connect("linear", settings={"team": "NOPE"})), "team") == {
        "error"
    }
    team = simulators.account("linear")["objects"]["team_id"]
    assert get_finding_levels(linear.check_connection(connect("linear", settings={"team": team})), "team") == {"ok"}
    wrong_access = connect("linear", settings={"sign_in": "OAuth token"})
    assert (
        "Check that the authentication method matches the credential"
        in linear.check_connection(wrong_access)[0].message
    )
    assert simulators.journal("linear") == []


def test_invalid_issue_reference_or_url_fails_validation(linear: Provider) -> None:
    for name in ("12", "PP", "PP-0", "PP-1; x", "../x", "PP-1\n"):
        assert linear.validate_action(ActionCall("comment", {"issue": name, "body": "x"})), name
    assert linear.validate_action(ActionCall("link", {**LINK.parameters, "url": "javascript:alert(1)"}))
    assert not linear.validate_action(ActionCall("comment", {"issue": str(uuid.uuid4()), "body": "x"}))
