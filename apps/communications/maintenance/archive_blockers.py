"""Announced maintenance prevents archiving. Otherwise the status page would announce work on a hidden component."""

from __future__ import annotations

from collections.abc import Sequence

from django.urls import reverse
from django.utils import timezone

from apps.communications.models import Maintenance
from apps.deployments.archiving import ArchiveBlocker
from apps.deployments.models import Environment


def list_unfinished_maintenance(environments: Sequence[Environment]) -> list[ArchiveBlocker]:
    """Return a blocker for each current or upcoming maintenance that affects one of the environments."""
    unfinished = Maintenance.objects.filter(
        components__component__environment__in=environments, cancelled_at=None, ends_at__gt=timezone.now()
    )
    url = reverse("communications:maintenance")
    return [
        ArchiveBlocker(f"Maintenance “{maintenance.title}”", "has not ended", url)
        for maintenance in unfinished.distinct()
    ]
