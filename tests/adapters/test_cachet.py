"""Cachet adapter: one write per step, using the parameters common to all status page providers."""

from dataclasses import replace
from typing import Any

import pytest

from apps.providers import registry
from rollback_portal.adapters.cachet.client import COMPONENT_STATES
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
from tests.adapters.support.raw import respond_by_route, respond_in_sequence, respond_with

CACHET, STATUSPAGE = registry.get_provider("cachet"), registry.get_provider("statuspage")
CREATE = ActionCall("create", {"name": "Share links fail", "body": "We are looking into it."})
# "Digests are late" is the simulator's seeded open incident (ID 1).
UPDATE = ActionCall("update", {"incident": "Digests are late", "body": "Found.", "status": "monitoring"})
RESOLVE = ActionCall("resolve", {"incident": "Digests are late", "body": "All is well."})
COMPONENT = ActionCall("component_status", {"component": "Share links", "status": "partial_outage"})
HIDDEN_MARKER = "\n\n[//]: # (rp-marker-1)"


@pytest.fixture
def access(connect: Connect) -> ConnectionConfig:
    """Motion Mavericks' Cachet."""
    return connect("cachet")


def get_page_state(simulators: Simulators) -> dict[str, Any]:
    """Return the simulated page's incidents, components and number of emails sent ("mails")."""
    state: dict[str, Any] = simulators.run_action("cachet", "look", organisation="motion-mavericks")
    return state


def test_created_incident_is_public_and_has_hidden_marker(
    access: ConnectionConfig, simulators: Simulators, attempt_context: AttemptContext
) -> None:
    overrides = {
        "status": "identified",
        "components": {"API": "major_outage", "1": "degraded_performance"},
        "notify": False,
    }
    outcome = CACHET.apply(access, replace(CREATE, parameters={**CREATE.parameters, **overrides}), attempt_context)
    assert (outcome.kind, outcome.evidence) == (OutcomeKind.SUCCEEDED, {"id": "2"})
    created_incident = get_page_state(simulators)["incidents"]["2"]
    # Cachet's numeric codes: incident status 2 is "identified"; component status 4 is major outage, 2 is degraded.
    assert (created_incident["status"], created_incident["visible"], created_incident["components"]) == (
        2,
        True,
        {"2": 4, "1": 2},
    )
    assert created_incident["message"] == f"We are looking into it.{HIDDEN_MARKER}"
    assert get_page_state(simulators)["mails"] == 0


def test_incident_is_found_after_lost_response(
    access: ConnectionConfig, simulators: Simulators, attempt_context: AttemptContext
) -> None:
    simulators.inject_fault("reset_after", slug="cachet")
    assert CACHET.apply(access, CREATE, attempt_context).kind is OutcomeKind.AMBIGUOUS
    assert CACHET.observe(access, CREATE, attempt_context).state is ObservedState.DESIRED
    # Another step's marker does not match, even though it is a prefix of this one's.
    assert CACHET.observe(access, CREATE, replace(attempt_context, marker="rp-marker")).state is ObservedState.OTHER


def test_same_text_from_two_steps_creates_two_updates(
    access: ConnectionConfig, simulators: Simulators, attempt_context: AttemptContext
) -> None:
    """A periodic update must not be mistaken for an earlier one with the same text."""
    second_attempt = replace(attempt_context, marker="rp-marker-2")
    assert CACHET.apply(access, UPDATE, attempt_context).kind is OutcomeKind.SUCCEEDED
    assert CACHET.observe(access, UPDATE, second_attempt).state is ObservedState.OTHER
    assert CACHET.apply(access, UPDATE, second_attempt).kind is OutcomeKind.SUCCEEDED
    updates = get_page_state(simulators)["incidents"]["1"]["updates"]
    assert [update["status"] for update in updates] == [3, 3]  # 3 is Cachet's "Watching"
    assert updates[0]["message"] == f"Found.{HIDDEN_MARKER}"


def test_update_without_status_keeps_current_status(
    access: ConnectionConfig, simulators: Simulators, attempt_context: AttemptContext
) -> None:
    CACHET.apply(access, UPDATE, attempt_context)
    CACHET.apply(
        access, ActionCall("update", {"incident": "1", "body": "Still."}), replace(attempt_context, marker="m2")
    )
    assert get_page_state(simulators)["incidents"]["1"]["status"] == 3  # still "Watching"


