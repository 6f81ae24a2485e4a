"""PagerDuty adapter: pages and notes are not duplicated by retries."""

import json
from dataclasses import replace

import pytest

from apps.providers.registry import get_provider
from rollback_portal.adapters.pagerduty.client import get_events_config
from rollback_portal.sdk.contract import (
    ActionCall,
    AttemptContext,
    ConnectionConfig,
    IdempotencyClass,
    ObservedState,
    OutcomeKind,
    Provider,
    ResourceKind,
    VerificationStatus,
)
from rollback_portal.simulators import Simulators
from tests.adapters.conftest import Connect, Serve
from tests.adapters.support.raw import respond_by_route, respond_with

TRIGGER = ActionCall("trigger", {"summary": "Portal release broken"})
# QMOTION00411 is the simulator's seeded open incident.
NOTE = ActionCall("note", {"incident": "QMOTION00411", "content": "Rolled back to v2.30.3"})


@pytest.fixture
def pagerduty() -> Provider:
    """The adapter."""
    return get_provider("pagerduty")


@pytest.fixture
def access(connect: Connect) -> ConnectionConfig:
    """Connection config for the simulator."""
    return connect("pagerduty")


@pytest.mark.parametrize("routing_key", [True, False])
def test_repeated_trigger_creates_one_incident(
    routing_key: bool,
    pagerduty: Provider,
    connect: Connect,
    attempt_context: AttemptContext,
    second_attempt: AttemptContext,
    simulators: Simulators,
) -> None:
    access = connect("pagerduty", credentials={} if routing_key else {"routing_key": ""})
    for attempt in (attempt_context, second_attempt):
        assert pagerduty.apply(access, TRIGGER, attempt).kind is OutcomeKind.SUCCEEDED
        simulators.advance(5)
    observation = pagerduty.observe(access, TRIGGER, second_attempt)
    assert observation.state is ObservedState.DESIRED
    incidents = simulators.state("pagerduty")["accounts"]["motion-mavericks"]["incidents"].values()
    assert [incident["title"] for incident in incidents].count("Portal release broken") == 1
    # Another step has a different idempotency key, so this incident is not its own.
    other_attempt = replace(attempt_context, idempotency_key="idem-2")
    assert pagerduty.observe(access, TRIGGER, other_attempt).state is ObservedState.OTHER


def test_trigger_is_not_verified_until_incident_exists(
    pagerduty: Provider, access: ConnectionConfig, attempt_context: AttemptContext, simulators: Simulators
) -> None:
    simulators.update_settings("pagerduty", event_delay_seconds=60)
    pagerduty.apply(access, TRIGGER, attempt_context)
    assert pagerduty.verify(access, TRIGGER, attempt_context).status is VerificationStatus.NOT_YET
    simulators.advance(61)
    assert pagerduty.verify(access, TRIGGER, attempt_context).status is VerificationStatus.SATISFIED


def test_routing_key_without_api_token_can_only_trigger(
    pagerduty: Provider, connect: Connect, attempt_context: AttemptContext
) -> None:
    access = connect("pagerduty", credentials={"api_token": ""})
    assert pagerduty.apply(access, TRIGGER, attempt_context).kind is OutcomeKind.SUCCEEDED
    assert pagerduty.observe(access, TRIGGER, attempt_context).state is ObservedState.UNREADABLE
    assert pagerduty.verify(access, TRIGGER, attempt_context).status is VerificationStatus.SATISFIED
    assert pagerduty.apply(access, NOTE, attempt_context).kind is OutcomeKind.NOT_SENT
    assert {finding.level for finding in pagerduty.check_connection(access)} == {"ok", "warning"}


