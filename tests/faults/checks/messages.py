"""Every message that the audit log claims reached its recipient, according to the journal or the SMTP server."""

from __future__ import annotations

import re
from collections import Counter
from collections.abc import Iterator, Sequence
from dataclasses import dataclass

from tests.faults.checks.requests import get_marker
from tests.faults.evidence import Email, Evidence, Mailbox, Violation
from tests.faults.rows import Event, Notice

APPROVAL_KINDS = ("question.asked", "question.asked_again", "question.rung_reached")
PAGE_END_KINDS = ("page.acknowledged", "page.externally_acknowledged", "page.answered_by_command", "page.resolved")
RUN_END_KINDS = ("rollback.succeeded", "rollback.failed")


@dataclass(frozen=True)
class Claim:
    """An event's claim that one recipient gets a message. `notices` are the outbox rows that should carry it."""

    event: Event
    recipient: str
    notices: Sequence[Notice]
    emails: Sequence[Email] | None = None  # what arrived; None if the recipient is not a mailbox
    is_obsolete: bool = False  # the message is no longer needed


def v28_claimed_messages_arrive(evidence: Evidence) -> Iterator[Violation]:
    """V28: each claimed message was received, is reported as failed, or is no longer needed.

    V14 reports a notification that stays in the outbox, and V29 an event that is not consumed.
    """
    received_ids = list_received_ids(evidence)
    for claim in _list_claims(evidence):
        is_received = (
            any(notice.id in received_ids for notice in claim.notices) if claim.emails is None else claim.emails
        )
        if is_received or any(notice.state in {"waiting", "sending"} for notice in claim.notices):
            continue
        is_dropped = all(notice.state == "given_up" for notice in claim.notices)
        is_reported = any(_is_reported_as_failed(evidence, notice) for notice in claim.notices)
        if not is_reported and not (claim.is_obsolete and is_dropped):
            states = ", ".join(notice.state for notice in claim.notices) or "never queued"
            yield Violation("V28", _label(claim.event), f"Nothing reached {claim.recipient} ({states}).")

    # "Notified …" is recorded about the notification's page, if it has one.
    receipts = Counter(evidence.notices[key].page or key for key in received_ids)
    for event in evidence.events:
        if event.kind == "notice.delivered":
            receipts[event.subject] -= 1
            if receipts[event.subject] < 0:
                yield Violation("V28", _label(event), f"Nothing reached {event.details.get('channel')}.")


def v29_events_consumed_once(evidence: Evidence) -> Iterator[Violation]:
    """V29: no cursor stays behind, no failed event remains, and no claimed message is queued twice."""
    for failure in evidence.failed_events:
        yield Violation("V29", failure.event, f"“{failure.handler}” still fails with {failure.error_type}.")
    cutoff = evidence.collected_at - evidence.limits.heal_seconds
    if evidence.healed_at and evidence.healed_at < cutoff:
        due_seqs: dict[str, int] = {}
        for event in evidence.events:
            if event.committed_at < cutoff:
                due_seqs[event.organisation] = max(due_seqs.get(event.organisation, 0), event.seq or 0)
        for cursor in evidence.cursors:
            if cursor.seq < due_seqs.get(cursor.organisation, 0):
                yield Violation("V29", cursor.organisation, f"“{cursor.handler}” is stuck at event {cursor.seq}.")
    for claim in _list_claims(evidence):
        if claim.event.kind == "page.routed":  # an unanswered page repeats
            continue
        copies = Counter((notice.connection, notice.channel, notice.route) for notice in claim.notices)
        message_ids = {email.message_id for email in claim.emails or ()}  # a resent email keeps its ID
        if max(copies.values(), default=0) > 1 or len(message_ids) > 1:
            yield Violation("V29", _label(claim.event), f"The message to {claim.recipient} was queued twice.")


def list_received_ids(evidence: Evidence) -> set[str]:
    """Return the IDs of the notifications that a simulator or the SMTP server received."""
    markers = {
        get_marker(entry)
        for entry in evidence.journal
        if any(effect["kind"] in {"post", "event"} for effect in entry.effects)
    }
    markers |= {_get_notification_id(email) for email in evidence.emails}
    emailed_updates = {
        event.subject
        for event in evidence.events
        if event.kind == "update.posted" and any(event.details["text"] in email.body for email in evidence.emails)
    }
    return {key for key, notice in evidence.notices.items() if key in markers or notice.update in emailed_updates}


def _get_notification_id(email: Email) -> str:
    return email.message_id.removeprefix("<").partition("@")[0]


def _label(event: Event) -> str:
    return f"{event.subject} {event.kind}"


def _is_reported_as_failed(evidence: Evidence, notice: Notice) -> bool:
    events = evidence.events_of.get(notice.page or notice.id, [])
    return notice.state == "given_up" and any(event.kind == "notice.given_up" for event in events)


