"""Permission checks for incidents."""

from __future__ import annotations

from typing import Any

from apps.accounts.actors import Actor
from apps.accounts.permission_codes import DECLARE, SEE, SEE_INTERNAL
from apps.accounts.permissions import may, may_in_any_scope
from apps.accounts.requests import Request
from apps.incidents.models import Incident
from apps.timeline.exceptions import PermissionResult


def may_declare(by: Actor, environment: Any = None) -> PermissionResult:
    """Check whether `by` may declare an incident in the environment, or in any environment if none is given."""
    return may_in_any_scope(by, DECLARE) if environment is None else may(by, DECLARE, environment)


def may_lead(by: Actor, incident: Incident) -> PermissionResult:
    """Check whether `by` may change the incident's severity, state, commander and notes."""
    return may(by, DECLARE, incident)


def may_read_audit_log(request: Request) -> PermissionResult:
    """Check whether the requester may read the audit log. It is one hash chain, so access is all or nothing."""
    actor = getattr(request, "actor", None) or request.person
    can_see_everything = may(actor, SEE)
    return may(actor, SEE_INTERNAL) if can_see_everything else can_see_everything


def can_see_internal(by: Actor, incident: Incident | None = None) -> bool:
    """Return True if `by` sees more than the status page of this incident, or of any incident if none is given."""
    return bool(may_in_any_scope(by, SEE_INTERNAL) if incident is None else may(by, SEE_INTERNAL, incident))
