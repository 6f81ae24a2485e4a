"""What stakeholders are told about a run, when the next update is due, and the prompt after data loss."""

from __future__ import annotations

from datetime import timedelta

import pytest
from django.urls import reverse

from apps.incidents import lifecycle
from apps.incidents.models import Incident
from apps.playbooks.definition.effects import EffectKind, Operation
from apps.rollbacks.interventions import requests
from apps.status_pages.status_labels import OPERATIONS, PHASES, ROLLBACK
from apps.status_pages.updates.data_loss import TEMPLATE_NAME, draft_data_loss_update
from apps.status_pages.updates.incident_status import build_status
from apps.status_pages.updates.lifecycle import post_update
from apps.status_pages.updates.message_templates import render_template
from apps.timeline.consumers import consume_events
from tests.accounts.factories import PersonFactory
from tests.incidents.factories import IncidentFactory
from tests.rollbacks.conftest import scenario

__all__ = ["scenario"]
PLAYBOOK = """
version: 1
slug: recovery
name: Recovery
update_cadence_minutes: 10
approvals: {all_of: [cto, security-specialist]}
steps:
  - {name: Turn off the feature, use: flags.flags_off, with: {flags: "{release.flags}"}}
  - {name: Restore the backup, manual: Restore it., risk: destructive, restores: true}
"""


def get_status(incident):
    return build_status(Incident.objects.with_related().get(pk=incident.pk), oldest_first=True)


def test_only_a_release_switch_is_called_a_rollback():
    assert {operation.kind for operation in Operation if OPERATIONS.get(operation) == ROLLBACK} == {EffectKind.RELEASE}


def test_manual_restore_is_progress_and_prompts_until_a_person_posts(scenario, browser_for):
    incident, browser = scenario.incident, browser_for(scenario.rae)
    scenario.ava = PersonFactory(organisation=scenario.organisation, roles=["cto"])
    scenario.cleo = PersonFactory(organisation=scenario.organisation, roles=["security-specialist"])
    run = scenario.approve(scenario.propose(PLAYBOOK))
    assert draft_data_loss_update(incident) == ""
    consume_events()
    incident.refresh_from_db()
    assert incident.next_update_at - run.proposed_at <= timedelta(minutes=10, seconds=5)
    post_update(incident, by=scenario.rae, audience="stakeholder", text="We are on it.")

    assert scenario.run(run).state == "needs_operator"
    status = get_status(incident)
    restore, flags = OPERATIONS[Operation.RESTORE_DATA], OPERATIONS[Operation.TURN_OFF_FLAGS]
    assert status.phase_text == f"{restore.ongoing} {flags.ongoing}"
    assert status.timeline[-1].label == "Data restore started"

    requests.request_adoption(run, 2, by=scenario.rae, reason="Done", evidence="Seen")
    assert scenario.run(run, until=lambda run: run.finished_at).state == "succeeded"
    assert get_status(incident).phase_text == f"{flags.done} {PHASES['monitoring']}"  # the restore is not verified
    resolve_url = reverse("incidents:resolve", args=[incident.pk])
    for url in (incident.get_absolute_url(), run.get_absolute_url(), resolve_url):
        assert browser.get(url).text.count("data-loss-prompt") == 1, url
    assert "data-resolution-preview" in browser.get(resolve_url).text

    incident = lifecycle.resolve(incident, by=scenario.rae, anyway=True)
    consume_events()
    assert incident.updates.get(phase="resolved").author is None
    post_update(incident, by=scenario.rae, audience="internal", text="Done.")
    post_update(incident, by=scenario.rae, audience="stakeholder", text=render_template(incident, TEMPLATE_NAME).text)
    assert "data-loss-prompt" not in browser.get(incident.get_absolute_url()).text


@pytest.mark.parametrize(("severity", "minutes"), [("P0", 15), ("P2", 60)])
def test_first_update_is_scheduled_from_the_declaration(environment, severity, minutes):
    incident = IncidentFactory(environment=environment, severity=severity)
    consume_events()
    incident.refresh_from_db()
    assert incident.next_update_at == incident.declared_at + timedelta(minutes=minutes)


def test_raising_the_severity_keeps_a_time_that_a_person_chose(incident, ian):
    update = post_update(incident, by=ian, audience="stakeholder", text="One", next_update_minutes=120)
    lifecycle.change_severity(incident, by=ian, severity="P0", reason="Worse")
    consume_events()
    incident.refresh_from_db()
    assert incident.next_update_at == update.next_update_at
