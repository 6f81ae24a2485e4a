"""Brings forward a release's first synthetic check, because its health is unknown until then."""

from __future__ import annotations

from datetime import timedelta
from uuid import UUID

from apps.checks.models import Probe
from apps.deployments import events
from apps.deployments.models import DEFAULT_INTERVAL_SECONDS, Environment
from apps.health.periods import get_serving_start
from apps.health.round_queries import find_latest_round
from apps.timeline.consumers import event_handler
from apps.timeline.models import Event

MAX_FIRST_CHECK_DELAY = timedelta(seconds=DEFAULT_INTERVAL_SECONDS)  # after the release's warm-up


@event_handler(
    "schedule first checks", events.DEPLOYMENT_REGISTERED, events.WENT_LIVE, events.OBSERVED_LIVE, events.LIVE_AFTER_RUN
)
def schedule_first_check(event: Event) -> None:
    environment = Environment.objects.filter(live=UUID(event.subject_id)).first()
    if environment is None or environment.live_since is None:
        return
    serving_start = get_serving_start(environment, environment.live_since, environment.serving_since)
    if not find_latest_round(environment, serving_start):
        due_at = serving_start + MAX_FIRST_CHECK_DELAY
        Probe.objects.filter(environment=environment, next_at__gt=due_at).update(next_at=due_at)
