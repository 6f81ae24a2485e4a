"""Run invariants enforced by Postgres, tested with plain SQL and concurrent connections."""

from __future__ import annotations

import uuid
from concurrent.futures import ThreadPoolExecutor
from typing import Any

import pytest
from django.db import DatabaseError, IntegrityError, connection, connections, transaction

from apps.approvals.requests.ballot import Ballot
from apps.core.exceptions import ApplicationError
from apps.deployments.freezes import start_freeze
from apps.rollbacks import lifecycle
from apps.rollbacks.engine.step_start import begin_run
from apps.rollbacks.lease import lease as leases
from apps.rollbacks.lease.leased_run import LeasedRun
from apps.rollbacks.models import Attempt, Plan, Rollback, Step
from apps.timeline.audit_log import SYSTEM
from apps.timeline.models import Event
from tests.rollbacks.conftest import ONLY_HOSTING
from tests.rollbacks.support.shared_setup import shared_setup
from tests.rollbacks.support.start_races import force_state

pytestmark = pytest.mark.core


def get_sqlstate(exc_info: pytest.ExceptionInfo[Any]) -> str:
    return getattr(exc_info.value.__cause__, "sqlstate", "")


def write_intent(rollback: Rollback, fence: int, position: int = 1, **fields: Any) -> Attempt:
    """Write an intent as the engine does, with the given fencing token."""
    step = Step.objects.get(rollback=rollback, position=position)
    from django.utils import timezone

    with transaction.atomic():
        with connection.cursor() as cursor:
            cursor.execute("SELECT set_config('app.fence', %s, true)", [str(fence)])
        return Attempt.objects.create(
            organisation_id=rollback.organisation_id,
            rollback=rollback,
            step=step,
            position=position,
            number=fields.pop("number", 1),
            fence=fields.pop("row_fence", fence),
            idempotency_key="k",
            request_digest="d",
            intended_at=timezone.now(),
            send_before=timezone.now(),
            **fields,
        )


@pytest.fixture
@shared_setup
def rollback(scenario: Any) -> Rollback:
    """A run that awaits approval."""
    return scenario.propose()


@pytest.fixture
@shared_setup
def running_rollback(scenario: Any, rollback: Rollback) -> Rollback:
    """A started run with a lease."""
    scenario.approve(rollback)
    lease = leases.acquire(rollback.pk)
    assert lease
    leased_run = LeasedRun(lease, leases.Heartbeat(lease))
    leased_run.refresh()
    begin_run(leased_run)
    rollback.refresh_from_db()
    return rollback


def test_run_cannot_be_queued_without_all_approvals(rollback: Rollback) -> None:
    with pytest.raises(DatabaseError) as exc_info, transaction.atomic():
        Rollback.objects.filter(pk=rollback.pk).update(state="queued")
    assert get_sqlstate(exc_info) == "RG018"  # required approvals are missing


def test_vote_does_not_count_after_role_is_revoked(scenario: Any, rollback: Rollback) -> None:
    lifecycle.vote_on_run(rollback, Ballot("approve", rollback.plan_hash), by=scenario.ava)
    scenario.ava.role_assignments.all().delete()
    lifecycle.vote_on_run(rollback, Ballot("approve", rollback.plan_hash), by=scenario.cleo)
    rollback.refresh_from_db()
    assert rollback.state == "awaiting_approval"


def test_rollback_cannot_be_inserted_as_running(rollback: Rollback) -> None:
    rollback.pk, rollback.number, rollback.state = uuid.uuid4(), 99, "running"
    with pytest.raises(DatabaseError) as exc_info, transaction.atomic():
        rollback.save(force_insert=True)
    assert get_sqlstate(exc_info) == "RG005"  # invalid initial state


def test_plan_is_immutable_and_cannot_be_swapped(scenario: Any, rollback: Rollback) -> None:
    with pytest.raises(DatabaseError) as exc_info, transaction.atomic():
        Plan.objects.filter(pk=rollback.plan_id).update(canonical=b"{}")
    assert get_sqlstate(exc_info) == "RG011"  # immutable row
    other_plan = Plan.objects.create(organisation=scenario.organisation, canonical=b"{}")
    with pytest.raises(IntegrityError), transaction.atomic():
        Rollback.objects.filter(pk=rollback.pk).update(plan=other_plan)


