"""Stores each affected environment's latest observed breach and recovery on its incident."""

from __future__ import annotations

from dataclasses import dataclass, replace
from datetime import datetime
from uuid import UUID

from apps.incidents.models import AffectedEnvironment, Incident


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


def save(incident: Incident, environment_id: UUID, observation: Observation) -> None:
    incident.recovery_observations[str(environment_id)] = {
        "affected_at": observation.affected_at.isoformat(),
        "recovered_at": observation.recovered_at.isoformat() if observation.recovered_at else None,
        "is_breached": observation.is_breached,
        "is_inferred": observation.is_inferred,
        "breached_sources": sorted(observation.breached_sources),
    }
    incident.save(update_fields=["recovery_observations"])
