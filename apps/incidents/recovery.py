"""When an incident's service recovered, and whether that met the recovery time objective (RTO).

Recoveries and relapses are stored per environment when they are observed. The result is read from those, from users'
marks and from the incident's end time, and never from its current state or health.
"""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass
from datetime import datetime, timedelta
from uuid import UUID

from django.db import transaction
from django.db.models import Max, QuerySet
from django.utils import timezone

from apps.core.clock import database_now
from apps.core.periodic_tasks import periodic_task
from apps.core.task_isolation import load_rows, process_batch
from apps.health import rounds
from apps.health.error_rate import MAX_WINDOW
from apps.health.status import Health, get_health_by_environment
from apps.incidents import events, scope
from apps.incidents.environment_status import get_firing_alerts
from apps.incidents.models import AffectedEnvironment, Incident
from apps.incidents.states import IncidentState
from apps.timeline.audit_log import SYSTEM, record_event

MIN_FAILED_ROUNDS = 2  # a single one is common in a healthy service


@dataclass(frozen=True)
class Observation:
    """One environment's state. `affected_at` is its latest breach or relapse, which voids any earlier recovery."""

    affected_at: datetime
    recovered_at: datetime | None = None
    is_breached: bool = False


@dataclass(frozen=True)
class Recovery:
    """An incident's progress against its RTO."""

    started_at: datetime
    objective: timedelta
    recovered_at: datetime | None

    @property
    def deadline(self) -> datetime:
        return self.started_at + self.objective

    @property
    def is_exceeded(self) -> bool:
        return (self.recovered_at or timezone.now()) > self.deadline


def get_recovery(incident: Incident) -> Recovery:
    """Return the recovery of all environments that the viewer can see. Prefetch `affected_environments` in a list."""
    times = [_get_recovery_time(row) or incident.resolved_at for row in scope.list_affected(incident)]
    known_times = [min(time, incident.resolved_at or time) for time in times if time]
    recovered_at = max(incident.started_at, *known_times) if len(known_times) == len(times) else None
    return Recovery(incident.started_at, incident.rto, recovered_at)


def _get_recovery_time(row: AffectedEnvironment) -> datetime | None:
    """Return when the environment was first observed or marked as recovered since it was last affected."""
    observation = _load(row.incident, row.environment_id)
    times = (observation.recovered_at, row.recovered_at)
    return min((time for time in times if time and time >= observation.affected_at), default=None)


def get_open_incidents() -> QuerySet[Incident]:
    return Incident.objects.active()


@periodic_task("record recoveries", interval_seconds=5, due=[get_open_incidents])
def record_recoveries() -> None:
    incidents = get_open_incidents().select_related("environment").prefetch_related("affected_environments")
    process_batch(load_rows(incidents), _record_health_changes)


def _record_health_changes(incidents: Sequence[Incident]) -> None:
    """Read the health of all environments at once, and lock only the incidents for which it shows something new."""
    environments = {environment for incident in incidents for environment in scope.get_environments(incident)}
    healths = get_health_by_environment(environments)
    for incident in incidents:
        if any(_observe(row, healths[row.environment_id]) for row in scope.list_affected(incident)):
            record_health(incident)


@transaction.atomic
def record_health(incident: Incident) -> Incident:
    """Lock and return the incident, after storing and logging any recovery or relapse that its health now shows."""
    incident = scope.lock(incident)
    if incident.resolved_at:
        return incident
    rows = scope.list_affected(incident)
    healths = get_health_by_environment([row.environment for row in rows])
    for row in rows:
        if observation := _observe(row, healths[row.environment_id]):
            is_relapse = _get_recovery_time(row) is not None
            _save(incident, row.environment_id, observation)
            if is_relapse or observation.recovered_at:
                kind = events.RELAPSED if is_relapse else events.RECOVERED
                record_event(kind, row.environment, by=SYSTEM, incident=incident, environment=str(row.environment))
    return incident


