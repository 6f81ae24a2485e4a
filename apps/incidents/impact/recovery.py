"""When an incident's service recovered, and whether that met the recovery time objective (RTO).

Recoveries and relapses are stored per environment when they are observed. The result is read from those, from users'
marks and from the incident's end time, and never from its current state or health.
"""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass, replace
from datetime import datetime, timedelta
from uuid import UUID

from django.db import transaction
from django.db.models import BooleanField, F, Func, Max, Min, Q, QuerySet, Value
from django.db.models.functions import Now
from django.utils import timezone

from apps.core.clock import database_now
from apps.core.compiled_queries import compiled_query
from apps.core.periodic_tasks import periodic_task
from apps.core.task_isolation import load_compiled_rows, process_batch
from apps.deployments.models import PUBLIC_URL_SOURCE, REMEDY_PURPOSES, Environment, build_purpose_filter
from apps.health.models import HOST_SOURCE, SMOKE_TEST_SOURCE
from apps.health.onset import find_first_failed_check, may_be_unreported_deployment
from apps.health.path_types import PathState
from apps.health.paths import find_last_failure, judge_paths
from apps.health.periods import get_current_period
from apps.health.run_outcome import match_helped
from apps.health.samples import MAX_WINDOW, MIN_RECOVERY_TIME, filter_measured, list_failure_times
from apps.health.status import (
    CERTIFICATE,
    PROCESSES,
    Health,
    Measurement,
    WarningKind,
    get_health_by_environment,
    get_recovery_health,
)
from apps.incidents import events
from apps.incidents.impact import new_failures, observations, scope
from apps.incidents.impact.environment_status import get_firing_alerts
from apps.incidents.impact.observations import Observation, get_recovery_time
from apps.incidents.models import AffectedEnvironment, Incident
from apps.incidents.states import IncidentState
from apps.timeline.audit_log import SYSTEM, record_event

OTHER_SOURCE = "other"
OBSERVATION_AFTER_RESOLUTION = timedelta(days=1)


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
    times = [_get_outage_end(row) for row in scope.list_affected_environments(incident)]
    recovered_at = max(incident.started_at, *filter(None, times)) if all(times) else None
    return Recovery(incident.started_at, incident.rto, recovered_at)


def list_unconfirmed_environments(incident: Incident) -> list[Environment]:
    """Return the environments of a monitored incident that have no recovery, and no breach whose end would show one."""
    if incident.state != IncidentState.MONITORING:
        return []
    return [
        row.environment
        for row in scope.list_affected_environments(incident)
        if not (
            row.recovered_at or get_recovery_time(row) or observations.load(incident, row.environment_id).is_breached
        )
    ]


def _get_outage_end(row: AffectedEnvironment) -> datetime | None:
    """Return when the environment recovered. The incident's end time counts, unless it was still in breach then."""
    incident = row.incident
    recovered_at = get_recovery_time(row)
    if incident.resolved_at is None:
        return recovered_at
    if recovered_at:
        is_after_resolution = incident.marked_resolved_at and recovered_at > incident.marked_resolved_at
        return recovered_at if is_after_resolution else min(recovered_at, incident.resolved_at)
    observation = observations.load(incident, row.environment_id)
    return None if observation.is_breached and observation.affected_at <= incident.resolved_at else incident.resolved_at


def get_observed_incidents() -> QuerySet[Incident]:
    """Return the open incidents, and those that were recently resolved during a breach."""
    breach_path = Value("$.*.is_breached ? (@ == true)")
    has_breach = Func(
        F("recovery_observations"), breach_path, function="jsonb_path_exists", output_field=BooleanField()
    )
    is_recent = Q(resolved_at__gt=Now() - OBSERVATION_AFTER_RESOLUTION, merged_into=None)
    return Incident.objects.active() | Incident.objects.filter(is_recent, has_breach)


@periodic_task("record recoveries", interval_seconds=5, due=[get_observed_incidents])
def record_recoveries() -> None:
    process_batch(load_compiled_rows(_fetch_incidents_with_environments), _record_health_changes)


def record_environment_changes(environment: Environment) -> None:
    """Do now for the environment's open incidents what `record_recoveries` would do within seconds."""
    incidents = Incident.objects.active().affecting(environment)
    if rows := list(incidents.select_related("environment").prefetch_related("affected_environments")):
        _record_health_changes(rows)


