"""Trials of proposed and automatic rollbacks, against the simulators."""

import pytest
from django.utils import timezone

from apps.accounts.permissions import FULL_VISIBILITY
from apps.communications.approvals.approval_messages import ApprovalMessage
from apps.deployments.models import Deployment
from apps.deployments.services import TrialChange, change_environment
from apps.detection.events import AUTO_START_DENIED
from apps.readiness.evaluation import evaluate
from apps.rollbacks.events import TARGET_TRIED
from apps.rollbacks.models import Rollback
from apps.rollbacks.outcomes.target_trials import try_proposed_targets
from apps.timeline.audit_log import SYSTEM
from apps.timeline.models import Event
from rollback_portal.client.impact import iter_impact_lines
from tests.detection.conftest import calm_scenario, watch
from tests.detection.support.automatic_rollback import file_reports, poll_watch_now, pre_approve
from tests.rollbacks.conftest import ONLY_HOSTING, fleet, scenario
from tests.support.clients import make_api_client, sign_in

pytestmark = pytest.mark.core

__all__ = ["calm_scenario", "fleet", "scenario", "watch"]


def enable_trials(environment, **settings):
    return change_environment(environment, by=SYSTEM, target_trials=TrialChange(enabled=True), **settings)


def answer_with(scenario, status):
    scenario.outside.inject_fault(
        "status", slug="site", path=scenario.good.reference, status=status, times=100, reads=True
    )


def trigger(scenario, watch):
    pre_approve(scenario, watch)
    enable_trials(scenario.environment)
    file_reports(scenario)
    poll_watch_now(watch)
    return Rollback.objects.get()


def test_approver_sees_both_releases_and_the_plan_is_unchanged(scenario):
    rollback = scenario.propose(ONLY_HOSTING)
    api, browser, url = make_api_client(scenario.ava), sign_in(scenario.ava), f"/api/v1/rollbacks/{rollback.pk}"
    assert (try_proposed_targets(), api.get(url).json()["target_trial"]) == (0, None)
    enable_trials(scenario.environment)
    assert api.get(url).json()["target_trial"]["state"] == "pending"
    assert 'data-target-trial="pending"' in browser.get(rollback.get_absolute_url()).text

    assert [try_proposed_targets(), try_proposed_targets()] == [1, 0]

    comparison = "fails on v2.31.0 and works on v2.30.4"
    body = api.get(url).json()
    assert (body["plan_hash"], body["target_trial"]["paths"][0]["live"]["status"]) == (rollback.plan_hash, 500)
    assert comparison in "".join(iter_impact_lines(body))
    for page in (rollback.approval_request.url, rollback.incident.get_absolute_url()):
        assert f"{comparison}, checked" in browser.get(page, follow=True).text
    assert scenario.approve(rollback).state == "queued"
    assert 'data-target-trial="passing"' in browser.get(rollback.get_absolute_url()).text


def test_waiting_proposal_is_tried_again_and_only_changes_are_recorded(scenario):
    enable_trials(scenario.environment)
    scenario.propose(ONLY_HOSTING)
    counts = []
    for is_failing in (False, False, True):
        if is_failing:
            answer_with(scenario, 500)
        Deployment.objects.update(next_trial_at=timezone.now())
        try_proposed_targets()
        counts.append(Event.objects.filter(kind=TARGET_TRIED.name).count())
    assert counts == [1, 1, 2]


def test_group_shows_the_trial_of_each_member(fleet):
    for environment in (fleet.eu, fleet.us):
        enable_trials(environment)
    group = fleet.propose()

    assert try_proposed_targets() == 2

    assert sign_in(fleet.ava).get(group.get_absolute_url()).text.count('data-target-trial="passing"') == 2
    stages = make_api_client(fleet.ava).get(f"/api/v1/rollback-groups/{group.pk}").json()["stages"]
    assert [bool(member["target_trial"]) for stage in stages for member in stage["members"]] == [False, True, True]


def test_automatic_rollback_waits_for_a_person_if_the_target_fails(calm_scenario, watch):
    answer_with(calm_scenario, 500)

    rollback = trigger(calm_scenario, watch)

    reason = "fails on both v2.31.0 and v2.30.4"
    assert rollback.state == "awaiting_approval"
    assert reason in Event.objects.get(kind=AUTO_START_DENIED.name).text
    assert reason in ApprovalMessage([rollback.approval_request]).render(FULL_VISIBILITY)
    assert "target_fails" in [result.code for result in evaluate(rollback.environment)]
    assert calm_scenario.approve(rollback).state == "queued"


@pytest.mark.parametrize("is_protected", [False, True])
def test_automatic_rollback_starts_if_the_target_works_or_is_unknown(calm_scenario, watch, is_protected):
    if is_protected:
        answer_with(calm_scenario, 401)

    rollback = trigger(calm_scenario, watch)

    assert rollback.state == "queued"
    assert rollback.target.stored_trial["paths"][0]["target"]["state"] == ("unknown" if is_protected else "passing")
