"""The audit log: its hash chain verifies, contains every anchor and covers every attempt."""

from __future__ import annotations

import hashlib
from collections import Counter
from collections.abc import Iterator, Mapping

from tests.faults.evidence import Evidence, Violation
from tests.faults.rows import Attempt, Event

RECONCILED_STATES = {"reconciled_applied", "reconciled_not_applied", "conflict"}
ANCHOR_FILE_NAME = "record.jsonl"
OPEN_STATES = {"in_flight", "ambiguous"}
NO_EFFECT = {"not_sent", "rejected", "reconciled_not_applied"}
PARTIAL_EFFECTS = {"unlink", "del"}  # a multi-key deletion may stop partway and be retried


def v10_audit_log_is_intact(evidence: Evidence) -> Iterator[Violation]:
    """V10: the hash chain verifies up to its head, contains all anchors and logs every attempt and effect."""
    yield from _check_hash_chains(evidence)
    yield from _check_anchors(evidence)
    yield from _check_attempt_events(evidence)
    yield from _check_effects_recorded(evidence)


def _check_hash_chains(evidence: Evidence) -> Iterator[Violation]:
    """Check that each organisation's events are numbered without gaps, chained by hash and end at the stored head."""
    chains: dict[str, list[Event]] = {}
    for event in sorted(evidence.events, key=lambda event: event.seq or 0):
        chains.setdefault(event.organisation, []).append(event)
    for organisation, events in chains.items():
        # The chain starts from the hash of the organisation ID.
        previous_hash, number = hashlib.sha256(organisation.encode()).digest(), 0
        for number, event in enumerate(events, start=1):
            if event.seq != number:
                yield Violation("V10", organisation, f"Entry {number} is missing from the audit log.")
                break
            if event.previous_hash != previous_hash or event.hash != _compute_hash(event, previous_hash):
                yield Violation("V10", organisation, f"Entry {number} does not match its hash or the previous entry.")
                break
            previous_hash = event.hash
        else:
            if evidence.heads and evidence.heads.get(organisation) != (number, previous_hash.hex()):
                yield Violation("V10", organisation, "The chain head does not match the last entry.")


def _compute_hash(event: Event, previous: bytes) -> bytes:
    """Recompute an event's chain hash from the previous hash, independently of the product."""
    number = (event.seq or 0).to_bytes(8, "big")
    timestamp = event.recorded_us.to_bytes(8, "big", signed=True)
    body_hash = hashlib.sha256(event.body.encode()).digest()
    return hashlib.sha256(previous + number + body_hash + event.actor_name.encode() + timestamp).digest()


def _check_anchors(evidence: Evidence) -> Iterator[Violation]:
    """Check that anchors are in the chain, strictly increasing and not overdue."""
    hash_by_entry = (
        {(event.organisation, event.seq): event.hash.hex() for event in evidence.events} if evidence.anchors else {}
    )
    for anchor in evidence.anchors:
        if hash_by_entry.get((anchor.organisation, anchor.seq)) != anchor.hash:
            message = f"Anchored entry {anchor.seq} is not in the audit log."
            yield Violation("V10", anchor.organisation, message)
    latest_seq: dict[tuple[str, str], int] = {}
    for anchor in evidence.anchors:
        before = latest_seq.get((anchor.file, anchor.organisation), 0)
        if anchor.seq <= before:
            message = f"The sequence in {anchor.file} did not increase: {before} is followed by {anchor.seq}."
            yield Violation("V10", anchor.organisation, message)
        latest_seq[(anchor.file, anchor.organisation)] = anchor.seq
    if evidence.limits.anchor_seconds is not None:
        # The keys of latest_seq are (anchor file, organisation).
        yield from _check_overdue_anchors(
            evidence, {key[1]: seq for key, seq in latest_seq.items() if key[0] == ANCHOR_FILE_NAME}
        )


