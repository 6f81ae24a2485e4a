"""When, where and how badly an incident affected its environments.

The incident's current severity, visibility and environments apply from `impact_changed_at`, or from its start if that
is not set. Earlier periods are stored in `impact_history`. Call `checkpoint` before changing any of the three, so that
the change does not rewrite the past. Functions that write expect a locked incident.
"""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from dataclasses import dataclass, replace
from datetime import datetime, timedelta
from typing import Protocol
from uuid import UUID

from pydantic import TypeAdapter

from apps.core.clock import database_now
from apps.incidents.impact.open_periods import OpenPeriod, get_open_periods
from apps.incidents.models import IMPACT_BY_SEVERITY, AffectedEnvironment, ImpactLevel, Incident, Severity
from apps.timeline.models import Visibility

MAX_LEAD_UP = timedelta(hours=6)  # an internal P2 that is older was not just the beginning of an outage


@dataclass(frozen=True)
class ImpactPeriod:
    """A period of constant impact on one environment. The field names are stored keys."""

    environment_id: UUID
    impact: str
    severity: str
    since: datetime
    until: datetime | None
    is_internal: bool = False  # stays off the public status page even if the incident is published


class Interval(Protocol):
    """Anything with a start and, unless it is ongoing, an end."""

    @property
    def since(self) -> datetime: ...
    @property
    def until(self) -> datetime | None: ...


_PERIODS = TypeAdapter(list[ImpactPeriod])


def list_periods(incident: Incident, open_periods: Sequence[OpenPeriod] | None = None) -> list[ImpactPeriod]:
    """Return when and how badly each environment was affected, oldest first, regardless of who may see it.

    `open_periods` are the times during which the incident was unresolved. Pass them and prefetch
    `affected_environments` to avoid queries.
    """
    if open_periods is None:
        open_periods = get_open_periods([incident])[incident.pk]
    affected_by_id = {affected.environment_id: affected for affected in incident.affected_environments.all()}
    # The primary environment may have no database row, so an unsaved one supplies the default impact.
    affected_by_id.setdefault(incident.environment_id, AffectedEnvironment(incident=incident))

    # The incident's fields describe the time since its impact last changed. The stored history covers the time before.
    periods = []
    for environment_id, affected in affected_by_id.items():
        current_periods = [
            ImpactPeriod(environment_id, affected.effective_impact, incident.severity, period.since, period.until)
            for period in open_periods
        ]
        periods += _clip(current_periods, incident.impact_changed_at or incident.started_at, affected.recovered_at)
    for stored_period in _load(incident):
        if stored_period.environment_id in affected_by_id:
            recovered_at = affected_by_id[stored_period.environment_id].recovered_at
            periods += _clip([stored_period], incident.started_at, recovered_at)
    return _coalesce(_clip(periods, incident.started_at, incident.resolved_at))


def list_visible_periods(incident: Incident) -> list[ImpactPeriod]:
    """Return the periods of the environments that the incident's viewer can see, oldest first."""
    visible_ids = {incident.environment_id, *(row.environment_id for row in incident.additional_environments)}
    return [period for period in list_periods(incident) if period.environment_id in visible_ids]


def find_current_start(periods: Sequence[ImpactPeriod]) -> datetime | None:
    """Return since when the impact has been at least as bad as it is now, or None if it has ended."""
    impacts_mildest_first = ImpactLevel.values
    ongoing_periods = [period for period in periods if period.until is None]
    if not ongoing_periods:
        return None
    worst = max(ongoing_periods, key=lambda period: impacts_mildest_first.index(period.impact))
    worst_rank = impacts_mildest_first.index(worst.impact)
    start = worst.since
    # Walk back in time for as long as the periods adjoin and are no milder.
    for period in sorted(periods, key=lambda period: period.since, reverse=True):
        is_contiguous = period.until is None or period.until >= start
        if is_contiguous and impacts_mildest_first.index(period.impact) >= worst_rank:
            start = min(start, period.since)
    return start


def sum_duration(periods: Iterable[Interval], since: datetime, until: datetime) -> timedelta:
    """Return the affected time between `since` and `until`, counting overlapping periods once."""
    total = timedelta()
    counted_until = since
    for period in sorted(periods, key=lambda period: period.since):
        start = max(period.since, counted_until)
        end = min(period.until or until, until)
        if start < end:
            total += end - start
            counted_until = end
    return total


def is_published(incident: Incident) -> bool:
    """Return whether the incident is visible to customers or has a public update."""
    return incident.externally_visible or incident.updates.filter(audience=Visibility.PUBLIC).exists()


def list_past_periods(incident: Incident, until: datetime, *, becomes_visible: bool = False) -> list[ImpactPeriod]:
    """Return the impact periods up to `until`, setting `is_internal` on those that the status page must never show.

    `becomes_visible` means that customers are affected only from `until` on.
    """
    periods = _clip(list_periods(incident), incident.started_at, until)
    if is_published(incident):
        return periods
    if becomes_visible:
        return [replace(period, is_internal=True) for period in periods]
    # An outage is usually announced after it began, so leave serious periods for a later public update to disclose.
    return [replace(period, is_internal=True) if _was_minor(period, until) else period for period in periods]


