"""Permission checks for incidents."""

from __future__ import annotations

from typing import Any

from django.db.models import QuerySet

from apps.accounts.permission_codes import DECLARE, SEE_INTERNAL
from apps.accounts.permissions import Actor, get_permissions, may, may_in_any_scope
from apps.core.exceptions import ALLOWED, PermissionResult, deny
from apps.deployments.models import Environment
from apps.incidents.models import Incident
from apps.timeline.audit_log import System

RULE_FIELDS = frozenset({"severity", "externally_visible", "affected_users_percent", "privacy_at_risk"})


def may_declare(by: Actor, environment: Environment | None = None) -> PermissionResult:
    """Check whether `by` may declare an incident in the environment, or in any environment if none is given."""
    return may_in_any_scope(by, DECLARE) if environment is None else may(by, DECLARE, environment)


def may_lead(by: Actor, incident: Incident) -> PermissionResult:
    """Check whether `by` may change the incident's severity, state, commander and notes."""
    return may(by, DECLARE, incident)


def may_reassess(by: Actor, incident: Incident) -> PermissionResult:
    """Check whether `by` may change `RULE_FIELDS`, which decide who must approve the incident's runs."""
    return _may_affect_runs(by, incident, incident.rollbacks.filter(finished_at=None))


def may_resolve(by: Actor, incident: Incident) -> PermissionResult:
    """Check whether `by` may resolve the incident, which cancels the waiting stages of its coordinated rollbacks."""
    waiting_runs = incident.rollbacks.filter(group__isnull=False, first_call_at=None, finished_at=None)
    return _may_affect_runs(by, incident, waiting_runs)


def _may_affect_runs(by: Actor, incident: Incident, runs: QuerySet[Any]) -> PermissionResult:
    """Check that `by` may manage the incident, and may declare incidents in the environment of every rollback run.

    The denial message does not identify the run, because `by` may not be allowed to see it.
    """
    permission = may_lead(by, incident)
    if not permission:
        return permission
    may_declare_everywhere = isinstance(by, System) or DECLARE in get_permissions(by)
    if may_declare_everywhere:
        return permission
    if all(may(by, DECLARE, run) or run.is_outdated for run in runs):
        return ALLOWED
    return deny(
        f"This would affect an unfinished rollback of {incident.reference} in an environment where you cannot declare "
        "incidents. Nothing was changed. Ask someone who can, or wait until the rollback ends."
    )


def can_see_internal(by: Actor, incident: Incident | None = None) -> bool:
    """Return True if `by` sees more than the status page of this incident, or of any incident if none is given."""
    return bool(may_in_any_scope(by, SEE_INTERNAL) if incident is None else may(by, SEE_INTERNAL, incident))
