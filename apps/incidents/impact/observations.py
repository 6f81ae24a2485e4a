"""Stores each affected environment's observed breaches and latest recovery on its incident."""

from __future__ import annotations

from dataclasses import dataclass, replace
from datetime import datetime
from typing import NamedTuple
from uuid import UUID

from apps.incidents.models import AffectedEnvironment, Incident

MAX_STORED_BREACHES = 100


class TimeRange(NamedTuple):
    """A period that includes both of its ends. `until` is None while it lasts."""

    since: datetime
    until: datetime | None

    def overlaps(self, other: TimeRange) -> bool:
        return self.since <= (other.until or self.since) and other.since <= (self.until or other.since)


@dataclass(frozen=True)
class Observation:
    """One environment's state. `affected_at` is its latest breach or relapse, which voids any earlier recovery."""

    affected_at: datetime
    recovered_at: datetime | None = None
    is_breached: bool = False
    is_inferred: bool = False  # the recovery follows a successful run, and no breach was stored
    breached_sources: frozenset[str] = frozenset()  # each must show the recovery

    @property
    def current_recovery_at(self) -> datetime | None:
        """When it recovered, unless it was affected again afterwards."""
        return self.recovered_at if self.recovered_at and self.recovered_at >= self.affected_at else None

    @property
    def is_ongoing(self) -> bool:
        return self.is_breached and self.current_recovery_at is None


def get_recovery_time(row: AffectedEnvironment) -> datetime | None:
    """Return when the environment was first observed or marked as recovered since it was last affected."""
    observation = load(row.incident, row.environment_id)
    times = (observation.recovered_at, row.recovered_at)
    return min((time for time in times if time and time >= observation.affected_at), default=None)


def copy_environment(incident: Incident, source: AffectedEnvironment, target_id: UUID) -> None:
    """Give another environment of the locked incident the same recovery as `source`."""
    observation = load(incident, source.environment_id)
    save(incident, target_id, replace(observation, recovered_at=get_recovery_time(source)))


def load(incident: Incident, environment_id: UUID) -> Observation:
    stored = incident.recovery_observations.get(str(environment_id))
    if stored is None:
        return Observation(incident.started_at)
    affected_at = datetime.fromisoformat(stored["affected_at"])
    recovered_at = datetime.fromisoformat(stored["recovered_at"]) if stored["recovered_at"] else None
    sources = frozenset(stored.get("breached_sources", ()))
    return Observation(affected_at, recovered_at, stored["is_breached"], stored.get("is_inferred", False), sources)


def list_breaches(incident: Incident, environment_id: UUID) -> list[TimeRange]:
    """Return the periods from each measured breach to its recovery, oldest first. An alert alone starts none."""
    stored = incident.recovery_observations.get(str(environment_id), {}).get("breaches")
    if stored is not None:
        return [
            TimeRange(datetime.fromisoformat(since), datetime.fromisoformat(until) if until else None)
            for since, until in stored
        ]
    latest = load(incident, environment_id)  # all that earlier versions stored
    was_measured = latest.breached_sources or (latest.current_recovery_at and not latest.is_inferred)
    return [TimeRange(latest.affected_at, latest.current_recovery_at)] if was_measured else []


def _update_breaches(breaches: list[TimeRange], observation: Observation) -> list[TimeRange]:
    is_ongoing = bool(breaches) and breaches[-1].until is None
    recovered_at = observation.current_recovery_at
    if is_ongoing and recovered_at:
        return [*breaches[:-1], TimeRange(breaches[-1].since, recovered_at)]
    if not is_ongoing and not recovered_at and observation.breached_sources:
        breaches = [*breaches, TimeRange(observation.affected_at, None)]
    if len(breaches) > MAX_STORED_BREACHES:
        del breaches[1]  # the first shows that the checks detected the incident
    return breaches


def save(incident: Incident, environment_id: UUID, observation: Observation) -> None:
    breaches = _update_breaches(list_breaches(incident, environment_id), observation)
    incident.recovery_observations[str(environment_id)] = {
        "affected_at": observation.affected_at.isoformat(),
        "recovered_at": observation.recovered_at.isoformat() if observation.recovered_at else None,
        "is_breached": observation.is_breached,
        "is_inferred": observation.is_inferred,
        "breached_sources": sorted(observation.breached_sources),
        "breaches": [[since.isoformat(), until.isoformat() if until else None] for since, until in breaches],
    }
    incident.save(update_fields=["recovery_observations"])
