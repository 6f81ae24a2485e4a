"""The incident lifecycle: declare, take command, identify, recover and resolve."""

from __future__ import annotations

from concurrent.futures import ThreadPoolExecutor
from datetime import timedelta

import pytest
from django.db import DatabaseError, connections, transaction
from django.utils import timezone

from apps.core.exceptions import ApplicationError, ForbiddenError, InvalidInputError
from apps.incidents import lifecycle
from apps.incidents.models import Incident
from apps.incidents.states import TRANSITIONS
from apps.incidents.timeline import notes
from apps.timeline.audit_log import SYSTEM
from apps.timeline.models import Event
from tests.accounts.factories import OrganisationFactory
from tests.incidents.factories import IncidentFactory, create_live_deployment, create_production_environment

pytestmark = pytest.mark.django_db


def get_event_kinds(incident):
    return list(Event.objects.filter(incident=incident).order_by("pk").values_list("kind", flat=True))


def test_declaring_needs_minimal_fields_and_makes_declarer_commander(environment, ian):
    incident = lifecycle.declare(
        environment.organisation,
        by=ian,
        title="Share links fail",
        severity="P1",
        service=environment.service,
        environment=environment,
    )
    assert (incident.state, incident.reference, incident.commander) == ("investigating", "INC-1", ian)
    assert get_event_kinds(incident) == ["incident.declared"]


def test_incidents_are_numbered_per_organisation(environment):
    assert [IncidentFactory(environment=environment).number for _ in range(3)] == [1, 2, 3]
    assert IncidentFactory(environment=create_production_environment(OrganisationFactory())).number == 1


def test_stakeholder_cannot_declare(environment, stella):
    with pytest.raises(ForbiddenError, match="permission to declare and resolve incidents"):
        IncidentFactory(environment=environment, by=stella)
    assert not Incident.objects.exists()


@pytest.mark.parametrize(
    ("overrides", "field"),
    [
        ({"title": "  "}, "title"),
        ({"title": "x" * 201}, "title"),
        ({"title": "a\x00b"}, "title"),
        ({"severity": "P9"}, "severity"),
        ({"started_at": timezone.now() + timedelta(days=1)}, "started_at"),
        ({"affected_users_percent": 101.0}, "affected_users_percent"),
        ({"summary": "x" * 5000}, "summary"),
    ],
)
def test_invalid_input_raises_field_error(environment, overrides, field):
    with pytest.raises(InvalidInputError) as exc_info:
        IncidentFactory(environment=environment, **overrides)
    assert exc_info.value.extra["field"] == field
    assert not Incident.objects.exists()


def test_environment_must_belong_to_service(environment):
    other_environment = create_production_environment(OrganisationFactory())
    with pytest.raises(InvalidInputError) as exc_info:
        lifecycle.declare(
            environment.organisation,
            by=SYSTEM,
            title="x",
            severity="P1",
            service=environment.service,
            environment=other_environment,
        )
    assert exc_info.value.code == "unknown_reference"


def test_full_lifecycle_records_events_in_order(environment, ian):
    release = create_live_deployment(environment, "v2.31.0", 20)
    incident = IncidentFactory(environment=environment)
    lifecycle.take_command(incident, by=ian)
    lifecycle.identify(incident, by=ian, suspect=release, reason="Errors began after it")
    lifecycle.start_recovery(incident)
    lifecycle.start_monitoring(incident)
    resolved = lifecycle.resolve(incident, by=ian, note="Secret cause")
    assert resolved.state == "resolved"
    assert resolved.resolved_at is not None
    assert get_event_kinds(incident) == [
        "incident.declared",
        "incident.command_taken",
        "incident.suspected",
        "incident.identified",
        "incident.recovery_begun",
        "incident.monitored",
        "incident.noted",
        "incident.resolved",
    ]


def test_stakeholder_events_omit_notes_and_cause(environment, ian):
    incident = IncidentFactory(environment=environment, summary="canary-summary")
    notes.add_note(incident, by=ian, text="canary-note")
    lifecycle.identify(
        incident, by=ian, suspect=create_live_deployment(environment, "canary-version", 20), reason="canary-reason"
    )
    lifecycle.change_severity(incident, by=ian, severity="P0", reason="canary-severity")
    lifecycle.resolve(incident, by=ian, note="canary-resolution")
    external_events = Event.objects.filter(incident=incident).exclude(visibility="internal")
    assert external_events.count() == 3  # declared, identified and resolved
    assert not [event for event in external_events if "canary" in f"{event.text}{event.details}"]


