"""Unit tests for the pure function that chooses a run's next action."""

from __future__ import annotations

from dataclasses import replace
from datetime import timedelta

import pytest
from hypothesis import given
from hypothesis import strategies as st

from apps.rollbacks.engine.decisions import (
    AskOperator,
    BeginStep,
    CountBaselineRows,
    Fail,
    Finish,
    Idle,
    PassGate,
    Reconcile,
    RequestApproval,
    Send,
    StartCompensation,
    Undo,
    Verify,
    VerifyUndo,
    Wait,
)
from apps.rollbacks.engine.scheduler import decide
from apps.rollbacks.lease.snapshot import AttemptSnapshot, RunSnapshot
from tests.rollbacks.support.decide import NOW, make_attempts, make_run, make_step

COMPARE_MANUALLY_MESSAGE = "Could not record row counts before the run: x Compare the counts manually."


@pytest.mark.parametrize(
    ("snapshot", "decision"),
    [
        (make_run(make_step(state="pending")), BeginStep(1)),
        (make_run(make_step()), Send(1, "")),
        (make_run(make_step(attempts=make_attempts("succeeded"))), Verify(1)),
        (make_run(make_step(attempts=make_attempts("reconciled_applied"))), Verify(1)),
        (make_run(make_step(satisfied_parts=frozenset({""}))), Verify(1)),
        (make_run(make_step(state="verifying", attempts=make_attempts("succeeded"))), Verify(1)),
        (make_run(make_step(kind="check")), Verify(1)),
        (make_run(make_step(attempts=make_attempts("in_flight"))), Reconcile(1)),
        (make_run(make_step(attempts=make_attempts("ambiguous"))), Reconcile(1)),
        (make_run(make_step(attempts=make_attempts("rejected", message="no"))), Fail(1, "no")),
        (make_run(make_step(attempts=make_attempts("not_sent", retryable=True))), Send(1, "")),
        (
            make_run(make_step(attempts=make_attempts("conflict", message="outcome unknown"))),
            AskOperator(1, "outcome unknown"),
        ),
        (make_run(make_step(attempts=make_attempts("conflict"), last_reviewed_attempt=1)), Send(1, "")),
        (
            make_run(make_step(attempts=make_attempts("rejected", needs_operator=True, message="x"))),
            AskOperator(1, "x"),
        ),
        (
            make_run(make_step(on_failure="continue", attempts=make_attempts("conflict", message="outcome unknown"))),
            Fail(1, "outcome unknown"),
        ),
        (
            make_run(
                make_step(on_failure="continue", attempts=make_attempts("rejected", needs_operator=True, message="x"))
            ),
            Fail(1, "x"),
        ),
        (make_run(make_step(state="unknown", message="look")), AskOperator(1, "look")),
        (make_run(make_step(state="failed", message="refused")), Finish("failed", "refused")),
        (make_run(make_step(state="failed", on_failure="continue"), make_step(2, "pending")), BeginStep(2)),
        (make_run(make_step(state="succeeded"), make_step(2, "skipped")), Finish("succeeded")),
        (make_run(make_step(state="pending"), pause_requested=True), Finish("paused")),
        (make_run(make_step(state="pending"), state="paused", pause_requested=True), Idle()),
        (make_run(make_step(state="pending"), cancel_requested=True, state="cancelling"), Finish("cancelled")),
        (make_run(make_step(state="succeeded"), pause_requested=True), Finish("succeeded")),
        (make_run(make_step(state="failed", message="no"), pause_requested=True), Finish("paused")),
        (make_run(make_step(state="verifying"), cancel_requested=True, state="cancelling"), Verify(1)),
        (
            make_run(
                make_step(attempts=make_attempts("reconciled_applied")), cancel_requested=True, state="cancelling"
            ),
            Verify(1),
        ),
        (
            make_run(
                make_step(parts=("a", "b"), attempts={"a": [AttemptSnapshot(1, "succeeded")]}), cancel_requested=True
            ),
            Finish("cancelled"),
        ),
        (
            make_run(make_step(attempts=make_attempts("ambiguous")), cancel_requested=True, state="cancelling"),
            Reconcile(1),
        ),
        (make_run(make_step(state="unknown"), state="needs_operator"), Idle()),
        (make_run(make_step(state="pending", approval_state="needed")), RequestApproval(1)),
        (make_run(make_step(state="pending", approval_state="asked")), Idle()),
        (make_run(make_step(state="pending", approval_state="granted")), BeginStep(1)),
        (make_run(make_step(state="pending", approval_state="refused", message="no")), AskOperator(1, "no")),
        (make_run(make_step(kind="gate", state="pending", approval_state="needed")), RequestApproval(1)),
        (make_run(make_step(kind="gate", state="pending", approval_state="granted")), PassGate(1)),
        (
            make_run(make_step(kind="gate", state="succeeded", approval_state="granted"), make_step(2, "pending")),
            BeginStep(2),
        ),
        (make_run(make_step(state="running"), make_step(2, "pending", approval_state="needed")), Send(1, "")),
        (
            make_run(make_step(state="pending"), make_step(2, "pending", kind="check", needs_baseline_row_counts=True)),
            CountBaselineRows(2),
        ),
        (
            make_run(
                make_step(kind="check", state="pending"),
                make_step(2, "pending", kind="check", needs_baseline_row_counts=True),
            ),
            BeginStep(1),
        ),
        (
            make_run(make_step(kind="check", row_count_error="x", on_failure="continue")),
            Fail(1, COMPARE_MANUALLY_MESSAGE),
        ),
        (make_run(make_step(kind="check", row_count_error="x")), AskOperator(1, COMPARE_MANUALLY_MESSAGE)),
        (make_run(make_step(state="skipped", approval_state="asked"), make_step(2, "pending")), BeginStep(2)),
        (make_run(make_step(state="pending", approval_state="needed"), pause_requested=True), Finish("paused")),
        (
            make_run(make_step(state="pending", approval_state="asked"), cancel_requested=True, state="cancelling"),
            Finish("cancelled"),
        ),
        (make_run(make_step(state="pending", approval_state="refused"), state="needs_operator"), Idle()),
    ],
)
def test_decide_returns_expected_next_action(snapshot: RunSnapshot, decision: object) -> None:
    assert decide(snapshot, NOW) == decision