def _observe(row: AffectedEnvironment, health: Health) -> Observation | None:
    """Return the environment's new observation, or None if its health shows nothing new."""
    stored = _load(row.incident, row.environment_id)
    recovered_at = _get_recovery_time(row)
    if health.breaches and (recovered_at or not stored.is_breached):
        now = database_now()
        since = max(now - MAX_WINDOW, recovered_at) if recovered_at else now - MAX_WINDOW
        has_failed_repeatedly = len(rounds.list_failure_times(row.environment, since, now)) >= MIN_FAILED_ROUNDS
        has_other_breach = any(not breach.is_synthetic and breach.at > since for breach in health.breaches)
        return Observation(now, is_breached=True) if has_failed_repeatedly or has_other_breach else None
    if health.state != "in_order" or recovered_at:
        return None
    if stored.is_breached:
        # A source that reported the breach and then fell silent has not reported a recovery.
        is_unconfirmed = any(
            not measurement.is_within_threshold and measurement.at > stored.affected_at - MAX_WINDOW
            for measurement in health.measurements
        )
        return None if is_unconfirmed else Observation(stored.affected_at, database_now())
    verified_at = _find_verified_fix(row, stored.affected_at)
    return Observation(stored.affected_at, verified_at) if verified_at else None


def _find_verified_fix(row: AffectedEnvironment, affected_at: datetime) -> datetime | None:
    """Return when the environment was measured as healthy after a successful run, with no alert still firing.

    Where no threshold was breached, being healthy is no evidence of a recovery on its own.
    """
    if row.incident.state == IncidentState.INVESTIGATING:  # no run has started
        return None
    runs = scope.get_runs_with_duplicates(row.incident).filter(environment=row.environment_id, state="succeeded")
    runs = runs.filter(finished_at__gt=affected_at).exclude(stages__state="failed")
    fixed_at: datetime | None = runs.aggregate(at=Max("finished_at"))["at"]
    if fixed_at is None or get_firing_alerts(row.incident).filter(environment=row.environment_id).exists():
        return None
    alerts = row.incident.alerts.filter(environment=row.environment_id)
    now = database_now()
    alerts_ended_at: datetime | None = alerts.aggregate(at=Max("ended_at"))["at"]
    since = min(max(fixed_at, alerts_ended_at or fixed_at), now)
    since = max([since, *rounds.list_failure_times(row.environment, since, now)])
    clean_rounds = rounds.filter_measured(since).filter(environment=row.environment_id, failures=0)
    return clean_rounds.order_by("at").values_list("at", flat=True).first() or now


def withdraw(incident: Incident, environment_id: UUID) -> None:
    """Record a user's or an alert's report that the environment is affected again. The incident must be locked."""
    _save(incident, environment_id, Observation(database_now()))


def withdraw_on_reopening(incident: Incident) -> None:
    """Withdraw each recovery, except users' marks while they leave at least one environment affected."""
    if all(row.recovered_at for row in scope.list_affected(incident)):
        incident.affected_environments.update(recovered_at=None)
    for row in scope.list_affected(incident):
        if not row.recovered_at:
            withdraw(incident, row.environment_id)


def merge_observations(duplicate: Incident, survivor: Incident, environment_id: UUID, *, is_shared: bool) -> None:
    """Give the locked survivor the later recovery of the two, unless either was affected after that."""
    sources = [duplicate, survivor] if is_shared else [duplicate]
    observations = [_load(source, environment_id) for source in sources]
    affected_at = max(observation.affected_at for observation in observations)
    recovered_at = max(filter(None, (observation.recovered_at for observation in observations)), default=None)
    is_breached = any(
        observation.is_breached and not source.resolved_at
        for source, observation in zip(sources, observations, strict=True)
    )
    _save(survivor, environment_id, Observation(affected_at, recovered_at, is_breached))


def _load(incident: Incident, environment_id: UUID) -> Observation:
    stored = incident.recovery_observations.get(str(environment_id))
    if stored is None:
        return Observation(incident.started_at)
    recovered_at = datetime.fromisoformat(stored["recovered_at"]) if stored["recovered_at"] else None
    return Observation(datetime.fromisoformat(stored["affected_at"]), recovered_at, stored["is_breached"])


def _save(incident: Incident, environment_id: UUID, observation: Observation) -> None:
    incident.recovery_observations[str(environment_id)] = {
        "affected_at": observation.affected_at.isoformat(),
        "recovered_at": observation.recovered_at.isoformat() if observation.recovered_at else None,
        "is_breached": observation.is_breached,
    }
    incident.save(update_fields=["recovery_observations"])