def test_trigger_requires_routing_key_or_service_id(
    pagerduty: Provider, connect: Connect, attempt_context: AttemptContext
) -> None:
    access = connect("pagerduty", credentials={"routing_key": ""}, settings={"service_id": ""})
    outcome = pagerduty.apply(access, TRIGGER, attempt_context)
    assert outcome.kind is OutcomeKind.REJECTED
    assert "Nothing was sent" in outcome.message
    assert "service" in {finding.code for finding in pagerduty.check_connection(access) if finding.level == "warning"}


def test_note_is_found_by_its_marker(
    pagerduty: Provider, access: ConnectionConfig, attempt_context: AttemptContext, simulators: Simulators
) -> None:
    assert pagerduty.observe(access, NOTE, attempt_context).state is ObservedState.OTHER
    assert pagerduty.apply(access, NOTE, attempt_context).kind is OutcomeKind.SUCCEEDED
    assert pagerduty.observe(access, NOTE, attempt_context).state is ObservedState.DESIRED
    assert pagerduty.observe(access, NOTE, replace(attempt_context, marker="rp-other")).state is ObservedState.OTHER


def test_unknown_from_email_fails_preflight_and_apply(
    pagerduty: Provider, connect: Connect, attempt_context: AttemptContext
) -> None:
    access = connect("pagerduty", settings={"from_email": "nobody@example.com"})
    assert "from" in {finding.code for finding in pagerduty.check_connection(access) if finding.level == "error"}
    outcome = pagerduty.apply(access, NOTE, attempt_context)
    assert outcome.kind is OutcomeKind.REJECTED
    assert "From" in outcome.message


def test_note_on_unknown_incident_is_rejected(
    pagerduty: Provider, access: ConnectionConfig, attempt_context: AttemptContext
) -> None:
    assert (
        pagerduty.apply(access, ActionCall("note", {"incident": "QNONE", "content": "x"}), attempt_context).kind
        is OutcomeKind.REJECTED
    )


def test_event_has_dedup_key_and_no_authorization_header(
    pagerduty: Provider, serve: Serve, attempt_context: AttemptContext
) -> None:
    server = serve(respond_by_route({"POST /v2/enqueue": respond_with(202, {"status": "success"})}))
    test_access = ConnectionConfig(server.url, {"from_email": "a@example.com"}, {"routing_key": "r" * 32})
    assert pagerduty.apply(test_access, TRIGGER, attempt_context).kind is OutcomeKind.SUCCEEDED
    (request,) = server.requests
    assert "authorization" not in request.headers
    body = request.json()
    assert body["dedup_key"] == f"rollback-portal-{attempt_context.idempotency_key}"
    assert body["event_action"] == "trigger"
    assert body["payload"]["severity"] == "critical"


def test_note_is_verified_by_response_if_notes_cannot_be_listed(
    pagerduty: Provider, serve: Serve, attempt_context: AttemptContext
) -> None:
    note = respond_with(200, {"note": {"id": "PN1", "content": "x"}})
    server = serve(respond_by_route({"POST /incidents/P1/notes": note}))
    test_access = ConnectionConfig(server.url, {"from_email": "a@example.com"}, {"api_token": "token-123"})
    call = ActionCall("note", {"incident": "P1", "content": "x"})
    assert pagerduty.observe(test_access, call, attempt_context).state is ObservedState.UNREADABLE
    assert pagerduty.apply(test_access, call, attempt_context).kind is OutcomeKind.SUCCEEDED
    assert server.requests[-1].json() == {"note": {"content": f"x\n\n[{attempt_context.marker}]"}}
    assert server.requests[-1].headers["from"] == "a@example.com"
    assert server.requests[-1].headers["authorization"] == "Token token=token-123"
    assert pagerduty.verify(test_access, call, attempt_context).status is VerificationStatus.SATISFIED


