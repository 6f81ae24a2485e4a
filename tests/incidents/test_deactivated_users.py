"""Unfinished work does not look assigned once its user is deactivated or loses a role."""

from django.utils import timezone

from apps.accounts.lifecycle import deactivate_person, revoke_role
from apps.checklists.commitments import iter_commitments
from apps.checklists.lifecycle import add_item
from apps.checklists.models import ChecklistKind
from apps.incidents import lifecycle
from apps.incidents.models import Incident
from apps.timeline.audit_log import SYSTEM
from apps.timeline.models import Event
from tests.accounts.factories import PersonFactory
from tests.incidents.factories import IncidentFactory
from tests.timeline.consuming import consuming_events


def test_commander_is_unassigned_only_from_open_incidents(environment, ian):
    open_incident, resolved_incident = IncidentFactory.create_batch(2, environment=environment)
    Incident.objects.update(commander=ian)
    lifecycle.resolve(resolved_incident, by=ian)
    with consuming_events():
        deactivate_person(ian, by=SYSTEM)
    assert Incident.objects.get(commander=None) == open_incident
    assert Event.objects.get(kind="incident.commander_deactivated").incident_id == open_incident.pk


def test_follow_up_marks_its_deactivated_owner(environment, ian):
    incident = IncidentFactory(environment=environment)
    add_item(incident, ChecklistKind.TASKS, by=ian, text="Add an alert", owner=ian, due_at=timezone.now())
    deactivate_person(ian, by=SYSTEM)
    assert [follow_up.owner for follow_up in iter_commitments(incident)] == [f"{ian.name} (deactivated)"]


def test_commander_is_unassigned_with_their_last_qualifying_role(environment):
    roles = ["incident-commander", "reliability-partner", "stakeholder"]
    commander = PersonFactory(organisation=environment.organisation, roles=roles)
    lifecycle.take_command(IncidentFactory(environment=environment), by=commander)
    for slug, expected in (("incident-commander", commander), ("reliability-partner", None)):
        with consuming_events():
            revoke_role(commander, commander.roles.get(slug=slug), by=SYSTEM)
        assert Incident.objects.get().commander == expected
    assert Event.objects.filter(kind="incident.commander_access_revoked").count() == 1
