"""How the parts of the status page do, and did. A part works only where that was measured just now and nothing is open.

What people were told of comes first; then planned work; then what the outside probe measures. Where none of them
proves that a part works, the page says that it is not confirmed, and since when.
"""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass
from datetime import datetime, timedelta
from typing import Any

from django.utils import timezone

from apps.communications.models import Component, Maintenance
from apps.communications.updates.unannounced_incidents import unknown_to_the_public
from apps.incidents.health import health_of
from apps.incidents.models import Incident
from apps.incidents.states import IncidentState

SHOWN = timedelta(days=90)
WORST_FIRST = ("failing", "degraded", "recovering", "maintenance", "unknown", "working")


@dataclass(frozen=True)
class Part:
    """One component, how it does now, and how it did; the names are those of the `impact_bar` tag.

    `confirmed_at` is when it was last measured to be in order, where it is not known to be so now.
    """

    name: str
    state: str
    segments: Sequence[dict[str, Any]]
    confirmed_at: datetime | None = None


def parts_of(
    components: Sequence[Component], told: Sequence[Incident], works: Sequence[Maintenance], now: datetime
) -> list[Part]:
    """Return every component. `told` are the incidents on the page, newest first, `works` the maintenance under way."""
    silent = {one.environment_id for one in unknown_to_the_public([each.environment_id for each in components])}
    healths = health_of([each.environment for each in components], now)
    busy = {part.component_id for one in works for part in one.parts.all()}
    found = []
    for component in components:
        incidents = [one for one in told if one.environment_id == component.environment_id]
        states = {_state(one) for one in incidents if one.resolved_at is None}
        states |= {"maintenance"} if component.pk in busy else set()
        health, told_of = healths[component.environment_id], component.environment_id not in silent
        states = states or {"working" if health.state == "in_order" and told_of else "unknown"}
        state = next(state for state in WORST_FIRST if state in states)
        newest = health.told if state == "unknown" and health.state == "unmeasured" and told_of else None
        shown = [_segment(one, now) for one in reversed(incidents)]
        found.append(Part(component.name, state, shown, newest.at if newest and newest.holds else None))
    return found


def _state(incident: Incident) -> str:
    if incident.state == IncidentState.MONITORING:
        return "recovering"
    return "failing" if incident.severity in ("P0", "P1") else "degraded"


def _segment(incident: Incident, now: datetime) -> dict[str, Any]:
    """Return the whole days an incident touched: in a bar of 90 days a quarter of an hour could not be seen."""
    since = max(_midnight_before(incident.started_at), now - SHOWN)
    until = _midnight_before(incident.resolved_at or now) + timedelta(days=1)
    state = "failing" if incident.severity in ("P0", "P1") else "partly"
    return {"state": state, "since": min(since, now - timedelta(days=1)), "until": min(until, now)}


def _midnight_before(moment: datetime) -> datetime:
    return timezone.localtime(moment).replace(hour=0, minute=0, second=0, microsecond=0)
