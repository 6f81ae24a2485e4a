"""Permission checks for connections."""

from __future__ import annotations

from apps.accounts.permission_codes import ADMINISTER, OPERATE, QUERY_DATABASES, SEE_INTERNAL
from apps.accounts.permissions import Actor, get_visibility, may
from apps.core.exceptions import ALLOWED, PermissionResult
from apps.providers.models import Connection
from apps.timeline.isolation.foreign_keys import OrganisationRow


def may_connect(person: Actor) -> PermissionResult:
    """Allow administrators only, because a connection holds the organisation's credentials."""
    return may(person, ADMINISTER)


def may_check(person: Actor, connection: Connection) -> PermissionResult:
    """Allow administrators and rollback operators: a check is read-only and is needed during incidents."""
    return ALLOWED if may(person, OPERATE, connection) else may(person, ADMINISTER, connection)


def may_query(person: Actor, connection: OrganisationRow) -> PermissionResult:
    """Require a dedicated permission, because query results can contain customer data."""
    return may(person, QUERY_DATABASES, connection)


def may_see(person: Actor) -> PermissionResult:
    """Allow internal members and administrators, but not stakeholders."""
    return ALLOWED if may(person, SEE_INTERNAL) else may(person, ADMINISTER)


def sees_all_services(person: Actor) -> bool:
    """Return whether a runner's environments, targets and jobs may be shown, as they can name any service."""
    return get_visibility(person).unrestricted
