"""Requests: each has a committed intent, none follows a freeze, and none is sent outside an attempt."""

from __future__ import annotations

import json
from collections.abc import Iterator

from tests.faults.evidence import Evidence, JournalEntry, Violation
from tests.faults.rows import Freeze, Rollback


def v2_intent_before_request(evidence: Evidence) -> Iterator[Violation]:
    """V2: an attempt's intent is committed before the provider receives its request."""
    for entry, attempt, rollback in evidence.sent:
        if evidence.intents[attempt.id] > entry.received_at + evidence.limits.slack:
            message = f"Request {entry.id} was received before the intent of attempt {attempt.number} was committed."
            yield Violation("V2", f"{rollback.id} step {attempt.position}", message)


def v4_no_requests_during_freeze(evidence: Evidence) -> Iterator[Violation]:
    """V4: no intent commits during a freeze, and no request arrives more than the send limit after one."""
    for attempt in evidence.attempts.values():
        rollback = evidence.rollbacks[attempt.rollback]
        intended_at = evidence.intents[attempt.id]
        if freeze := _find_active_freeze(evidence, rollback, intended_at):
            message = (
                f"Attempt {attempt.number} was intended {intended_at - freeze.frozen_at:.3f} s after freeze "
                f"{freeze.id}."
            )
            yield Violation("V4", f"{rollback.id} step {attempt.position}", message)
            continue
        for entry in evidence.entries_of.get(attempt.id, []):
            freeze = _find_active_freeze(
                evidence, rollback, entry.received_at - evidence.limits.get_send_limit(intended_at)
            )
            if freeze and freeze.frozen_at >= intended_at:
                delay = entry.received_at - freeze.frozen_at
                yield Violation(
                    "V4",
                    f"{rollback.id} step {attempt.position}",
                    f"Request {entry.id} came {delay:.1f} s after a freeze.",
                )


def _find_active_freeze(evidence: Evidence, rollback: Rollback, timestamp: float) -> Freeze | None:
    for freeze in evidence.freezes:
        if evidence.blocks(freeze, rollback) and freeze.frozen_at < timestamp < (freeze.lifted_at or float("inf")):
            return freeze
    return None


def v15_no_untracked_requests(evidence: Evidence) -> Iterator[Violation]:
    """V15: every mutating request belongs to an attempt or notice, and no attempt repeats a request."""
    first_requests: dict[tuple[str, str, str, str], JournalEntry] = {}
    for entry in evidence.journal:
        if entry.attempt_id not in evidence.attempts and get_marker(entry) not in evidence.notices:
            message = f"{entry.method} {entry.path} does not belong to any attempt (“{entry.attempt_id}”)."
            yield Violation("V15", f"{entry.slug} request {entry.id}", message)
        elif entry.attempt_id:
            key = (entry.attempt_id, entry.method, entry.path, entry.digest)
            if earlier_request := first_requests.get(key):
                message = f"Duplicates request {earlier_request.id} within attempt {entry.attempt_id}."
                yield Violation("V15", f"{entry.slug} request {entry.id}", message)
            first_requests[key] = entry


def get_marker(entry: JournalEntry) -> str:
    """Return a chat message's marker or a page's deduplication key, or an empty string."""
    try:
        body = json.loads(entry.body)
        if entry.slug == "pagerduty":
            return str(body["dedup_key"]).removeprefix("rollback-portal-")
        return str(body["metadata"]["event_payload"]["marker"])
    except ValueError, KeyError, TypeError:
        return ""
