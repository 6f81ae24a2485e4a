"""Helpers shared by `engine/test_leases.py` and related tests."""

from __future__ import annotations

from dataclasses import replace

from apps.rollbacks.engine.step_start import begin_run
from apps.rollbacks.lease import lease as leases
from apps.rollbacks.lease.leased_run import LeasedRun
from apps.rollbacks.models import Rollback


def start_leased_run(rollback: Rollback, owner: str = "") -> LeasedRun:
    """Start an approved run, leased by this process or on behalf of `owner`."""
    lease = leases.acquire(rollback.pk)
    assert lease
    leased_run = LeasedRun(replace(lease, owner=owner or lease.owner), leases.Heartbeat(lease))
    leased_run.refresh()
    begin_run(leased_run)
    leased_run.flush()
    return leased_run
