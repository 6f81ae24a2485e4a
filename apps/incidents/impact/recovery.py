"""When an incident's service recovered, and whether that met the recovery time objective (RTO).

A recovery is stored when the environment's conditions show it, because they expire. The result is read from that, from
users' marks and from the incident's end time, and never from its current state or health.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from datetime import datetime, timedelta
from uuid import UUID

from django.db import transaction
from django.db.models import Exists, Max, Min, OuterRef, Q, QuerySet
from django.db.models.functions import Now
from django.utils import timezone

from apps.core.clock import database_now
from apps.core.compiled_queries import compiled_query
from apps.core.periodic_tasks import periodic_task
from apps.core.task_isolation import load_compiled_rows, process_batch
from apps.deployments.models import REMEDY_PURPOSES, Environment, build_purpose_filter
from apps.health.conditions import is_current, list_conditions
from apps.health.models import Condition, ConditionKind
from apps.health.onset import may_be_unreported_deployment
from apps.health.periods import get_current_period
from apps.health.run_outcome import match_helped
from apps.health.samples import MAX_WINDOW, MIN_RECOVERY_TIME
from apps.health.status import Health, WarningKind, get_health_by_environment, get_recovery_health
from apps.incidents import events
from apps.incidents.impact import new_failures, scope
from apps.incidents.impact.breaches import is_breach
from apps.incidents.impact.environment_status import get_firing_alerts
from apps.incidents.models import AffectedEnvironment, Incident
from apps.incidents.states import IncidentState
from apps.timeline.audit_log import SYSTEM, record_event

OBSERVATION_AFTER_RESOLUTION = timedelta(days=1)
RELEASE_KINDS = (ConditionKind.SMOKE_TEST, ConditionKind.TRIGGER)  # these are also removed with their release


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
    rows = scope.list_affected_environments(incident)
    return [row.environment for row in rows if not (row.recovered_at or row.recovery_time or row.has_breach)]


def _get_outage_end(row: AffectedEnvironment) -> datetime | None:
    """Return when the environment recovered. The incident's end time counts, unless it was still in breach then."""
    incident, recovered_at = row.incident, row.recovery_time
    if incident.resolved_at is None:
        return recovered_at
    if recovered_at:
        is_after_resolution = incident.marked_resolved_at and recovered_at > incident.marked_resolved_at
        return recovered_at if is_after_resolution else min(recovered_at, incident.resolved_at)
    return None if row.has_breach and row.affected_since <= incident.resolved_at else incident.resolved_at


def get_observed_incidents() -> QuerySet[Incident]:
    """Return the open incidents, and those that were recently resolved during a breach."""
    in_breach = AffectedEnvironment.objects.filter(incident=OuterRef("pk"), has_breach=True, measured_recovery_at=None)
    is_recent = Q(resolved_at__gt=Now() - OBSERVATION_AFTER_RESOLUTION, merged_into=None)
    return Incident.objects.active() | Incident.objects.filter(is_recent, Exists(in_breach))


@periodic_task("record recoveries", interval_seconds=5, due=[get_observed_incidents])
def record_recoveries() -> None:
    process_batch(load_compiled_rows(_fetch_incidents_with_environments), _record_health_changes)


def record_environment_changes(environment: Environment) -> None:
    """Do now for the environment's open incidents what `record_recoveries` would do within seconds."""
    if incidents := _fetch_open_incidents([environment.pk]):
        _record_health_changes(incidents)


@compiled_query
def _fetch_open_incidents(environment_ids: list[UUID]) -> QuerySet[Incident]:
    incidents = Incident.objects.active().affecting_ids(environment_ids)
    return incidents.select_related("environment").prefetch_related("affected_environments")


@compiled_query
def _fetch_incidents_with_environments() -> QuerySet[Incident]:
    return get_observed_incidents().select_related("environment").prefetch_related("affected_environments")


def _record_health_changes(incidents: Sequence[Incident]) -> None:
    """Read all environments at once, and lock only the incidents for which they show something new."""
    changed = [evidence.row.incident for evidence in _iter_evidence(incidents) if evidence.has_news()]
    for incident in dict.fromkeys(changed):
        record_health(incident)


@transaction.atomic
def record_health(incident: Incident, *, is_resolving: bool = False) -> Incident:
    """Lock and return the incident, after storing and logging any breach, recovery or new failure.

    A user who is resolving it confirms a recovery that has only just begun.
    """
    incident = scope.lock_incident(incident)
    if not incident.merged_into_id:
        for evidence in _iter_evidence([incident], is_resolving=is_resolving):
            evidence.record()
    return incident


def _iter_evidence(incidents: Sequence[Incident], *, is_resolving: bool = False) -> Iterator[_Evidence]:
    rows = [row for incident in incidents for row in scope.list_affected_environments(incident)]
    healths = get_health_by_environment({row.environment for row in rows})
    now = database_now()
    conditions = list_conditions(healths, min((row.incident.started_at for row in rows), default=now), now)
    for row in rows:
        if not (row.incident.resolved_at and _get_outage_end(row)):  # that result is final
            own = [other for other in conditions[row.environment_id] if (other.until or now) >= row.affected_since]
            yield _Evidence(row, healths[row.environment_id], list(filter(is_breach, own)), now, is_resolving)