def test_cannot_resolve_during_rollback(environment, ian):
    incident = IncidentFactory(environment=environment)
    lifecycle.start_recovery(incident)
    with pytest.raises(ApplicationError, match="A rollback is in progress"):
        lifecycle.resolve(incident, by=ian)
    lifecycle.halt_recovery(incident, reason="It failed.")
    assert lifecycle.resolve(incident, by=ian).state == "resolved"


@pytest.mark.parametrize(
    ("history", "state"),
    [
        ([], "investigating"),
        (["identify"], "identified"),
        (["identify", "start_recovery", "start_monitoring"], "identified"),
        (["start_recovery", "start_monitoring"], "investigating"),
        (["identify", "resolve", "reopen"], "investigating"),
    ],
)
def test_halted_recovery_keeps_only_a_standing_diagnosis(environment, ian, history, state):
    incident = IncidentFactory(environment=environment)
    for name in history:
        getattr(lifecycle, name)(incident, by=ian, **({"reason": "It is back"} if name == "reopen" else {}))
    lifecycle.start_recovery(incident)
    assert lifecycle.halt_recovery(incident, reason="It failed.").state == state


def test_resolved_incident_rejects_transitions_but_accepts_notes(environment, ian):
    incident = IncidentFactory(environment=environment)
    lifecycle.resolve(incident, by=ian)
    for action in (lifecycle.resolve, lifecycle.take_command, lifecycle.identify, lifecycle.start_recovery):
        with pytest.raises(ApplicationError) as exc_info:
            action(incident, by=ian)
        assert exc_info.value.extra["state"] == "resolved"
    notes.add_note(incident, by=ian, text="A thought afterwards")
    assert get_event_kinds(incident)[-1] == "incident.noted"


def test_reopening_continues_the_same_incident(environment, ian):
    incident = IncidentFactory(environment=environment)
    with pytest.raises(ApplicationError, match="already open"):
        lifecycle.reopen(incident, by=ian, reason="It is back")
    lifecycle.close(lifecycle.resolve(incident, by=ian), by=ian)
    with pytest.raises(InvalidInputError):
        lifecycle.reopen(incident, by=ian, reason=" ")
    reopened = lifecycle.reopen(incident, by=ian, reason="canary-reason")
    assert (reopened.state, reopened.resolved_at, reopened.closed_at) == ("investigating", None, None)
    external_events = Event.objects.filter(incident=incident).exclude(visibility="internal").order_by("pk")
    assert [event.text for event in external_events][-1] == "Ian Commander reopened the incident"
    assert not [event for event in external_events if "canary" in f"{event.text}{event.details}"]
    lifecycle.resolve(reopened, by=ian)
    assert Incident.objects.count() == 1, "metrics count it once"


def test_engine_transitions_are_idempotent(environment):
    incident = IncidentFactory(environment=environment)
    # Without a rollback in progress, these two calls do nothing.
    lifecycle.start_monitoring(incident)
    lifecycle.halt_recovery(incident, reason="no run")
    lifecycle.start_recovery(incident)
    lifecycle.start_recovery(incident)
    lifecycle.start_monitoring(incident)
    lifecycle.start_monitoring(incident)
    assert get_event_kinds(incident) == ["incident.declared", "incident.recovery_begun", "incident.monitored"]


def test_every_transition_targets_a_known_state():
    assert {target for targets in TRANSITIONS.values() for target in targets} <= set(TRANSITIONS)


@pytest.mark.django_db(transaction=True)
def test_database_rejects_state_change_without_audit_event(environment):
    incident = IncidentFactory(environment=environment)
    with pytest.raises(DatabaseError, match="has no audit event"), transaction.atomic():
        Incident.objects.filter(pk=incident.pk).update(state="identified")


@pytest.mark.django_db(transaction=True)
def test_concurrent_declarations_get_distinct_numbers(environment):
    def declare(_):
        try:
            return IncidentFactory(environment=environment).number
        finally:
            connections.close_all()

    with ThreadPoolExecutor(8) as executor:
        assert sorted(executor.map(declare, range(16))) == list(range(1, 17))
