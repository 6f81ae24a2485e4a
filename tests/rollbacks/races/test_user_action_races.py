"""Races between concurrent user actions: each pair has one consistent outcome and never deadlocks."""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import replace
from datetime import timedelta
from functools import partial
from typing import Any

import pytest

from apps.accounts import lifecycle as accounts
from apps.accounts.models import Role
from apps.approvals.models import ApprovalRequest, Vote
from apps.approvals.requests import expiry
from apps.approvals.requests import lifecycle as questions
from apps.approvals.requests.ballot import Ballot
from apps.rollbacks import lifecycle, proposals
from apps.rollbacks.models import Rollback
from apps.timeline.audit_log import SYSTEM
from tests.racing import RacePool, collect_error_codes
from tests.rollbacks.support.start_races import (
    EXPIRY_ROUNDS,
    ROUNDS,
    TWO_APPROVER_RULE,
    assert_only_cleo_is_counted,
    clone_rollback,
    force_state,
    get_latest_seq,
    make_approve_action,
    proposed_rollback,
    racer_pool,
    run_at,
)

__all__ = ["proposed_rollback", "racer_pool"]  # the fixtures


def test_vote_racing_with_replan_is_void_or_stale(
    racer_pool: RacePool, scenario: Any, proposed_rollback: Rollback
) -> None:
    """A vote that precedes the replan is voided; one that follows it is stale."""
    proposal_input, draft = proposals.prepare_replan(proposed_rollback, by=scenario.rae)
    for round_number in range(ROUNDS):
        old_request_id = proposed_rollback.approval_request_id
        # Trailing whitespace gives each round's plan a different hash.
        new_draft = replace(draft, canonical=draft.canonical + b" " * (round_number + 1))
        vote_outcome, replan_outcome = racer_pool.run_interleaved(
            round_number,
            make_approve_action(proposed_rollback, scenario.ava),
            partial(proposals.replan, proposed_rollback, proposal_input, new_draft),
        )
        assert replan_outcome
        assert collect_error_codes([vote_outcome]) <= {"stale_plan", "decided"}
        proposed_rollback = Rollback.objects.select_related("approval_request").get(pk=proposed_rollback.pk)
        assert proposed_rollback.approval_request_id != old_request_id
        assert proposed_rollback.approval_request.content_hash == proposed_rollback.plan_hash
        assert not proposed_rollback.approval_request.votes.exists()
        assert Vote.objects.filter(approval_request_id=old_request_id).count() == int(bool(vote_outcome))
        assert ApprovalRequest.objects.get(pk=old_request_id).state == "void"


def test_final_vote_racing_with_replan_starts_only_approved_plan(
    racer_pool: RacePool, scenario: Any, proposed_rollback: Rollback
) -> None:
    """Either the approved plan starts, or the rollback is replanned and does not start."""
    proposal_input, draft = proposals.prepare_replan(proposed_rollback, by=scenario.rae)
    for round_number in range(ROUNDS):
        rollback = clone_rollback(proposed_rollback, 100 + round_number, TWO_APPROVER_RULE)
        make_approve_action(rollback, scenario.ava)()
        round_input = replace(proposal_input, rollback_id=rollback.pk)
        # Trailing whitespace gives each round's plan a different hash.
        new_draft = replace(draft, canonical=draft.canonical + b" " * (round_number + 1))
        vote_outcome, replan_outcome = racer_pool.run_interleaved(
            round_number,
            make_approve_action(rollback, scenario.cleo),
            partial(proposals.replan, rollback, round_input, new_draft),
        )
        assert [bool(vote_outcome), bool(replan_outcome)] in ([True, False], [False, True])
        rollback = Rollback.objects.select_related("approval_request", "plan").get(pk=rollback.pk)
        votes = rollback.approval_request.votes.filter(content_hash=rollback.plan.hash).exclude(consumed_at=None)
        assert (rollback.state, votes.count()) == (("queued", 2) if vote_outcome else ("awaiting_approval", 0))
        force_state(rollback, "cancelled")


