"""Helpers shared by `test_vote_counting.py` and related tests."""

from __future__ import annotations

from django.db import DatabaseError, connection, transaction

from apps.accounts.models import Person
from apps.approvals import events
from apps.approvals.models import ApprovalRequest, ApproverSlot, Vote
from apps.timeline.audit_log import record_event


@transaction.atomic
def insert_vote(
    approval_request: ApprovalRequest, person: Person, slot: ApproverSlot, decision: str = "approve", role: str = "x"
) -> Vote:
    """Insert a vote with its audit event, bypassing application checks."""
    vote = Vote.objects.create(
        organisation_id=approval_request.organisation_id,
        approval_request=approval_request,
        slot=slot,
        person=person,
        decision=decision,
        requester_id=approval_request.requester_id,
        content_hash=approval_request.content_hash,
        role=role,
        expires_at=approval_request.expires_at,
    )
    record_event(events.APPROVED, approval_request, by=person, role="x", note="")
    return vote


@transaction.atomic
def try_consume_votes(approval_request: ApprovalRequest) -> str:
    """Call `consume_votes` and roll back. Return the SQLSTATE on failure, otherwise ""."""
    try:
        with transaction.atomic(), connection.cursor() as cursor:
            cursor.execute(
                "SELECT consume_votes(%s, %s, %s)",
                [approval_request.organisation_id, approval_request.pk, approval_request.content_hash],
            )
    except DatabaseError as error:
        return getattr(error.__cause__, "sqlstate", "")
    transaction.set_rollback(True)  # dry run: leave the votes unconsumed
    return ""
