"""Races on step approvals: votes, withdrawals, expiry, cancellation and attempt intents.

Assertions use committed rows: no intent is written for a step before all of its required approvers have approved.
"""

from __future__ import annotations

from collections.abc import Iterator
from functools import partial
from typing import Any

import pytest
from django.db import connection, transaction
from django.utils import timezone

from apps.accounts.models import Person
from apps.approvals.models import ApprovalRequest, Vote
from apps.approvals.requests.expiry import process_deadlines
from apps.approvals.requests.vote_withdrawal import withdraw_vote
from apps.rollbacks import events, lifecycle
from apps.rollbacks.engine import step_approvals
from apps.rollbacks.interventions import requests
from apps.rollbacks.lease import lease as leases
from apps.rollbacks.lease.leased_run import LeasedRun
from apps.rollbacks.models import Attempt, Rollback, Step
from apps.timeline.audit_log import SYSTEM, record_event
from apps.timeline.models import Event
from tests.accounts.factories import PersonFactory
from tests.db_triggers import triggers_disabled
from tests.racing import RacePool, race_pool
from tests.rollbacks.conftest import Scenario
from tests.rollbacks.support.shared_setup import shared_setup
from tests.rollbacks.support.step_approvals import (
    GATED_PLAYBOOK,
    HOTFIX_PLAYBOOK,
    expire_now,
    get_step_approval_request,
    run_to_gate,
    vote,
)

RACER_COUNT = 8
ROUNDS = 3


@pytest.fixture(scope="module")
def racer_pool(django_db_setup: None, django_db_blocker: Any) -> Iterator[RacePool]:
    with django_db_blocker.unblock(), race_pool(RACER_COUNT) as pool:
        yield pool


@pytest.fixture
@shared_setup
def tess(scenario: Scenario) -> Person:
    return PersonFactory(organisation=scenario.organisation, name="Tess", roles=["technical-lead"])


@pytest.fixture
@shared_setup
def rob(scenario: Scenario) -> Person:
    return PersonFactory(organisation=scenario.organisation, name="Rob", roles=["reliability-partner"])


def start_step_and_write_intent(rollback: Rollback, fence: int) -> Any:
    """Start step 2 and write an intent, bypassing application checks. Return the audit event's ID."""
    with transaction.atomic():
        with connection.cursor() as cursor:
            cursor.execute("SELECT set_config('app.fence', %s, true)", [str(fence)])
        Step.objects.filter(rollback=rollback, position=2, state="pending").update(state="running")
        Attempt.objects.create(
            organisation_id=rollback.organisation_id,
            rollback=rollback,
            number=1,
            position=2,
            fence=fence,
            step=Step.objects.get(rollback=rollback, position=2),
            idempotency_key="k",
            request_digest="d",
            intended_at=timezone.now(),
            send_before=timezone.now(),
        )
        return record_event(
            events.ATTEMPT_INTENDED,
            rollback,
            by=SYSTEM,
            incident=rollback.incident_id,
            position=2,
            name="x",
            provider="x",
            number=1,
        ).pk


@pytest.mark.parametrize("rival", ["withdrawal", "expiry", "cancellation", "rejection"])
def test_step_approval_racing_with_closure_has_one_outcome(
    scenario: Scenario, tess: Person, rob: Person, racer_pool: RacePool, rival: str
) -> None:
    """The final approval races with `rival`. Either both approvals are consumed, or neither is."""
    rollback = run_to_gate(scenario, HOTFIX_PLAYBOOK)
    approval_request = get_step_approval_request(rollback)
    vote(approval_request, tess)
    second_approver = PersonFactory(organisation=scenario.organisation, name="Rita", roles=["reliability-partner"])
    first_vote = Vote.objects.get(approval_request=approval_request, person=tess)
    if rival == "expiry":
        expire_now(approval_request)
    competing_actions = {
        "withdrawal": partial(withdraw_vote, first_vote, by=tess),
        "expiry": process_deadlines,
        "cancellation": partial(lifecycle.cancel, rollback, by=scenario.rae, reason="The fix is out"),
        "rejection": partial(vote, approval_request, second_approver, "reject"),
    }
    racer_pool.run_simultaneously(partial(vote, approval_request, rob), competing_actions[rival])
    process_deadlines()  # the first call may have skipped the row while the vote locked it
    approval_request.refresh_from_db()
    step = Step.objects.get(rollback=rollback, position=2)
    approve_votes = Vote.objects.filter(approval_request=approval_request, decision="approve")
    if step.approval_state == "granted":
        assert approval_request.state == "granted"
        assert approve_votes.filter(consumed_at__isnull=False).count() == 2
    else:
        assert approval_request.state != "granted"
        assert not approve_votes.filter(consumed_at__isnull=False).exists()
    if rival == "expiry":
        assert step.approval_state == "refused"


def test_no_concurrent_intent_commits_before_step_approval(
    scenario: Scenario, tess: Person, racer_pool: RacePool
) -> None:
    for round_number in range(ROUNDS):
        rollback = run_to_gate(scenario, GATED_PLAYBOOK.replace("slug: gated", f"slug: gated-{round_number}"))
        approval_request = get_step_approval_request(rollback)
        lease = leases.acquire(rollback.pk)
        assert lease
        actions = [partial(start_step_and_write_intent, rollback, lease.fence)] * (RACER_COUNT - 1)
        *intents, vote_outcome = racer_pool.run_simultaneously(*actions, partial(vote, approval_request, tess))
        event_ids = [outcome.value for outcome in intents if outcome]
        assert len(event_ids) <= 1
        if event_ids:
            assert vote_outcome
            granted_event = Event.objects.get(kind="question.granted", subject_id=str(approval_request.pk))
            assert (granted_event.seq or 0) < (Event.objects.get(pk=event_ids[0]).seq or 0)
        else:
            # Rejected by a trigger: wrong step state, or an absent or incomplete approval.
            assert {outcome.error_code for outcome in intents} <= {"RG003", "RG009", "RG018"}
        _force_cancel(scenario, rollback)


def test_concurrent_workers_create_one_approval_request(scenario: Scenario, tess: Person, racer_pool: RacePool) -> None:
    rollback = run_to_gate(scenario)
    approval_request = get_step_approval_request(rollback)
    vote(approval_request, tess, "reject")
    requests.retry(rollback, 2, by=scenario.rae, reason="Once more")
    lease = leases.acquire(rollback.pk)
    assert lease

    def request_approval() -> None:
        with leases.Heartbeat(lease) as heartbeat:
            leased_run = LeasedRun(lease, heartbeat)
            leased_run.refresh()
            step_approvals.request_approval(leased_run, 2)

    racer_pool.run_simultaneously(*[request_approval] * RACER_COUNT)
    assert ApprovalRequest.objects.filter(kind="rollback.step", state="open").count() == 1
    assert ApprovalRequest.objects.filter(kind="rollback.step").count() == 2  # including the rejected one


def _force_cancel(scenario: Scenario, rollback: Rollback) -> None:
    """Cancel the run to free the environment for the next round."""
    with triggers_disabled("rollbacks_rollback") as cursor:
        cursor.execute("UPDATE rollbacks_rollback SET state = 'cancelled' WHERE id = %s", [rollback.pk])
