"""Seeds synthetic check results, as the simulated site would have responded."""

from __future__ import annotations

from collections.abc import Sequence
from datetime import datetime, timedelta
from itertools import groupby
from operator import attrgetter

from django.utils import timezone

from apps.demo.history.services import PROBE_INTERVAL_SECONDS
from apps.demo.history.verification import FAILING_LATENCY_MS, HEALTHY_LATENCY_MS, REQUESTS_PER_SAMPLE, Outage
from apps.deployments.models import Environment
from apps.health.conditions import ROUND_KINDS, list_routine_rounds, store_rounds
from apps.health.models import ProbeRound


def seed_probe_history(environment: Environment, since: datetime, outage: Outage | None = None) -> None:
    """Replace the environment's results from `since` until now. They are healthy, except during `outage`."""
    interval, live_since = timedelta(seconds=PROBE_INTERVAL_SECONDS), environment.live_since
    versions = list(environment.deployments.order_by("-deployed_at").values_list("deployed_at", "version"))
    rounds = []
    for number in range((timezone.now() - since) // interval + 1):
        timestamp = since + number * interval
        failure_count = outage.count_failures(timestamp) if outage else 0
        rounds.append(
            ProbeRound(
                organisation_id=environment.organisation_id,
                environment=environment,
                at=timestamp,
                live_since=live_since if live_since and timestamp >= live_since else None,
                requests=REQUESTS_PER_SAMPLE,
                failures=failure_count,
                slowest_ms=FAILING_LATENCY_MS if failure_count else HEALTHY_LATENCY_MS,
                version=next((version for deployed_at, version in versions if deployed_at <= timestamp), ""),
            )
        )
    ProbeRound.objects.filter(environment=environment, at__gte=since).delete()
    environment.conditions.filter(kind__in=ROUND_KINDS).exclude(until__lt=since).delete()
    replay_rounds(rounds)


def replay_rounds(rounds: Sequence[ProbeRound]) -> None:
    """Store one environment's rounds, oldest first, with the conditions that they would have opened and ended."""
    for is_clean, group in groupby(rounds, key=attrgetter("is_clean")):
        pending = list(group)
        while pending and not (is_clean and list_routine_rounds(pending[:1])):
            store_rounds([pending.pop(0)])
        ProbeRound.objects.bulk_create(pending)
