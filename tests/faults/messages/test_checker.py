"""The message checks, on an escalation to one person and to the chat."""

from dataclasses import replace

import pytest

from tests.faults.checks.messages import v28_claimed_messages_arrive, v29_events_consumed_once
from tests.faults.evidence import Email, Evidence, Mailbox
from tests.faults.mutations import build_notice_post
from tests.faults.rows import Cursor, FailedEvent, Notice
from tests.faults.samples import ORGANISATION, T, build_approval_request, build_event_chain

(ESCALATION,) = build_event_chain([(1, "question.rung_reached", {"people": ["lead"]})], subject="question-1")
(FAILURE,) = build_event_chain([(2, "notice.given_up", {})], subject="notice-2")
NOTIFIED = replace(FAILURE, kind="notice.delivered")
POST = Notice("notice-1", f"event:{ESCALATION.id}", "delivered", 1, None)
SENT = replace(POST, id="notice-2", person="lead")
GIVEN_UP = replace(SENT, state="given_up")
EMAIL = Email("<notice-2@portal.example>", "lead@acme.example", "Escalated")
CLOSED = {"question-1": build_approval_request(state="approved")}
CASES = {
    "received": ({}, []),
    "resent with the same ID": ({"emails": [EMAIL, EMAIL]}, []),
    "never queued": ({"notices": [POST], "emails": []}, ["V28"]),
    "marked as delivered only": ({"emails": []}, ["V28"]),
    "sent to another address": ({"emails": [replace(EMAIL, to="other@acme.example")]}, ["V28"]),
    "not posted in chat": ({"journal": []}, ["V28"]),
    "given up silently": ({"notices": [POST, GIVEN_UP], "emails": []}, ["V28"]),
    "reported as failed": ({"notices": [POST, GIVEN_UP], "emails": [], "events": [ESCALATION, FAILURE]}, []),
    "no longer needed": ({"notices": [POST, GIVEN_UP], "emails": [], "questions": CLOSED}, []),
    "notified in the log only": ({"events": [NOTIFIED], "emails": []}, ["V28"]),
    "queued twice": ({"notices": [POST, SENT, replace(SENT, id="notice-3")]}, ["V29"]),
    "cursor behind": ({"cursors": [Cursor(ORGANISATION, "send", 0)]}, ["V29"]),
    "failed event": ({"failed_events": [FailedEvent(ESCALATION.id, "send", "KeyError")]}, ["V29"]),
}


@pytest.mark.parametrize("name", CASES)
def test_message_checks(name):
    changes, expected = CASES[name]
    fields = {
        "events": [ESCALATION],
        "questions": {"question-1": build_approval_request(state="open")},
        "cursors": [Cursor(ORGANISATION, "send", 1)],
        "mailboxes": [Mailbox(ORGANISATION, EMAIL.to, "lead", "Lead", "technical-lead")],
        "journal": [build_notice_post(5)],
        "emails": [EMAIL],
        **changes,
        "notices": {notice.id: notice for notice in changes.get("notices", [POST, SENT])},
    }
    evidence = Evidence(collected_at=T + 300, healed_at=T, **fields)
    violations = [*v28_claimed_messages_arrive(evidence), *v29_events_consumed_once(evidence)]
    assert [violation.check for violation in violations] == expected
