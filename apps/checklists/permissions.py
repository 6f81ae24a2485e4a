"""Permission checks for checklists."""

from __future__ import annotations

from apps.accounts.permission_codes import CHECK_OFF_ITEMS
from apps.accounts.permissions import Actor, may
from apps.checklists.models import Item
from apps.core.exceptions import PermissionResult


def may_check_off(by: Actor, item: Item) -> PermissionResult:
    """Check whether `by` may check off the item. An item's role assigns it but does not restrict access."""
    return may(by, CHECK_OFF_ITEMS, item)
