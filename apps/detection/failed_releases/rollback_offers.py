"""Decides whom to offer the rollback of a failed release."""

from __future__ import annotations

from apps.accounts.models import Person
from apps.core.exceptions import ALLOWED, PermissionResult
from apps.deployments.models import Environment
from apps.incidents.models import Incident
from apps.incidents.permissions import may_declare
from apps.rollbacks.permissions import may_propose


def may_roll_back(person: Person, environment: Environment) -> PermissionResult:
    """Require permission to propose and, unless the user can see an open incident, to declare one."""
    permission = may_propose(person, environment)
    if not permission:
        return permission
    # An incident that affects the environment is hidden from users without access to its primary environment.
    if Incident.objects.visible_to(person).active().affecting(environment).exists():
        return ALLOWED
    return may_declare(person, environment)