@compiled_query
def _fetch_incidents_with_environments() -> QuerySet[Incident]:
    return get_observed_incidents().select_related("environment").prefetch_related("affected_environments")


def _record_health_changes(incidents: Sequence[Incident]) -> None:
    """Read the health of all environments at once, and lock only the incidents for which it shows something new."""
    environments = {environment for incident in incidents for environment in scope.get_environments(incident)}
    healths = get_health_by_environment(environments)
    for incident in incidents:
        if any(_has_news(row, healths[row.environment_id]) for row in scope.list_affected_environments(incident)):
            record_health(incident)


def _has_news(row: AffectedEnvironment, health: Health) -> bool:
    return bool(_observe(row, health) or new_failures.find_stuck_rollout(row) or _find_new_failure(row, health))


def _find_new_failure(row: AffectedEnvironment, health: Health) -> datetime | None:
    """Return the start of a new failure of the live release that no relapse will report."""
    if started_at := new_failures.find_failed_release(row, health):
        return started_at
    return None if get_recovery_time(row) else new_failures.find_returned_outage(row, health)


@transaction.atomic
def record_health(incident: Incident, *, is_resolving: bool = False) -> Incident:
    """Lock and return the incident, after storing and logging any recovery or new failure that its health now shows.

    A user who is resolving it confirms a recovery that has only just begun.
    """
    incident = scope.lock_incident(incident)
    if incident.merged_into_id:
        return incident
    rows = scope.list_affected_environments(incident)
    healths = get_health_by_environment([row.environment for row in rows])
    for row in rows:
        _record_environment_health(row, healths[row.environment_id], is_resolving=is_resolving)
    return incident


def _record_environment_health(row: AffectedEnvironment, health: Health, *, is_resolving: bool) -> None:
    recovered_at = get_recovery_time(row)
    observation = _observe(row, health, is_resolving=is_resolving)
    if started_at := _find_new_failure(row, health):
        new_failures.record(row, started_at)
        # Only what shows this failure can show its end. A failed verification may exceed no threshold.
        sources = _list_failing_sources(health)
        observation = Observation(database_now(), is_breached=bool(sources), breached_sources=sources)
    elif started_at := new_failures.find_stuck_rollout(row):  # the live release may still serve, so its recovery stands
        new_failures.record(row, started_at)
    if observation is None:
        return
    observations.save(row.incident, row.environment_id, observation)
    incident, environment, name = row.incident, row.environment, str(row.environment)
    if recovered_at:
        onset = observation.affected_at
        record_event(events.RELAPSED, environment, by=SYSTEM, incident=incident, occurred_at=onset, environment=name)
        new_failures.record_relapse(row, onset, recovered_at)
    elif observation.recovered_at:
        record_event(events.RECOVERED, environment, by=SYSTEM, incident=incident, environment=name)


def _observe(row: AffectedEnvironment, health: Health, *, is_resolving: bool = False) -> Observation | None:
    """Return the environment's new observation, or None if its health shows nothing new."""
    stored = observations.load(row.incident, row.environment_id)
    recovered_at = get_recovery_time(row)
    if row.incident.resolved_at and _get_outage_end(row):
        return None
    if sources := _list_failing_sources(health):
        if stored.is_breached and not recovered_at:
            sources |= stored.breached_sources
            return None if sources == stored.breached_sources else replace(stored, breached_sources=sources)
        affected_at = _find_breach_start(row, stored, health, is_resolving=is_resolving)
        return Observation(affected_at, is_breached=True, breached_sources=sources) if affected_at else None
    # Without measurements, only a user can confirm that a failure which just a smoke test showed is over.
    is_confirmed = is_resolving and stored.breached_sources == {SMOKE_TEST_SOURCE}
    if recovered_at or health.rules_out_recovery or not (health.fresh or is_confirmed):
        return None
    if stored.is_breached:
        min_duration = timedelta() if is_resolving else MIN_RECOVERY_TIME
        recovered_at = _find_measured_recovery(row.environment, stored, health, min_duration)
    elif not health.has_warning(WarningKind.VERIFICATION_FAILED):  # nothing that is measured now showed that failure
        recovered_at = _find_verified_fix(row, stored.affected_at)
    if recovered_at is None or _has_firing_alert(row):
        return None
    if get_recovery_health(row.environment).has_warning(WarningKind.PAGE_CHANGED):
        return None
    if _has_restored_unmeasured_fault(row):  # so only the rollback's own breach has ended
        return Observation(database_now()) if stored.is_breached else None
    return Observation(stored.affected_at, recovered_at, is_inferred=not stored.is_breached)


