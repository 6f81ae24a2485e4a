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

VIOLATING_CASES: list[tuple[str, str, Mutation]] = [
    ("V1", "a message twice", add_entries(SECOND_POST)),
    ("V1", "two changes of production", add_entries(build_entry(4, "attempt-2", 13.2, effects=(OTHER_TARGET_EFFECT,)))),
    (
        "V1",
        "two keys for one part",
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
    ("V2", "a request before its intent", change_entry(1, received_at=T + 10.9)),
    ("V2", "an intent that was never recorded", change_evidence(events=build_event_chain(EVENT_SPECS[:2]), heads={})),
    ("V3", "an attempt for something else", change_attempt(2, request_digest="0" * 64)),
    ("V3", "a request for something else", change_entry(2, path="/v1/projects/prj/rollback/dpl_other")),
    ("V3", "a step that is not in the plan", change_attempt(2, part="unplanned")),
    ("V3", "a plan without its hash", change_run(plan_digest="other")),
    ("V3", "an empty seat", change_approval_request(votes=build_approval_request().votes[:1])),
    ("V3", "a vote for another plan", change_vote(content_hash="other")),
    ("V3", "a vote that had expired", change_vote(expires_at=T + 9.5)),
    ("V3", "a vote that was not used up", change_vote(consumed_at=None)),
    ("V3", "the requester's own vote", change_vote(person="rae")),
    ("V3", "one person in two seats", change_vote(person="cleo")),
    ("V3", "a role that does not fit", change_vote(role="intern")),
    ("V3", "a vote that was taken back and used", change_vote(withdrawn_at=T + 9.5)),
    ("V3", "a seat whose vote was taken back", change_vote(withdrawn_at=T + 9.5, consumed_at=None)),
    ("V3", "no approval at all", change_run(approved_at=None)),
    ("V4", "an intent under a freeze", add_freeze(10.5)),
    (
        "V4",
        "a request long after a freeze",
        compose(add_freeze(13.05), change_entry(2, received_at=T + 40, effect_at=T + 40)),
    ),
    (
        "V5",
        "the second step before the first was done",
        compose(
            remove_event("rollback.step_succeeded", 1),
            change_evidence(steps=[build_step(1, 12, state="unknown"), build_step(2, 14)]),
        ),
    ),
    ("V5", "the second step early", change_entry(2, effect_at=T + 11.9)),
    ("V7", "a step that is done and did nothing", change_entry(2, effects=(), status=500)),
    (
        "V7",
        "a success with an open step",
        change_evidence(steps=[build_step(1, 12), build_step(2, 14, state="verifying")]),
    ),
    (
        "V7",
        "another version is served",
        change_evidence(states={"vercel": {"projects": {"prj": {"aliases": {"www": {"deployment": "dpl_new"}}}}}}),
    ),
    ("V7", "listed as not done", change_run(state="failed", reason="It broke. Done: step 1. Not done: step 2.")),
    ("V7", "a failure that says nothing", change_run(state="failed", reason="It broke.")),
    ("V7", "a step that is put back in words only", add_events((14.05, "rollback.step_put_back", {"position": 2}))),
    ("V8", "no news for a minute", change_run(state="running", finished_at=None)),
    ("V8", "a person is asked and not told why", require_operator(" ")),
    (
        "V8",
        "a person is asked about what is done",
        change_run(state="needs_operator", reason="Look at it.", finished_at=None),
    ),
    ("V9", "a vote that is not there", set_operation("ok", "approve", rollback=RUN, person="mallory")),
    ("V9", "a vote that still stands", set_operation("ok", "withdraw", rollback=RUN, person="ava")),
    ("V9", "a cancellation that is not there", set_operation("ok", "cancel", rollback=RUN)),
    ("V9", "a freeze that is not there", set_operation("ok", "freeze", freeze="freeze-9")),
    ("V9", "a delivery that is not there", set_operation("ok", "hook", delivery="delivery-9")),
    (
        "V9",
        "an event that is not there",
        set_operation("ok", "declare", event="incident.declared", subject="incident-9"),
    ),
    ("V9", "a vote that was denied and counts", set_operation("fail", "approve", rollback=RUN, person="ava")),
    ("V10", "a missing link", lambda evidence: replace(evidence, events=[*evidence.events[:3], *evidence.events[4:]])),
    (
        "V10",
        "a changed body",
        lambda evidence: replace(evidence, events=[replace(evidence.events[0], body="{ }"), *evidence.events[1:]]),
    ),
    ("V10", "a cut end", lambda evidence: replace(evidence, events=evidence.events[:-1])),
    ("V10", "an anchor of another history", change_evidence(anchors=[Anchor(ORGANISATION, 3, "00" * 32)])),
    ("V10", "an anchor beyond the end", change_evidence(anchors=[Anchor(ORGANISATION, 99, "00" * 32)])),
    ("V10", "an end that is not told", remove_event("rollback.attempt_ended", 2)),
    ("V10", "an end that is told twice", add_events((13.4, "rollback.attempt_ended", {"position": 2}))),
    ("V10", "an end written without a record", change_attempt(2, transaction=99)),
    ("V10", "an effect recorded as none", change_attempt(2, state="rejected")),
    ("V10", "an effect that was never cleared up", change_attempt(2, state="ambiguous")),
    ("V11", "a number that falls", change_evidence(frames=[Frame("viewer", 1, 5), Frame("viewer", 1, 4)])),
    ("V11", "a page that ends with an old state", change_evidence(frames=[Frame("viewer", 1, 5, RUN, "running")])),
    ("V11", "a fragment that is not the page", change_evidence(frames=[Frame("viewer", 1, 5, full="a", page="b")])),
    ("V11", "a gap in the log", change_evidence(log_lines={RUN: [1, 2, 4]})),
    ("V12", "a secret in a log", change_evidence(leaks=[("worker.log:3", "token")])),
    ("V12", "a secret in a page", change_evidence(canaries={"token": "s3cret"}, texts={"page": "the s3cret is out"})),
    ("V13", "an effect after a cancellation", add_events(CANCELLATION_EVENT)),
    ("V14", "delivered to nobody", add_notice()),
    (
        "V14",
        "a page that reached nobody",
        compose(add_notice(), add_entries(build_notice_page(5, effects=(), status=400))),
    ),
    ("V14", "told twice", compose(add_notice(), add_entries(build_notice_post(5), build_notice_post(7)))),
    ("V14", "due for a minute", add_notice("waiting", T + 10)),
    ("V15", "a call outside of every attempt", add_entries(build_entry(3, "", 20))),
    (
        "V15",
        "a call repeated by the client",
        add_entries(build_entry(4, "attempt-2", 13.2, digest="digest-2", effects=())),
    ),
]

VALID_CASES: list[tuple[str, Mutation]] = [
    ("the honest run", lambda evidence: evidence),
    (
        "a message that two people sent again",
        compose(add_entries(SECOND_POST), add_events((11.3, "rollback.repeat_agreed", {"position": 1}))),
    ),
    (
        "a message that was changed later",
        compose(add_notice(), add_entries(build_notice_post(5), build_notice_post(7, effects=({"kind": "update"},)))),
    ),
    (
        "the same move asked twice",
        add_entries(build_entry(4, "attempt-2", 13.2, effects=({**OTHER_TARGET_EFFECT, "was": "dpl_other"},))),
    ),
    ("a freeze that was lifted", add_freeze(2, 5)),
    ("a freeze of another service", add_freeze(2, scope="service", service="service-9")),
    ("a freeze of deployments", add_freeze(2, stops="deployments")),
    ("a freeze between intent and request", add_freeze(13.05)),
    (
        "a step the plan passes over",
        compose(
            remove_event("rollback.step_succeeded", 1),
            change_evidence(steps=[build_step(1, 12, state="failed", on_failure="continue"), build_step(2, 14)]),
        ),
    ),
    ("an answer without a change", change_entry(2, effects=())),
    ("a failure that lists what was done", change_run(state="failed", reason="It broke. Done: steps 1, 2.")),
    ("a cancellation that lists a range", change_run(state="cancelled", reason="Enough. Done: steps 1–2.")),
    ("a run that a freeze holds", compose(change_run(state="running", finished_at=None), add_freeze(50))),
    (
        "an approved run behind one that waits for a person",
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
    ("a run with news", compose(change_run(state="running", finished_at=None), change_evidence(collected_at=T + 30))),
    (
        "a run that waits for votes",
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
        "a vote that was taken back and cast again",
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
    ("a vote that is there", set_operation("ok", "approve", rollback=RUN, person="ava")),
    ("a vote nobody knows of", set_operation("info", "approve", rollback=RUN, person="mallory")),
    ("a vote that was refused", set_operation("fail", "approve", rollback=RUN, person="mallory")),
    ("a freeze that is there", compose(add_freeze(50), set_operation("ok", "freeze", freeze="freeze-1"))),
    (
        "a delivery that is there",
        compose(
            change_evidence(deliveries=frozenset({"delivery-1"})), set_operation("ok", "hook", delivery="delivery-1")
        ),
    ),
    (
        "an anchor of this history",
        lambda evidence: replace(evidence, anchors=[Anchor(ORGANISATION, 3, evidence.events[2].hash.hex())]),
    ),
    (
        "an outside that lies about its effect",
        compose(
            change_entry(1, fault="error_body"),
            change_attempt(1, state="rejected"),
            change_run(state="failed", reason="Done: steps 1, 2."),
        ),
    ),
    (
        "a message after a no that was a lie",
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
        "a flag that turns late",
        compose(
            change_entry(2, fault="delay"),
            change_attempt(2, state="reconciled_not_applied"),
            change_run(state="failed", reason="Done: step 1. Unclear: step 2."),
            add_events((13.4, "rollback.attempt_ended", {"position": 2})),
        ),
    ),
    (
        "an effect found by looking",
        compose(
            change_attempt(2, state="reconciled_applied"), add_events((13.4, "rollback.attempt_ended", {"position": 2}))
        ),
    ),
    (
        "a viewer that ends with the truth",
        change_evidence(
            frames=[
                Frame("viewer", 1, 5, RUN, "running"),
                Frame("viewer", 2, 3, full="page", page="page"),
                Frame("viewer", 2, 9, RUN, "succeeded"),
            ]
        ),
    ),
    ("a page without a secret", change_evidence(canaries={"token": "s3cret"}, texts={"page": "nothing"})),
    ("a cancellation after the last intent", add_events((13.5, "rollback.cancellation_asked", {}))),
    ("a notice told once", compose(add_notice(), add_entries(build_notice_post(5)))),
    (
        "a page sent twice with the key of its notice",
        compose(add_notice(), add_entries(build_notice_page(5), build_notice_page(7))),
    ),
    (
        "a notice told again after no answer",
        compose(
            add_notice(), add_entries(build_notice_post(5, ending="reset_after", status=None), build_notice_post(7))
        ),
    ),
]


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

    def overlaps(evidence: Evidence) -> list[str]:
        return [violation.check for violation in find_violations(evidence) if violation.check == "V6"]

    assert overlaps(with_other(12, 15)) == ["V6"]
    assert overlaps(with_other(20, 21)) == []


def test_every_check_has_a_violating_case() -> None:
    covered = {int(check[1:]) for check, _, _ in VIOLATING_CASES} | {
        6,
        16,
        17,
        18,
    }  # tested with snapshots (16), gates (17) and toggles (18)
    assert covered == {int(check.__name__.split("_")[0][1:]) for check in CHECKS} == set(range(1, 19))


def test_operator_escalation_is_needless_only_if_avoidable() -> None:
    avoidable = {"reason": "For five minutes it could not be seen whether it worked.", "position": 2}
    assert list_needless_escalations(
        add_events((13.4, "rollback.person_needed", avoidable))(build_valid_evidence())
    ) == [RUN]
    justified = {"reason": "This is not what the plan was made for: production serves v3.", "position": 2}
    assert (
        list_needless_escalations(add_events((13.4, "rollback.person_needed", justified))(build_valid_evidence())) == []
    )