@given(
    kind=st.sampled_from(["action", "check", "human", "gate"]),
    approval_state=st.sampled_from(["needed", "asked", "refused"]),
    before=st.lists(st.sampled_from(["succeeded", "skipped"]), max_size=3),
    asked_to=st.sampled_from(["", "pause", "cancel"]),
)
def test_unapproved_step_never_begins(kind: str, approval_state: str, before: list[str], asked_to: str) -> None:
    finished_steps = [make_step(position, state) for position, state in enumerate(before, start=1)]
    unapproved_step = make_step(
        len(finished_steps) + 1, "pending", kind=kind, approval_state=approval_state, message="No."
    )
    snapshot = make_run(
        *finished_steps,
        unapproved_step,
        make_step(len(finished_steps) + 2, "pending"),
        state="cancelling" if asked_to == "cancel" else "running",
        pause_requested=asked_to == "pause",
        cancel_requested=asked_to == "cancel",
    )
    assert not isinstance(decide(snapshot, NOW), BeginStep | Send | Verify | PassGate)


def test_rejected_step_approval_compensates_and_fails_with_reason() -> None:
    succeeded_step = make_step(1, "succeeded", is_undoable=True, attempts=make_attempts("succeeded"))
    rejected_step = make_step(2, "pending", approval_state="refused", message="Rejected by Tess.")
    assert decide(make_run(succeeded_step, rejected_step, compensating=True), NOW) == Undo(1, "")
    compensated_step = replace(succeeded_step, compensated=True)
    assert decide(make_run(compensated_step, rejected_step, compensating=True), NOW) == Finish(
        "failed", "Rejected by Tess."
    )


def test_retryable_rejection_waits_until_retry_time() -> None:
    retry_at = NOW + timedelta(seconds=30)
    snapshot = make_run(make_step(attempts=make_attempts("rejected", retryable=True, retry_at=retry_at)))
    assert decide(snapshot, NOW) == Wait(retry_at)
    assert decide(snapshot, retry_at) == Send(1, "")


