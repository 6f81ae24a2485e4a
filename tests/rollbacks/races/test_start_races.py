"""Start invariants under concurrency: who approved, which plan, at what time, and exactly one start.

Tests of many competitors use fifty connections. The others use two that overlap mid-transaction, in every
interleaving. An event's sequence number gives its transaction's commit order.
"""

from __future__ import annotations

from datetime import timedelta
from functools import partial
from typing import Any

from django.db import transaction

from apps.accounts.events import ROLE_REVOKED
from apps.accounts.models import Person, RoleAssignment
from apps.approvals import events as votings
from apps.approvals.models import ApprovalRequest, ApproverSlot, Vote
from apps.approvals.requests import lifecycle as questions
from apps.core.clock import database_now
from apps.rollbacks import events
from apps.rollbacks.models import Plan, Rollback
from apps.timeline.audit_log import SYSTEM, record_event
from apps.timeline.models import Event
from tests.racing import RaceOutcome, RacePool, collect_error_codes
from tests.rollbacks.support.start_races import (
    EVENT_DETAILS,
    EXPIRY_ROUNDS,
    RACER_COUNT,
    ROUNDS,
    TWO_APPROVER_RULE,
    assert_only_cleo_is_counted,
    clone_rollback,
    force_state,
    get_latest_seq,
    load_plan_hash,
    make_approve_action,
    proposed_rollback,
    racer_pool,
    run_at,
)

__all__ = ["proposed_rollback", "racer_pool"]


# SQLSTATE codes. The RG codes are raised by triggers and listed in docs/architecture/invariants.md.
FOREIGN_KEY_VIOLATION = "23503"
UNIQUE_VIOLATION = "23505"
CHECK_VIOLATION = "23514"
APPROVAL_INVALID = "RG009"
IMMUTABLE = "RG011"
FINAL_STATE_CHANGED = "RG013"
APPROVALS_MISSING = "RG018"


@transaction.atomic
def force_vote(
    approval_request: ApprovalRequest,
    person: Person,
    approver_slot: ApproverSlot,
    decision: str = "approve",
    until: Any = None,
) -> Vote:
    """Insert a vote, bypassing application checks, and log it."""
    vote = Vote.objects.create(
        organisation_id=approval_request.organisation_id,
        approval_request=approval_request,
        slot=approver_slot,
        person=person,
        decision=decision,
        requester_id=approval_request.requester_id,
        content_hash=approval_request.content_hash,
        role=approver_slot.roles[0],
        expires_at=until or approval_request.expires_at,
    )
    record_event(votings.APPROVED, approval_request, by=person, **EVENT_DETAILS)
    return vote


def test_only_one_of_fifty_concurrent_starts_succeeds(racer_pool: RacePool, proposed_rollback: Rollback) -> None:
    rollbacks = [clone_rollback(proposed_rollback, number, {}) for number in range(100, 100 + RACER_COUNT)]
    for rollback in rollbacks:
        force_state(rollback, "queued")
    outcomes = racer_pool.run_simultaneously(*(partial(force_state, rollback, "running") for rollback in rollbacks))
    assert (sum(map(bool, outcomes)), collect_error_codes(outcomes)) == (1, {UNIQUE_VIOLATION})
    assert Rollback.objects.filter(state="running").count() == 1


@transaction.atomic
def force_replan(rollback: Rollback, number: int) -> None:
    """Replace the plan and its approval request, bypassing application checks, and log it."""
    rollback = Rollback.objects.select_for_update(no_key=True).get(pk=rollback.pk)
    questions.void_request(rollback.approval_request, by=SYSTEM, reason="x")
    clone = clone_rollback(rollback, number, TWO_APPROVER_RULE)
    Rollback.objects.filter(pk=rollback.pk).update(
        plan=clone.plan, approval_request=clone.approval_request, plan_hash=clone.plan_hash
    )
    record_event(
        events.REPLANNED, rollback, by=SYSTEM, incident=rollback.incident_id, plan_hash=clone.plan_hash, **EVENT_DETAILS
    )


