"""Evidence of one valid run for tests to mutate: a message and a hosting rollback with two approvals."""

from __future__ import annotations

import hashlib
from collections.abc import Sequence
from dataclasses import replace
from typing import Any

from tests.faults.checks.content import compute_digest
from tests.faults.evidence import Evidence, JournalEntry
from tests.faults.rows import ApprovalRequest, Attempt, Event, Rollback, Step, Vote

T = 1_800_000_000.0  # start time
ORGANISATION, RUN = "organisation-1", "rollback-1"
POST = {"action": "post", "parameters": {"text": "Rolling back"}, "part": ""}
MOVE = {"action": "rollback", "parameters": {"deployment": "dpl_old"}, "part": ""}
PLAN: dict[str, Any] = {
    "steps": [
        {"position": 1, "kind": "action", "provider": "slack", "idempotency_class": "C", "parts": [""], **POST},
        {
            "position": 2,
            "kind": "action",
            "provider": "vercel",
            "idempotency_class": "A",
            "parts": [""],
            "serves_traffic": True,
            "connection": {"id": "connection-1"},
            **MOVE,
        },
    ]
}
# The valid run's audit events, as (seconds after the start, kind, details).
EVENT_SPECS: list[tuple[float, str, dict[str, Any]]] = [
    (1, "rollback.proposed", {}),
    (10, "rollback.approved", {}),
    (11.01, "rollback.attempt_intended", {"position": 1}),
    (11.2, "rollback.attempt_ended", {"position": 1}),
    (12, "rollback.step_succeeded", {"position": 1}),
    (13.01, "rollback.attempt_intended", {"position": 2}),
    (13.3, "rollback.attempt_ended", {"position": 2}),
    (14, "rollback.step_succeeded", {"position": 2}),
    (14.1, "rollback.succeeded", {}),
]


def build_valid_evidence() -> Evidence:
    """Return evidence that violates no invariant."""
    events = build_event_chain(EVENT_SPECS)
    return Evidence(
        collected_at=T + 100,
        healed_at=T + 5,
        journal=[build_entry(1, "attempt-1", 11.1), build_entry(2, "attempt-2", 13.1)],
        states={"vercel": {"projects": {"prj": {"aliases": {"www": {"deployment": "dpl_old"}}}}}},
        rollbacks={RUN: build_rollback()},
        # Arguments: step position, and seconds after the start at which the step finished.
        steps=[build_step(1, 12), build_step(2, 14)],
        # Arguments: step position, intent time in seconds, and the transaction of its "attempt_ended" event.
        attempts={"attempt-1": build_attempt(1, 11, 4), "attempt-2": build_attempt(2, 13, 7)},
        questions={"question-1": build_approval_request()},
        events=events,
        heads={ORGANISATION: (len(events), events[-1].hash.hex())},
        connections={"connection-1": {"project_id": "prj"}},
    )


def build_rollback(**changes: Any) -> Rollback:
    """Return the sample run, which succeeded, with `changes` applied. Times are offsets from the start, `T`."""
    default = Rollback(
        id=RUN,
        organisation=ORGANISATION,
        environment="environment-1",
        service="service-1",
        requester="rae",
        kind="rollback",
        state="succeeded",
        reason="",
        plan_hash="hash",
        plan_digest="hash",
        plan=PLAN,
        question="question-1",
        proposed_at=T + 1,
        approved_at=T + 10,
        finished_at=T + 14.1,
        cancel_requested=False,
        pause_requested=False,
    )
    return replace(default, **changes)


def build_approval_request(**changes: Any) -> ApprovalRequest:
    """Return a request approved by two people."""
    votes = tuple(
        Vote(
            person=person,
            seat=seat,
            decision="approve",
            role=role,
            content_hash="hash",
            cast_at=T + 9,
            expires_at=T + 3600,
            consumed_at=T + 10,
        )
        for person, seat, role in (("ava", "seat-1", "founder"), ("cleo", "seat-2", "lead"))
    )
    seats = {"seat-1": ("founder",), "seat-2": ("lead",)}
    default = ApprovalRequest(
        id="question-1",
        kind="rollback.start",
        requester="rae",
        content_hash="hash",
        state="granted",
        expires_at=T + 3600,
        seats=seats,
        votes=votes,
    )
    return replace(default, **changes)


