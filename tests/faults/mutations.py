"""Mutations of the valid sample evidence, each giving a check a violation to find."""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import replace
from typing import Any

from tests.faults.evidence import Evidence, Operation
from tests.faults.rows import Freeze, Notice
from tests.faults.samples import (
    EVENT_SPECS,
    ORGANISATION,
    RUN,
    T,
    build_approval_request,
    build_entry,
    build_rollback,
    build_step,
    replace_events,
)

Mutation = Callable[[Evidence], Evidence]


def change_run(**changes: Any) -> Mutation:
    """Return a mutation that replaces the sample run with one that has these field values."""
    return lambda evidence: replace(evidence, rollbacks={RUN: build_rollback(**changes)})


def change_attempt(number: int, **changes: Any) -> Mutation:
    """Return a mutation that changes fields of the sample attempt with this number."""
    name = f"attempt-{number}"
    return lambda evidence: replace(
        evidence, attempts={**evidence.attempts, name: replace(evidence.attempts[name], **changes)}
    )


def change_entry(number: int, **changes: Any) -> Mutation:
    """Change a request in the provider journal."""
    return lambda evidence: replace(
        evidence,
        journal=[replace(request, **changes) if request.id == number else request for request in evidence.journal],
    )


def add_entries(*entries: Any) -> Mutation:
    """Add requests."""
    return lambda evidence: replace(evidence, journal=[*evidence.journal, *entries])


def change_evidence(**changes: Any) -> Mutation:
    """Replace top-level evidence fields."""
    return lambda evidence: replace(evidence, **changes)


def change_approval_request(**changes: Any) -> Mutation:
    """Return a mutation that changes fields of the sample approval request (stored in `questions`)."""
    return change_evidence(questions={"question-1": build_approval_request(**changes)})


def change_vote(**changes: Any) -> Mutation:
    """Change the first vote."""
    first, second = build_approval_request().votes
    return change_approval_request(votes=(replace(first, **changes), second))


def compose(*mutations: Mutation) -> Mutation:
    """Apply the mutations in order."""

    def apply_all(evidence: Evidence) -> Evidence:
        for mutation in mutations:
            evidence = mutation(evidence)
        return evidence

    return apply_all


def add_events(*lines: tuple[float, str, dict[str, Any]]) -> Mutation:
    """Add events to the audit log, each given as (seconds after the start, kind, details)."""
    return lambda evidence: replace_events(evidence, sorted([*EVENT_SPECS, *lines], key=lambda line: line[0]))


def remove_event(kind: str, position: int) -> Mutation:
    """Remove an event from the audit log."""
    # Each event spec is (seconds after the start, kind, details).
    remaining = [line for line in EVENT_SPECS if (line[1], line[2].get("position")) != (kind, position)]
    return lambda evidence: replace_events(evidence, remaining)


def add_freeze(frozen_at: float, lifted: float | None = None, **changes: Any) -> Mutation:
    """Add a freeze that is active between the given offsets in seconds."""
    base_freeze = Freeze(
        id="freeze-1",
        organisation=ORGANISATION,
        stops="rollbacks",
        scope="organisation",
        service="",
        environment="",
        frozen_at=T + frozen_at,
        lifted_at=T + lifted if lifted else None,
    )
    return change_evidence(freezes=[replace(base_freeze, **changes)])


def set_operation(type_: str, f: str, **value: Any) -> Mutation:
    """Set the client history to one operation, with outcome `type_` (ok, fail or info) and name `f`."""
    return change_evidence(
        operations=[Operation(proc="client", op="op-1", type=type_, f=f, value=value, mono=0.0, wall=T)]
    )


def require_operator(reason: str, **changes: Any) -> Mutation:
    """Make the run wait for an operator at its second step."""
    return compose(
        change_run(state="needs_operator", reason=reason, finished_at=None),
        change_evidence(steps=[build_step(1, 12), build_step(2, 14, state="unknown")]),
        change_attempt(2, **changes),
    )


SECOND_POST = build_entry(3, "attempt-1", 11.5)
OTHER_TARGET_EFFECT = {"kind": "rollback", "to": "dpl_other", "was": "dpl_old"}
NOTICE_POST_BODY = '{"metadata": {"event_payload": {"marker": "notice-1"}}}'
CANCELLATION_EVENT = (12.5, "rollback.cancellation_asked", {})


def add_notice(state: str = "delivered", due: float | None = None) -> Mutation:
    """Return a mutation that adds one notification in this state; `due` is its next attempt's Unix time."""
    return change_evidence(
        notices={
            "notice-1": Notice(id="notice-1", reason="approval needed", state=state, attempts=1, next_attempt_at=due)
        }
    )


def build_notice_post(number: int, **changes: Any) -> Any:
    """Return a chat request that carries the notice's marker."""
    # The attempt ID matches no attempt, and the request arrives 20 + `number` seconds after the start.
    return build_entry(number, f"elsewhere-{number}", 20 + number, body=NOTICE_POST_BODY, **changes)


def build_notice_page(number: int, **changes: Any) -> Any:
    """Return a paging request that carries the notice's deduplication key."""
    key = "rollback-portal-notice-1"
    effect = {"kind": "event", "action": "trigger", "dedup_key": key}
    defaults = {"slug": "pagerduty", "path": "/v2/enqueue", "body": f'{{"dedup_key": "{key}"}}', "effects": (effect,)}
    return build_entry(number, f"elsewhere-{number}", 20 + number, **{**defaults, **changes})