def _has_restored_unmeasured_fault(row: AffectedEnvironment) -> bool:
    """Return whether the latest run is an undo, and the synthetic checks did not show the fault that it restored."""
    environment = row.environment
    if environment.live is None or not environment.live.rolled_back_by:  # saves a query
        return False
    runs = environment.rollbacks.filter(approved_at__gte=row.incident.started_at)  # a reverse relation
    run = runs.filter(first_call_at__isnull=False).order_by("approved_at").last()
    if run is None or not run.purpose.restores_known_fault or not run.is_target(environment.live):
        return False
    assert run.undoes_id is not None
    undone = environment.rollbacks.get(pk=run.undoes_id).outcome
    return undone is None or not undone.failing_before


def _find_breach_start(
    row: AffectedEnvironment, stored: Observation, health: Health, *, is_resolving: bool
) -> datetime | None:
    """Return the time to record for a new breach, or None if there is none. A deployment's downtime is no relapse."""
    environment, now = row.environment, database_now()
    recovered_at = get_recovery_time(row)
    since = max(now - MAX_WINDOW, recovered_at or stored.affected_at)  # earlier failures are another outage's
    has_other_breach = any(not failure.is_synthetic and failure.at > since for failure in health.failures)
    if failed_at := health.smoke_test_failed_at:  # it stands, but a user's later mark overrules it
        has_other_breach |= recovered_at is None or max(failed_at, environment.live_since or failed_at) > recovered_at
    if recovered_at:
        since = max(since, get_current_period(environment, now).start)
    if not health.is_failing or not _was_failing(environment, since, now):
        return now if has_other_breach else None
    if recovered_at is None:
        return now
    if not has_other_breach and not is_resolving and may_be_unreported_deployment(environment, since, now):
        return None
    return find_first_failed_check(environment, max(recovered_at, row.recovered_at or recovered_at), now)


def _was_failing(environment: Environment, since: datetime, until: datetime) -> bool:
    """Return whether synthetic checks of any path were failing at the end of the period."""
    verdicts = judge_paths(environment, max(since, until - MAX_WINDOW), until)
    return any(verdict.state is PathState.FAILING for verdict in verdicts.values())


def _list_failing_sources(health: Health) -> frozenset[str]:
    """Return the sources that show a breach. A failed smoke test counts, because it rules out a recovery."""
    sources = frozenset(_get_source(breach) for breach in health.breaches)
    return sources | {SMOKE_TEST_SOURCE} if health.smoke_test_failed_at else sources


def _get_source(breach: Measurement) -> str:
    if breach.is_synthetic or breach.metric == CERTIFICATE:
        return PUBLIC_URL_SOURCE
    return HOST_SOURCE if breach.metric == PROCESSES else OTHER_SOURCE


def _find_measured_recovery(
    environment: Environment, stored: Observation, health: Health, min_duration: timedelta
) -> datetime | None:
    """Return the recovery time, once every source that showed the breach has been healthy for `min_duration`.

    A source that reported the breach and then fell silent has not reported a recovery.
    """
    if any(not row.is_within_threshold and row.at > stored.affected_at - MAX_WINDOW for row in health.measurements):
        return None
    now = database_now()
    settled_at = get_current_period(environment, now).start + min_duration
    if stored.breached_sources & {OTHER_SOURCE, SMOKE_TEST_SOURCE} and now < settled_at:
        return None
    if HOST_SOURCE in stored.breached_sources:
        host = environment.host_state
        if not host.reports_processes or not host.is_current(now):
            return None
        if host.predates(settled_at):
            return None  # the processes of a new release have not had time to crash
    if PUBLIC_URL_SOURCE not in stored.breached_sources:
        return now
    checked_at = next((row.at for row in health.fresh if row.is_synthetic), None)
    if checked_at is None:
        return None
    # Health starts afresh with each release, so one clean round can follow the failures.
    failed_at = find_last_failure(environment, now - 2 * MIN_RECOVERY_TIME, now)
    if failed_at is None:
        return now
    first_clean = environment.probe_rounds.filter(at__gt=failed_at, requests__gt=0).order_by("at").first()
    if first_clean is None or checked_at - failed_at < min_duration:
        return None
    return max(first_clean.at, stored.affected_at) if stored.breached_sources == {PUBLIC_URL_SOURCE} else now


