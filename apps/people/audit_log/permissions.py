"""Who may read the full audit log."""

from __future__ import annotations

from apps.accounts.permission_codes import SEE, SEE_INTERNAL
from apps.accounts.permissions import may
from apps.core.exceptions import PermissionResult
from apps.web.requests import Request


def may_read_audit_log(request: Request) -> PermissionResult:
    """Check that the requester may view both general and internal data, which reading the audit log requires.

    The log is a single hash chain, so access to only part of it cannot be granted.
    """
    actor = getattr(request, "actor", None) or request.person  # API token authentication sets `actor`
    view_permission = may(actor, SEE)
    if not view_permission:
        return view_permission
    return may(actor, SEE_INTERNAL)