def test_conflict_is_ambiguous_if_incidents_cannot_be_listed(
    pagerduty: Provider, serve: Serve, attempt_context: AttemptContext
) -> None:
    server = serve(
        respond_by_route(
            # PagerDuty also returns error 2001 for a duplicate incident key, which only the listing could confirm.
            {"POST /incidents": respond_with(400, {"error": {"code": 2001}}), "GET /incidents": respond_with(403, {})}
        )
    )
    test_access = ConnectionConfig(
        server.url, {"from_email": "a@example.com", "service_id": "P1"}, {"api_token": "token-123"}
    )
    assert pagerduty.apply(test_access, TRIGGER, attempt_context).kind is OutcomeKind.AMBIGUOUS


@pytest.mark.parametrize(
    ("rest_url", "events_url"),
    [
        ("", ""),
        ("https://api.pagerduty.com", "https://events.pagerduty.com"),
        ("https://api.eu.pagerduty.com/", "https://events.eu.pagerduty.com"),
        ("http://127.0.0.1:9/pagerduty", "http://127.0.0.1:9/pagerduty"),
    ],
)
def test_events_api_has_separate_host_only_on_pagerduty_com(rest_url: str, events_url: str) -> None:
    assert get_events_config(ConnectionConfig(rest_url, {}, {})).base_url == events_url


ACKNOWLEDGE = ActionCall("acknowledge", {"incident": "QMOTION00411"})
RESOLVE = ActionCall("resolve", {"incident": "QMOTION00411", "resolution": "Back on v2.30.4"})
RESPONDERS = ActionCall(
    "request_responders", {"incident": "QMOTION00411", "users": ["PMOTIONU2"], "message": "Please join"}
)


def get_incident_status(simulators: Simulators, incident: str = "QMOTION00411") -> str:
    """Return an incident's status in the simulator."""
    status: str = simulators.state("pagerduty")["accounts"]["motion-mavericks"]["incidents"][incident]["status"]
    return status


@pytest.mark.parametrize("repeats", ["refuse", "accept"])
@pytest.mark.parametrize("call", [ACKNOWLEDGE, RESOLVE], ids=["acknowledge", "resolve"])
def test_status_change_is_idempotent(
    repeats: str,
    call: ActionCall,
    pagerduty: Provider,
    access: ConnectionConfig,
    attempt_context: AttemptContext,
    second_attempt: AttemptContext,
    simulators: Simulators,
) -> None:
    # Whether PagerDuty refuses or accepts a repeated status change.
    simulators.update_settings("pagerduty", repeats=repeats)
    for attempt in (attempt_context, second_attempt):
        assert pagerduty.apply(access, call, attempt).kind is OutcomeKind.SUCCEEDED
    assert pagerduty.verify(access, call, attempt_context).status is VerificationStatus.SATISFIED
    assert get_incident_status(simulators) == {"acknowledge": "acknowledged", "resolve": "resolved"}[call.action]
    assert len([effect for effect in simulators.effects("pagerduty") if effect["kind"] == "status"]) == 1


def test_acknowledge_does_not_reopen_resolved_incident(
    pagerduty: Provider, access: ConnectionConfig, attempt_context: AttemptContext, simulators: Simulators
) -> None:
    simulators.run_action("pagerduty", "resolve", incident="QMOTION00411")
    assert pagerduty.observe(access, ACKNOWLEDGE).state is ObservedState.OTHER
    outcome = pagerduty.apply(access, ACKNOWLEDGE, attempt_context)
    assert outcome.kind is OutcomeKind.REJECTED
    assert "would reopen it" in outcome.message
    assert simulators.journal("pagerduty") == []