def test_only_one_rollback_runs_in_an_environment(scenario: Any, rollback: Rollback) -> None:
    first_rollback, second_rollback = (
        scenario.approve(rollback),
        scenario.approve(scenario.propose(ONLY_HOSTING)),
    )
    force_state(first_rollback, "running")
    with pytest.raises(IntegrityError, match="one_active_rollback_per_environment"):
        force_state(second_rollback, "running")


def test_intent_requires_current_fence(running_rollback: Rollback) -> None:
    running_rollback.refresh_from_db()
    with pytest.raises(DatabaseError) as exc_info:
        write_intent(running_rollback, running_rollback.fence - 1)
    assert get_sqlstate(exc_info) == "RG002"  # stale fencing token
    with pytest.raises(DatabaseError) as exc_info:
        write_intent(running_rollback, running_rollback.fence, row_fence=running_rollback.fence - 1)
    assert get_sqlstate(exc_info) == "RG002"


def test_stale_worker_cannot_write_outcome(running_rollback: Rollback) -> None:
    attempt = write_logged_intent(running_rollback)
    with pytest.raises(DatabaseError) as exc_info, transaction.atomic():
        with connection.cursor() as cursor:
            cursor.execute("SELECT set_config('app.fence', %s, true)", [str(running_rollback.fence - 1)])
        Attempt.objects.filter(pk=attempt.pk).update(state="succeeded")
    assert get_sqlstate(exc_info) == "RG002"  # stale fencing token


def write_logged_intent(running: Rollback) -> Attempt:
    """Write an intent and its audit event in one transaction, as the engine does."""
    from apps.rollbacks import events
    from apps.timeline.audit_log import record_event

    with transaction.atomic():
        record_event(
            events.ATTEMPT_INTENDED,
            running,
            by=SYSTEM,
            incident=running.incident_id,
            position=1,
            name="x",
            provider="x",
            number=1,
        )
        return write_intent(running, running.fence)


def test_attempt_without_audit_event_is_rejected(running_rollback: Rollback) -> None:
    with pytest.raises(DatabaseError) as exc_info:
        write_intent(running_rollback, running_rollback.fence)
    assert get_sqlstate(exc_info) == "RG012"  # change without an audit event


def test_intents_are_written_in_step_order_one_at_a_time(running_rollback: Rollback) -> None:
    with pytest.raises(DatabaseError) as exc_info:
        write_intent(running_rollback, running_rollback.fence, position=2)
    assert get_sqlstate(exc_info) == "RG004"  # step out of order
    write_logged_intent(running_rollback)
    with pytest.raises(IntegrityError):
        write_intent(running_rollback, running_rollback.fence, number=2)


def test_attempt_starts_in_flight_and_cannot_be_deleted(running_rollback: Rollback) -> None:
    with pytest.raises(DatabaseError) as exc_info:
        write_intent(running_rollback, running_rollback.fence, state="succeeded")
    assert get_sqlstate(exc_info) == "RG005"  # invalid initial state
    attempt = write_logged_intent(running_rollback)
    with pytest.raises(DatabaseError) as exc_info, transaction.atomic():
        attempt.delete()
    assert get_sqlstate(exc_info) == "RG011"  # immutable row


def test_in_flight_attempt_cannot_jump_to_reconciled(running_rollback: Rollback) -> None:
    attempt = write_logged_intent(running_rollback)
    with pytest.raises(DatabaseError) as exc_info, transaction.atomic():
        with connection.cursor() as cursor:
            cursor.execute("SELECT set_config('app.fence', %s, true)", [str(running_rollback.fence)])
        Attempt.objects.filter(pk=attempt.pk).update(state="reconciled_applied")
    assert get_sqlstate(exc_info) == "RG006"  # invalid attempt transition


