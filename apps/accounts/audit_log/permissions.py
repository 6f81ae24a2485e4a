"""Who may read the full audit log."""

from __future__ import annotations

from apps.accounts.permission_codes import SEE, SEE_INTERNAL
from apps.accounts.permissions import may
from apps.accounts.requests import Request
from apps.core.exceptions import PermissionResult


def may_read_audit_log(request: Request) -> PermissionResult:
    """Check whether the requester may read the audit log. It is one hash chain, so access is all or nothing."""
    actor = getattr(request, "actor", None) or request.person
    view_permission = may(actor, SEE)
    if not view_permission:
        return view_permission
    return may(actor, SEE_INTERNAL)
