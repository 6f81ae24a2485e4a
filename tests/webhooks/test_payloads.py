"""Operations produce the documented events. `Receiver.receive` checks each against its schema."""

from datetime import timedelta

import pytest
from django.utils import timezone

from apps.deployments import events as deployment_events
from apps.deployments.services.archiving import archive_environment
from apps.deployments.services.renaming import rename_service
from apps.drills import lifecycle as drills
from apps.incidents import lifecycle as incidents
from apps.incidents.impact import scope_changes
from apps.incidents.lifecycle import corrections
from apps.incidents.lifecycle.merging import merge
from apps.incidents.timeline import notes
from apps.paging import lifecycle as paging
from apps.paging.models import Page
from apps.providers.models import Connection
from apps.readiness import events as readiness_events
from apps.releases.tracking.merging import merge_deployments
from apps.rollbacks import lifecycle as rollbacks
from apps.timeline.audit_log import SYSTEM, record_event
from apps.webhooks.payloads import EVENT_NAMES
from tests.accounts.factories import PersonFactory
from tests.conventions.sources import DOCS
from tests.deployments.factories import DeploymentFactory, EnvironmentFactory
from tests.rollbacks.conftest import ONLY_HOSTING
from tests.webhooks.support.receiver import declare


def create_administrator(organisation):
    return PersonFactory(organisation=organisation, roles=["admin"])


def test_incident_lifecycle_and_merge(subscribe, ada, environment):
    duplicate = declare(environment)
    receiver = subscribe(ada, EVENT_NAMES)
    incident = declare(environment)
    merge(duplicate, incident, by=ada)
    incidents.change_severity(incident, by=SYSTEM, severity="P0")
    incidents.resolve(incident, by=SYSTEM)
    incidents.reopen(incident, by=SYSTEM, reason="It is back")

    verbs = ["declared", "merged", "severity_changed", "resolved", "note_added", "reopened"]
    assert receiver.receive_types() == [f"incident.{verb}" for verb in verbs]
    merged = receiver.receive()[1]
    assert merged["data"]["merged_into_id"] == str(incident.pk)
    assert merged["is_drill"] is False


def test_event_that_is_queued_late_shows_no_later_state(subscribe, ada, environment):
    survivor = declare(environment)
    receiver = subscribe(ada, ["incident.declared", "incident.severity_changed"])
    incident = declare(environment)
    incidents.change_severity(incident, by=SYSTEM, severity="P0")
    incident = incidents.change_severity(incident, by=SYSTEM, severity="P2", reason="Few users")
    merge(incident, survivor, by=ada)

    subjects = [payload["data"] for payload in receiver.receive()]
    assert [subject["severity"] for subject in subjects] == ["P1", "P0", "P2"]
    assert {subject["merged_into_id"] for subject in subjects} == {None}
    assert not any("state" in subject for subject in subjects)


def test_note_rename_and_move_reach_only_their_subscribers(subscribe, ada, environment):
    incident = declare(environment)
    receiver = subscribe(ada, EVENT_NAMES)
    other_receiver = subscribe(ada, ["incident.resolved"])
    commander = PersonFactory(organisation=ada.organisation, roles=["incident-commander"])
    note = notes.add_note(incident, by=commander, text="Confidential")
    notes.correct(note, by=commander, text="Still confidential")
    corrections.correct(incident, by=commander, title="Slow checkout")
    scope_changes.move(incident, EnvironmentFactory(service=environment.service, name="eu"), by=commander)

    assert receiver.receive_types() == ["incident.note_added", "incident.renamed", "incident.moved"]
    noted, renamed, moved = (payload["data"] for payload in receiver.receive())
    assert (noted["note_id"], renamed["title"], moved["environment"]) == (str(note.pk), "Slow checkout", "eu")
    assert noted["id"] == moved["id"] == str(incident.pk)
    assert note.text not in str(noted)
    assert other_receiver.receive() == []


@pytest.mark.parametrize("is_external", [False, True])
def test_acknowledged_page(subscribe, ada, environment, is_external):
    receiver = subscribe(ada, ["page.acknowledged"])
    commander = PersonFactory(organisation=ada.organisation, roles=["incident-commander"])
    now = timezone.now()
    fields = {"title": "Errors", "severity": "P1", "level": "primary", "triggered_at": now, "routed_at": now}
    page = Page.objects.create(
        organisation=ada.organisation, incident=declare(environment), environment=environment, **fields
    )
    if is_external:
        paging.record_external_acknowledgement(page, Connection(name="PagerDuty"))
    else:
        paging.acknowledge(page, by=commander)
    (payload,) = receiver.receive()
    assert payload["data"]["incident_id"] == str(page.incident_id)
    assert payload["data"]["acknowledged_by_id"] == (None if is_external else str(commander.pk))