def test_freeze_blocks_next_intent(scenario: Any, running_rollback: Rollback) -> None:
    start_freeze(
        scenario.organisation,
        by=SYSTEM,
        stops="rollbacks",
        scope="environment",
        environment=scenario.environment,
        service=scenario.environment.service,
        reason="Wait",
    )
    with pytest.raises(DatabaseError) as exc_info:
        write_intent(running_rollback, running_rollback.fence)
    assert get_sqlstate(exc_info) == "RG001"  # rollback freeze


def test_intent_is_rejected_after_cancellation(scenario: Any, running_rollback: Rollback) -> None:
    lifecycle.cancel(running_rollback, by=scenario.rae, reason="Enough")
    with pytest.raises(DatabaseError) as exc_info:
        write_intent(running_rollback, running_rollback.fence)
    assert get_sqlstate(exc_info) == "RG003"  # not allowed in this state


def test_fence_cannot_decrease_and_unlogged_final_state_is_rejected(running_rollback: Rollback) -> None:
    with pytest.raises(DatabaseError) as exc_info, transaction.atomic():
        Rollback.objects.filter(pk=running_rollback.pk).update(fence=running_rollback.fence - 1)
    assert get_sqlstate(exc_info) == "RG008"  # fencing token decreased
    with pytest.raises(DatabaseError) as exc_info, transaction.atomic():
        Rollback.objects.filter(pk=running_rollback.pk).update(state="failed")
    assert get_sqlstate(exc_info) == "RG012"  # change without an audit event


def test_fifty_workers_get_one_lease(scenario: Any, rollback: Rollback) -> None:
    scenario.approve(rollback)

    def try_acquire(_: int) -> bool:
        try:
            return leases.acquire(rollback.pk) is not None
        finally:
            connections.close_all()

    with ThreadPoolExecutor(16) as pool:
        assert sum(pool.map(try_acquire, range(50))) == 1


def test_concurrent_final_votes_start_run_once(scenario: Any) -> None:
    for _ in range(2):
        rollback = scenario.propose(ONLY_HOSTING)

        def cast(person: Any, rollback: Rollback = rollback) -> str:
            try:
                lifecycle.vote_on_run(rollback, Ballot("approve", rollback.plan_hash), by=person)
                return "voted"
            except ApplicationError as error:
                return error.code
            finally:
                connections.close_all()

        with ThreadPoolExecutor(8) as pool:
            outcomes = list(pool.map(cast, [scenario.ava, scenario.cleo] * 4))
        rollback.refresh_from_db()
        assert rollback.state == "queued", outcomes
        assert rollback.approval_request.votes.count() == 2
        approved_events = Event.objects.filter(kind="rollback.approved", subject_id=str(rollback.pk))
        assert approved_events.count() == 1
        lifecycle.cancel(rollback, by=scenario.rae, reason="next round")
        scenario.run(rollback)


def test_requester_cannot_vote_even_with_required_role(scenario: Any) -> None:
    from tests.accounts.factories import PersonFactory

    dual_role_person = PersonFactory(
        organisation=scenario.organisation, name="Both", roles=["founder", "incident-commander"]
    )
    scenario.rae = dual_role_person
    rollback = scenario.propose(ONLY_HOSTING)
    with pytest.raises(ApplicationError) as exc_info:
        lifecycle.vote_on_run(rollback, Ballot("approve", rollback.plan_hash), by=dual_role_person)
    assert "You cannot approve your own request" in exc_info.value.message


def test_person_with_both_roles_fills_only_one_approver_slot(scenario: Any) -> None:
    from tests.accounts.factories import PersonFactory

    dual_role_person = PersonFactory(
        organisation=scenario.organisation, name="Both", roles=["founder", "client-success-lead"]
    )
    rollback = scenario.propose(ONLY_HOSTING)
    lifecycle.vote_on_run(rollback, Ballot("approve", rollback.plan_hash), by=dual_role_person)
    lifecycle.vote_on_run(rollback, Ballot("approve", rollback.plan_hash), by=dual_role_person)
    rollback.refresh_from_db()
    assert rollback.state == "awaiting_approval"
    assert rollback.approval_request.votes.count() == 1