def test_resolve_is_observed_and_verified(
    access: ConnectionConfig, simulators: Simulators, attempt_context: AttemptContext
) -> None:
    before = CACHET.observe(access, RESOLVE)
    assert (before.state, before.identity, before.summary) == (
        ObservedState.OTHER,
        {"resolved": "no"},
        "“Digests are late” is investigating.",
    )
    assert CACHET.apply(access, RESOLVE, attempt_context).kind is OutcomeKind.SUCCEEDED
    assert get_page_state(simulators)["incidents"]["1"]["status"] == 4  # "Fixed"
    assert CACHET.verify(access, RESOLVE, attempt_context).status is VerificationStatus.SATISFIED


def test_incident_created_by_earlier_step_is_not_drift(
    access: ConnectionConfig, attempt_context: AttemptContext
) -> None:
    call = ActionCall("resolve", {"incident": "Share links fail", "body": "Over."})
    planned = CACHET.observe(access, call)
    CACHET.apply(access, CREATE, attempt_context)
    assert CACHET.observe(access, call, attempt_context).identity == planned.identity


def test_component_status_inverse_restores_previous_status(
    access: ConnectionConfig, simulators: Simulators, attempt_context: AttemptContext
) -> None:
    baseline = CACHET.observe(access, COMPONENT)
    assert CACHET.apply(access, COMPONENT, attempt_context).kind is OutcomeKind.SUCCEEDED
    assert get_page_state(simulators)["components"]["3"]["status"] == COMPONENT_STATES["partial_outage"]
    inverse = CACHET.inverse_of(COMPONENT, baseline)
    assert inverse == ActionCall("component_status", {"component": "Share links", "status": "operational"})
    # An incident update has no inverse.
    assert CACHET.inverse_of(UPDATE, baseline) is None


def test_unknown_or_ambiguous_target_is_rejected(
    access: ConnectionConfig, simulators: Simulators, attempt_context: AttemptContext
) -> None:
    unknown_incident = CACHET.apply(
        access, ActionCall("update", {"incident": "Nobody's", "body": "x"}), attempt_context
    )
    assert (unknown_incident.kind, unknown_incident.needs_operator) == (OutcomeKind.REJECTED, True)
    unknown_component = CACHET.apply(
        access, ActionCall("component_status", {"component": "Cellar", "status": "unknown"}), attempt_context
    )
    assert (unknown_component.kind, "“Cellar”" in unknown_component.message) == (OutcomeKind.REJECTED, True)
    CACHET.apply(access, ActionCall("create", {"name": "Digests are late", "body": "Again."}), attempt_context)
    duplicate_name = CACHET.apply(access, UPDATE, attempt_context)
    assert "Use the incident ID instead" in duplicate_name.message
    # Only the create call changed anything.
    assert len(simulators.effects("cachet")) == 1


@pytest.mark.parametrize("fault", [{"kind": "status", "status": 503}, {"kind": "reset_before"}])
def test_failed_lookup_before_write_is_retryable(
    fault: dict[str, Any], access: ConnectionConfig, simulators: Simulators, attempt_context: AttemptContext
) -> None:
    simulators.inject_fault(slug="cachet", reads=True, times=3, **fault)
    outcome = CACHET.apply(access, UPDATE, attempt_context)
    assert (outcome.kind, outcome.retryable) == (OutcomeKind.NOT_SENT, True)
    assert simulators.journal("cachet") == []


def test_rejection_names_missing_token_ability(
    access: ConnectionConfig, simulators: Simulators, attempt_context: AttemptContext
) -> None:
    simulators.update_settings("cachet", abilities=["incidents.manage"])
    assert CACHET.apply(access, CREATE, attempt_context).kind is OutcomeKind.SUCCEEDED
    outcome = CACHET.apply(access, UPDATE, attempt_context)
    assert (outcome.kind, outcome.status) == (OutcomeKind.REJECTED, 403)
    assert "incident-updates.manage" in outcome.message