@pytest.mark.parametrize("routing_key", [True, False])
@pytest.mark.parametrize("event_keys", ["shown", "on_alerts"])
def test_incident_triggered_with_key_is_resolved_by_key(
    routing_key: bool,
    event_keys: str,
    pagerduty: Provider,
    connect: Connect,
    attempt_context: AttemptContext,
    simulators: Simulators,
) -> None:
    # Whether PagerDuty returns the deduplication key on the incident or only on its alerts.
    simulators.update_settings("pagerduty", event_keys=event_keys)
    access = connect("pagerduty")
    trigger, resolve = (
        ActionCall("trigger", {"summary": "Broken", "key": "inc-7"}),
        ActionCall("resolve", {"key": "inc-7"}),
    )
    pagerduty.apply(access, trigger, attempt_context)
    simulators.advance(5)
    assert pagerduty.observe(access, trigger, attempt_context).state is ObservedState.DESIRED
    test_access = access if routing_key else connect("pagerduty", credentials={"routing_key": ""})
    assert pagerduty.observe(test_access, resolve).identity == {"status": "triggered"}
    assert (
        pagerduty.apply(test_access, resolve, replace(attempt_context, idempotency_key="idem-2")).kind
        is OutcomeKind.SUCCEEDED
    )
    simulators.advance(5)
    assert pagerduty.verify(test_access, resolve, attempt_context).status is VerificationStatus.SATISFIED
    assert pagerduty.observe(access, trigger, attempt_context).state is ObservedState.OTHER, (
        "a resolved key can be triggered again"
    )


def test_open_incident_takes_precedence_over_resolved_with_same_key(
    pagerduty: Provider, access: ConnectionConfig, attempt_context: AttemptContext, simulators: Simulators
) -> None:
    trigger = ActionCall("trigger", {"summary": "Broken", "key": "inc-7"})
    # Trigger, resolve, then trigger again with the same key.
    for number in range(2):
        pagerduty.apply(access, trigger, replace(attempt_context, idempotency_key=f"idem-{number}"))
        simulators.advance(5)
        if number == 0:
            pagerduty.apply(access, ActionCall("resolve", {"key": "inc-7"}), attempt_context)
            simulators.advance(5)
    assert pagerduty.observe(access, ActionCall("resolve", {"key": "inc-7"})).identity == {"status": "triggered"}


def test_resolve_with_unknown_key_is_rejected(
    pagerduty: Provider, connect: Connect, attempt_context: AttemptContext, simulators: Simulators
) -> None:
    access = connect("pagerduty", credentials={"routing_key": ""})
    call = ActionCall("resolve", {"key": "never-opened"})
    assert pagerduty.observe(access, call).identity == {"status": "absent"}
    assert pagerduty.apply(access, call, attempt_context).kind is OutcomeKind.REJECTED
    assert simulators.journal("pagerduty") == []


@pytest.mark.parametrize("parameters", [{}, {"incident": "Q1", "key": "k"}, {"key": "k" * 256}, {"incident": ""}])
def test_status_change_requires_exactly_one_incident_selector(parameters: dict[str, str], pagerduty: Provider) -> None:
    assert len(pagerduty.validate_action(ActionCall("resolve", parameters))) == 1


@pytest.mark.parametrize(
    ("code", "status", "kind"),
    [
        (1001, 400, OutcomeKind.SUCCEEDED),  # already resolved
        (1001, 409, OutcomeKind.SUCCEEDED),
        (1002, 400, OutcomeKind.REJECTED),  # already acknowledged
        (1005, 400, OutcomeKind.RETRY_LATER),  # concurrent update
        (1005, 409, OutcomeKind.RETRY_LATER),
        (1008, 400, OutcomeKind.REJECTED),  # unknown From user
        (2010, 403, OutcomeKind.REJECTED),  # access denied
    ],
)
def test_status_change_error_codes_map_to_outcomes(
    code: int, status: int, kind: OutcomeKind, pagerduty: Provider, serve: Serve, attempt_context: AttemptContext
) -> None:
    server = serve(
        respond_by_route({"PUT /incidents/P1": respond_with(status, {"error": {"message": "No", "code": code}})})
    )
    test_access = ConnectionConfig(server.url, {"from_email": "a@example.com"}, {"api_token": "token-123"})
    assert pagerduty.apply(test_access, ActionCall("resolve", {"incident": "P1"}), attempt_context).kind is kind
    assert sum(request.method == "PUT" for request in server.requests) == 1


