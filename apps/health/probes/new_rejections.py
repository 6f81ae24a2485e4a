"""Tells a release that rejects valid secret headers from a credential that has expired."""

from __future__ import annotations

from datetime import datetime, timedelta

from django.db.models import F

from apps.deployments.models import MAX_PATH_LENGTH, Environment
from apps.health.models import VerificationSample
from apps.health.periods import MAX_ROLLOUT_DURATION, PRE_RELEASE_PERIOD, PeriodKind, list_periods
from apps.providers.runners import borrow_connection

MAX_REPORT_DELAY = timedelta(minutes=1)  # a release can serve requests before the portal hears of it


def began_with_release(environment: Environment, path: str, headers_saved_at: datetime) -> bool:
    """Return whether the path accepted the headers until the live release, and never since. Safe in any thread."""
    live_since = environment.live_since
    if live_since is None or headers_saved_at >= live_since:
        return False
    path = path[:MAX_PATH_LENGTH]
    started_at = max(live_since, environment.serving_since or live_since)
    lead = MAX_REPORT_DELAY + timedelta(seconds=environment.monitoring.interval_seconds)
    passed_rounds = environment.probe_rounds.filter(paths__contains={path: {"failures": 0}})
    passed_samples = VerificationSample.objects.filter(
        observation__live_period__environment=environment, path=path, is_baseline=False, requests__gt=F("failures")
    )
    with borrow_connection():
        periods = list_periods(environment, live_since - MAX_ROLLOUT_DURATION - PRE_RELEASE_PERIOD - lead, live_since)
        previous = next((period for period in reversed(periods) if period.kind is not PeriodKind.DEPLOYING), None)
        if previous is None:
            return False
        since = max(headers_saved_at, previous.start, previous.end - lead)
        return (
            passed_rounds.filter(at__range=(since, started_at)).exists()
            and not passed_rounds.filter(at__gte=started_at).exists()
            and not passed_samples.filter(measured_at__gte=started_at).exists()
        )
