"""Open incidents prevent archiving the environments that they affect."""

from __future__ import annotations

from collections.abc import Sequence

from apps.deployments.models import Environment
from apps.deployments.services import ArchiveBlocker
from apps.incidents.models import Incident


def list_open_incidents(environments: Sequence[Environment]) -> list[ArchiveBlocker]:
    """Return a blocker for each open incident that affects one of the environments."""
    incidents = Incident.objects.active().affecting_any(environments).order_by("number")
    return [ArchiveBlocker(incident.reference, "is open", incident.get_absolute_url()) for incident in incidents]