def test_vote_racing_with_expiry_has_one_outcome(
    racer_pool: RacePool, scenario: Any, proposed_rollback: Rollback
) -> None:
    for round_number in range(EXPIRY_ROUNDS):
        rollback = clone_rollback(
            proposed_rollback, 100 + round_number, {"all_of": ["founder"]}, expires_minutes=0.03 / 60
        )
        expires_at = rollback.approval_request.expires_at
        # Sweep the vote from just before the expiry time to just after it.
        offset = timedelta(microseconds=400 * (round_number - EXPIRY_ROUNDS // 2))
        vote_outcome, expiry_outcome = racer_pool.run_simultaneously(
            partial(run_at, expires_at + offset, make_approve_action(rollback, scenario.ava)),
            partial(run_at, expires_at, expiry.process_deadlines),
        )
        expiry.process_deadlines()
        rollback = Rollback.objects.select_related("approval_request").get(pk=rollback.pk)
        final_state = (rollback.state, rollback.approval_request.state, rollback.approval_request.votes.count())
        assert final_state == (("queued", "granted", 1) if vote_outcome else ("expired", "expired", 0))
        # RG009 and RG018 are raised by the database triggers for an expired or missing approval.
        assert collect_error_codes([vote_outcome]) <= {"expired", "decided", "RG009", "RG018"}
        if vote_outcome:
            assert rollback.approval_request.votes.get().consumed_at < expires_at
            force_state(rollback, "cancelled")


@pytest.mark.parametrize("action", ["cancel", "vote", "replan"])
def test_vote_and_concurrent_action_do_not_deadlock(
    racer_pool: RacePool, scenario: Any, proposed_rollback: Rollback, action: str
) -> None:
    """One user votes on the approval page while another action closes the approval request."""
    proposal_input, draft = proposals.prepare_replan(proposed_rollback, by=scenario.rae)
    rollback = clone_rollback(proposed_rollback, 100, TWO_APPROVER_RULE)
    make_approve_action(rollback, scenario.ava)()
    new_draft = replace(draft, canonical=draft.canonical + b" ")
    actions: dict[str, Callable[[], Any]] = {
        "cancel": partial(lifecycle.cancel, rollback, by=scenario.rae, reason="Enough"),
        "vote": make_approve_action(rollback, scenario.cleo),
        "replan": partial(proposals.replan, rollback, replace(proposal_input, rollback_id=rollback.pk), new_draft),
    }
    vote_outcome, _ = racer_pool.run_overlapping(
        partial(ApprovalRequest.objects.select_for_update().get, pk=rollback.approval_request_id),
        actions[action],
        partial(
            questions.cast_vote, rollback.approval_request, Ballot("approve", rollback.plan_hash), by=scenario.cleo
        ),
    )
    assert vote_outcome
    rollback.refresh_from_db()
    assert rollback.state == ("cancelling" if action == "cancel" else "queued")


def test_role_revocation_and_vote_do_not_deadlock(
    racer_pool: RacePool, scenario: Any, proposed_rollback: Rollback
) -> None:
    founder = Role.objects.get(organisation=scenario.organisation, slug="founder")
    for round_number in range(ROUNDS):
        rollback = clone_rollback(proposed_rollback, 100 + round_number, TWO_APPROVER_RULE)
        make_approve_action(rollback, scenario.ava)()
        vote_outcome, revoke_outcome = racer_pool.run_interleaved(
            round_number,
            make_approve_action(rollback, scenario.cleo),
            partial(accounts.revoke_role, scenario.ava, founder, by=SYSTEM),
        )
        assert revoke_outcome
        rollback.refresh_from_db()
        if rollback.state == "queued":
            assert vote_outcome
            assert get_latest_seq("rollback.approved", rollback) < get_latest_seq("role.taken", scenario.ava)
        else:
            assert_only_cleo_is_counted(scenario, rollback, vote_outcome)
        accounts.assign_role(scenario.ava, founder, by=SYSTEM)
        force_state(rollback, "cancelled")
