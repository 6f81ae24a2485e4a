"""The exception that lets whoever enabled a monitor approve the rollback that it proposes.

The portal plans with that user's permissions, but they chose neither the time nor the target. Their approval counts
while a second user's pre-approval covers the playbook revision and the settings, and the plan is not destructive and
loses no data. Postgres decides this (`may_monitor_owner_approve`), and checks it again when the run starts.
"""

from __future__ import annotations

from collections.abc import Mapping
from enum import StrEnum
from uuid import UUID

from django.db import connection

from apps.approvals.models import ApprovalRequest, ApprovalState

EXEMPTION_SQL = (
    "SELECT may_monitor_owner_approve(q) FROM approvals_question q WHERE q.organisation_id = %s AND q.id = %s"
)


class ExcusableInvolvement(StrEnum):
    """The involvement that a pre-approval can excuse. Use it only for a person who has no other."""

    ENABLED_MONITOR = "enabled automatic proposals"


def find_monitor_owner_id(involvement_by_person: Mapping[str, str]) -> UUID | None:
    for person_id, involvement in involvement_by_person.items():
        if involvement is ExcusableInvolvement.ENABLED_MONITOR:
            return UUID(person_id)
    return None


def is_exempt(person_id: UUID | None, approval_request: ApprovalRequest) -> bool:
    """Return whether the exception applies to this person or, if the request is closed, whether they used it.

    Runs a query only for the monitor's owner.
    """
    if person_id is None or person_id != approval_request.monitor_owner_id:
        return False
    if approval_request.state != ApprovalState.OPEN:
        return any(vote.person_id == person_id for vote in approval_request.votes.all())
    with connection.cursor() as cursor:
        cursor.execute(EXEMPTION_SQL, [approval_request.organisation_id, approval_request.pk])
        return bool(cursor.fetchone()[0])


def get_barred_requester_id(approval_request: ApprovalRequest) -> UUID | None:
    """Return the requester, who cannot vote, or None if the exception applies to them."""
    return None if is_exempt(approval_request.requester_id, approval_request) else approval_request.requester_id


def is_barred_requester(person_id: UUID, approval_request: ApprovalRequest) -> bool:
    return person_id == approval_request.requester_id and not is_exempt(person_id, approval_request)


def has_conflict(person_id: UUID, approval_request: ApprovalRequest) -> bool:
    """Return whether the person's involvement means that their approval is not sufficient by itself."""
    return person_id in approval_request.involved_ids and not is_exempt(person_id, approval_request)