@dataclass(frozen=True)
class _Evidence:
    """An environment's health, and its breaches since it was last affected.

    Health adds what no condition holds: whether anything is being measured, its warnings, and regressions in latency.
    """

    row: AffectedEnvironment
    health: Health
    breaches: Sequence[Condition]
    now: datetime
    is_resolving: bool

    def has_news(self) -> bool:
        stuck_at = new_failures.find_stuck_rollout(self.row)
        return bool(stuck_at or self._find_new_failure() or self._find_onset() or self._find_recovery())

    def record(self) -> None:
        row, recovered_at = self.row, self.row.recovery_time
        incident, environment, details = row.incident, row.environment, {"environment": str(row.environment)}
        onset: datetime | None
        if started_at := self._find_new_failure():
            new_failures.record(row, started_at)
            # Only what shows this failure can show its end. A failed verification may exceed no threshold.
            onset, has_breach = self.now, self._is_failing
        else:
            if started_at := new_failures.find_stuck_rollout(row):  # the live release may serve, so its recovery stands
                new_failures.record(row, started_at)
            onset, has_breach = self._find_onset(), True
        if onset:
            row.set_recovery(onset, None, has_breach=has_breach)
            if recovered_at:
                record_event(events.RELAPSED, environment, details, by=SYSTEM, incident=incident, occurred_at=onset)
                new_failures.record_relapse(row, onset, recovered_at)
        elif ended_at := self._find_recovery():
            if self._is_unmeasured():
                withdraw(row)  # so that a user confirms the recovery
            else:
                row.set_recovery(row.affected_since, ended_at, has_breach=row.has_breach)
                record_event(events.RECOVERED, environment, details, by=SYSTEM, incident=incident, occurred_at=ended_at)

    @property
    def _is_failing(self) -> bool:
        """A failed smoke test counts, because it rules out a recovery."""
        return self.health.is_failing or self.health.smoke_test_failed_at is not None

    def _find_new_failure(self) -> datetime | None:
        """Return the start of a new failure of the live release that no relapse will report."""
        row = self.row
        if started_at := new_failures.find_failed_release(row, self.health):
            return started_at
        return None if row.recovery_time else new_failures.find_returned_outage(row, self.health, self.breaches)

    def _find_onset(self) -> datetime | None:
        """Return the time to record for a first breach or a relapse. A deployment's downtime is no relapse."""
        row, health, environment = self.row, self.health, self.row.environment
        recovered_at = row.recovery_time and max(row.recovery_time, row.recovered_at or row.recovery_time)
        if not self._is_failing or (row.has_breach and not recovered_at):
            return None
        since = recovered_at or row.affected_since
        has_other_breach = any(not failure.is_synthetic and failure.at > since for failure in health.failures)
        if failed_at := health.smoke_test_failed_at:  # it stands, but a user's later mark overrules it
            has_other_breach |= not recovered_at or max(failed_at, environment.live_since or failed_at) > since
        outages = [
            breach
            for breach in self.breaches
            if breach.kind == ConditionKind.CHECKS
            and breach.last_seen_at > since
            and is_current(breach, environment, self.now)
        ]
        if not outages:
            return self.now if has_other_breach else None
        if not recovered_at:
            return outages[0].last_seen_at
        if not (has_other_breach or self.is_resolving) and may_be_unreported_deployment(environment, since, self.now):
            return None
        return outages[0].since if outages[0].since > since else outages[0].last_seen_at

    def _find_recovery(self) -> datetime | None:
        row, health = self.row, self.health
        if row.recovery_time or self._is_failing or health.rules_out_recovery:
            return None
        # Without measurements, only a user can confirm that a failure which just a smoke test showed is over.
        if not (health.fresh or (self.is_resolving and row.has_breach)) or not all(map(self._is_over, self.breaches)):
            return None
        recovered_at = self._find_end_of_breach() if row.has_breach else self._find_verified_fix()
        if recovered_at is None or get_firing_alerts(row.incident).filter(environment=row.environment_id).exists():
            return None
        if get_recovery_health(row.environment).has_warning(WarningKind.PAGE_CHANGED):
            return None
        return recovered_at if row.has_breach or not self._is_unmeasured() else None

    def _is_over(self, breach: Condition) -> bool:
        """A breach that fell silent stays open. A user who resolves the incident need not wait for a clean minute."""
        if breach.is_open and self.is_resolving and breach.kind == ConditionKind.CHECKS:
            return any(check.is_synthetic and check.at > breach.last_seen_at for check in self.health.fresh)
        return not breach.is_open

    def _find_end_of_breach(self) -> datetime | None:
        row = self.row
        since = row.affected_since - MAX_WINDOW
        if any(not reading.is_within_threshold and reading.at > since for reading in self.health.measurements):
            return None  # its source fell silent
        ended_at = max(map(self._get_end, self.breaches), default=self.now)
        if self.breaches and all(breach.kind == ConditionKind.CHECKS for breach in self.breaches):
            return ended_at
        # A new release's processes and metrics have not had time to fail.
        settled_at = get_current_period(row.environment, self.now).start + MIN_RECOVERY_TIME
        has_crashed = any(breach.kind == ConditionKind.PROCESS for breach in self.breaches)
        is_settled = self.now >= settled_at and not (has_crashed and row.environment.host_state.predates(settled_at))
        return ended_at if is_settled or self.is_resolving else None

    def _get_end(self, breach: Condition) -> datetime:
        """Return when a measurement first showed that the breach was over, or else now."""
        return breach.until if breach.until and breach.has_recovered else self.now

    def _find_verified_fix(self) -> datetime | None:
        """Return when the environment was measured as healthy after a successful run that ended a measured failure.

        No breach is stored, so the failure must show in an alert, the run's outcome or a condition during the run.
        Checks that never failed say nothing about the incident.
        """
        row = self.row
        # No run has started, unless a new failure in another environment took the incident back to this state.
        has_no_run = row.incident.state == IncidentState.INVESTIGATING and not scope.spans_environments(row.incident)
        if has_no_run or self.health.has_warning(WarningKind.VERIFICATION_FAILED):
            return None
        runs = scope.get_runs_with_duplicates(row.incident).filter(environment=row.environment_id, state="succeeded")
        runs = runs.filter(build_purpose_filter(*REMEDY_PURPOSES), finished_at__gt=row.affected_since)
        runs = runs.exclude(stages__state="failed")
        times = runs.aggregate(started_at=Min("first_call_at"), fixed_at=Max("finished_at"))
        if (fixed_at := times["fixed_at"]) is None:
            return None
        started_at = times["started_at"] or fixed_at
        alerts = row.incident.alerts.filter(environment=row.environment_id, ended_at__gt=row.affected_since)
        was_failing = any(
            breach.last_seen_at > row.affected_since and breach.since <= started_at <= (breach.until or self.now)
            for breach in self.breaches
        )
        if not (was_failing or alerts.exists() or runs.filter(match_helped()).exists()):
            return None
        measured_at: datetime = max(fixed_at, *(reading.at for reading in self.health.fresh))
        return measured_at

    def _is_unmeasured(self) -> bool:
        """Return whether the failing subject is no longer checked, or an undo restored a fault that no check showed."""
        environment = self.row.environment
        if any(breach.was_removed and breach.kind not in RELEASE_KINDS for breach in self.breaches):
            return True
        if environment.live is None or not environment.live.rolled_back_by:  # saves a query
            return False
        runs = environment.rollbacks.filter(approved_at__gte=self.row.incident.started_at)  # a reverse relation
        run = runs.filter(first_call_at__isnull=False).order_by("approved_at").last()
        if run is None or not run.purpose.restores_known_fault or not run.is_target(environment.live):
            return False
        assert run.undoes_id is not None
        undone = environment.rollbacks.get(pk=run.undoes_id).outcome
        return undone is None or not undone.failing_before


