"""Who may tell others, with the reason when not."""

from __future__ import annotations

from typing import Any

from apps.accounts.permission_codes import COMMUNICATE
from apps.accounts.permissions import may
from apps.incidents.models import Incident
from apps.timeline.exceptions import Answer


def may_tell(by: Any, incident: Incident) -> Answer:
    """Answer whether `by` may post an update."""
    return may(by, COMMUNICATE, incident)