def _check_overdue_anchors(evidence: Evidence, anchored: Mapping[str, int]) -> Iterator[Violation]:
    """Report events still unanchored after the anchor interval, counted from the last fault."""
    due = evidence.collected_at - (evidence.limits.anchor_seconds or 0.0)
    if (evidence.healed_at or 0) >= due:
        return
    for event in evidence.events:
        if event.committed_at < due and (event.seq or 0) > anchored.get(event.organisation, 0):
            message = f"Entry {event.seq} was recorded {evidence.collected_at - event.committed_at:.0f}s ago."
            yield Violation("V10", event.organisation, f"{message} No anchor covers it.")
            return


def _check_attempt_events(evidence: Evidence) -> Iterator[Violation]:
    """Check that each intent and outcome has an event, committed with the attempt's last write."""
    # Both counters are keyed by (rollback ID, step position, event kind).
    logged_counts: Counter[tuple[str, int, str]] = Counter(
        (event.subject, int(event.details.get("position", 0)), event.kind)
        for event in evidence.events
        if event.kind in {"rollback.attempt_intended", "rollback.attempt_ended"}
    )
    expected_counts: Counter[tuple[str, int, str]] = Counter()
    # Truncate to 32 bits to compare with the attempts' transaction IDs.
    event_transactions = {event.transaction % 2**32 for event in evidence.events}
    for attempt in evidence.attempts.values():
        expected_counts[(attempt.rollback, attempt.position, "rollback.attempt_intended")] += 1
        expected_counts[(attempt.rollback, attempt.position, "rollback.attempt_ended")] += _count_expected_end_events(
            attempt
        )
        if attempt.state not in OPEN_STATES and attempt.transaction not in event_transactions:
            message = f"Attempt {attempt.number} became {attempt.state} in a transaction with no audit event."
            yield Violation("V10", f"{attempt.rollback} step {attempt.position}", message)
    for key in sorted(set(logged_counts) | set(expected_counts)):
        if logged_counts[key] != expected_counts[key]:
            message = f"Expected {expected_counts[key]} “{key[2]}” events, but the audit log has {logged_counts[key]}."
            yield Violation("V10", f"{key[0]} step {key[1]}", message)


def _count_expected_end_events(attempt: Attempt) -> int:
    """Return 0 while in flight, 2 if reconciled (the ambiguous outcome, then its resolution), otherwise 1."""
    if attempt.state == "in_flight":
        return 0
    return 2 if attempt.state in RECONCILED_STATES else 1


def _check_effects_recorded(evidence: Evidence) -> Iterator[Violation]:
    """Check that no provider effect is recorded as not applied, or left open after its run has ended.

    Exempt: false failure responses, late effects where a repeat is harmless, externally reverted effects, and
    unobservable effects that are resent with a deduplicating key.
    """
    for entry, attempt, rollback in evidence.sent:
        if not entry.effects or entry.is_false_failure:
            continue
        partly = attempt.retryable and all(effect["kind"] in PARTIAL_EFFECTS for effect in entry.effects)
        # Idempotency classes A and B are safe to repeat; class B relies on a deduplication key.
        late = entry.fault == "delay" and evidence.get_planned_step(attempt).get("idempotency_class") in {"A", "B"}
        keyed = evidence.get_planned_step(attempt).get("idempotency_class") == "B"
        undone = evidence.may_be_undone(rollback, attempt.position)
        harmless = (late or keyed or undone) and attempt.state == "reconciled_not_applied"
        if attempt.state in NO_EFFECT and not partly and not harmless:
            message = f"Request {entry.id} took effect, but attempt {attempt.number} is recorded as {attempt.state}."
            yield Violation("V10", f"{rollback.id} step {attempt.position}", message)
        if attempt.state in OPEN_STATES and rollback.finished_at is not None:
            message = f"The run is {rollback.state}, but attempt {attempt.number} was never reconciled."
            yield Violation("V10", f"{rollback.id} step {attempt.position}", message)
