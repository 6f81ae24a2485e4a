"""Statuspage adapter: one write per step, lookup by marker, and third-party metadata preserved."""

from dataclasses import replace
from typing import Any

import pytest

from apps.providers import registry
from rollback_portal.sdk.contract import (
    ActionCall,
    AttemptContext,
    ConnectionConfig,
    ObservedState,
    OutcomeKind,
    VerificationStatus,
)
from rollback_portal.simulators import Simulators
from tests.adapters.conftest import Connect, Serve
from tests.adapters.support.raw import Responder, respond_by_route, respond_with
from tests.adapters.support.statuspage import get_page

STATUSPAGE = registry.get_provider("statuspage")
OPEN_INCIDENT_ID = "inc000000001"
CREATE = ActionCall("create", {"name": "Share links fail", "body": "We are looking into it."})
# "Digests are late" is the simulator's seeded open incident, with ID OPEN_INCIDENT_ID.
UPDATE = ActionCall("update", {"incident": "Digests are late", "body": "Found.", "status": "identified"})
RESOLVE = ActionCall("resolve", {"incident": "Digests are late", "body": "All is well."})
COMPONENT = ActionCall("component_status", {"component": "Share links", "status": "partial_outage"})


@pytest.fixture
def access(connect: Connect) -> ConnectionConfig:
    """Connection config for Motion Mavericks' page."""
    return connect("statuspage")


def list_incidents(simulators: Simulators) -> list[dict[str, Any]]:
    return list(get_page(simulators)["incidents"].values())


def get_component_statuses(simulators: Simulators) -> dict[str, str]:
    return {component["name"]: component["status"] for component in get_page(simulators)["components"].values()}


def test_create_sends_all_parameters(
    access: ConnectionConfig, simulators: Simulators, attempt_context: AttemptContext
) -> None:
    overrides = {"status": "identified", "impact": "critical", "components": {"API": "major_outage"}, "notify": False}
    outcome = STATUSPAGE.apply(access, replace(CREATE, parameters={**CREATE.parameters, **overrides}), attempt_context)
    assert outcome.kind is OutcomeKind.SUCCEEDED
    incident = list_incidents(simulators)[-1]
    assert outcome.evidence == {"incident": incident["id"], "status": "identified"}
    assert outcome.external_url == incident["shortlink"]
    assert (incident["name"], incident["impact_override"]) == ("Share links fail", "critical")
    assert incident["metadata"] == {"rollback_portal": {"rp-marker-1": "create"}}
    assert get_component_statuses(simulators)["API"] == "major_outage"
    assert get_page(simulators)["mails"] == 0, "notify=False must not email subscribers"


def test_resolved_incident_is_found_after_lost_create_response(
    access: ConnectionConfig, simulators: Simulators, attempt_context: AttemptContext
) -> None:
    simulators.inject_fault("reset_after", slug="statuspage")
    assert STATUSPAGE.apply(access, CREATE, attempt_context).kind is OutcomeKind.AMBIGUOUS
    STATUSPAGE.apply(access, ActionCall("resolve", {"incident": "Share links fail", "body": "Over."}), attempt_context)
    observation = STATUSPAGE.observe(access, CREATE, attempt_context)
    assert observation.state is ObservedState.DESIRED
    assert observation.summary == "Posted to incident “Share links fail” (current status: resolved)."
    assert STATUSPAGE.observe(access, CREATE, replace(attempt_context, marker="another")).state is ObservedState.OTHER


def test_update_preserves_third_party_metadata(
    access: ConnectionConfig, simulators: Simulators, attempt_context: AttemptContext
) -> None:
    assert STATUSPAGE.apply(access, UPDATE, attempt_context).kind is OutcomeKind.SUCCEEDED
    STATUSPAGE.apply(access, UPDATE, replace(attempt_context, marker="rp-marker-2"))
    (incident,) = list_incidents(simulators)
    assert incident["metadata"] == {
        "jira": {"issue_id": "OPS-7"},  # seeded
        "rollback_portal": {"rp-marker-1": "update", "rp-marker-2": "update"},
    }
    # Newest first: the two updates, then the seeded one.
    assert [update["status"] for update in incident["incident_updates"]] == [
        "identified",
        "identified",
        "investigating",
    ]
    assert get_page(simulators)["mails"] == 2


def test_update_without_status_keeps_current_status(
    access: ConnectionConfig, simulators: Simulators, attempt_context: AttemptContext
) -> None:
    call = ActionCall("update", {"incident": OPEN_INCIDENT_ID, "body": "Still looking."})
    assert STATUSPAGE.apply(access, call, attempt_context).kind is OutcomeKind.SUCCEEDED
    (incident,) = list_incidents(simulators)
    assert (incident["status"], incident["incident_updates"][0]["body"]) == ("investigating", "Still looking.")


