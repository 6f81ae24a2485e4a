"""Runs the external probe on demand."""

from __future__ import annotations

from concurrent.futures import ThreadPoolExecutor

from apps.checks import probe
from apps.core.clock import database_now
from apps.deployments.models import Environment
from apps.health.models import ProbeRound
from apps.health.probes import http


def probe_environment(environment: Environment) -> ProbeRound | None:
    """Run and store one round immediately. Return None if the environment has no public URL or storing fails."""
    if not environment.public_url:
        return None
    with ThreadPoolExecutor(http.MAX_CONCURRENT_REQUESTS) as executor:
        pending = probe._start_round(environment, executor, database_now())
    return next(iter(probe._store_rounds([pending])), None)
