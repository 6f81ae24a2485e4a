"""Who may check an environment's readiness on request, fix its problems, or override it at the deploy gate."""

from __future__ import annotations

from apps.accounts.permission_codes import ADMINISTER, PROPOSE, REGISTER_DEPLOYMENTS
from apps.accounts.permissions import Actor, may
from apps.core.exceptions import ALLOWED, PermissionResult, deny
from apps.deployments.models import Environment
from apps.readiness.fixes import CHECK_PERMISSIONS, ORGANISATION_WIDE_ACTIONS, PERMISSIONS_BY_ACTION, Fix


def may_check(person: Actor, environment: Environment) -> PermissionResult:
    """Decide whether the person may start a check. Read-only users may not, as it uses the providers' rate limits."""
    if any(may(person, permission, environment) for permission in CHECK_PERMISSIONS):
        return ALLOWED
    return deny("Checking readiness requires permission to propose or approve a rollback, or to register deployments.")


def may_apply_fix(person: Actor, fix: Fix, environment: Environment) -> PermissionResult:
    """Decide whether to show a fix's button. A denial names someone to ask. The button's view enforces its own rule."""
    scope = None if fix.action in ORGANISATION_WIDE_ACTIONS else environment
    results = [may(person, permission, scope) for permission in PERMISSIONS_BY_ACTION.get(fix.action, (ADMINISTER,))]
    return ALLOWED if any(results) else results[0]


def may_override_gate(person: Actor, environment: Environment) -> PermissionResult:
    """Decide whether the person may override the deploy gate's readiness requirement.

    Service tokens have neither permission, so a pipeline cannot override the gate that checks it.
    """
    if may(person, PROPOSE, environment) or may(person, ADMINISTER):
        return ALLOWED
    return deny("Overriding the readiness requirement needs permission to propose a rollback or to administer.")


def may_name_fix(person: Actor, environment: Environment) -> PermissionResult:
    """Decide who may lift the block after a rollback. A pipeline may, because registering a release ends it too."""
    if may(person, REGISTER_DEPLOYMENTS, environment) or may(person, PROPOSE, environment):
        return ALLOWED
    return deny("Lifting the block needs permission to register deployments or to propose a rollback. Ask a responder.")
