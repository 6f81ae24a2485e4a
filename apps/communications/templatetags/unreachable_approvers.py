"""A template tag that loads the warnings about approvers who cannot be notified."""

from collections.abc import Iterable, Sequence

from django import template

from apps.accounts.models import Person
from apps.approvals.models import ApprovalRequest
from apps.communications.approvals.reachability import UnreachableApprovers, find_unreachable_approvers

register = template.Library()


@register.simple_tag
def get_unreachable_warnings(
    approval_requests: Iterable[ApprovalRequest],
    viewer: Person | None = None,
    slot_roles: Sequence[Sequence[str]] | None = None,
) -> list[UnreachableApprovers]:
    """Return distinct warnings about approvers whom notifications cannot reach.

    For a request that is not saved yet, `slot_roles` lists the roles that may cast each required vote.
    """
    warnings = (find_unreachable_approvers(request, slot_roles, viewer) for request in approval_requests)
    return list(dict.fromkeys(warning for warning in warnings if warning))