def test_vote_never_counts_for_another_plan(racer_pool: RacePool, scenario: Any, proposed_rollback: Rollback) -> None:
    """A fully approved start races with a replan: it starts with the approved plan or not at all."""
    outcome_counts = {"started": 0, "planned": 0}
    for number in range(ROUNDS):
        rollback = clone_rollback(proposed_rollback, 100 + number, TWO_APPROVER_RULE)
        for person, approver_slot in zip(
            (scenario.ava, scenario.cleo), rollback.approval_request.slots.all(), strict=True
        ):
            force_vote(rollback.approval_request, person, approver_slot)
        start_outcome, replan_outcome = racer_pool.run_interleaved(
            number, partial(force_state, rollback, "queued"), partial(force_replan, rollback, 500 + number)
        )
        reloaded = Rollback.objects.select_related("approval_request", "plan").get(pk=rollback.pk)
        assert reloaded.approval_request.content_hash == reloaded.plan_hash == reloaded.plan.hash
        consumed_votes = (
            reloaded.approval_request.votes.filter(content_hash=reloaded.plan.hash).exclude(consumed_at=None).count()
        )
        assert [bool(start_outcome), replan_outcome.error_code] in ([True, IMMUTABLE], [False, ""])
        assert (reloaded.state, consumed_votes) == (("queued", 2) if start_outcome else ("awaiting_approval", 0))
        assert start_outcome or start_outcome.error_code in (APPROVAL_INVALID, APPROVALS_MISSING)
        outcome_counts["started" if start_outcome else "planned"] += 1
        force_state(rollback, "cancelled")
    assert min(outcome_counts.values()) >= 1, outcome_counts


def test_plan_cannot_be_swapped_during_start(racer_pool: RacePool, scenario: Any, proposed_rollback: Rollback) -> None:
    for number in range(ROUNDS):
        rollback = clone_rollback(proposed_rollback, 100 + number, TWO_APPROVER_RULE)
        other_plan = Plan.objects.create(organisation=scenario.organisation, canonical=b"other")
        swap = Rollback.objects.filter(pk=rollback.pk).update
        make_approve_action(rollback, scenario.ava)()
        start_outcome, swap_outcome = racer_pool.run_interleaved(
            number,
            make_approve_action(rollback, scenario.cleo),
            partial(swap, plan=other_plan, plan_hash=load_plan_hash(other_plan)),
        )
        assert start_outcome
        assert swap_outcome.error_code in {FOREIGN_KEY_VIOLATION, IMMUTABLE}
        force_state(rollback, "cancelled")


def test_fifty_concurrent_votes_by_one_person_count_once(
    racer_pool: RacePool, scenario: Any, proposed_rollback: Rollback
) -> None:
    outcomes = racer_pool.run_simultaneously(*[make_approve_action(proposed_rollback, scenario.ava)] * RACER_COUNT)
    assert all(outcomes)
    (vote,) = proposed_rollback.approval_request.votes.all()
    assert {outcome.value.pk for outcome in outcomes} == {vote.pk}
    assert Event.objects.filter(kind="question.approved", actor_id=scenario.ava.pk).count() == 1


def test_database_allows_one_vote_per_person_and_approver_slot(
    racer_pool: RacePool, scenario: Any, proposed_rollback: Rollback
) -> None:
    approver_slots = list(proposed_rollback.approval_request.slots.all())
    people = [scenario.rae, scenario.ava, scenario.cleo, scenario.mallory, scenario.ava]
    actions = [
        partial(force_vote, proposed_rollback.approval_request, person, approver_slot)
        for person in people
        for approver_slot in approver_slots
    ] * 5
    outcomes = racer_pool.run_simultaneously(*actions)
    assert sum(map(bool, outcomes)) == len(approver_slots)
    # A check constraint rejects every vote by rae, the requester.
    assert {
        outcome.error_code for outcome, action in zip(outcomes, actions, strict=True) if action.args[1] == scenario.rae
    } == {CHECK_VIOLATION}
    assert collect_error_codes(outcomes) == {UNIQUE_VIOLATION, CHECK_VIOLATION}
    votes = list(proposed_rollback.approval_request.votes.all())
    assert len({vote.person_id for vote in votes}) == len({vote.slot_id for vote in votes}) == len(votes) == 2


@transaction.atomic
def revoke_role(holding: RoleAssignment) -> None:
    """Delete a role assignment and log it."""
    RoleAssignment.objects.filter(pk=holding.pk).delete()
    record_event(ROLE_REVOKED, holding.person, by=SYSTEM, name="x", role="x")


@transaction.atomic
def deactivate_person(person: Person) -> None:
    """Deactivate a person and log it."""
    Person.objects.filter(pk=person.pk).update(active=False)
    record_event(ROLE_REVOKED, person, by=SYSTEM, name="x", role="x")


