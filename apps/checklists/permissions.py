"""Permission checks for checklists."""

from __future__ import annotations

from apps.accounts.models import Person
from apps.accounts.permission_codes import CHECK_OFF_ITEMS, SEE_INTERNAL
from apps.accounts.permissions import Actor, may
from apps.checklists.models import Item
from apps.core.exceptions import PermissionResult
from apps.incidents.models import Incident


def may_check_off(by: Actor, item: Item) -> PermissionResult:
    """Check whether `by` may check off the item. An item's role assigns it but does not restrict access."""
    return may(by, CHECK_OFF_ITEMS, item)


def can_own_task(person: Person, incident: Incident) -> bool:
    """Return whether the person can both read and complete a task of the incident."""
    return person.active and all(may(person, code, incident) for code in (SEE_INTERNAL, CHECK_OFF_ITEMS))
