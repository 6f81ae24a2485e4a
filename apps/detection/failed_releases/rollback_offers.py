"""Decides whom to offer the rollback of a failed release, and finds the one that is already open."""

from __future__ import annotations

from apps.accounts.models import Person
from apps.core.exceptions import ALLOWED, PermissionResult
from apps.deployments.models import Deployment, Environment
from apps.incidents.models import Incident, IncidentQuerySet
from apps.incidents.permissions import may_declare
from apps.rollbacks.models import Rollback
from apps.rollbacks.permissions import may_propose


def may_roll_back(person: Person, environment: Environment) -> PermissionResult:
    """Require permission to propose and, unless the user can see an open incident, to declare one."""
    permission = may_propose(person, environment)
    if not permission:
        return permission
    if _filter_open_incidents(person, environment).exists():
        return ALLOWED
    return may_declare(person, environment)


def _filter_open_incidents(person: Person, environment: Environment) -> IncidentQuerySet:
    """An incident that affects the environment is hidden from users without access to its primary environment."""
    return Incident.objects.visible_to(person).active().affecting(environment).order_by("-declared_at")


def find_pending_rollback(deployment: Deployment) -> Rollback | None:
    """Return this deployment's open rollback, ignoring one that has made its changes and is only monitoring."""
    # A run's `previous` is the release that it replaces.
    runs = Rollback.objects.backward().filter(environment=deployment.environment_id, previous=deployment)
    # An AI assistant's proposal that no user has approved must not block a user's own.
    open_runs = runs.exclude_undecided_assistant_proposals().order_by("-proposed_at").list_open()
    return next((run for run in open_runs if not run.is_only_monitoring()), None)