def test_start_ignores_vote_of_revoked_or_deactivated_approver(
    racer_pool: RacePool, scenario: Any, proposed_rollback: Rollback
) -> None:
    role_assignment = RoleAssignment.objects.select_related("person").get(person=scenario.ava)
    outcome_counts = {"started": 0, "lapsed": 0}
    for number in range(ROUNDS * 2):
        rollback = clone_rollback(proposed_rollback, 100 + number, TWO_APPROVER_RULE)
        make_approve_action(rollback, scenario.ava)()
        revoke = partial(revoke_role, role_assignment) if number % 2 else partial(deactivate_person, scenario.ava)
        start_outcome, revoke_outcome = racer_pool.run_interleaved(
            number // 2, make_approve_action(rollback, scenario.cleo), revoke
        )
        assert revoke_outcome
        rollback.refresh_from_db()
        if rollback.state == "queued":
            assert start_outcome
            assert get_latest_seq("rollback.approved", rollback) < get_latest_seq("role.taken", scenario.ava), (
                "the start counted a revoked approval"
            )
            outcome_counts["started"] += 1
        else:
            assert rollback.state == "awaiting_approval"
            assert_only_cleo_is_counted(scenario, rollback, start_outcome)
            outcome_counts["lapsed"] += 1
        # Restore ava's access for the next round.
        Person.objects.filter(pk=scenario.ava.pk).update(active=True)
        RoleAssignment.objects.filter(pk=role_assignment.pk).exists() or role_assignment.save(force_insert=True)
        force_state(rollback, "cancelled")
    assert min(outcome_counts.values()) >= 2, outcome_counts


def test_start_ignores_expired_vote(racer_pool: RacePool, scenario: Any, proposed_rollback: Rollback) -> None:
    """Start just before, at and after the only vote's expiry. The lead time grows on slow machines."""
    outcome_counts, lead_time = {"in_time": 0, "too_late": 0}, timedelta(milliseconds=4)
    for number in range(EXPIRY_ROUNDS):
        rollback = clone_rollback(proposed_rollback, 100 + number, {"all_of": ["founder"]})
        expires_at = database_now() + timedelta(milliseconds=25) + 2 * lead_time
        force_vote(rollback.approval_request, scenario.ava, rollback.approval_request.slots.get(), until=expires_at)
        start_times = [expires_at - lead_time, expires_at - lead_time / 8, expires_at, expires_at + lead_time / 8]
        outcomes = racer_pool.run_simultaneously(
            *(partial(run_at, start_time, partial(force_state, rollback, "queued")) for start_time in start_times)
        )
        rollback.refresh_from_db()
        vote = rollback.approval_request.votes.get()
        assert collect_error_codes(outcomes) <= {APPROVAL_INVALID, APPROVALS_MISSING}
        assert (rollback.state == "queued") == (vote.consumed_at is not None) == any(outcomes)
        assert vote.consumed_at is None or vote.consumed_at < vote.expires_at
        outcome_counts["in_time" if any(outcomes) else "too_late"] += 1
        lead_time = min(lead_time * 2, timedelta(seconds=1)) if not any(outcomes) else lead_time * 3 / 4
        force_state(rollback, "cancelled")
    assert outcome_counts["in_time"], outcome_counts


def test_first_final_state_of_approval_request_is_permanent(
    racer_pool: RacePool, scenario: Any, proposed_rollback: Rollback
) -> None:
    @transaction.atomic
    def close(approval_request: ApprovalRequest, state: str) -> None:
        ApprovalRequest.objects.filter(pk=approval_request.pk).update(state=state)
        record_event(votings.VOIDED, approval_request, by=SYSTEM, **EVENT_DETAILS)

    states = ["granted", "rejected", "expired"] * 2
    for number in range(ROUNDS):
        approval_request = clone_rollback(proposed_rollback, 100 + number, TWO_APPROVER_RULE).approval_request
        outcomes: list[RaceOutcome] = racer_pool.run_simultaneously(
            *(partial(close, approval_request, state) for state in states)
        )
        approval_request.refresh_from_db()
        assert {state for outcome, state in zip(outcomes, states, strict=True) if outcome} == {approval_request.state}
        assert collect_error_codes(outcomes) == {FINAL_STATE_CHANGED}
