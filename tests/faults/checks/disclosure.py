"""Outbound information: no secret leaks, and each notice is delivered once."""

from __future__ import annotations

from collections.abc import Iterator

from tests.faults.checks.messages import list_received_ids
from tests.faults.checks.requests import get_marker
from tests.faults.evidence import Evidence, JournalEntry, Violation


def v12_no_secret_leaks(evidence: Evidence) -> Iterator[Violation]:
    """V12: no canary secret appears in logs, the database, pages, streams, audit log, errors or messages."""
    for location, name in evidence.leaks:
        yield Violation("V12", location, f"Contains the secret “{name}”.")
    for location, text in evidence.texts.items():
        for name, secret in evidence.canaries.items():
            if secret in text:
                yield Violation("V12", location, f"Contains the secret “{name}”.")


def v14_notifications_sent_once(evidence: Evidence) -> Iterator[Violation]:
    """V14: a delivered notice is posted once, plus at most once per send with an ambiguous response.

    A further post is allowed where the audit log records a blind resend. Pages may be resent because the notice's key
    deduplicates them. A minute after the last fault, no due notice is still pending.
    """
    posts: dict[str, list[JournalEntry]] = {}
    for entry in evidence.journal:
        if (marker := get_marker(entry)) in evidence.notices:
            posts.setdefault(marker, []).append(entry)
    received_ids = list_received_ids(evidence)
    for notice in evidence.notices.values():
        sent = posts.get(notice.id, [])
        posted = [entry for entry in sent if any(effect["kind"] == "post" for effect in entry.effects)]  # not an edit
        ambiguous = [entry for entry in sent if not entry.is_definite]
        if notice.state == "delivered" and notice.id not in received_ids:
            yield Violation("V14", notice.id, f"“{notice.reason}” is marked as delivered but was never received.")
        blind_sends = [event for event in evidence.events_of.get(notice.id, []) if event.kind == "notice.sent_blindly"]
        if len(posted) > 1 + len(ambiguous) + len(blind_sends):
            yield Violation("V14", notice.id, f"“{notice.reason}” was posted {len(posted)} times.")
        if notice.state in {"waiting", "sending"} and notice.next_attempt_at and evidence.healed_at:
            overdue_seconds = evidence.collected_at - max(notice.next_attempt_at, evidence.healed_at)
            if overdue_seconds > evidence.limits.heal_seconds:
                yield Violation(
                    "V14", notice.id, f"“{notice.reason}” has been due for {overdue_seconds:.0f}s with no active fault."
                )
