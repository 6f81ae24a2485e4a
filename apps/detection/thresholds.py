"""The limits of watched triggers, with the newest number that was read for each. Reads only what is stored.

What users have reported tells of the last hour and not of now, so it is left out, as are mere warnings.
"""

from __future__ import annotations

from collections.abc import Collection, Iterator
from datetime import datetime, timedelta
from uuid import UUID

from apps.deployments.models import Environment
from apps.detection.measurement import UNTOLD_MINUTES
from apps.detection.measuring_rounds import triggers_of
from apps.detection.models import Watch
from apps.detection.trigger import GAP, Seen, key_of
from apps.incidents.health import Measurement
from apps.playbooks.definition.guidance import Trigger
from apps.playbooks.definition.vocabulary import Level
from apps.timeline.clock import is_recent


def measurements(environments: Collection[Environment], now: datetime) -> Iterator[tuple[UUID, Measurement]]:
    """Hold what was read last against each limit. A number that reaches back before the live release tells nothing."""
    watches = Watch.objects.filter(environment__in=environments, ended_at=None, looked_at__isnull=False)
    for watch in watches.select_related("playbook__published", "environment"):
        for trigger in triggers_of(watch):
            row = watch.seen.get(key_of(trigger))
            if row is None or trigger.above is None or not _tells_of_now(trigger):
                continue
            seen, live_since = Seen.of(row), watch.environment.live_since
            if seen.value is None or (live_since and seen.at - _window(trigger) < live_since):
                continue
            text = seen.text.rstrip(".")
            stale = not is_recent(seen.at, now, GAP)
            yield watch.environment_id, Measurement(seen.value, trigger.above, text, seen.at, stale)


def _tells_of_now(trigger: Trigger) -> bool:
    return trigger.level is not Level.WARNING and not trigger.signal.endswith("_reports")


def _window(trigger: Trigger) -> timedelta:
    """Return the longest time that the number of a trigger may be of."""
    return timedelta(minutes=trigger.within_minutes or UNTOLD_MINUTES)
