"""Monitors, recommendations and readiness reflect a removed playbook or user."""

import pytest
from django.urls import reverse
from django.utils import timezone

from apps.accounts.lifecycle import deactivate_person, revoke_role
from apps.deployments.models import Environment
from apps.detection.models import Watch
from apps.playbooks.lifecycle import upkeep
from apps.playbooks.models import Playbook
from apps.readiness import evaluation
from apps.rollbacks.advice import advisor
from apps.rollbacks.models import Rollback
from apps.rollbacks.planning.available_playbooks import select_default_playbook
from apps.timeline.audit_log import SYSTEM
from tests.accounts.factories import PersonFactory
from tests.detection.support.automatic_rollback import file_reports, poll_watch_now
from tests.rollbacks.conftest import ONLY_HOSTING
from tests.support.clients import make_api_client, sign_in

pytestmark = pytest.mark.core

FLAGS_ONLY = """
version: 1
slug: flags-only
name: Flags only
keeps_release: true
approvals: {any_of: [founder]}
steps: [{name: Turn off, use: flags.flags_off, with: {flags: "{release.flags}"}}]
"""


def list_offers(incident):
    assessment = advisor.assess_incident(incident, advisor.get_default_answers(incident))
    return [option.offer for option in assessment.options if option.offer.playbook]


def revoke_roles(person, *, by):
    for role in person.roles.all():
        revoke_role(person, role, by=by)


def fetch_monitor(scenario):
    return make_api_client(scenario.cleo).get("/api/v1/monitors").json()["items"][0]


def assert_suspended(scenario):
    monitor = fetch_monitor(scenario)
    assert monitor["pre_approval"]["state"] == "armed"  # released clients know no other state for it
    assert monitor["pre_approval"]["is_suspended"]
    page = sign_in(scenario.cleo, force=True).get(reverse("detection:automatic_rollbacks")).text
    assert monitor["warning"] in page
    assert "The pre-approval is suspended." in page


def test_deleted_playbook_gives_way_to_another(scenario):
    scenario.publish(ONLY_HOSTING)
    scenario.publish(ONLY_HOSTING.replace("slug: ", "slug: other-"))
    slug = select_default_playbook(scenario.incident).playbook.slug
    Playbook.objects.filter(slug=slug).update(file_deleted_at=timezone.now())
    assert select_default_playbook(scenario.incident).playbook.slug != slug
    assert slug not in [offer.playbook for offer in list_offers(scenario.incident)]


def test_last_playbook_stays_usable_with_warnings(scenario):
    scenario.publish(ONLY_HOSTING)
    Playbook.objects.update(file_deleted_at=timezone.now())
    scenario.publish(FLAGS_ONLY)
    assert any(offer.name.endswith("(deleted in Git)") for offer in list_offers(scenario.incident))
    results = evaluation.evaluate(Environment.objects.get(pk=scenario.environment.pk))
    assert any(result.cause.startswith("playbook_deleted:") for result in results)
    form = sign_in(scenario.rae, force=True).get(reverse("rollbacks:new"), {"incident": scenario.incident.pk})
    assert "Its file was deleted in Git." in form.text


def test_deleted_playbook_needs_approval(calm_scenario, watch, pre_approval):
    Playbook.objects.update(file_deleted_at=timezone.now())
    assert_suspended(calm_scenario)
    file_reports(calm_scenario)
    poll_watch_now(watch)
    rollback = Rollback.objects.get()
    assert rollback.state == "awaiting_approval"
    page = sign_in(calm_scenario.cleo, force=True).get(reverse("rollbacks:detail", args=[rollback.pk]))
    assert "This playbook was deleted in Git." in page.text


def test_retired_playbook_suspends_its_pre_approval(calm_scenario, watch, pre_approval):
    upkeep.retire(watch.playbook, by=SYSTEM, reason="Replaced")
    assert_suspended(calm_scenario)


@pytest.mark.parametrize("participant", ["rae", "ava"], ids=["requester", "approver"])
@pytest.mark.parametrize("remove_access", [deactivate_person, revoke_roles])
def test_lost_access_suspends_the_pre_approval(calm_scenario, watch, pre_approval, participant, remove_access):
    file_reports(calm_scenario)
    remove_access(getattr(calm_scenario, participant), by=SYSTEM)
    assert_suspended(calm_scenario)
    poll_watch_now(watch)
    assert not Rollback.objects.exclude(state="awaiting_approval").exists()


def test_owner_proposes_when_the_requester_has_lost_their_role(calm_scenario, watch, pre_approval):
    owner = PersonFactory(organisation=calm_scenario.organisation, roles=["reliability-partner"])
    Watch.objects.update(person=owner)
    file_reports(calm_scenario)
    revoke_roles(calm_scenario.rae, by=SYSTEM)
    poll_watch_now(watch)
    assert Rollback.objects.get(state="awaiting_approval").requester == owner


def test_owner_without_permission_is_flagged_but_suspends_nothing(calm_scenario, watch, pre_approval):
    assert fetch_monitor(calm_scenario)["warning"] == ""
    owner = PersonFactory(organisation=calm_scenario.organisation, roles=["stakeholder"])
    Watch.objects.update(person=owner)
    monitor = fetch_monitor(calm_scenario)
    assert owner.name in monitor["warning"]
    assert not monitor["pre_approval"]["is_suspended"]
