"""Approvals expire while a run waits: continuing after the approval's lifetime needs a new approval."""

from __future__ import annotations

from datetime import timedelta
from importlib import import_module

import pytest
import time_machine
from django.db import connection, transaction
from django.utils import timezone

from apps.accounts.lifecycle import deactivate_person
from apps.accounts.models import Person
from apps.approvals.models import ApprovalRequest
from apps.approvals.requests import lifecycle as questions
from apps.approvals.requests.ballot import Ballot
from apps.core.exceptions import ForbiddenError
from apps.deployments.models import FreezeSwitch
from apps.rollbacks import lifecycle
from apps.rollbacks.engine import loop
from apps.rollbacks.groups import lifecycle as groups
from apps.rollbacks.interventions import requests as interventions
from apps.rollbacks.models import Attempt, Rollback, Step
from apps.timeline.models import Event
from tests.accounts.factories import PersonFactory
from tests.db_triggers import constraints_disabled
from tests.errors import raises_code
from tests.rollbacks.conftest import PLAYBOOK, Scenario
from tests.rollbacks.fleet import BOTH_APPROVERS, ROLLBACK_STEP, backdate_group, get_member, get_states
from tests.rollbacks.support.shared_setup import create_approved_run, shared_setup
from tests.rollbacks.time_travel import backdate_rows
from tests.support.clients import make_api_client, sign_in

FAILING_CHECK = "{name: Ready, check: {path: /api/health, status: 418, within_seconds: 5}, on_failure: ask}"
MANUAL_STEP = "{name: Drain the queue, human: Wait until the queue is empty.}"
CHAT_STEP = "{name: Announce, use: chat.post, with: {text: Rolling back}}"
CACHE_STEP = "{name: Clear the cache, use: cache.delete_prefix, with: {prefix: 'share:'}}"
SLOW_CHECK = FAILING_CHECK.replace("ask", "continue")


def backdate_by_hours(rollback: Rollback, hours: float) -> Rollback:
    """Backdate the run, its steps, attempts and approval request, and return the reloaded run."""
    with constraints_disabled():
        for rows in (
            Rollback.objects.filter(pk=rollback.pk),
            Step.objects.filter(rollback=rollback),
            Attempt.objects.filter(rollback=rollback),
            ApprovalRequest.objects.filter(pk=rollback.approval_request_id),
        ):
            backdate_rows(rows, timedelta(hours=hours))
    return Rollback.objects.get(pk=rollback.pk)


def pause_run(scenario: Scenario, rollback: Rollback, *, after: int) -> Rollback:
    """Pause an approved run after `after` steps."""
    if after:
        scenario.run(rollback, until=lambda run: run.steps.filter(state="succeeded").count() == after)
    lifecycle.pause(rollback, by=scenario.rae, reason="Look first")
    assert scenario.run(rollback).state == "paused"
    return rollback


@pytest.fixture
def rollback(scenario: Scenario) -> Rollback:
    """An approved run with several steps."""
    return create_approved_run(scenario, PLAYBOOK)


@pytest.mark.core
def test_expired_run_without_attempts_must_be_replanned(scenario: Scenario, rollback: Rollback) -> None:
    rollback = backdate_by_hours(pause_run(scenario, rollback, after=0), hours=2)
    with raises_code("agreement_over"):
        lifecycle.resume(rollback, by=scenario.rae, reason="Now")
    # The database enforces the same rule: a run that is resumed regardless pauses again.
    with transaction.atomic():
        lifecycle.clear_pause(lifecycle.lock(rollback), by=scenario.rae, reason="Unchecked")
    assert (scenario.run(rollback).state, Attempt.objects.exists()) == ("paused", False)
    # Updating the plan cancels the run and creates a new proposal.
    browser = sign_in(scenario.rae)
    page = browser.get(f"/rollbacks/{rollback.pk}/").content.decode()
    assert "Update plan and request approval" in page
    assert "Cancel rollback" in page
    redirect_url = browser.post(f"/rollbacks/{rollback.pk}/plans/")["Location"]
    new_rollback = Rollback.objects.exclude(pk=rollback.pk).get()
    assert (redirect_url, new_rollback.state) == (f"/rollbacks/{new_rollback.pk}/", "awaiting_approval")
    assert scenario.run(rollback).state == "cancelled"
    assert scenario.approve(new_rollback).state == "queued"