def _list_claims(evidence: Evidence) -> Iterator[Claim]:
    """Yield the claims of the events that every handler has consumed."""
    positions: dict[str, int] = {}
    for cursor in evidence.cursors:
        positions[cursor.organisation] = min(positions.get(cursor.organisation, cursor.seq), cursor.seq)
    for event in evidence.events:
        if event.seq is None or event.seq > positions.get(event.organisation, 0):
            continue
        mailboxes = [mailbox for mailbox in evidence.mailboxes if mailbox.organisation == event.organisation]
        if event.kind in APPROVAL_KINDS:
            yield from _list_approval_claims(evidence, event, mailboxes)
        elif event.kind == "page.routed":
            yield from _list_page_claims(evidence, event, mailboxes)
        elif event.kind in {"update.posted", "subscribers.mailed"}:
            yield from _list_update_claims(evidence, event, mailboxes)
        elif event.kind in RUN_END_KINDS:
            yield from _list_run_claims(evidence, event)


def _list_by_key(evidence: Evidence, key: str) -> list[Notice]:
    """Return the notifications with this deduplication key, and their personal copies."""
    return [notice for notice in evidence.notices.values() if notice.reason.startswith(key)]


def _build_personal_claim(
    evidence: Evidence, event: Event, mailbox: Mailbox, notices: Sequence[Notice], is_obsolete: bool
) -> Claim:
    own = {notice.id: notice for notice in notices if notice.person == mailbox.person}
    emails = [email for email in evidence.emails if email.to == mailbox.address and _get_notification_id(email) in own]
    return Claim(event, mailbox.address, list(own.values()), emails, is_obsolete)


def _list_approval_claims(evidence: Evidence, event: Event, mailboxes: Sequence[Mailbox]) -> Iterator[Claim]:
    """The chat and each approver get a request and its reminders. An escalation names its recipients."""
    request = evidence.questions[event.subject]
    keys = {
        "question.asked": f"asked:{request.joint or request.id}",
        "question.asked_again": f"asked-again:{event.id}",
        "question.rung_reached": f"event:{event.id}",
    }
    notices, is_closed = _list_by_key(evidence, keys[event.kind]), request.state != "open"
    yield Claim(event, "the chat", [notice for notice in notices if not notice.person], is_obsolete=is_closed)
    roles = {role for slot_roles in request.seats.values() for role in slot_roles}
    approver_ids = [mailbox.person for mailbox in mailboxes if mailbox.role in roles]
    person_ids = event.details["people"] if event.kind == "question.rung_reached" else approver_ids
    for mailbox in mailboxes:
        if mailbox.person in person_ids and mailbox.person != request.requester:
            yield _build_personal_claim(evidence, event, mailbox, notices, is_closed)


def _list_page_claims(evidence: Evidence, event: Event, mailboxes: Sequence[Mailbox]) -> Iterator[Claim]:
    """The event names either people or pagers."""
    notices = [notice for notice in evidence.notices.values() if notice.page == event.subject and notice.page_level]
    has_ended = any(other.kind in PAGE_END_KINDS for other in evidence.events_of[event.subject])
    mailboxes_by_name = {mailbox.name: mailbox for mailbox in mailboxes}
    for name in re.split(", | and ", event.details["names"]):
        if mailbox := mailboxes_by_name.get(name):
            yield _build_personal_claim(evidence, event, mailbox, notices, has_ended)
        else:
            yield Claim(event, name, [notice for notice in notices if not notice.person], is_obsolete=has_ended)


def _list_update_claims(evidence: Evidence, event: Event, mailboxes: Sequence[Mailbox]) -> Iterator[Claim]:
    """Every follower gets every update, which is recognised by its text."""
    text = next(other for other in evidence.events_of[event.subject] if other.kind == "update.posted").details["text"]
    notices = [notice for notice in evidence.notices.values() if notice.update == event.subject]
    for mailbox in mailboxes:
        if not mailbox.person:
            own = [notice for notice in notices if bool(notice.route) == (mailbox.role == "rule")]
            emails = [email for email in evidence.emails if email.to == mailbox.address and text in email.body]
            yield Claim(event, mailbox.address, own, emails)


def _list_run_claims(evidence: Evidence, event: Event) -> Iterator[Claim]:
    """The chat gets a run's outcome, unless its group or one of its own steps announces that."""
    run = evidence.rollbacks[event.subject]
    if not run.group:
        has_chat_step = any(step.get("role") == "chat" for step in run.planned.values())
        notices = [notice for notice in _list_by_key(evidence, f"ended:{run.id}") if not notice.person]
        yield Claim(event, "the chat", notices, is_obsolete=has_chat_step and run.state == "succeeded")