def withdraw(row: AffectedEnvironment, *, is_alert: bool = False) -> None:
    """Record a user's or an alert's report that the environment is affected again. The incident must be locked."""
    row.set_recovery(database_now(), None, has_breach=is_alert)


def withdraw_inferred(incident: Incident) -> None:
    """Stop counting the runs so far as evidence of a recovery. The incident must be locked."""
    for row in scope.list_affected_environments(incident):
        if not row.has_breach and not row.recovered_at:
            withdraw(row)


def withdraw_on_reopening(incident: Incident) -> None:
    """Withdraw each recovery, except users' marks while they leave at least one environment affected."""
    if all(row.recovered_at for row in scope.list_affected_environments(incident)):
        incident.affected_environments.update(recovered_at=None)
    for row in scope.list_affected_environments(incident):
        if not row.recovered_at:
            withdraw(row)


def merge_recoveries(survivor: AffectedEnvironment, sources: Sequence[AffectedEnvironment]) -> None:
    """Save the locked survivor with the latest recovery of the sources, unless one was affected after that."""
    affected_at = max(row.affected_since for row in sources)
    recovered = [row for row in sources if row.measured_recovery_at and row.measured_recovery_at >= affected_at]
    recovered_at = max(filter(None, (row.measured_recovery_at for row in recovered)), default=None)
    is_in_breach = any(row.is_in_breach and not row.incident.resolved_at for row in sources)
    has_breach = all(row.has_breach for row in recovered) if recovered else is_in_breach
    survivor.set_recovery(affected_at, recovered_at, has_breach=has_breach)
    new_failures.merge(sources[0].incident, survivor.incident, survivor.environment_id)