def test_expired_run_with_changes_resumes_after_one_more_approval(scenario: Scenario, rollback: Rollback) -> None:
    rollback = backdate_by_hours(pause_run(scenario, rollback, after=1), hours=2)
    path = f"/api/v1/rollbacks/{rollback.pk}/resume"
    payload = (
        make_api_client(scenario.rae, "write").post(path, {"reason": "Now"}, content_type="application/json").json()
    )
    approval_request = ApprovalRequest.objects.get(pk=payload["approval"])
    assert (payload["state"], approval_request.title) == (
        "paused",
        "Resume RB-1: Put the previous version back (portal production)",
    )
    assert lifecycle.resume(rollback, by=scenario.rae, reason="Now, please").state == "paused"
    assert "Resume RB-1" in sign_in(scenario.ava).get(f"/rollbacks/{rollback.pk}/").content.decode()
    # Someone other than the requester must approve.
    ballot = Ballot("approve", approval_request.content_hash)
    with pytest.raises(ForbiddenError):
        questions.cast_vote(approval_request, ballot, by=scenario.rae)
    questions.cast_vote(approval_request, ballot, by=scenario.ava)
    rollback.refresh_from_db()
    assert (rollback.state, rollback.pause_requested) == ("running", False)
    assert scenario.run(rollback).state == "succeeded"


def test_removing_the_approvers_does_not_allow_resuming_alone(scenario: Scenario, rollback: Rollback) -> None:
    rollback = backdate_by_hours(pause_run(scenario, rollback, after=1), hours=2)
    admin = PersonFactory(organisation=scenario.organisation, roles=["admin"])
    for person in Person.objects.filter(organisation=scenario.organisation).exclude(pk=admin.pk):
        deactivate_person(person, by=admin)
    with raises_code("others_removed"):
        lifecycle.resume(rollback, by=admin, reason="Now")


def test_brief_resume_does_not_renew_approval_and_cancel_still_works(scenario: Scenario, rollback: Rollback) -> None:
    # The approval lasts one hour, so only the two pauses together exceed it.
    rollback = backdate_by_hours(pause_run(scenario, rollback, after=1), hours=0.7)
    lifecycle.resume(rollback, by=scenario.rae, reason="For a moment")
    lifecycle.pause(rollback, by=scenario.rae, reason="And again")
    assert scenario.run(rollback).state == "paused"
    rollback = backdate_by_hours(rollback, hours=0.7)
    assert lifecycle.resume(rollback, by=scenario.rae, reason="Now").state == "paused"
    approval_request = ApprovalRequest.objects.get(kind="rollback.resume")
    lifecycle.cancel(rollback, by=scenario.rae, reason="Enough")
    approval_request.refresh_from_db()
    assert approval_request.state == "void"


def test_host_clock_skew_does_not_expire_short_pause(scenario: Scenario) -> None:
    with time_machine.travel(timezone.now() + timedelta(hours=3)):  # the Postgres clock is unaffected
        rollback = pause_run(scenario, scenario.approve(scenario.propose(PLAYBOOK)), after=1)
    assert lifecycle.resume(rollback, by=scenario.rae, reason="Now").state == "running"


def start_run(scenario, *steps):
    text = f"version: 1\nslug: waits\nname: Waits\n{BOTH_APPROVERS}\nsteps: [{', '.join(steps)}]"
    return scenario.approve(scenario.propose(text))