def _was_minor(period: ImpactPeriod, now: datetime) -> bool:
    is_old = now - period.since > MAX_LEAD_UP
    return period.severity == Severity.P3 or (period.severity == Severity.P2 and is_old)


def checkpoint(incident: Incident, *, becomes_visible: bool = False) -> None:
    """Store the impact so far, so that the caller's next change applies only from now on."""
    now = database_now()
    periods = list_past_periods(incident, now, becomes_visible=becomes_visible)
    save(incident, periods, changed_at=now)


def backdate(incident: Incident, since: datetime) -> None:
    """Apply the current severity, visibility and environments from `since`, replacing the history after it."""
    periods = _clip(list_periods(incident), incident.started_at, since)
    save(incident, periods, changed_at=since)


def correct_start(incident: Incident) -> None:
    """Make the stored impact history begin at the incident's corrected start time.

    Periods that are hidden from the status page (`is_internal`) are dropped, so that the public impact begins at the
    new start too. If the incident escalated from a milder hidden problem, they are kept.
    """
    stored_periods = _load(incident)
    public_periods = [period for period in stored_periods if not period.is_internal]
    # Severities sort from worst (P0) to mildest, so a greater one is milder.
    peak_severity = min([incident.severity, *(period.severity for period in public_periods)])
    periods_after_start = _clip(stored_periods, incident.started_at, None)
    has_escalated = any(period.is_internal and period.severity > peak_severity for period in periods_after_start)
    periods = stored_periods if has_escalated else public_periods
    if not periods:
        save(incident, [], changed_at=None)
        return

    # Stretch the first periods back to an earlier start. A later start needs nothing, as periods are clipped when read.
    first_start = min(period.since for period in periods)
    new_start = min(first_start, incident.started_at)
    periods = [replace(period, since=new_start) if period.since == first_start else period for period in periods]
    save(incident, periods, changed_at=incident.impact_changed_at)


def correct_impact(incident: Incident, environment_ids: Sequence[UUID], impact: str = "") -> None:
    """Set the impact of the environments' stored periods. A blank impact follows the incident's severity."""
    impact = impact or IMPACT_BY_SEVERITY[incident.severity]
    periods = _load(incident)
    for index, period in enumerate(periods):
        if period.environment_id in environment_ids:
            periods[index] = replace(period, impact=impact, severity=incident.severity)
    save(incident, periods, changed_at=incident.impact_changed_at)


def copy_environment(incident: Incident, source_id: UUID, target_id: UUID, impact: str = "") -> None:
    """Give an environment the stored periods of another, optionally with a different impact."""
    periods = _load(incident)
    copies = [
        replace(period, environment_id=target_id, impact=impact or period.impact)
        for period in periods
        if period.environment_id == source_id
    ]
    save(incident, periods + copies, changed_at=incident.impact_changed_at)


def remove_environment(incident: Incident, environment_id: UUID) -> None:
    """Delete the stored periods of an environment that was never affected."""
    periods = [period for period in _load(incident) if period.environment_id != environment_id]
    save(incident, periods, changed_at=incident.impact_changed_at)


def save(incident: Incident, periods: list[ImpactPeriod], *, changed_at: datetime | None) -> None:
    """Replace the stored periods, which must have ended by `changed_at`."""
    incident.impact_history = _PERIODS.dump_python(periods, mode="json")
    incident.impact_changed_at = changed_at
    incident.save(update_fields=["impact_history", "impact_changed_at"])


def _load(incident: Incident) -> list[ImpactPeriod]:
    return _PERIODS.validate_python(incident.impact_history)


def _clip(periods: Iterable[ImpactPeriod], since: datetime, until: datetime | None) -> list[ImpactPeriod]:
    """Return the parts of the periods that lie between the two times."""
    clipped_periods = []
    for period in periods:
        start = max(period.since, since)
        end = min(filter(None, [period.until, until]), default=None)  # None means ongoing
        is_instant = period.since == period.until == start == end  # an incident can be recorded with no duration
        if end is None or start < end or is_instant:
            clipped_periods.append(replace(period, since=start, until=end))
    return clipped_periods


def _coalesce(periods: Iterable[ImpactPeriod]) -> list[ImpactPeriod]:
    """Join consecutive periods that differ only in their times, and sort the result by start."""
    joined_periods: list[ImpactPeriod] = []
    for period in sorted(periods, key=lambda period: (period.environment_id, period.since)):
        previous = joined_periods[-1] if joined_periods else None
        if previous and previous.until == period.since and _differ_only_in_times(previous, period):
            joined_periods[-1] = replace(previous, until=period.until)
        else:
            joined_periods.append(period)
    return sorted(joined_periods, key=lambda period: period.since)


def _differ_only_in_times(first: ImpactPeriod, second: ImpactPeriod) -> bool:
    return first == replace(second, since=first.since, until=first.until)
