"""When did it begin? Before its trigger was met: counted from then, nothing would ever take time to notice."""

from __future__ import annotations

from collections.abc import Iterable
from datetime import datetime, timedelta

from apps.checks.models import ProbeRound
from apps.deployments.models import Environment
from apps.detection.measurement import reports_counted
from apps.detection.trigger import GAP
from apps.playbooks.definition.guidance import Trigger

LONGEST = timedelta(hours=1)  # further back it was another trouble


def began(environment: Environment, trigger: Trigger, since: datetime) -> datetime:
    """Return when the trouble began that was too high `since`: by the outside probe, and by what users reported."""
    rounds = ProbeRound.objects.filter(environment=environment, failures__gt=0, at__gt=since - LONGEST, at__lte=since)
    reported = (
        reports_counted(environment, trigger, since).order_by("reported_at").values_list("reported_at", flat=True)
    )
    return min(first_of_spell(rounds.order_by("-at").values_list("at", flat=True), since), reported.first() or since)


def first_of_spell(failures: Iterable[datetime], since: datetime) -> datetime:
    """Return the first of the failures, newest first, that lead up to `since` without a longer break. Pure."""
    for at in failures:
        if since - at > GAP:
            break
        since = at
    return since
