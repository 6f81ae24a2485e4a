"""Permission checks for communications."""

from __future__ import annotations

from typing import Any

from apps.accounts.permission_codes import COMMUNICATE
from apps.accounts.permissions import may
from apps.incidents.models import Incident
from apps.timeline.exceptions import PermissionResult


def may_post_update(by: Any, incident: Incident) -> PermissionResult:
    """Check whether `by` may post a status update on the incident."""
    return may(by, COMMUNICATE, incident)
