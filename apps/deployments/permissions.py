"""Permission checks for managing services, registering deployments and freezing."""

from __future__ import annotations

from datetime import datetime

from django.db import connection

from apps.accounts.permission_codes import ADMINISTER, FREEZE, PROPOSE, REGISTER_DEPLOYMENTS, SEE_INTERNAL
from apps.accounts.permissions import (
    Actor,
    PermissionTarget,
    Principal,
    Visibility,
    get_internal_visibility,
    get_scope,
    get_visibility,
    may,
    may_in_any_scope,
)
from apps.core.exceptions import ALLOWED, PermissionResult, deny
from apps.deployments.models import Environment, Freeze, Service


def may_manage_services(person: Actor) -> PermissionResult:
    return may(person, ADMINISTER)


def may_register(person: Actor, target: PermissionTarget | None = None) -> PermissionResult:
    """Check the permission to register deployments, held by deploy pipelines and release owners."""
    return may(person, REGISTER_DEPLOYMENTS, target)


def may_propose_somewhere(person: Actor) -> PermissionResult:
    """Check whether to show Roll back buttons. The proposal checks the chosen environment."""
    return may_in_any_scope(person, PROPOSE)


def may_see_releases(person: Actor, target: PermissionTarget | None = None) -> PermissionResult:
    """Check that the person may register deployments or see internal details, on `target` or, if None, anywhere."""
    if target is None:
        return ALLOWED if may_in_any_scope(person, REGISTER_DEPLOYMENTS) else may_in_any_scope(person, SEE_INTERNAL)
    return ALLOWED if may(person, REGISTER_DEPLOYMENTS, target) else may(person, SEE_INTERNAL, target)


def may_see_service_releases(person: Principal, service: Service) -> PermissionResult:
    """Check whether releases are visible in at least one of the service's environments."""
    return ALLOWED if get_release_visibility(person).includes(get_scope(service)) else may_see_releases(person, service)


def get_release_visibility(person: Principal) -> Visibility:
    """Return the scopes in which `may_see_releases` passes, for filtering lists."""
    return _extend_internal_visibility(person, REGISTER_DEPLOYMENTS)


def get_freeze_visibility(person: Principal) -> Visibility:
    """Return the scopes whose freezes the person may list, because they may freeze or see internal details there."""
    return _extend_internal_visibility(person, FREEZE)


def _extend_internal_visibility(person: Principal, permission: str) -> Visibility:
    """Return the services and environments in which the person may see internal details or has `permission`."""
    internal = get_internal_visibility(person)
    permitted = get_visibility(person, permission)
    if internal.unrestricted or permitted.unrestricted:
        return get_visibility(person)  # an organisation-wide permission does not reveal hidden services
    return Visibility(
        unrestricted=False,
        services=internal.services | permitted.services,
        environments=internal.environments | permitted.environments,
        parent_services=internal.parent_services | permitted.parent_services,
    )


def may_freeze(person: Actor, scope: str, target: PermissionTarget | None = None) -> PermissionResult:
    """Check the freeze permission on the target. A global freeze also requires an installation operator."""
    if scope == "all" and not is_installation_operator(person):
        return deny(
            "Only an installation operator can freeze all organisations. Freeze your own organisation, or "
            "use the server's command line."
        )
    return may(person, FREEZE, target)


def may_freeze_somewhere(person: Actor) -> PermissionResult:
    """Check whether to show the freeze form. The chosen scope is checked again on submission."""
    return may_in_any_scope(person, FREEZE)


def may_request_lift(person: Actor, freeze: Freeze | None = None) -> PermissionResult:
    """Requesting a lift needs the freeze or administer permission."""
    permission = may_in_any_scope(person, FREEZE) if freeze is None else may(person, FREEZE, freeze)
    return ALLOWED if permission else may(person, ADMINISTER)


def is_protected_from(person: Actor, freeze: Freeze) -> bool:
    """Return whether lifting the freeze needs another user, even with self-approval or break-glass.

    That applies to the operator's freeze, and to a colleague's while they can sign in and freeze its scope. It applies
    to a restore's freeze while any other user could approve the lift.
    """
    if freeze.created_by_id and freeze.created_by_id == person.pk:
        return False
    with connection.cursor() as cursor:
        cursor.execute("SELECT is_freeze_protected_from(%s, %s)", [freeze.pk, person.pk])
        return bool(cursor.fetchone()[0])


def may_lift_alone(person: Actor, freeze: Freeze) -> PermissionResult:
    """Check that self-approval or break-glass could apply, because the freeze is not protected from the person."""
    if not is_protected_from(person, freeze):
        return may_request_lift(person, freeze) and _may_propose_in_frozen_production(person, freeze)
    if author := freeze.created_by:
        return deny(f"{author.name} set this freeze, so break-glass cannot lift it. Another user must approve.")
    if freeze.is_from_restore:
        return deny("Break-glass cannot lift the freeze after a restore. Another user who can freeze must approve.")
    return deny("Break-glass cannot lift a freeze by the installation operator. Ask them to lift it.")


def is_limited_to_own_organisation(person: Actor, freeze: Freeze) -> bool:
    """Return whether even an operator's lift covers only their organisation.

    A user who reviews a restore alone must not replace the second user of another organisation.
    """
    return freeze.is_from_restore and not is_protected_from(person, freeze)


def lifts_all_organisations(requester: Actor, freeze: Freeze) -> bool:
    """Return whether the person's lift request covers a global freeze's rows in other organisations too."""
    is_operator_request = freeze.group_id is not None and is_installation_operator(requester)
    return is_operator_request and not is_limited_to_own_organisation(requester, freeze)


def _may_propose_in_frozen_production(person: Actor, freeze: Freeze) -> PermissionResult:
    """Check the permission in each active production environment that the freeze covers."""
    permitted = get_visibility(person, PROPOSE)
    if permitted.unrestricted:
        return ALLOWED
    for environment in Environment.objects.filter(organisation_id=freeze.organisation_id, archived_at=None):
        if environment.is_production and freeze.covers(environment) and not permitted.includes(get_scope(environment)):
            # It names no environment, because the reader may not be allowed to see it.
            return deny(
                "To lift this freeze alone, you need permission to propose rollbacks in every production environment "
                "that it covers. Ask an administrator for that permission."
            )
    return ALLOWED


def may_cancel_freeze(person: Actor, freeze: Freeze, now: datetime) -> PermissionResult:
    """Allow only the author to cancel a freeze, and only before its first start. Anything else is a two-person lift."""
    permission = may_request_lift(person, freeze)
    if not permission:
        return permission
    if freeze.starts_at is None or freeze.starts_at <= now:
        return deny("This freeze has already started, so it cannot be cancelled. Request to lift it instead.")
    if freeze.created_by_id != person.pk:
        return deny("Only the user who scheduled this freeze can cancel it. Request to lift it instead.")
    return ALLOWED


def is_installation_operator(person: Actor) -> bool:
    """Return True if the person is an active superuser, who is responsible for all organisations.

    Anyone who uses the server's command line also counts as an operator, but that is not decided here.
    """
    user = getattr(person, "user", None)  # not every kind of actor has a user account
    return bool(user and user.is_active and user.is_superuser)


def may_see_freezes(person: Actor) -> PermissionResult:
    """Freezes require internal visibility or the freeze permission, because their reasons are internal."""
    return ALLOWED if may_in_any_scope(person, SEE_INTERNAL) else may_in_any_scope(person, FREEZE)
