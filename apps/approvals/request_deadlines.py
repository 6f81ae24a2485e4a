"""The deadlines of an approval request: escalation levels and pending acknowledgements."""

from __future__ import annotations

from collections.abc import Mapping

from apps.approvals.models import ApprovalRequest, ApprovalState
from apps.approvals.rules.slots import join_role_names


def list_escalation_levels(
    approval_request: ApprovalRequest, names_by_role: Mapping[str, str]
) -> list[dict[str, object]]:
    """Return each escalation level with whom it notifies, when, and whether it was reached.

    For a closed request, only the levels that were reached are included.
    """
    is_open = approval_request.state == ApprovalState.OPEN
    levels = [level for level in approval_request.escalation_levels.all() if is_open or level.reached_at]
    next_level = next((level for level in levels if level.reached_at is None), None)
    return [
        {
            "who": join_role_names(level.roles, names_by_role, "and"),
            "at": level.at,
            "reached_at": level.reached_at,
            "next": level is next_level,
            "minutes": round((level.at - approval_request.requested_at).total_seconds() / 60),
        }
        for level in levels
    ]


def list_acknowledgements(
    approval_request: ApprovalRequest, names_by_role: Mapping[str, str]
) -> list[dict[str, object]]:
    return [
        {
            "debt": acknowledgement,  # legacy key for the model instance
            "name": acknowledgement.person.name,
            "role": names_by_role.get(acknowledgement.role, acknowledgement.role),
            "due_at": acknowledgement.due_at,
            "acknowledged_at": acknowledgement.acknowledged_at,
        }
        for acknowledgement in approval_request.pending_acknowledgements.all()
    ]
