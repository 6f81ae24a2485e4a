"""Each check reports violations of its invariant and ignores similar but valid histories."""

from __future__ import annotations

from dataclasses import replace

import pytest

from tests.faults.checker import CHECKS, find_violations, list_needless_escalations
from tests.faults.evidence import Anchor, Evidence, Frame
from tests.faults.mutations import (
    CANCELLATION_EVENT,
    OTHER_TARGET_EFFECT,
    SECOND_POST,
    Mutation,
    add_entries,
    add_events,
    add_freeze,
    add_notice,
    build_notice_page,
    build_notice_post,
    change_approval_request,
    change_attempt,
    change_entry,
    change_evidence,
    change_run,
    change_vote,
    compose,
    remove_event,
    require_operator,
    set_operation,
)
from tests.faults.samples import (
    EVENT_SPECS,
    ORGANISATION,
    RUN,
    T,
    build_approval_request,
    build_attempt,
    build_entry,
    build_event_chain,
    build_rollback,
    build_step,
    build_valid_evidence,
)

# Each case is (check, description, mutation of the valid run in `samples.py`). Times are seconds after its start.
VIOLATING_CASES: list[tuple[str, str, Mutation]] = [
    ("V1", "message posted twice", add_entries(SECOND_POST)),
    ("V1", "production changed twice", add_entries(build_entry(4, "attempt-2", 13.2, effects=(OTHER_TARGET_EFFECT,)))),
    (
        "V1",
        "two idempotency keys for one part",
        compose(
            add_entries(build_entry(4, "attempt-3", 13.2)),
            lambda evidence: replace(
                evidence,
                attempts={
                    **evidence.attempts,
                    "attempt-3": build_attempt(2, 13, 7, id="attempt-3", idempotency_key="x"),
                },
            ),
        ),
    ),
    ("V2", "request before its intent", change_entry(1, received_at=T + 10.9)),
    ("V2", "intent never recorded", change_evidence(events=build_event_chain(EVENT_SPECS[:2]), heads={})),
    ("V3", "attempt differs from the plan", change_attempt(2, request_digest="0" * 64)),
    ("V3", "request differs from the plan", change_entry(2, path="/v1/projects/prj/rollback/dpl_other")),
    ("V3", "part not in the plan", change_attempt(2, part="unplanned")),
    ("V3", "plan hash mismatch", change_run(plan_digest="other")),
    ("V3", "unfilled approver slot", change_approval_request(votes=build_approval_request().votes[:1])),
    ("V3", "approval for a different plan", change_vote(content_hash="other")),
    ("V3", "expired approval", change_vote(expires_at=T + 9.5)),
    ("V3", "approval not consumed", change_vote(consumed_at=None)),
    ("V3", "requester approved their own request", change_vote(person="rae")),
    ("V3", "one user in two approver slots", change_vote(person="cleo")),
    ("V3", "ineligible role", change_vote(role="intern")),
    ("V3", "withdrawn approval consumed", change_vote(withdrawn_at=T + 9.5)),
    ("V3", "required approval withdrawn", change_vote(withdrawn_at=T + 9.5, consumed_at=None)),
    ("V3", "never approved", change_run(approved_at=None)),
    ("V4", "intent during a freeze", add_freeze(10.5)),
    (
        "V4",
        "request long after a freeze",
        compose(add_freeze(13.05), change_entry(2, received_at=T + 40, effect_at=T + 40)),
    ),
    (
        "V5",
        "second step while the first is unresolved",
        compose(
            remove_event("rollback.step_succeeded", 1),
            change_evidence(steps=[build_step(1, 12, state="unknown"), build_step(2, 14)]),
        ),
    ),
    ("V5", "second step before the first completed", change_entry(2, effect_at=T + 11.9)),
    ("V7", "completed step had no effect", change_entry(2, effects=(), status=500)),
    (
        "V7",
        "success with an unfinished step",
        change_evidence(steps=[build_step(1, 12), build_step(2, 14, state="verifying")]),
    ),
    (
        "V7",
        "wrong version served",
        change_evidence(states={"vercel": {"projects": {"prj": {"aliases": {"www": {"deployment": "dpl_new"}}}}}}),
    ),
    (
        "V7",
        "applied step listed as not completed",
        change_run(state="failed", reason="Failed. Completed: step 1. Not completed: step 2."),
    ),
    (
        "V7",
        "failure after a denied request",
        compose(
            change_run(state="failed", reason="Failed. Completed: step 1. Not completed: step 2."),
            change_evidence(steps=[build_step(1, 12), build_step(2, 14, state="failed")]),
            change_entry(2, effects=(), status=401),
            change_attempt(2, state="rejected", status=401),
        ),
    ),
    ("V7", "failure without a step summary", change_run(state="failed", reason="Failed.")),
    ("V7", "undo reported but never sent", add_events((14.05, "rollback.step_put_back", {"position": 2}))),
    ("V8", "no progress for a minute", change_run(state="running", finished_at=None)),
    ("V8", "escalation without a reason", require_operator(" ")),
    (
        "V8",
        "escalation with all steps complete",
        change_run(state="needs_operator", reason="Look at it.", finished_at=None),
    ),
    ("V9", "acknowledged approval lost", set_operation("ok", "approve", rollback=RUN, person="mallory")),
    ("V9", "acknowledged withdrawal lost", set_operation("ok", "withdraw", rollback=RUN, person="ava")),
    ("V9", "acknowledged cancellation lost", set_operation("ok", "cancel", rollback=RUN)),
    ("V9", "acknowledged freeze lost", set_operation("ok", "freeze", freeze="freeze-9")),
    ("V9", "acknowledged webhook lost", set_operation("ok", "hook", delivery="delivery-9")),
    (
        "V9",
        "acknowledged event lost",
        set_operation("ok", "declare", event="incident.declared", subject="incident-9"),
    ),
    ("V9", "failed approval was saved", set_operation("fail", "approve", rollback=RUN, person="ava")),
    (
        "V10",
        "missing audit entry",
        lambda evidence: replace(evidence, events=[*evidence.events[:3], *evidence.events[4:]]),
    ),
    (
        "V10",
        "modified audit entry",
        lambda evidence: replace(evidence, events=[replace(evidence.events[0], body="{ }"), *evidence.events[1:]]),
    ),
    ("V10", "truncated audit log", lambda evidence: replace(evidence, events=evidence.events[:-1])),
    ("V10", "anchor hash mismatch", change_evidence(anchors=[Anchor(ORGANISATION, 3, "00" * 32)])),
    ("V10", "anchor beyond the last entry", change_evidence(anchors=[Anchor(ORGANISATION, 99, "00" * 32)])),
    ("V10", "attempt outcome not logged", remove_event("rollback.attempt_ended", 2)),
    ("V10", "attempt outcome logged twice", add_events((13.4, "rollback.attempt_ended", {"position": 2}))),
    ("V10", "attempt ended in a transaction without an event", change_attempt(2, transaction=99)),
    ("V10", "effect recorded as rejected", change_attempt(2, state="rejected")),
    ("V10", "effect never reconciled", change_attempt(2, state="ambiguous")),
    ("V11", "decreasing frame ID", change_evidence(frames=[Frame("viewer", 1, 5), Frame("viewer", 1, 4)])),
    ("V11", "last frame shows a stale state", change_evidence(frames=[Frame("viewer", 1, 5, RUN, "running")])),
    ("V11", "fragment differs from the page", change_evidence(frames=[Frame("viewer", 1, 5, full="a", page="b")])),
    ("V11", "gap in the run log", change_evidence(log_lines={RUN: [1, 2, 4]})),
    ("V12", "secret in a log", change_evidence(leaks=[("worker.log:3", "token")])),
    ("V12", "secret in a page", change_evidence(canaries={"token": "s3cret"}, texts={"page": "the s3cret is out"})),
    ("V13", "effect after cancellation", add_events(CANCELLATION_EVENT)),
    ("V14", "marked as delivered but never sent", add_notice()),
    (
        "V14",
        "page rejected but marked as delivered",
        compose(add_notice(), add_entries(build_notice_page(5, effects=(), status=400))),
    ),
    (
        "V14",
        "notification posted twice",
        compose(add_notice(), add_entries(build_notice_post(5), build_notice_post(7))),
    ),
    ("V14", "notification overdue", add_notice("waiting", T + 10)),
    ("V15", "request without an attempt", add_entries(build_entry(3, "", 20))),
    (
        "V15",
        "request retried by the HTTP client",
        add_entries(build_entry(4, "attempt-2", 13.2, digest="digest-2", effects=())),
    ),
]