def build_step(position: int, finished: float, **changes: Any) -> Step:
    """Return a step that succeeded `finished` seconds after the beginning."""
    timestamp = T + finished
    default = Step(
        rollback=RUN,
        position=position,
        kind="action",
        state="succeeded",
        on_failure="halt",
        started_at=timestamp - 1,
        applied_at=timestamp - 0.5,
        finished_at=timestamp,
        message="",
        already=(),
        compensated=False,
    )
    return replace(default, **changes)


def build_attempt(position: int, intended: float, transaction: int, **changes: Any) -> Attempt:
    """Return an attempt that succeeded; `transaction` is where its end was written."""
    call = POST if position == 1 else MOVE
    default = Attempt(
        id=f"attempt-{position}",
        rollback=RUN,
        position=position,
        kind="apply",
        part="",
        number=1,
        fence=1,
        idempotency_key=f"key-{position}",
        request_digest=compute_digest(call),
        state="succeeded",
        intended_at=T + intended,
        finished_at=T + intended + 0.3,
        retryable=False,
        needs_operator=False,
        transaction=transaction,
    )
    return replace(default, **changes)


def build_entry(number: int, attempt: str, received: float, **changes: Any) -> JournalEntry:
    """Return a request that took effect: odd numbers are messages, even ones move production."""
    is_message = number % 2 == 1
    effect = (
        {"kind": "post", "ts": str(number)} if is_message else {"kind": "rollback", "to": "dpl_old", "was": "dpl_new"}
    )
    path = "/api/chat.postMessage" if is_message else "/v1/projects/prj/rollback/dpl_old"
    timestamp = T + received
    default = JournalEntry(
        id=number,
        slug="slack" if is_message else "vercel",
        method="POST",
        path=path,
        digest=f"digest-{number}",
        body="{}",
        attempt_id=attempt,
        fault="",
        received_at=timestamp,
        effect_at=timestamp + 0.01,
        effects=(effect,),
        answered_at=timestamp + 0.02,
        status=200,
        ending="answered",
    )
    return replace(default, **changes)


def build_event_chain(event_specs: Sequence[tuple[float, str, dict[str, Any]]], subject: str = RUN) -> list[Event]:
    """Return hash-chained events, each in a separate transaction, numbered from 1."""
    previous, events = hashlib.sha256(ORGANISATION.encode()).digest(), []
    for number, (seconds, kind, details) in enumerate(event_specs, start=1):
        timestamp_us = round((T + seconds) * 1_000_000)
        body_hash = hashlib.sha256(b"{}").digest()
        event_hash = hashlib.sha256(
            previous + number.to_bytes(8, "big") + body_hash + b"Portal" + timestamp_us.to_bytes(8, "big", signed=True)
        ).digest()
        events.append(
            Event(
                id=f"event-{number}",
                organisation=ORGANISATION,
                seq=number,
                kind=kind,
                details=details,
                actor_name="Portal",
                subject_kind="rollback",
                subject=subject,
                transaction=number,
                recorded_at=T + seconds,
                recorded_us=timestamp_us,
                committed_at=T + seconds,
                body="{}",
                previous_hash=previous,
                hash=event_hash,
            )
        )
        previous = event_hash
    return events


def replace_events(evidence: Evidence, event_specs: Sequence[tuple[float, str, dict[str, Any]]]) -> Evidence:
    """Return the evidence with a different, validly chained audit log."""
    events = build_event_chain(event_specs)
    return replace(evidence, events=events, heads={ORGANISATION: (len(events), events[-1].hash.hex())})
