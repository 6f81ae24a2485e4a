"""The requester's reason for a proposal. It is stored on the approval request, outside the plan and its hash."""

from __future__ import annotations

from dataclasses import replace

from apps.accounts.permissions import Principal
from apps.approvals.models import ApprovalRequest
from apps.core.parsing.text import clean_multiline_text
from apps.incidents.permissions import may_lead
from apps.incidents.timeline import add_note
from apps.releases.verdicts import get_verdict
from apps.rollbacks.models import Rollback
from apps.rollbacks.planning.proposal_input import ProposalInput

MAX_REQUEST_REASON_LENGTH = 2000


def clean_request_reason(text: str) -> str:
    """Return the stripped reason. Raises `InvalidInputError` if it is too long or has control characters."""
    return clean_multiline_text(text, "request_reason", limit=MAX_REQUEST_REASON_LENGTH, required=False)


def get_reusable_reason(rollback: Rollback, person: Principal) -> str:
    """Return the run's reason if `person` gave it. Another user's words must not appear under their name."""
    return rollback.approval_request.request_reason if person.pk == rollback.requester_id else ""


def with_fallback_reason(proposal_input: ProposalInput) -> ProposalInput:
    """Use the API's `reason` as the requester's reason if there is no other, and the plan does not record it.

    It is meant to justify a target that has a verdict. For any other target, no one would see it.
    """
    if proposal_input.request_reason or not proposal_input.reason or get_verdict(proposal_input.target):
        return proposal_input
    return replace(proposal_input, request_reason=clean_request_reason(proposal_input.reason))


def add_reason_to_timeline(rollback: Rollback) -> None:
    """Add a new run's reason to its incident as a note, if the requester may add notes.

    The runs of a coordinated rollback, and a run that is proposed again, repeat a reason. It is added only once.
    """
    reason = rollback.approval_request.request_reason
    if not reason or not may_lead(rollback.requester, rollback.incident):
        return
    repeats = ApprovalRequest.objects.filter(
        incident=rollback.incident_id, requester=rollback.requester_id, request_reason=reason
    )
    if not repeats.exclude(pk=rollback.approval_request_id).exists():
        add_note(rollback.incident, by=rollback.requester, text=reason)
