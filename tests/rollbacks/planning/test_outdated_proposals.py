"""A proposal that another release has outdated blocks nothing and is not offered, but its plan can be updated."""

from datetime import timedelta

import pytest
from django.urls import reverse

from apps.accounts.permissions import FULL_VISIBILITY
from apps.approvals.models import ApprovalRequest
from apps.approvals.requests.queries import list_awaiting_vote
from apps.dashboard.environment_rows import list_unfinished_rollbacks
from apps.deployments.services import archiving
from apps.deployments.services.archive_guard import ArchivedError
from apps.incidents import lifecycle as incidents
from apps.incidents.duplicates import IncidentMergedError
from apps.incidents.lifecycle.merging import merge
from apps.releases.tracking import poll_host_now
from apps.releases.tracking.live_release import record_went_live
from apps.rollbacks import blockers, proposals
from apps.rollbacks.blocked_runs import list_freezable_runs
from apps.rollbacks.diagnosis import diagnose
from apps.rollbacks.incident_merging import get_merge_blocker
from apps.rollbacks.models import Rollback
from apps.rollbacks.planning.approval_rules import withdraw_outdated
from apps.rollbacks.presenters import get_display_state
from apps.rollbacks.proposals.withdrawal import expire_abandoned_proposals
from apps.timeline.audit_log import SYSTEM
from rollback_portal.client import groups, watching
from tests.db_triggers import constraints_disabled
from tests.rollbacks.conftest import ONLY_HOSTING, deploy_externally
from tests.rollbacks.support.shared_setup import shared_setup
from tests.rollbacks.time_travel import backdate_rows
from tests.support.clients import make_api_client, sign_in


@pytest.fixture
@shared_setup
def proposal(scenario):
    return scenario.propose(ONLY_HOSTING)


def outdate(scenario):
    deploy_externally(scenario, "v2.29.1")
    poll_host_now(scenario.environment)
    assert withdraw_outdated() == 1
    return Rollback.objects.get()


def read_everywhere(scenario):
    """Return what each reader of pending runs finds."""
    step = diagnose(scenario.environment).report.next_step
    return {
        "overview": list_unfinished_rollbacks(scenario.organisation.pk, FULL_VISIBILITY),
        "votes": list_awaiting_vote(scenario.ava),
        "next step": step and step.run_id,
        "merging": get_merge_blocker(scenario.incident, scenario.incident),
        "archiving": blockers.list_unfinished_runs([scenario.environment]),
        "erasure": blockers.get_erasure_blocker(scenario.rae),
        "freezes": list_freezable_runs(scenario.organisation.pk),
    }


def test_outdated_proposal_is_not_offered_until_its_plan_is_updated(scenario, proposal):
    assert withdraw_outdated() == 0
    assert all(read_everywhere(scenario).values())

    proposal = outdate(scenario)

    assert [reader for reader, result in read_everywhere(scenario).items() if result] == []
    assert get_display_state(proposal) == "outdated"
    body = make_api_client(scenario.rae).get(f"/api/v1/rollbacks/{proposal.pk}").json()
    assert (body["state"], body["outdated"]) == ("awaiting_approval", True)
    assert groups.OUTDATED_LABEL in watching.run_lines(body)[0]
    browser, update_url = sign_in(scenario.rae), reverse("rollbacks:create_plan", args=[proposal.pk])
    assert proposal.get_absolute_url() in browser.get(scenario.incident.get_absolute_url()).text
    assert update_url in browser.get(proposal.get_absolute_url()).text

    browser.post(update_url)
    assert scenario.approve(Rollback.objects.get()).approved_at


def test_proposal_blocks_nothing_before_its_request_is_withdrawn_or_after_its_release_returns(scenario, proposal):
    record_went_live(scenario.environment, scenario.good, by=SYSTEM, pinned=False)
    assert Rollback.objects.list_open() == []

    assert withdraw_outdated() == 1
    record_went_live(scenario.environment, scenario.bad, by=SYSTEM, pinned=False)
    assert Rollback.objects.list_open() == []


def test_outdated_proposal_expires_at_its_deadline(scenario, proposal):
    outdate(scenario)
    assert expire_abandoned_proposals() == 0

    with constraints_disabled():
        backdate_rows(ApprovalRequest.objects.all(), timedelta(days=1))

    assert expire_abandoned_proposals() == 1
    assert Rollback.objects.get().state == "expired"


@pytest.mark.parametrize("is_outdated", [False, True])
def test_proposal_is_cancelled_once_its_incident_is_resolved(scenario, proposal, is_outdated):
    if is_outdated:
        outdate(scenario)
    assert expire_abandoned_proposals() == 0
    url = f"/api/v1/incidents/{scenario.incident.pk}/resolution"
    make_api_client(scenario.rae).post(url, {"anyway": True}, "application/json")

    assert expire_abandoned_proposals() == 1
    assert Rollback.objects.get().state == "cancelled"


def test_plan_cannot_be_updated_once_merged_or_archived(scenario, proposal):
    proposal, environment = outdate(scenario), scenario.environment
    prepared = proposals.prepare_replan(proposal, by=scenario.rae)
    survivor = incidents.declare(
        scenario.organisation,
        by=scenario.rae,
        title="Errors",
        severity=scenario.incident.severity,
        service=environment.service,
        environment=environment,
    )

    merge(scenario.incident, survivor, by=scenario.rae)
    with pytest.raises(IncidentMergedError):
        proposals.replan(proposal, *prepared)

    incidents.resolve(survivor, by=scenario.rae, anyway=True)
    archiving.archive_environment(environment, by=SYSTEM)
    with pytest.raises(ArchivedError):
        proposals.replan(proposal, *prepared)
