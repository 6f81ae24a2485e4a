"""Permission checks for reading, editing and publishing playbooks."""

from __future__ import annotations

from apps.accounts.models import Organisation
from apps.accounts.permission_codes import EDIT_PLAYBOOKS, PUBLISH_PLAYBOOKS, SEE_INTERNAL
from apps.accounts.permissions import Actor, OrganisationOwned, may, may_in_any_scope
from apps.core.exceptions import PermissionResult


def may_read(by: Actor) -> PermissionResult:
    """Require internal access anywhere. API clients with read or write scope have it, to discover available plans."""
    return may_in_any_scope(by, SEE_INTERNAL)


def may_edit(by: Actor, subject: Organisation | OrganisationOwned | None = None) -> PermissionResult:
    return may(by, EDIT_PLAYBOOKS, subject)


def may_publish(by: Actor, subject: Organisation | OrganisationOwned | None = None) -> PermissionResult:
    """Check whether `by` may publish. It is a separate permission because it determines what the next rollback does."""
    return may(by, PUBLISH_PLAYBOOKS, subject)
