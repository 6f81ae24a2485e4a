"""What other apps may ask of the rounds of synthetic checks. For what is wrong now, they read conditions instead."""

from __future__ import annotations

from datetime import date, datetime, time, tzinfo
from typing import NamedTuple

from django.db.models import Count, Q, Sum
from django.db.models.functions import TruncDate

from apps.deployments.models import Environment
from apps.health.definition import list_round_paths
from apps.health.models import ProbeRound
from apps.health.samples import filter_measured
from rollback_portal.runner.network.edge_failures import EDGE_OUTAGES


class DailyTotal(NamedTuple):
    day: date
    requests: int
    failures: int


def find_latest_round(
    environment: Environment, since: datetime | None = None, until: datetime | None = None
) -> ProbeRound | None:
    rounds = environment.probe_rounds.filter(Q(at__gte=since) if since else Q(), Q(at__lte=until) if until else Q())
    return rounds.order_by("at").last()


def list_measured_rounds(environment: Environment, since: datetime, until: datetime | None = None) -> list[ProbeRound]:
    """Return the rounds that measured something, oldest first."""
    return list(filter_measured(since, until).filter(environment=environment).order_by("at"))


def list_rounds_since(environment: Environment, since: datetime, limit: int | None = None) -> list[ProbeRound]:
    """Return the latest rounds, newest first, including those that measured nothing."""
    return list(environment.probe_rounds.filter(at__gte=since).order_by("-at")[:limit])


def find_first_pass(environment: Environment, after: datetime) -> datetime | None:
    """Return the time of the first later round that reached the site and had no failure."""
    passed = environment.probe_rounds.filter(at__gt=after, requests__gt=0, failures=0, edge_failure="")
    return passed.order_by("at").values_list("at", flat=True).first()


def has_passed_since(environment: Environment, since: datetime) -> bool:
    """Return whether any round measured something and had no failure."""
    return filter_measured(since).filter(environment=environment, failures=0).exists()


def has_failed_since(environment: Environment, since: datetime) -> bool:
    return environment.probe_rounds.filter(at__gt=since, failures__gt=0).exists()


def was_reached_since(environment: Environment, since: datetime) -> bool:
    """Return whether any round got past the edge, whatever it found there."""
    return environment.probe_rounds.filter(at__gt=since, requests__gt=0, edge_failure="").exists()


def has_only_passed_since(environment: Environment, since: datetime) -> bool:
    """Return whether there were rounds, and each reached the site and had no failure."""
    rounds = environment.probe_rounds.filter(at__gt=since)
    return rounds.exists() and not rounds.exclude(requests__gt=0, failures=0, edge_failure="").exists()


def sum_by_day(environment: Environment, since: date, zone: tzinfo) -> list[DailyTotal]:
    """Return each day's requests and failures as visitors experienced them. One query."""
    # A bad certificate is not the release's failure, so its rounds count none. It is still downtime for visitors.
    is_outage = Q(edge_failure__in=EDGE_OUTAGES)
    blocked_requests = Count("pk", filter=is_outage) * len(list_round_paths(environment))
    rounds = environment.probe_rounds.filter(
        Q(requests__gt=0) | is_outage, at__gte=datetime.combine(since, time.min, zone)
    )
    totals = rounds.values_list(TruncDate("at", tzinfo=zone)).annotate(
        request_count=Sum("requests") + blocked_requests, failure_count=Sum("failures") + blocked_requests
    )
    return [DailyTotal(*row) for row in totals]