def stop_for_operator(scenario, *steps, hours):
    rollback = scenario.run(start_run(scenario, *steps))
    assert rollback.state == "needs_operator"
    return backdate_by_hours(rollback, hours)


def approve(approval_request, *people):
    for person in people:
        questions.cast_vote(approval_request, Ballot("approve", approval_request.content_hash), by=person)


def skip_step(scenario, rollback, position):
    skip_request = interventions.request_skip(rollback, position, by=scenario.rae, reason="Not needed")
    approve(skip_request, scenario.ava, scenario.cleo)


def complete_step(scenario, rollback, position):
    interventions.request_adoption(rollback, position, by=scenario.rae, reason="Done", evidence="The queue is empty")


def assert_needs_one_more_approval(scenario, rollback):
    assert scenario.run(rollback).state == "paused"
    assert "approval expired" in rollback.reason
    assert not rollback.steps.get(role="hosting").attempts.exists()
    assert lifecycle.resume(rollback, by=scenario.rae, reason="Still needed").state == "paused"
    approve(ApprovalRequest.objects.get(kind="rollback.resume"), scenario.ava)
    assert scenario.run(rollback).state == "succeeded"


@pytest.fixture
@shared_setup
def stopped_run(scenario):
    return stop_for_operator(scenario, FAILING_CHECK, ROLLBACK_STEP, hours=0)


@pytest.mark.parametrize("decision", ["retry", "skip", "adopt"])
def test_operator_decision_after_expiry_sends_nothing(scenario, stopped_run, decision):
    rollback = backdate_by_hours(stopped_run, hours=2)
    if decision == "retry":
        interventions.retry(rollback, 1, by=scenario.rae, reason="Try again")
    elif decision == "skip":
        skip_step(scenario, rollback, 1)
    else:
        operator = PersonFactory(organisation=scenario.organisation, roles=["incident-commander"])
        adoption = interventions.request_adoption(rollback, 1, by=scenario.rae, reason="Fine", evidence="Seen")
        approve(adoption, operator)
    assert (scenario.run(rollback).state, Attempt.objects.exists()) == ("paused", False)
    page = sign_in(scenario.rae).get(f"/rollbacks/{rollback.pk}/").content.decode()
    assert "The approval expired before any request was sent" in page
    assert "Update plan and request approval" in page


@pytest.mark.parametrize("steps", [[MANUAL_STEP], [CACHE_STEP, MANUAL_STEP]], ids=["first", "later"])
def test_manual_step_completed_after_a_long_wait_needs_one_more_approval(scenario, steps):
    rollback = stop_for_operator(scenario, *steps, ROLLBACK_STEP, hours=2)
    complete_step(scenario, rollback, len(steps))
    assert_needs_one_more_approval(scenario, rollback)


def test_manual_steps_completed_in_time_do_not_add_up(scenario):
    second_step = MANUAL_STEP.replace("Drain", "Check")
    rollback = stop_for_operator(scenario, MANUAL_STEP, second_step, ROLLBACK_STEP, hours=0.7)
    complete_step(scenario, rollback, 1)
    complete_step(scenario, backdate_by_hours(scenario.run(rollback), hours=0.7), 2)
    assert scenario.run(rollback).state == "succeeded"


def test_step_approval_renews_a_run_that_has_begun(scenario):
    gated_step = ROLLBACK_STEP.replace("{name:", "{approvals: {all_of: [founder]}, name:")
    rollback = stop_for_operator(scenario, MANUAL_STEP, gated_step, hours=2)
    complete_step(scenario, rollback, 1)
    loop.advance(rollback.pk)
    approve(ApprovalRequest.objects.get(kind="rollback.step"), scenario.ava)
    assert scenario.run(rollback).state == "succeeded"


def run_slowly(scenario, first_step):
    """Return a run whose approval expired during a check, without any wait for a person."""
    rollback = start_run(scenario, first_step, SLOW_CHECK, ROLLBACK_STEP)
    scenario.run(rollback, until=lambda run: run.steps.get(position=1).is_done)
    with constraints_disabled():
        backdate_rows(ApprovalRequest.objects.all(), timedelta(hours=2))
    return scenario.run(rollback)


