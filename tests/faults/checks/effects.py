"""Provider effects: at most once, in order, one run at a time and none after cancellation."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterator, Mapping
from itertools import pairwise
from typing import Any

from tests.faults.evidence import Evidence, JournalEntry, Violation
from tests.faults.rows import Attempt, Rollback, Step

STEP_DONE_EVENTS = {
    "rollback.step_succeeded",
    "rollback.step_adopted",
    "rollback.step_done_by_person",
    "rollback.step_skipped",
    "rollback.step_passed_over",
}
IDEMPOTENT_EFFECTS = {"unlink", "del", "flushdb"}  # deletions are inherently idempotent


def v1_at_most_once(evidence: Evidence) -> Iterator[Violation]:
    """V1: each part of a step takes effect at most once; harmless repeats use the same idempotency key.

    - Classes C and D: at most one effect, plus one for each blind resend that two people approved.
    - Classes A and B: one idempotency key and at most one state change, plus one after an external revert.
    - In the database, one attempt counts as effective.
    """
    yield from _check_effective_attempts(evidence)
    # Requests that took effect, keyed by (rollback ID, step position, attempt kind, part).
    groups: dict[tuple[str, int, str, str], list[tuple[JournalEntry, Attempt]]] = {}
    for entry, attempt, rollback in evidence.sent:
        if entry.effects:
            groups.setdefault((rollback.id, attempt.position, attempt.kind, attempt.part), []).append((entry, attempt))
    for (rollback_id, position, kind, part), sent in groups.items():
        planned_step = evidence.rollbacks[rollback_id].planned.get(position, {})
        subject = f"{rollback_id} step {position} {kind} {part}".strip()
        if planned_step.get("idempotency_class", "D") in {"C", "D"} and kind == "apply":
            if sum(not entry.is_false_failure for entry, _ in sent) > 1 + _count_approved_repeats(
                evidence, rollback_id, position
            ):
                yield Violation("V1", subject, f"Took effect {len(sent)} times: {_format_requests(sent)}.")
            continue
        if len({attempt.idempotency_key for _, attempt in sent}) > 1:
            yield Violation("V1", subject, "Retries used different idempotency keys.")
        changes = [change for entry, _ in sent for change in entry.effects if _changes_state(change)]
        max_changes = 1 + evidence.may_be_undone(evidence.rollbacks[rollback_id], position)
        if len(set(map(_signature, changes))) > 1 or (len(changes) > max_changes and not _is_deduplicated(changes)):
            yield Violation(
                "V1", subject, f"Changed the provider state {len(changes)} times: {_format_requests(sent)}."
            )


def _check_effective_attempts(evidence: Evidence) -> Iterator[Violation]:
    """Check that each part of a step has at most one effective attempt, plus one per approved repeat."""
    effective_counts = Counter(
        (attempt.rollback, attempt.position, attempt.kind, attempt.part)
        for attempt in evidence.attempts.values()
        if attempt.state in {"succeeded", "reconciled_applied"}
    )
    for (rollback_id, position, kind, part), times in effective_counts.items():
        if times > 1 + _count_approved_repeats(evidence, rollback_id, position):
            subject = f"{rollback_id} step {position} {kind} {part}".strip()
            yield Violation("V1", subject, f"{times} attempts are recorded as effective.")


def _count_approved_repeats(evidence: Evidence, rollback_id: str, position: int) -> int:
    approvals = [event for event in evidence.events_of.get(rollback_id, []) if event.kind == "rollback.repeat_agreed"]
    return sum(1 for event in approvals if event.details.get("position") == position)


def _changes_state(effect: Mapping[str, Any]) -> bool:
    """Return whether an effect changed anything; "was" and "to" hold the old and new values, if known."""
    if effect["kind"] in IDEMPOTENT_EFFECTS:
        return False
    return "was" not in effect or effect["was"] != effect.get("to")


def _signature(effect: Mapping[str, Any]) -> str:
    """Return a comparable form of an effect that ignores the previous value ("was")."""
    return str(sorted((name, str(value)) for name, value in effect.items() if name != "was"))


def _is_deduplicated(changes: list[Mapping[str, Any]]) -> bool:
    """Return whether the provider merges these changes by deduplication key."""
    return all(change["kind"] == "event" and change.get("dedup_key") for change in changes)


def _format_requests(sent: list[tuple[JournalEntry, Attempt]]) -> str:
    return ", ".join(f"request {entry.id} of attempt {attempt.number}" for entry, attempt in sent)


def v5_steps_in_order(evidence: Evidence) -> Iterator[Violation]:
    """V5: a step takes effect only after each earlier step succeeded, was skipped or failed with `continue`.

    A run that ends early skips its remaining steps, except those that turn off a toggle.
    """
    for entry, attempt, rollback in evidence.sent:
        if not entry.effects or attempt.kind != "apply":
            continue
        if rollback.state != "succeeded" and _turns_off(rollback, attempt):
            continue
        for step in evidence.steps_of.get(rollback.id, []):
            if step.position >= attempt.position:
                break
            done_at = _get_done_time(evidence, rollback, step)
            if done_at is None or done_at > (entry.effect_at or entry.received_at) + evidence.limits.slack:
                message = f"Request {entry.id} took effect before step {step.position} was done."
                yield Violation("V5", f"{rollback.id} step {attempt.position}", message)


def _turns_off(rollback: Rollback, attempt: Attempt) -> bool:
    return "turns_off" in rollback.planned.get(attempt.position, {})


def _get_done_time(evidence: Evidence, rollback: Rollback, step: Step) -> float | None:
    """Return when the step first counted as done, preferring the audit log, or None if it is not done."""
    commit_times = [
        event.committed_at
        for event in evidence.events_of.get(rollback.id, [])
        if event.kind in STEP_DONE_EVENTS and event.details.get("position") == step.position
    ]
    if commit_times:
        return min(commit_times)
    is_done = step.state in {"succeeded", "skipped"} or (step.state == "failed" and step.on_failure == "continue")
    return step.finished_at if is_done else None


def v6_one_run_at_a_time(evidence: Evidence) -> Iterator[Violation]:
    """V6: a run has exclusive use of its environment from its first effect to its last."""
    # environment -> rollback ID -> (time of first effect, time of last effect)
    spans: dict[str, dict[str, tuple[float, float]]] = {}
    for entry, _, rollback in evidence.sent:
        if entry.effects:
            effect_time = entry.effect_at or entry.received_at
            first, last = spans.setdefault(rollback.environment, {}).get(rollback.id, (effect_time, effect_time))
            spans[rollback.environment][rollback.id] = (min(first, effect_time), max(last, effect_time))
    for environment, runs in spans.items():
        ordered = sorted(runs.items(), key=lambda run: run[1])
        for (earlier_run, (_, last)), (later_run, (first, _)) in pairwise(ordered):
            if first < last:
                yield Violation(
                    "V6", environment, f"{later_run} changed the environment while {earlier_run} was still active."
                )


def v13_no_effects_after_cancellation(evidence: Evidence) -> Iterator[Violation]:
    """V13: no intent committed after cancellation takes effect, except to turn off a toggle."""
    for rollback_id, events in evidence.events_of.items():
        cancelled = [event.committed_at for event in events if event.kind == "rollback.cancellation_asked"]
        for attempt in evidence.attempts_of.get(rollback_id, []) if cancelled else ():
            if attempt.kind != "apply" or evidence.intents[attempt.id] <= min(cancelled):
                continue
            if _turns_off(evidence.rollbacks[rollback_id], attempt):
                continue
            if any(entry.effects for entry in evidence.entries_of.get(attempt.id, [])):
                message = f"Attempt {attempt.number} started after the cancellation and took effect."
                yield Violation("V13", f"{rollback_id} step {attempt.position}", message)