def test_status_update_is_unrepeatable_and_unobservable(
    pagerduty: Provider, access: ConnectionConfig, attempt_context: AttemptContext, simulators: Simulators
) -> None:
    call = ActionCall(
        "status_update", {"incident": "QMOTION00411", "message": "We are going back.", "subject": "Portal"}
    )
    assert "plan does not include" in pagerduty.apply(access, call, attempt_context).message
    simulators.update_settings("pagerduty", plan="business")
    assert pagerduty.apply(access, call, attempt_context).kind is OutcomeKind.SUCCEEDED
    assert pagerduty.action("status_update").idempotency_class is IdempotencyClass.UNREPEATABLE
    assert pagerduty.observe(access, call, attempt_context).state is ObservedState.UNREADABLE
    (status_update,) = simulators.state("pagerduty")["accounts"]["motion-mavericks"]["incidents"]["QMOTION00411"][
        "status_updates"
    ]
    assert (status_update["message"], status_update["subject"]) == ("We are going back.", "Portal")


def test_responders_are_requested_as_connection_user(
    pagerduty: Provider, access: ConnectionConfig, attempt_context: AttemptContext, simulators: Simulators
) -> None:
    simulators.update_settings("pagerduty", abilities=["coordinated_responding"])
    assert pagerduty.apply(access, RESPONDERS, attempt_context).kind is OutcomeKind.SUCCEEDED
    (entry,) = simulators.journal("pagerduty")
    assert json.loads(entry["body"]) == {
        "requester_id": "PMOTIONU1",
        "message": f"Please join\n\n[{attempt_context.marker}]",
        "responder_request_targets": [{"responder_request_target": {"id": "PMOTIONU2", "type": "user_reference"}}],
    }
    assert pagerduty.observe(access, RESPONDERS, attempt_context).state is ObservedState.DESIRED
    assert (
        pagerduty.observe(access, RESPONDERS, replace(attempt_context, marker="rp-other")).state is ObservedState.OTHER
    )


def test_plan_without_responder_feature_rejects_the_request(
    pagerduty: Provider, access: ConnectionConfig, attempt_context: AttemptContext, simulators: Simulators
) -> None:
    simulators.update_settings("pagerduty", abilities=["teams"])
    outcome = pagerduty.apply(access, RESPONDERS, attempt_context)
    assert (outcome.kind, outcome.status) == (OutcomeKind.REJECTED, 402)
    assert "plan does not include this feature" in outcome.message
    assert pagerduty.observe(access, RESPONDERS, attempt_context).state is ObservedState.UNREADABLE


def test_shift_end_is_reported_in_utc(pagerduty: Provider, serve: Serve) -> None:
    shift = {"escalation_level": 1, "user": {"summary": "Ada"}, "end": "2026-03-02T09:00:00+11:00"}
    server = serve(respond_by_route({"GET /oncalls": respond_with(200, {"oncalls": [shift]})}))
    test_access = ConnectionConfig(server.url, {}, {"api_token": "y_NbAkKc66ryYTWUXYEu"})
    assert pagerduty.run_check(test_access, ActionCall("on_call", {})).readings == (
        ("done", "1. Ada, until 1 Mar, 22:00 UTC"),
    )


@pytest.mark.parametrize("parameters", [{}, {"users": []}, {"users": ["a/b"]}])
def test_responder_request_requires_valid_users(parameters: dict[str, list[str]], pagerduty: Provider) -> None:
    call = ActionCall("request_responders", {"incident": "Q1", "message": "x", **parameters})
    assert len(pagerduty.validate_action(call)) == 1


def test_oauth_token_uses_bearer_and_preflight_reports_expiry(pagerduty: Provider, serve: Serve) -> None:
    server = serve(respond_by_route({"GET /incidents": respond_with(200, {"incidents": []})}))
    test_access = ConnectionConfig(server.url, {"from_email": "a@example.com"}, {"api_token": "pdus+_0XBPWQQ_1234"})
    assert "expiry" in {finding.code for finding in pagerduty.check_connection(test_access)}
    assert {request.headers["authorization"] for request in server.requests} == {"Bearer pdus+_0XBPWQQ_1234"}