@pytest.mark.parametrize("resets", [False, True])
def test_resolve_always_resets_components(
    resets: bool, access: ConnectionConfig, simulators: Simulators, attempt_context: AttemptContext
) -> None:
    # Whether Statuspage itself resets the components when an incident is resolved.
    simulators.update_settings("statuspage", resolve_resets=resets)
    overrides = {"components": {"App": "major_outage", "API": "degraded_performance"}}
    STATUSPAGE.apply(access, replace(UPDATE, parameters={**UPDATE.parameters, **overrides}), attempt_context)
    before = STATUSPAGE.observe(access, RESOLVE)
    assert (before.state, before.identity) == (ObservedState.OTHER, {"resolved": "no"})
    assert STATUSPAGE.apply(access, RESOLVE, attempt_context).kind is OutcomeKind.SUCCEEDED
    assert set(get_component_statuses(simulators).values()) == {"operational"}
    assert STATUSPAGE.verify(access, RESOLVE, attempt_context).status is VerificationStatus.SATISFIED


def test_incident_created_by_earlier_step_is_not_drift(
    access: ConnectionConfig, simulators: Simulators, attempt_context: AttemptContext
) -> None:
    call = ActionCall("resolve", {"incident": "Share links fail", "body": "Over."})
    planned = STATUSPAGE.observe(access, call)
    STATUSPAGE.apply(access, CREATE, attempt_context)
    later = STATUSPAGE.observe(access, call, attempt_context)
    assert (planned.state, planned.identity) == (later.state, later.identity)


def test_unknown_incident_needs_operator_and_sends_nothing(
    access: ConnectionConfig, simulators: Simulators, attempt_context: AttemptContext
) -> None:
    outcome = STATUSPAGE.apply(access, ActionCall("update", {"incident": "Nobody's", "body": "x"}), attempt_context)
    assert (outcome.kind, outcome.needs_operator) == (OutcomeKind.REJECTED, True)
    assert simulators.journal("statuspage") == []


def test_ambiguous_incident_name_requires_id(
    access: ConnectionConfig, simulators: Simulators, attempt_context: AttemptContext
) -> None:
    STATUSPAGE.apply(access, ActionCall("create", {"name": "Digests are late", "body": "Again."}), attempt_context)
    outcome = STATUSPAGE.apply(access, UPDATE, attempt_context)
    assert outcome.kind is OutcomeKind.REJECTED
    assert "Use the incident ID instead" in outcome.message
    by_id = ActionCall("update", {"incident": OPEN_INCIDENT_ID, "body": "Found."})
    assert STATUSPAGE.apply(access, by_id, attempt_context).kind is OutcomeKind.SUCCEEDED


def test_inverse_restores_component_status(
    access: ConnectionConfig, simulators: Simulators, attempt_context: AttemptContext
) -> None:
    baseline = STATUSPAGE.observe(access, COMPONENT)
    assert baseline.identity == {"status": "operational"}
    STATUSPAGE.apply(access, COMPONENT, attempt_context)
    assert get_component_statuses(simulators)["Share links"] == "partial_outage"
    inverse = STATUSPAGE.inverse_of(COMPONENT, baseline)
    assert inverse == ActionCall("component_status", {"component": "Share links", "status": "operational"})
    STATUSPAGE.apply(access, inverse, attempt_context)
    assert get_component_statuses(simulators)["Share links"] == "operational"
    # No inverse if the status already matched or is unknown.
    assert STATUSPAGE.inverse_of(COMPONENT, replace(baseline, identity={"status": "partial_outage"})) is None
    assert STATUSPAGE.inverse_of(COMPONENT, replace(baseline, identity={"status": ""})) is None


@pytest.mark.parametrize("status", [420, 429])
def test_rate_limit_retries_after_a_minute(
    status: int, access: ConnectionConfig, simulators: Simulators, attempt_context: AttemptContext
) -> None:
    simulators.update_settings("statuspage", requests_a_minute=1, limit_status=status)
    STATUSPAGE.apply(access, CREATE, attempt_context)
    outcome = STATUSPAGE.apply(access, CREATE, attempt_context)
    assert (outcome.kind, outcome.status, outcome.retry_after_seconds) == (OutcomeKind.RETRY_LATER, status, 60.0)
    observation = STATUSPAGE.observe(access, CREATE, attempt_context)
    assert observation.state is ObservedState.UNREADABLE
    simulators.advance(61)
    assert STATUSPAGE.apply(access, CREATE, attempt_context).kind is OutcomeKind.SUCCEEDED


def test_failed_prerequisite_read_is_retryable(
    access: ConnectionConfig, simulators: Simulators, attempt_context: AttemptContext
) -> None:
    for fault in ({"kind": "status", "status": 420}, {"kind": "status", "status": 503}, {"kind": "reset_before"}):
        simulators.inject_fault(slug="statuspage", reads=True, times=3, **fault)
        outcome = STATUSPAGE.apply(access, UPDATE, attempt_context)
        assert (outcome.kind, outcome.retryable) == (OutcomeKind.NOT_SENT, True), fault
        simulators.control("faults", method="DELETE")
    assert simulators.journal("statuspage") == []