def test_past_incident_is_marked(receiver, environment):
    yesterday = timezone.now() - timedelta(days=1)
    declare(environment, started_at=yesterday, resolved_at=yesterday + timedelta(hours=1))
    incidents.resolve(declare(environment), by=SYSTEM)
    assert [payload["data"]["is_historical"] for payload in receiver.receive()] == [True, False]


def test_incident_lists_every_environment_after_renaming_and_archiving(subscribe, ada, environment):
    receiver = subscribe(ada, ["incident.resolved"])
    europe = EnvironmentFactory(service=environment.service, name="eu")
    incident = declare(environment)
    merge(declare(europe), incident, by=ada)
    incidents.resolve(incident, by=SYSTEM)
    rename_service(environment.service, "store", by=ada)
    archive_environment(europe, by=ada)
    (payload,) = receiver.receive()
    assert payload["data"]["affected_environments"] == [f"store/{environment.name}", "store/eu"]


def test_coordinated_rollback_has_group_and_member_events(fleet, subscribe):
    receiver = subscribe(create_administrator(fleet.organisation), EVENT_NAMES)
    group = fleet.run(fleet.approve(fleet.propose([fleet.web, fleet.eu])))

    types = receiver.receive_types()
    assert types.count("approval.requested") == types.count("approval.granted") == 2
    for verb in ("proposed", "approved", "started", "succeeded"):
        assert types.count(f"rollback.{verb}") == 2
    assert types.count("rollback_group.proposed") == types.count("rollback_group.finished") == 1
    data_by_type = {payload["type"]: payload["data"] for payload in receiver.receive()}
    assert data_by_type["rollback.succeeded"]["group_id"] == str(group.pk)
    assert data_by_type["rollback_group.finished"]["state"] == "succeeded"
    assert [name for name, subject in data_by_type.items() if "state" in subject] == ["rollback_group.finished"]


def test_cancellation_is_sent_once_when_the_run_has_ended(scenario, subscribe):
    receiver = subscribe(create_administrator(scenario.organisation), ["rollback.cancelled"])
    rollbacks.cancel(scenario.propose(ONLY_HOSTING), by=scenario.rae, reason="Wrong target")
    approved = scenario.approve(scenario.propose())
    rollbacks.cancel(approved, by=scenario.rae, reason="Wrong target")
    assert len(receiver.receive()) == 1
    scenario.run(approved)
    assert len(receiver.receive()) == 2


def test_drill_is_marked(scenario, subscribe):
    receiver = subscribe(create_administrator(scenario.organisation))
    staging = EnvironmentFactory(service=scenario.environment.service, name="staging", kind="staging")
    drills.start(scenario.publish(ONLY_HOSTING).playbook, by=scenario.rae, environment=staging)
    assert [payload["is_drill"] for payload in receiver.receive()] == [True]


def test_verdict_of_a_merged_deployment_names_the_survivor(subscribe, ada, environment):
    duplicate, survivor = DeploymentFactory.create_batch(2, environment=environment, version="v2")
    receiver = subscribe(ada, EVENT_NAMES)
    record_event(deployment_events.VERIFICATION_FAILED, duplicate, by=SYSTEM, reason="Errors rose.")
    assert merge_deployments(survivor, duplicate)
    (payload,) = receiver.receive()
    assert payload["data"]["id"] == str(survivor.pk)
    assert payload["data"]["reason"] == "Errors rose."


def test_readiness_change(subscribe, ada, environment):
    receiver = subscribe(ada, EVENT_NAMES)
    details = {"state": "at_risk", "previous_state": "ready", "checks": ["target"]}
    record_event(readiness_events.STATE_CHANGED, environment, details, by=SYSTEM)
    (payload,) = receiver.receive()
    assert payload["data"]["service"] == "shop"
    assert payload["data"]["failing_checks"] == ["target"]


def test_reference_lists_every_event():
    reference = (DOCS / "configure/event-webhooks.md").read_text()
    assert [name for name in EVENT_NAMES if f"`{name}`" not in reference] == []