def test_exhausted_attempts_need_operator() -> None:
    snapshot = make_run(
        make_step(attempts=make_attempts(*["not_sent"] * 5, retryable=True, message="Unavailable."), max_attempts=5)
    )
    decision = decide(snapshot, NOW)
    assert isinstance(decision, AskOperator)
    assert "after 5 attempts" in decision.reason


def test_optional_step_is_retried_until_deadline() -> None:
    optional_step = make_step(
        on_failure="continue",
        attempts=make_attempts("not_sent", retryable=True, message="Unavailable."),
        retry_deadline=NOW,
    )
    assert decide(make_run(optional_step), NOW - timedelta(seconds=1)) == Send(1, "")
    assert decide(make_run(optional_step), NOW) == Fail(1, "Unavailable.")
    assert decide(make_run(replace(optional_step, last_reviewed_attempt=1)), NOW) == Send(1, ""), (
        "an operator's retry overrides the deadline"
    )
    assert decide(make_run(replace(optional_step, attempts={})), NOW) == Send(1, ""), "the first attempt is always made"


def test_failed_compensation_needs_operator() -> None:
    rejected_attempts = {"": [AttemptSnapshot(1, "rejected", message="No.")]}
    stuck_step = make_step(
        1, "succeeded", is_undoable=True, attempts=make_attempts("succeeded"), undo_attempts=rejected_attempts
    )
    assert decide(make_run(stuck_step, make_step(2, "failed"), compensating=True), NOW) == AskOperator(1, "No.")
    retried_step = replace(stuck_step, last_reviewed_attempt=1)
    assert decide(make_run(retried_step, make_step(2, "failed"), compensating=True), NOW) == Undo(1, "")


def test_parts_are_applied_sequentially() -> None:
    first_part_attempts = {"a": [AttemptSnapshot(1, "succeeded")]}
    assert decide(make_run(make_step(parts=("a", "b"), attempts=first_part_attempts)), NOW) == Send(1, "b")


def test_compensation_runs_in_reverse_order() -> None:
    applied_fields = {"is_undoable": True, "attempts": make_attempts("succeeded")}
    steps = (
        make_step(1, "succeeded", **applied_fields),
        make_step(2, "succeeded", **applied_fields),
        make_step(3, "failed", on_failure="compensate"),
    )
    assert decide(make_run(*steps), NOW) == StartCompensation()
    assert decide(make_run(*steps, compensating=True), NOW) == Undo(2, "")
    reverted_step = make_step(2, "succeeded", undo_attempts=make_attempts("succeeded"), **applied_fields)
    assert decide(make_run(steps[0], reverted_step, steps[2], compensating=True), NOW) == VerifyUndo(2)
    compensated_steps = [
        make_step(1, "succeeded", compensated=True, **applied_fields),
        make_step(2, "succeeded", compensated=True, **applied_fields),
        steps[2],
    ]
    assert decide(make_run(*compensated_steps, compensating=True), NOW) == Finish("failed", "")


def test_retry_of_one_part_does_not_review_a_later_attempt_of_another_part() -> None:
    attempts = {
        "a": [AttemptSnapshot(1, "rejected"), AttemptSnapshot(2, "succeeded")],
        "b": [AttemptSnapshot(1, "conflict")],
    }
    step = make_step(parts=("a", "b"), attempts=attempts, reviewed_attempts={"apply:a": 1}, last_reviewed_attempt=1)
    assert isinstance(decide(make_run(step), NOW), AskOperator)


@pytest.mark.parametrize(
    "last_attempt",
    [
        AttemptSnapshot(2, "rejected", needs_operator=True, message="Refused. Nothing was changed."),
        AttemptSnapshot(2, "rejected", message="Refused. The flag was left as it is."),
        AttemptSnapshot(9, "not_sent", retryable=True, message="Refused. Nothing was changed."),
    ],
)
def test_step_is_not_described_as_unchanged_after_an_unknown_outcome(last_attempt: AttemptSnapshot) -> None:
    step = make_step(attempts={"": [AttemptSnapshot(1, "conflict"), last_attempt]}, last_reviewed_attempt=1)
    decision = decide(make_run(step), NOW)
    description = decision.reason if isinstance(decision, AskOperator) else decision.message
    assert description.endswith("The last attempt failed. An earlier attempt may have taken effect.")