def test_string_and_list_errors_are_both_handled(
    access: ConnectionConfig, simulators: Simulators, attempt_context: AttemptContext
) -> None:
    for error_lists in (False, True):
        simulators.update_settings("statuspage", error_lists=error_lists)
        foreign_access = replace(access, settings={"page_id": "someoneelses"})
        assert STATUSPAGE.apply(foreign_access, CREATE, attempt_context).kind is OutcomeKind.REJECTED
    simulators.inject_fault("status", slug="statuspage", status=422, body='{"error": ["Name is taken"]}')
    assert "Response: “Name is taken”." in STATUSPAGE.apply(access, CREATE, attempt_context).message


@pytest.mark.parametrize(
    ("overrides", "problem"),
    [
        ({"components": {"API": "broken"}}, "Invalid state “broken” for “API”"),
        ({"components": ["API"]}, "“components” must map names to states."),
        ({"name": "x" * 256}, "“name” must be at most 255 characters."),
        ({"body": "x" * 25_001}, "“body” must be at most 25000 characters."),
        ({"status": "resolved"}, "“status” must be one of"),
    ],
)
def test_invalid_parameters_fail_validation(overrides: dict[str, Any], problem: str) -> None:
    assert STATUSPAGE.validate_action(replace(CREATE, parameters={**CREATE.parameters, **overrides}))[0].startswith(
        problem
    )


def test_unknown_component_is_rejected_by_name(
    access: ConnectionConfig, simulators: Simulators, attempt_context: AttemptContext
) -> None:
    call = replace(CREATE, parameters={**CREATE.parameters, "components": {"Cellar": "major_outage"}})
    outcome = STATUSPAGE.apply(access, call, attempt_context)
    assert outcome.kind is OutcomeKind.REJECTED
    assert "“Cellar”" in outcome.message
    assert simulators.journal("statuspage") == []


def build_incidents(total: int) -> list[dict[str, Any]]:
    """Return incidents of which only the last has the portal's marker."""
    incident_list = [
        {"id": f"i{number}", "name": "Old", "status": "resolved", "metadata": {}} for number in range(total)
    ]
    incident_list[-1]["metadata"] = {"rollback_portal": {"rp-marker-1": "create"}}
    return incident_list


def test_incident_lookup_follows_pagination(serve: Serve, attempt_context: AttemptContext) -> None:
    all_incidents, offsets = build_incidents(201), iter((0, 100, 200))

    def serve_next_page(request: Any, connection: Any) -> None:
        offset = next(offsets)
        respond_with(200, all_incidents[offset : offset + 100])(request, connection)

    routes: dict[str, Responder] = {
        "GET /v1/pages/p1/incidents/unresolved": respond_with(200, []),
        "GET /v1/pages/p1/incidents": serve_next_page,
    }
    server = serve(respond_by_route(routes))
    access = ConnectionConfig(server.url, {"page_id": "p1"}, {"api_key": "0123456789"})
    assert STATUSPAGE.observe(access, CREATE, attempt_context).state is ObservedState.DESIRED
    assert server.requests[0].headers["authorization"] == "OAuth 0123456789"
    assert [request.target.partition("?")[2] for request in server.requests[1:]] == [
        "page=1&limit=100",
        "page=2&limit=100",
        "page=3&limit=100",
    ]


def test_response_for_another_incident_is_ambiguous(serve: Serve, attempt_context: AttemptContext) -> None:
    server = serve(respond_with(201, {"id": "i1", "name": "Another", "status": "investigating"}))
    access = ConnectionConfig(server.url, {"page_id": "p1"}, {"api_key": "0123456789"})
    assert STATUSPAGE.apply(access, CREATE, attempt_context).kind is OutcomeKind.AMBIGUOUS


def test_preflight_reports_page_components_and_open_incidents(access: ConnectionConfig) -> None:
    findings = {finding.code: finding for finding in STATUSPAGE.check_connection(access)}
    assert findings["sign-in"].message == "Authenticated. Found page Motion Mavericks Status."
    assert findings["components"].message == "Components (3): App, API, Share links."
    assert (findings["open"].level, "Digests are late" in findings["open"].message) == ("warning", True)
    assert {"rights", "limits"} <= set(findings)


def test_foreign_page_or_unknown_key_fails_preflight(connect: Connect) -> None:
    for access in (
        connect("statuspage", settings={"page_id": "someoneelses"}),
        connect("statuspage", settings={"page_id": "../../users"}),
        connect("statuspage", credentials={"api_key": "nobody-knows-it"}),
    ):
        assert [(finding.level, finding.code) for finding in STATUSPAGE.check_connection(access)] == [
            ("error", "sign-in")
        ]


def test_link_points_to_page_management() -> None:
    access = ConnectionConfig("", {"page_id": "abc123"}, {})
    assert STATUSPAGE.link(access, CREATE) == "https://manage.statuspage.io/pages/abc123/incidents"
