"""Finds the certificate or DNS failure that may explain what monitoring and users report."""

from __future__ import annotations

from collections.abc import Sequence
from datetime import datetime, timedelta

from apps.core.clock import database_now
from apps.deployments.models import Environment
from apps.deployments.services import find_probe_route
from apps.health.metrics import METRIC_ROLES
from apps.health.models import ProbeRound, VerificationSample
from apps.health.path_types import PathState
from apps.health.paths import judge_paths
from apps.health.probes import probe_paths
from apps.health.samples import build_round
from apps.health.window import Window
from rollback_portal.runner.network.edge_failures import EDGE_OUTAGES, POSSIBLE_EDGE_OUTAGES

RECOVERY_PERIOD = timedelta(minutes=10)  # metrics and user reports outlast the outage
MIN_STANDING_AGE = timedelta(hours=1)
MIN_UNKNOWN_ROUNDS = 3


def check_edge(environment: Environment) -> None:
    """Probe now, as checks may be paused, and store the round if it shows an outage. Call it outside a transaction."""
    if not environment.public_url:
        return
    results = probe_paths(environment, find_probe_route(environment))
    probe_round = build_round(environment, results, database_now(), version="")
    if probe_round.edge_failure in POSSIBLE_EDGE_OUTAGES:
        probe_round.save()


def find_edge_outage(
    environment: Environment, started_at: datetime, now: datetime, signal_window: timedelta
) -> ProbeRound | None:
    """Return the latest round of an edge failure that may explain a problem, unless a path is failing since.

    The problem began at `started_at`, and the signal that shows it covers `signal_window`. One query if there is none.
    """
    if not environment.public_url:
        return None
    rounds = environment.probe_rounds.filter(at__lte=now).order_by("-at")
    interval = timedelta(seconds=environment.monitoring.interval_seconds)
    since = now - max(RECOVERY_PERIOD, signal_window) - interval
    latest = rounds.filter(at__gte=since, edge_failure__in=POSSIBLE_EDGE_OUTAGES).first()
    if latest is None:
        return None
    if any(verdict.state is PathState.FAILING for verdict in judge_paths(environment, latest.at, now).values()):
        return None
    if latest.edge_failure in EDGE_OUTAGES:
        return latest
    # The portal's own resolver or trust store must not hold back rollbacks after one blip, or for ever.
    causes = rounds.values_list("edge_failure", flat=True)
    is_blip = not causes.first() and not all(causes.filter(at__lte=latest.at)[:MIN_UNKNOWN_ROUNDS])
    is_standing = causes.filter(at__lt=started_at - MIN_STANDING_AGE).first() == latest.edge_failure
    return None if is_blip or is_standing else latest


def drop_outage_readings(samples: Sequence[VerificationSample], window: Window) -> list[VerificationSample]:
    """Drop the connections' readings from while a certificate kept visitors away from every path. No I/O."""
    outage_times = {sample.measured_at for sample in samples if sample.edge_failure in EDGE_OUTAGES}
    outage_times -= {sample.measured_at for sample in samples if sample.path and sample.requests}
    margin = window.sample_interval  # the outage began and ended between two samples
    return [
        sample
        for sample in samples
        if sample.source not in METRIC_ROLES
        or not any(sample.started_at - margin < at < sample.measured_at + margin for at in outage_times)
    ]