def _has_firing_alert(row: AffectedEnvironment) -> bool:
    return get_firing_alerts(row.incident).filter(environment=row.environment_id).exists()


def _find_verified_fix(row: AffectedEnvironment, affected_at: datetime) -> datetime | None:
    """Return when the environment was measured as healthy after a successful run that ended a measured failure.

    No breach is stored, so the failure must show in an alert, the run's outcome or the checks before the run. Checks
    that never failed say nothing about the incident.
    """
    # No run has started, unless a new failure in another environment took the incident back to this state.
    if row.incident.state == IncidentState.INVESTIGATING and not scope.spans_environments(row.incident):
        return None
    runs = scope.get_runs_with_duplicates(row.incident).filter(environment=row.environment_id, state="succeeded")
    runs = runs.filter(build_purpose_filter(*REMEDY_PURPOSES), finished_at__gt=affected_at)
    runs = runs.exclude(stages__state="failed")
    times = runs.aggregate(started_at=Min("first_call_at"), fixed_at=Max("finished_at"))
    fixed_at: datetime | None = times["fixed_at"]
    if fixed_at is None:
        return None
    alerts = row.incident.alerts.filter(environment=row.environment_id)
    now = database_now()
    alerts_ended_at: datetime | None = alerts.aggregate(at=Max("ended_at"))["at"]
    if not (
        (alerts_ended_at and alerts_ended_at > affected_at)
        or runs.filter(match_helped()).exists()
        or _was_failing(row.environment, affected_at, times["started_at"] or fixed_at)
    ):
        return None
    since = min(max(fixed_at, alerts_ended_at or fixed_at), now)
    since = max([since, *list_failure_times(row.environment, since, now)])
    clean_rounds = filter_measured(since).filter(environment=row.environment_id, failures=0)
    return clean_rounds.order_by("at").values_list("at", flat=True).first() or now


def withdraw(incident: Incident, environment_id: UUID, *, is_breached: bool = False) -> None:
    """Record a user's or an alert's report that the environment is affected again. The incident must be locked."""
    sources = observations.load(incident, environment_id).breached_sources
    observation = Observation(database_now(), is_breached=is_breached or bool(sources), breached_sources=sources)
    observations.save(incident, environment_id, observation)


def withdraw_inferred(incident: Incident) -> None:
    """Stop counting the runs so far as evidence of a recovery. The incident must be locked."""
    for row in scope.list_affected_environments(incident):
        stored = observations.load(incident, row.environment_id)
        is_measured = stored.is_breached or (stored.recovered_at and not stored.is_inferred)
        if not is_measured and not row.recovered_at:
            withdraw(incident, row.environment_id)


def withdraw_on_reopening(incident: Incident) -> None:
    """Withdraw each recovery, except users' marks while they leave at least one environment affected."""
    if all(row.recovered_at for row in scope.list_affected_environments(incident)):
        incident.affected_environments.update(recovered_at=None)
    for row in scope.list_affected_environments(incident):
        if not row.recovered_at:
            withdraw(incident, row.environment_id)


def merge_observations(duplicate: Incident, survivor: Incident, environment_id: UUID, *, is_shared: bool) -> None:
    """Give the locked survivor the later recovery of the two, unless either was affected after that."""
    sources = [duplicate, survivor] if is_shared else [duplicate]
    stored = [observations.load(source, environment_id) for source in sources]
    affected_at = max(observation.affected_at for observation in stored)
    recovered_at = max(filter(None, (observation.recovered_at for observation in stored)), default=None)
    is_inferred = any(observation.is_inferred and observation.recovered_at == recovered_at for observation in stored)
    is_breached = any(
        observation.is_breached and not source.resolved_at for source, observation in zip(sources, stored, strict=True)
    )
    breached_sources = frozenset(name for observation in stored for name in observation.breached_sources)
    merged = Observation(affected_at, recovered_at, is_breached, is_inferred, breached_sources)
    observations.save(survivor, environment_id, merged)
    new_failures.merge(duplicate, survivor, environment_id)