VALID_CASES: list[tuple[str, Mutation]] = [
    ("unmodified run", lambda evidence: evidence),
    (
        "resend approved by two users",
        compose(add_entries(SECOND_POST), add_events((11.3, "rollback.repeat_agreed", {"position": 1}))),
    ),
    (
        "message edited later",
        compose(add_notice(), add_entries(build_notice_post(5), build_notice_post(7, effects=({"kind": "update"},)))),
    ),
    (
        "repeated request without a state change",
        add_entries(build_entry(4, "attempt-2", 13.2, effects=({**OTHER_TARGET_EFFECT, "was": "dpl_other"},))),
    ),
    ("lifted freeze", add_freeze(2, 5)),
    ("freeze on another service", add_freeze(2, scope="service", service="service-9")),
    ("deployment freeze", add_freeze(2, stops="deployments")),
    ("freeze between intent and request", add_freeze(13.05)),
    (
        "failed step with on_failure continue",
        compose(
            remove_event("rollback.step_succeeded", 1),
            change_evidence(steps=[build_step(1, 12, state="failed", on_failure="continue"), build_step(2, 14)]),
        ),
    ),
    ("success response without a change", change_entry(2, effects=())),
    ("failure that lists completed steps", change_run(state="failed", reason="Failed. Completed: steps 1, 2.")),
    ("cancellation that lists a range", change_run(state="cancelled", reason="Cancelled. Completed: steps 1–2.")),
    ("run blocked by a freeze", compose(change_run(state="running", finished_at=None), add_freeze(50))),
    (
        "run queued behind one that needs an operator",
        change_evidence(
            rollbacks={
                RUN: build_rollback(),
                "first": build_rollback(id="first", state="needs_operator", reason="x", finished_at=None),
                "next": build_rollback(id="next", state="queued", finished_at=None),
            },
            steps=[
                build_step(1, 12),
                build_step(2, 14),
                build_step(1, 12, rollback="first", kind="human", state="running"),
            ],
        ),
    ),
    (
        "run with recent events",
        compose(change_run(state="running", finished_at=None), change_evidence(collected_at=T + 30)),
    ),
    (
        "run awaiting approval",
        change_evidence(
            rollbacks={RUN: build_rollback(state="awaiting_approval", approved_at=None, finished_at=None)},
            attempts={},
            journal=[],
            steps=[],
            questions={},
            events=build_event_chain(EVENT_SPECS[:1]),
            heads={},
        ),
    ),
    (
        "approval withdrawn and given again",
        compose(
            change_approval_request(
                votes=(
                    replace(build_approval_request().votes[0], withdrawn_at=T + 8, consumed_at=None),
                    *build_approval_request().votes,
                )
            ),
            set_operation("ok", "withdraw", rollback=RUN, person="ava"),
        ),
    ),
    ("acknowledged approval saved", set_operation("ok", "approve", rollback=RUN, person="ava")),
    ("indeterminate approval not saved", set_operation("info", "approve", rollback=RUN, person="mallory")),
    ("failed approval not saved", set_operation("fail", "approve", rollback=RUN, person="mallory")),
    ("acknowledged freeze saved", compose(add_freeze(50), set_operation("ok", "freeze", freeze="freeze-1"))),
    (
        "acknowledged webhook saved",
        compose(
            change_evidence(deliveries=frozenset({"delivery-1"})), set_operation("ok", "hook", delivery="delivery-1")
        ),
    ),
    (
        "matching anchor",
        lambda evidence: replace(evidence, anchors=[Anchor(ORGANISATION, 3, evidence.events[2].hash.hex())]),
    ),
    (
        "provider reports failure despite an effect",
        compose(
            change_entry(1, fault="error_body"),
            change_attempt(1, state="rejected"),
            change_run(state="failed", reason="Completed: steps 1, 2."),
        ),
    ),
    (
        "resend after a false failure",
        compose(
            change_entry(1, fault="status_after", status=429),
            change_attempt(1, state="rejected"),
            lambda evidence: replace(
                evidence,
                attempts={
                    **evidence.attempts,
                    "attempt-3": build_attempt(1, 11.3, 4, id="attempt-3", number=2),
                },
            ),
            add_entries(build_entry(3, "attempt-3", 11.5)),
            add_events(
                (11.4, "rollback.attempt_intended", {"position": 1}), (11.6, "rollback.attempt_ended", {"position": 1})
            ),
            change_attempt(2, transaction=9),
            change_attempt(3, transaction=6, request_digest=build_attempt(1, 11, 4).request_digest),
        ),
    ),
    (
        "delayed effect",
        compose(
            change_entry(2, fault="delay"),
            change_attempt(2, state="reconciled_not_applied"),
            change_run(state="failed", reason="Completed: step 1. Outcome unknown: step 2."),
            add_events((13.4, "rollback.attempt_ended", {"position": 2})),
        ),
    ),
    (
        "effect found by reconciliation",
        compose(
            change_attempt(2, state="reconciled_applied"), add_events((13.4, "rollback.attempt_ended", {"position": 2}))
        ),
    ),
    (
        "viewer ends at the final state",
        change_evidence(
            frames=[
                Frame("viewer", 1, 5, RUN, "running"),
                Frame("viewer", 2, 3, full="page", page="page"),
                Frame("viewer", 2, 9, RUN, "succeeded"),
            ]
        ),
    ),
    ("page without a secret", change_evidence(canaries={"token": "s3cret"}, texts={"page": "nothing"})),
    ("cancellation after the last intent", add_events((13.5, "rollback.cancellation_asked", {}))),
    ("notification posted once", compose(add_notice(), add_entries(build_notice_post(5)))),
    (
        "page resent with the same deduplication key",
        compose(add_notice(), add_entries(build_notice_page(5), build_notice_page(7))),
    ),
    (
        "notification resent after a lost response",
        compose(
            add_notice(), add_entries(build_notice_post(5, ending="reset_after", status=None), build_notice_post(7))
        ),
    ),
]


