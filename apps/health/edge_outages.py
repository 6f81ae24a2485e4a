"""Finds the certificate or DNS failure that may explain what monitoring and users report."""

from __future__ import annotations

from collections.abc import Collection, Sequence
from datetime import datetime, timedelta

from apps.core.clock import database_now
from apps.deployments.models import PUBLIC_URL_SOURCE, Environment
from apps.deployments.services import find_probe_route
from apps.health.conditions import store_rounds
from apps.health.metrics import METRIC_ROLES
from apps.health.models import ProbeRound, VerificationSample
from apps.health.path_types import PathState
from apps.health.paths import judge_paths
from apps.health.probes import probe_paths
from apps.health.samples import build_round, find_last_change
from apps.health.window import Window
from rollback_portal.runner.network.edge_failures import EDGE_OUTAGES, POSSIBLE_EDGE_OUTAGES

RECOVERY_PERIOD = timedelta(minutes=10)  # metrics and user reports outlast the outage


def check_edge(environment: Environment) -> None:
    """Probe now, as checks may be paused, and store the round if it shows an outage. Call it outside a transaction."""
    if not environment.public_url:
        return
    results = probe_paths(environment, find_probe_route(environment))
    probe_round = build_round(environment, results, database_now(), version="")
    if probe_round.edge_failure in POSSIBLE_EDGE_OUTAGES:
        store_rounds([probe_round])


def find_standing_cause(environment: Environment, live_since: datetime | None, until: datetime) -> str:
    """Return the edge failure that predates the release and has not cleared since, such as a private CA, or ""."""
    if live_since is None:
        return ""
    rounds = environment.probe_rounds.order_by("-at")
    cause = rounds.filter(at__lt=live_since).values_list("edge_failure", flat=True).first()
    clear_rounds = rounds.filter(at__range=(live_since, until), edge_failure="", requests__gt=0, failures=0)
    return cause if cause and not clear_rounds.exists() else ""


def get_outage_causes(standing_cause: str) -> frozenset[str]:
    """Return the causes that may keep visitors away. An invalid certificate does so however old it is."""
    return EDGE_OUTAGES | (POSSIBLE_EDGE_OUTAGES - {standing_cause})


def find_edge_outage(environment: Environment, now: datetime, signal_window: timedelta) -> ProbeRound | None:
    """Return a round whose edge failure may explain a problem, unless a path is failing. One query if there is none.

    That is the latest certain outage, or else the latest possible one. The problem's signal covers `signal_window`.
    """
    if not environment.public_url:
        return None
    interval = timedelta(seconds=environment.monitoring.interval_seconds)
    since = now - max(RECOVERY_PERIOD, signal_window) - interval
    recent = environment.probe_rounds.filter(at__range=(since, now), edge_failure__in=POSSIBLE_EDGE_OUTAGES)
    if not recent.exists():
        return None
    if changed_at := find_last_change(environment, [PUBLIC_URL_SOURCE], now):  # earlier rounds checked another URL
        recent = recent.filter(at__gte=changed_at)
    causes = get_outage_causes(find_standing_cause(environment, environment.live_since, now))
    rounds = [
        row
        for row in recent.filter(edge_failure__in=causes).order_by("-at")
        if row.is_fully_blocked or row.at >= (environment.live_since or since)
    ]
    if not rounds:
        return None
    reachable_since = next((row.at for row in rounds if row.is_fully_blocked), since)
    if any(verdict.state is PathState.FAILING for verdict in judge_paths(environment, reachable_since, now).values()):
        return None
    return next((row for row in rounds if row.is_certain_outage), rounds[0])


def drop_outage_readings(
    samples: Sequence[VerificationSample], window: Window, causes: Collection[str] = EDGE_OUTAGES
) -> list[VerificationSample]:
    """Drop the connections' readings from while one of the causes blocked every path. No I/O."""
    outage_times = {sample.measured_at for sample in samples if sample.edge_failure in causes}
    outage_times -= {sample.measured_at for sample in samples if sample.path and sample.requests}
    return [
        sample
        for sample in samples
        if sample.source not in METRIC_ROLES or not overlaps_outage(sample, outage_times, window)
    ]


def overlaps_outage(reading: VerificationSample, outage_times: Collection[datetime], window: Window) -> bool:
    margin = window.sample_interval  # the outage began and ended between two samples
    started_at = min(reading.started_at, window.end - margin)  # a late reading has only the last samples to go by
    return any(started_at - margin < at < reading.measured_at + margin for at in outage_times)
