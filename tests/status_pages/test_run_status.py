"""What stakeholders are told about a run, when the next update is due, and the prompt after data loss."""

from __future__ import annotations

from datetime import timedelta

import pytest
from django.db import transaction
from django.urls import reverse

from apps.accounts.permissions import Visibility
from apps.checklists.models import Item, ItemKind
from apps.incidents import lifecycle
from apps.incidents.impact import scope
from apps.incidents.lifecycle import merging
from apps.incidents.models import Incident
from apps.playbooks.definition.effects import EffectKind, Operation
from apps.rollbacks.interventions import requests
from apps.status_pages.status_labels import OPERATIONS, PHASES, ROLLBACK
from apps.status_pages.updates.data_loss import TEMPLATE_NAME, draft_data_loss_update
from apps.status_pages.updates.incident_status import build_status
from apps.status_pages.updates.lifecycle import post_update
from apps.status_pages.updates.message_templates import render_template
from apps.status_pages.updates.milestones import list_runs
from apps.timeline.consumers import consume_events
from tests.accounts.factories import PersonFactory
from tests.deployments.factories import EnvironmentFactory
from tests.editor_pages import read_post_forms
from tests.incidents.factories import IncidentFactory
from tests.metrics.history_builder import HistoryBuilder
from tests.rollbacks.conftest import ONLY_HOSTING, scenario
from tests.story_model.markup import parse_html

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


def test_manual_restore_is_progress_and_prompts_until_the_loss_is_announced(scenario, browser_for):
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
    durations = [entry.duration for entry in get_status(incident).timeline if entry.duration]
    assert durations == [run.finished_at - run.approved_at]
    resolve_url = reverse("incidents:resolve", args=[incident.pk])
    for url in (incident.get_absolute_url(), run.get_absolute_url()):
        assert browser.get(url).text.count("data-loss-prompt") == 1, url
    loss = draft_data_loss_update(incident)
    assert browser.get(resolve_url).context["form"].initial["data_loss_notice"] == loss
    with transaction.atomic():  # the draft is never suggested for the public
        post_update(incident, by=scenario.rae, audience="public", text="We are on it.")
        assert browser.get(resolve_url).context["form"].initial["data_loss_notice"] == ""
        typed = {"audience": "public", "text": "Sorry.", "template": TEMPLATE_NAME}
        form = browser.post(reverse("status_pages:compose", args=[incident.pk]), typed).context["form"]
        assert (form.audiences, form.initial["data_loss_notice"]) == (["stakeholder"], loss)
        transaction.set_rollback(True)

    incident = lifecycle.resolve(incident, by=scenario.rae, anyway=True)
    consume_events()
    assert incident.updates.get(phase="resolved").author is None
    post_update(incident, by=scenario.rae, audience="stakeholder", text="All is well.")
    update_url = reverse("status_pages:compose", args=[incident.pk])
    page = browser.get(incident.get_absolute_url(), {"audience": "stakeholder", "template": TEMPLATE_NAME})
    [draft] = [form.data for form in read_post_forms(page.text) if "data_loss_notice" in form.data]
    browser.post(update_url, {**draft, "audience": "internal"})
    assert draft_data_loss_update(incident)
    consume_events()
    assert Item.objects.get(kind=ItemKind.DATA_LOSS_UPDATE).state == "open"

    with transaction.atomic():
        told_url = reverse("status_pages:data_loss_announced", args=[incident.pk])
        assert "Already told" in browser.get(told_url).text
        browser.post(told_url)
        assert draft_data_loss_update(incident) == ""
        transaction.set_rollback(True)
    browser.post(update_url, draft)
    consume_events()
    assert Item.objects.get(kind=ItemKind.DATA_LOSS_UPDATE).state == "done"
    assert "data-loss-prompt" not in browser.get(incident.get_absolute_url()).text
    assert render_template(lifecycle.reopen(incident, by=scenario.rae, reason="Again"), TEMPLATE_NAME).text


def test_incident_page_prompts_under_the_losses_and_has_a_banner_only_once_resolved(scenario, browser_for):
    run = scenario.approve(scenario.propose(ONLY_HOSTING.replace("steps:", "losses: [Carts are emptied.]\nsteps:")))
    browser, url = browser_for(scenario.rae), scenario.incident.get_absolute_url()
    assert "Carts are emptied. Waiting" in parse_html(browser.get(run.get_absolute_url()).text).text
    scenario.run(run)

    page = parse_html(browser.get(url).text)
    assert "Carts are emptied. Tell stakeholders · Already told" in page.find(having="data-losses").text
    assert page.find(id="data-loss").text == ""

    lifecycle.resolve(scenario.incident, by=scenario.rae, anyway=True)
    page = parse_html(browser.get(url).text)
    assert "Tell stakeholders about the data loss." in page.find(id="data-loss").text
    banner = page.find(having="data-notices")
    assert all(banner.find(id=name) is not None for name in ("warnings", "data-loss", "confirm-recovery"))


@pytest.mark.parametrize("kind", ["production", "staging"])
def test_runs_in_hidden_or_non_production_environments_are_not_described(incident, kind):
    other = EnvironmentFactory(service=incident.service, name="other", kind=kind)
    run = HistoryBuilder(other).rollback(incident)
    assert list_runs(incident) == ([run] if kind == "production" else [])
    assert (
        list_runs(scope.copy_for_viewer(incident, Visibility(environments=frozenset({incident.environment_id})))) == []
    )


def test_merge_keeps_a_promised_deadline_over_a_default_one(incident, ian):
    duplicate = IncidentFactory(environment=incident.environment, severity="P0")
    consume_events()
    duplicate.refresh_from_db()
    update = post_update(incident, by=ian, audience="stakeholder", text="One", next_update_minutes=120)
    assert duplicate.next_update_at < update.next_update_at
    assert merging.merge(duplicate, incident, by=ian).next_update_at == update.next_update_at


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


def test_draft_states_only_the_accepted_losses_that_were_incurred(scenario):
    playbook = """
version: 1
slug: links
name: Links
approvals: {all_of: [founder, client-success-lead]}
steps:
  - name: Roll back
    use: hosting.rollback
    with: {deployment: "{target.reference}"}
    data_loss: [{name: links, text: Share links must be resent.}]
  - {name: Review the result, manual: Review it.}
  - {name: Clear the carts, manual: Clear them., data_loss: [{name: carts, text: Carts are emptied.}]}
"""
    run = scenario.approve(scenario.propose(playbook))
    assert scenario.run(run).state == "needs_operator"
    draft = render_template(scenario.incident, TEMPLATE_NAME)
    assert (draft.subject, draft.text) == ("", "Share links must be resent.")