# Each case is (check ID, description, mutation); the description is only used in the test ID.
@pytest.mark.parametrize(
    ("check", "mutation"), [case[::2] for case in VIOLATING_CASES], ids=[f"{c}: {n}" for c, n, _ in VIOLATING_CASES]
)
def test_violation_is_detected(check: str, mutation: Mutation) -> None:
    reported = find_violations(mutation(build_valid_evidence()))
    assert check in {violation.check for violation in reported}, reported


@pytest.mark.parametrize("mutation", [mutation for _, mutation in VALID_CASES], ids=[name for name, _ in VALID_CASES])
def test_valid_history_has_no_violations(mutation: Mutation) -> None:
    assert find_violations(mutation(build_valid_evidence())) == []


def test_overlapping_runs_are_detected_and_sequential_runs_are_not() -> None:
    def with_other(first: float, last: float) -> Evidence:
        """Add a second run with effects at `first` and `last` seconds. The first run's are at 11 and 13."""
        other = "rollback-2"
        attempts = {f"other-{n}": build_attempt(n, 13, 7, id=f"other-{n}", rollback=other) for n in (1, 2)}
        return replace(
            build_valid_evidence(),
            rollbacks={RUN: build_rollback(), other: build_rollback(id=other)},
            attempts={**build_valid_evidence().attempts, **attempts},
            journal=[
                *build_valid_evidence().journal,
                build_entry(3, "other-1", first),
                build_entry(4, "other-2", last),
            ],
        )

    # V6 is the invariant that only one run changes an environment at a time.
    def overlaps(evidence: Evidence) -> list[str]:
        return [violation.check for violation in find_violations(evidence) if violation.check == "V6"]

    assert overlaps(with_other(12, 15)) == ["V6"]
    assert overlaps(with_other(20, 21)) == []


def test_every_check_has_a_violating_case() -> None:
    tested_separately = {6, *range(16, 23), 28, 29}  # overlapping runs, snapshots, gates, toggles, groups and messages
    # Check IDs look like "V3" and check functions are named like "v3_…"; both reduce to the number.
    covered = {int(check[1:]) for check, _, _ in VIOLATING_CASES} | tested_separately
    assert covered == {int(check.__name__.split("_")[0][1:]) for check in CHECKS} == {*range(1, 23), 28, 29}


def test_operator_escalation_is_needless_only_if_avoidable() -> None:
    """An undetermined outcome counts as an avoidable escalation; real drift from the plan does not."""
    avoidable = {"reason": "Could not determine within 5m whether the request succeeded.", "position": 2}
    assert list_needless_escalations(
        add_events((13.4, "rollback.person_needed", avoidable))(build_valid_evidence())
    ) == [RUN]
    justified = {"reason": "The current state does not match the plan: production serves v3.", "position": 2}
    assert (
        list_needless_escalations(add_events((13.4, "rollback.person_needed", justified))(build_valid_evidence())) == []
    )