@pytest.mark.parametrize(
    ("user", "service", "code", "level"),
    [
        ({"email": "a@example.com", "role": "read_only_user"}, {"status": "active"}, "from", "error"),
        ({"email": "A@example.com", "role": "user"}, {"status": "active"}, "from", "ok"),
        ({"email": "a@example.com"}, {"status": "disabled"}, "service", "warning"),
        ({"email": "a@example.com"}, {"status": "maintenance"}, "service", "warning"),
    ],
)
def test_preflight_reports_read_only_user_and_inactive_service(
    user: dict[str, str], service: dict[str, str], code: str, level: str, pagerduty: Provider, serve: Serve
) -> None:
    listings = {"incidents": [], "users": [user], "abilities": ["coordinated_responding"]}
    routes = {f"GET /{name}": respond_with(200, {name: entries}) for name, entries in listings.items()}
    server = serve(
        respond_by_route({**routes, "GET /services/P1": respond_with(200, {"service": {"name": "web", **service}})})
    )
    test_access = ConnectionConfig(
        server.url, {"from_email": "a@example.com", "service_id": "P1"}, {"api_token": "token-123"}
    )
    assert {finding.code: finding.level for finding in pagerduty.check_connection(test_access)}[code] == level


@pytest.mark.parametrize("routing_key", [True, False])
@pytest.mark.parametrize("key", ["", "db-down"])
def test_webhook_for_own_incident_creates_no_alert(
    routing_key: bool,
    key: str,
    pagerduty: Provider,
    connect: Connect,
    attempt_context: AttemptContext,
    simulators: Simulators,
) -> None:
    access = connect("pagerduty", credentials={} if routing_key else {"routing_key": ""})
    call = ActionCall("trigger", {"summary": "Portal release broken", **({"key": key} if key else {})})
    assert pagerduty.apply(access, call, attempt_context).kind is OutcomeKind.SUCCEEDED
    simulators.advance(5)
    assert pagerduty.observe(access, call, attempt_context).state is ObservedState.DESIRED
    incidents = simulators.state("pagerduty")["accounts"]["motion-mavericks"]["incidents"].values()
    own_incident_id = next(candidate["id"] for candidate in incidents if candidate["title"] == "Portal release broken")
    hook = pagerduty.hook
    assert hook

    def count_alerts(incident: str, lookup_access: ConnectionConfig = access) -> int:
        data = {"id": incident, "title": "Portal release broken", "incident_key": None}
        payload = {"event": {"event_type": "incident.triggered", "data": data}}
        return len(hook.alerts(hook.completed(payload, lambda: lookup_access)))

    assert count_alerts(own_incident_id) == 0
    assert count_alerts("QMOTION00411") == 1, "an incident created outside the portal raises an alert"
    assert count_alerts("QNOBODY") == 1, "an incident that cannot be looked up raises an alert"
    # Without an API token, the portal cannot recognise its own incident.
    assert count_alerts(own_incident_id, replace(access, credentials={"routing_key": "r" * 32})) == 1


def test_resolved_incidents_do_not_displace_open_ones(pagerduty, connect, attempt_context, second_attempt, monkeypatch):
    access = connect("pagerduty", credentials={"routing_key": ""})
    pagerduty.apply(access, TRIGGER, attempt_context)
    first, second = pagerduty.list_choices(access, ResourceKind.INCIDENT)
    pagerduty.apply(access, ActionCall("resolve", {"incident": first.value}), second_attempt)
    monkeypatch.setattr("rollback_portal.adapters.pagerduty.client.MAX_CHOICES", 1)
    assert pagerduty.list_choices(access, ResourceKind.INCIDENT) == [second]