def test_rate_limit_honours_retry_after(serve: Serve, attempt_context: AttemptContext) -> None:
    server = serve(respond_with(429, {"message": "Too Many Attempts."}, {"Retry-After": "41"}))
    outcome = CACHET.apply(ConnectionConfig(server.url, {}, {"token": "1|0123456789"}), CREATE, attempt_context)
    assert (outcome.kind, outcome.retry_after_seconds) == (OutcomeKind.RETRY_LATER, 41.0)
    assert server.requests[0].target == "/api/incidents"
    assert server.requests[0].headers["authorization"] == "Bearer 1|0123456789"


def build_incident(number: int, message: str = "x") -> dict[str, Any]:
    attributes = {"id": number, "name": "Old", "message": message, "status": {"value": 4, "human": "Fixed"}}
    return {"id": str(number), "type": "incidents", "attributes": attributes}


def test_pagination_continues_while_next_link_exists(serve: Serve, attempt_context: AttemptContext) -> None:
    first_page = respond_with(
        200, {"data": [build_incident(1)], "links": {"next": "https://elsewhere.example/?page=2"}}
    )
    second_page = respond_with(200, {"data": [build_incident(2, f"x{HIDDEN_MARKER}")], "links": {"next": None}})
    server = serve(respond_by_route({"GET /status/api/incidents": respond_in_sequence(first_page, second_page)}))
    access = ConnectionConfig(f"{server.url}/status", {}, {"token": "1|0123456789"})
    assert CACHET.observe(access, CREATE, attempt_context).state is ObservedState.DESIRED
    assert [request.target for request in server.requests] == [
        "/status/api/incidents?page=1&per_page=100",
        "/status/api/incidents?page=2&per_page=100",
    ]


def test_action_parameters_are_compatible_with_statuspage() -> None:
    """A call written for Statuspage's required parameters and choices must also be valid for Cachet."""
    for name in ("create", "update", "resolve", "component_status"):
        cachet_params = {parameter.name: parameter for parameter in CACHET.action(name).parameters}
        statuspage_params = {parameter.name: parameter for parameter in STATUSPAGE.action(name).parameters}
        assert set(cachet_params) <= set(statuspage_params)
        assert [
            parameter
            for parameter in statuspage_params.values()
            if parameter.required and parameter.name not in cachet_params
        ] == []
        assert all(
            set(statuspage_params[key].choices) <= set(parameter.choices) for key, parameter in cachet_params.items()
        )


@pytest.mark.parametrize(
    ("abilities", "has_subscribers", "level"),
    [
        (["incidents.manage"], True, "ok"),
        (["incidents.manage", "subscribers.manage"], True, "warning"),
        (["incidents.manage"], False, "warning"),
    ],
)
def test_preflight_validates_token_although_reads_are_public(
    abilities: list[str], has_subscribers: bool, level: str, access: ConnectionConfig, simulators: Simulators
) -> None:
    simulators.update_settings("cachet", abilities=abilities, subscribers=has_subscribers)
    findings = {finding.code: finding for finding in CACHET.check_connection(access)}
    assert findings["sign-in"].level == level
    assert findings["components"].message == "Components (3): App, API, Share links."


def test_preflight_fails_for_invalid_token(connect: Connect) -> None:
    findings = CACHET.check_connection(connect("cachet", credentials={"token": "1|nobody-knows-it"}))
    assert [(finding.level, finding.code) for finding in findings] == [("ok", "version"), ("error", "sign-in")]


def test_preflight_fails_for_non_cachet_url(serve: Serve) -> None:
    server = serve(respond_with(200, {"hello": "world"}))
    findings = CACHET.check_connection(ConnectionConfig(server.url, {}, {"token": "1|0123456789"}))
    assert [(finding.level, finding.code) for finding in findings] == [("error", "sign-in")]
    assert "not a valid Cachet API response" in findings[0].message


@pytest.mark.parametrize(
    ("overrides", "problem"),
    [
        ({"components": {"API": "broken"}}, "Invalid state “broken” for “API”"),
        ({"components": "API"}, "“components” must map names to states."),
        ({"name": "x" * 256}, "“name” must be at most 255 characters."),
        ({"impact": "major"}, "Create a status page incident: unknown parameter “impact”."),
    ],
)
def test_invalid_parameters_fail_validation(overrides: dict[str, Any], problem: str) -> None:
    assert CACHET.validate_action(replace(CREATE, parameters={**CREATE.parameters, **overrides}))[0].startswith(problem)
