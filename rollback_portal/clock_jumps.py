"""Notices that the clock of Postgres was set back, and lets go on what would wait until it has caught up again.

A machine that starts with a wrong clock and then learns the time does that, by hours. The record keeps its times.
"""

from __future__ import annotations

import logging
from datetime import datetime, timedelta

from django.db.models import Max

from apps.checks.models import Probe, ProbeRound
from apps.communications.models import LivingNotice, Notice
from apps.deployments.models import Environment
from apps.detection.models import Watch
from apps.rollbacks.models import Rollback, RowCount, Worker
from apps.timeline.clock import database_now

logger = logging.getLogger(__name__)

NOTICED = timedelta(seconds=10)  # less than this is made up for by waiting


class Clock:
    """Remembers how late it was already; workers that have ended tell it by their last sign of life."""

    def __init__(self) -> None:
        self.latest: datetime | None = None

    def look(self) -> None:
        """Catch up if the clock has gone back since. Safe to repeat, and beside another."""
        beaten = Worker.objects.aggregate(at=Max("beat_at"))["at"]
        now = database_now()
        latest = max(filter(None, (now, beaten, self.latest)))
        if latest - now > NOTICED:
            catch_up(now)
            logger.warning(
                "The clock of Postgres was set back by %s. Rollbacks, probes and messages go on now. What was recorded "
                "meanwhile keeps its wrong time, and its order. Let NTP keep the clock.",
                timedelta(seconds=round((latest - now).total_seconds())),
            )
        self.latest = now


def catch_up(now: datetime) -> None:
    """Make due what waits for its next look, and forget measurements whose age nobody knows any more."""
    later = now + NOTICED
    Rollback.objects.active().filter(wake_at__gt=later).update(wake_at=now)
    Notice.objects.filter(state="waiting", created_at__gt=later).update(next_attempt_at=now)
    LivingNotice.objects.filter(look_at__gt=later).update(look_at=now)
    Environment.objects.filter(look_at__gt=later).update(look_at=None)
    Environment.objects.filter(targets_at__gt=later).update(targets_at=None)
    Watch.objects.filter(look_at__gt=later).update(look_at=now)
    ProbeRound.objects.filter(at__gt=later).delete()
    Probe.objects.filter(next_at__gt=later).update(next_at=now)
    RowCount.objects.filter(counted_at__gt=later).delete()
    Worker.objects.filter(beat_at__gt=later).delete()  # last: until then the next worker would notice it as well
