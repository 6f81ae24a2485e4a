"""Helpers shared by `engine/test_restore_guard.py` and related tests."""

from __future__ import annotations

from apps.rollbacks.models import DatabaseIdentity

EARLIER_CLUSTER_ID = "7000000000000000000/00000001"


def simulate_restore() -> None:
    """Store an earlier cluster ID and timeline, as a restored database would have."""
    DatabaseIdentity.objects.update_or_create(pk=1, defaults={"fingerprint": EARLIER_CLUSTER_ID})