def test_slow_run_that_has_changed_production_finishes(scenario):
    assert run_slowly(scenario, CACHE_STEP).state == "succeeded"


def test_notification_does_not_extend_the_approval(scenario):
    assert_needs_one_more_approval(scenario, run_slowly(scenario, CHAT_STEP))


def test_long_freeze_counts_as_a_wait(scenario):
    rollback = stop_for_operator(scenario, CACHE_STEP, MANUAL_STEP, ROLLBACK_STEP, hours=0)
    FreezeSwitch.objects.update(frozen=True)
    complete_step(scenario, rollback, 2)
    loop.advance(rollback.pk)
    rollback = backdate_by_hours(rollback, hours=2)
    FreezeSwitch.objects.update(frozen=False)
    assert_needs_one_more_approval(scenario, rollback)


def test_expired_run_still_undoes_its_changes(scenario):
    flags_step = "{name: Flags off, use: flags.flags_off, with: {flags: '{release.flags}'}}"
    check = FAILING_CHECK.replace("ask", "compensate")
    rollback = stop_for_operator(scenario, flags_step, MANUAL_STEP, check, hours=2)
    complete_step(scenario, rollback, 2)
    assert scenario.run(rollback).state == "failed"
    assert rollback.steps.get(position=1).compensated


def test_later_stage_does_not_start_if_the_approval_expired_before_any_request(fleet):
    fleet.revision = fleet.publish("checked", BOTH_APPROVERS, f"{FAILING_CHECK}, {ROLLBACK_STEP}")
    group = fleet.run(fleet.approve(fleet.propose([fleet.web], [fleet.eu])))
    with constraints_disabled():
        backdate_rows(ApprovalRequest.objects.all(), timedelta(hours=2))
    groups.continue_after_failure(group, by=fleet.rae, stage=1, reason="The API is independent")
    assert get_states(fleet.run(group)) == ["needs_operator", "cancelled"]


def test_later_stage_does_not_wait_for_an_expired_member_indefinitely(fleet):
    fleet.revision = fleet.publish("manual", BOTH_APPROVERS, f"{MANUAL_STEP}, {ROLLBACK_STEP}")
    group = fleet.run(fleet.approve(fleet.propose([fleet.web], [fleet.eu])))
    member = backdate_by_hours(get_member(group, fleet.web), hours=2)
    complete_step(fleet, member, 1)
    assert get_states(fleet.run(group)) == ["paused", "queued"]
    backdate_group(group, timedelta(hours=2))
    assert get_states(fleet.run(group)) == ["paused", "cancelled"]


def migrate_stored_waits(rollback):
    Rollback.objects.filter(pk=rollback.pk).update(paused_at=None)
    with connection.cursor() as cursor:
        cursor.execute(import_module("apps.rollbacks.migrations.0023_approval_expiry").STORED_WAITS)


def test_run_paused_by_earlier_version_can_resume(scenario, rollback):
    rollback = backdate_by_hours(pause_run(scenario, rollback, after=1), hours=48)
    migrate_stored_waits(rollback)
    assert lifecycle.resume(rollback, by=scenario.rae, reason="After the upgrade").state == "running"
    assert scenario.run(rollback).state == "succeeded"


def test_wait_for_an_operator_under_an_earlier_version_counts(scenario):
    rollback = stop_for_operator(scenario, CACHE_STEP, MANUAL_STEP, ROLLBACK_STEP, hours=2)
    with constraints_disabled():
        backdate_rows(Event.objects.filter(kind="rollback.person_needed"), timedelta(hours=2))
    migrate_stored_waits(rollback)
    complete_step(scenario, rollback, 2)
    assert_needs_one_more_approval(scenario, rollback)
