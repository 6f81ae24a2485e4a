"""The requester's reason, as approvers are shown it."""

from __future__ import annotations

from collections.abc import Sequence

from django.utils.text import Truncator

from apps.accounts.permission_codes import SEE_INTERNAL
from apps.accounts.permissions import Principal, may
from apps.approvals.models import ApprovalRequest
from apps.core.parsing.whitespace import normalise_whitespace


def may_read_reason(person: Principal, requests: Sequence[ApprovalRequest]) -> bool:
    """Return whether there is a reason that the person may read. Some requests need no internal access to vote."""
    return any(request.request_reason and may(person, SEE_INTERNAL, request) for request in requests)


def join_request_reasons(requests: Sequence[ApprovalRequest]) -> str:
    """Return the reason of requests that are decided together. Only the API can give each a different one."""
    return "\n".join(dict.fromkeys(request.request_reason for request in requests if request.request_reason))


def list_reason_lines(requests: Sequence[ApprovalRequest], *, limit: int | None = None) -> list[str]:
    """Return the line of a message that quotes the reason, shortened to `limit` characters, or no line.

    The quotation has no line breaks, so that no part of it can pass for one of the portal's own lines or links.
    """
    reason = normalise_whitespace(join_request_reasons(requests))
    if not reason:
        return []
    return [f"Reason from {requests[0].requester_name}: “{Truncator(reason).chars(limit) if limit else reason}”"]
