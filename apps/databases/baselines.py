"""Attributes a snapshot to the live release, and decides what it proves.

The next release's migrations usually run while the current one still serves. So only a snapshot taken at go-live is
conclusive immediately. Any later one has to be confirmed, by evidence that it does not belong to the next release.
"""

from __future__ import annotations

from collections.abc import Collection
from dataclasses import dataclass
from datetime import datetime, timedelta
from uuid import UUID

from django.db.models import Min, Q, QuerySet

from apps.databases.models import BaselineStatus, SchemaBaseline
from apps.deployments.models import Environment, LivePeriod
from apps.health.round_queries import find_latest_round, has_passed_since
from apps.incidents.models import Incident
from apps.releases.identity import ReleaseIdentity, has_same_code
from apps.releases.targets import list_targets

MAX_GO_LIVE_DELAY = timedelta(minutes=2)
FOLLOW_UP_DELAYS = (timedelta(seconds=30), timedelta(minutes=2), timedelta(minutes=5))  # since go-live
POST_DEPLOY_WINDOW = timedelta(minutes=6)  # covers the last follow-up read
CONFIRMATION_PERIOD = timedelta(minutes=15)
INCIDENT_READ_INTERVAL = timedelta(minutes=5)
MAX_FIRST_PROBE_DELAY = timedelta(seconds=30)
MIN_STARTUP_READ_INTERVAL = timedelta(seconds=5)
STARTUP_BACKOFF_RATIO = 0.1  # of the time since go-live
MAX_RECENT_BASELINES = 30


@dataclass(frozen=True)
class SchemaReading:
    """One successful read of a database. `started_at` is by the clock that dates releases."""

    database_key: str
    snapshot_id: UUID
    started_at: datetime
    gate_deployment_ids: Collection[UUID] = ()  # see `SchemaSource`
    starting_environment_ids: Collection[UUID] = ()  # see `is_starting`


@dataclass(frozen=True)
class LiveState:
    """The live release's circumstances at the time of a reading. `age` is the time since its code first went live."""

    age: timedelta
    has_newer_release: bool
    has_incident: bool
    has_failure: bool  # one that began under this release
    is_marked_bad: bool
    is_next_release_expected: bool  # the deploy gate has passed, so any new migration is the next release's
    is_starting: bool

    @property
    def is_undisturbed(self) -> bool:
        """Whether it is the newest release and nothing suggests that it is failing."""
        return not (self.has_newer_release or self.has_incident or self.has_failure or self.is_marked_bad)

    @property
    def baseline_status(self) -> BaselineStatus:
        """How far a schema snapshot taken now can be trusted as the live release's."""
        if self.has_newer_release:
            return BaselineStatus.SUPERSEDED
        if self.is_next_release_expected or self.is_starting:
            return BaselineStatus.UNHEALTHY
        if self.age <= MAX_GO_LIVE_DELAY:
            return BaselineStatus.CONCLUSIVE
        if self.is_undisturbed:  # it appears healthy, but the next release's migrations may already have run
            return BaselineStatus.LATE
        return BaselineStatus.UNHEALTHY


@dataclass(frozen=True)
class BaselineUpdate:
    """Whether a reading changed a baseline, and how soon the environment needs another reading, if at all."""

    has_changed: bool
    next_read_delay: timedelta | None


def is_starting(environment: Environment, now: datetime) -> bool:
    """Return whether the live release has yet to serve, and so may still be running its start-up migrations."""
    if environment.is_waiting_to_start:
        return True
    if environment.live_since is None or now - environment.live_since > POST_DEPLOY_WINDOW:
        return False
    if environment.live_problem or environment.live_transition:
        return True
    # A container without a health check has no problem while it migrates, but it does not answer requests.
    if find_latest_round(environment, environment.live_since):
        return not has_passed_since(environment, environment.live_since)
    return bool(environment.public_url) and now - environment.live_since < MAX_FIRST_PROBE_DELAY


def record_reading(period: LivePeriod, reading: SchemaReading) -> BaselineUpdate:
    """Record which database schema the live release runs on (its baseline), from a new reading.

    Call this in a transaction.
    """
    state = _get_live_state(period, reading)
    baseline, is_new = SchemaBaseline.objects.select_for_update().get_or_create(
        organisation_id=period.organisation_id,
        environment_id=period.environment_id,
        live_period=period,
        database_key=reading.database_key,
        defaults={"status": state.baseline_status, "snapshot_id": reading.snapshot_id, "taken_at": reading.started_at},
    )
    if is_new:
        # If the schema has changed, the previous release's snapshot predates this release's migrations.
        _confirm_predecessor(period, reading)
        _delete_expired(period.environment)
        has_changed = True
    else:
        has_changed = _update(baseline, reading, state)
        if has_changed and state.age <= POST_DEPLOY_WINDOW and baseline.snapshot_id == reading.snapshot_id:
            _confirm_predecessor(period, reading)  # the first reading preceded the start-up migrations
    return BaselineUpdate(has_changed, _get_next_read_delay(baseline, reading, state))


def list_compared_snapshot_ids(environments: QuerySet[Environment], database_key: str) -> set[UUID]:
    """Return the IDs of the releases' schema snapshots that need comparing with the database's present schema."""
    baselines = SchemaBaseline.objects.filter(environment__in=environments, database_key=database_key)
    usable = baselines.exclude(status=BaselineStatus.SUPERSEDED)
    return {snapshot_id for baseline in usable for snapshot_id in list_snapshot_ids(baseline)}


def list_snapshot_ids(baseline: SchemaBaseline) -> list[UUID]:
    """Return the IDs of the baseline's snapshot and of its candidate, if any. Either may be the release's schema."""
    return [baseline.snapshot_id, baseline.candidate_id] if baseline.candidate_id else [baseline.snapshot_id]


def _get_live_state(period: LivePeriod, reading: SchemaReading) -> LiveState:
    """Return how long the period's code has been live, and whether it is superseded or appears to be failing."""
    environment = period.environment
    live = period.deployment
    is_same_code = ReleaseIdentity.from_deployment(live).build_same_code_filter()
    # Count from the code's first deployment, so that a restart or a redeployment does not make it look new.
    first_times = environment.deployments.filter(is_same_code).aggregate(
        deployed=Min("deployed_at"), served=Min("served_at")
    )
    first_deployed_at = first_times["deployed"]
    first_live_at = first_times["served"] or period.started_at  # "served" is None if it was never observed live

    is_deployed_later = Q(deployed_at__gt=first_deployed_at)
    is_rolling_out = Q(pk=environment.desired_id)  # the hosting provider is switching to it
    newer_deployments = environment.deployments.filter(is_deployed_later | is_rolling_out, ~is_same_code)
    newer_deployments = newer_deployments.exclude(confirmed=False)  # the hosting provider does not list those

    # A good mark overrides a failed verification.
    has_failed = live.has_failed_verification and not live.good
    return LiveState(
        age=reading.started_at - first_live_at,
        has_newer_release=newer_deployments.exists(),
        has_incident=Incident.objects.active().affecting(environment).exists(),
        has_failure=environment.failures.filter(ended_at=None, started_at__gte=period.started_at).exists(),
        is_marked_bad=live.good is False or has_failed,
        is_next_release_expected=live.pk in reading.gate_deployment_ids,
        is_starting=environment.pk in reading.starting_environment_ids,
    )


def _update(baseline: SchemaBaseline, reading: SchemaReading, state: LiveState) -> bool:
    """Update and save a release's recorded schema (`baseline`) from a later reading. Return whether it changed."""
    is_unreliable = baseline.status in (BaselineStatus.SUPERSEDED, BaselineStatus.UNHEALTHY)
    if is_unreliable:  # it was taken after a newer release, or while this one was starting or failing
        has_changed = _retake(baseline, reading, state)
    else:
        has_become_conclusive = _confirm_late(baseline, reading, state)
        has_schema_change = _update_candidate(baseline, reading, state)  # a migration just after go-live
        has_changed = has_become_conclusive or has_schema_change
    if has_changed:
        baseline.save()
    return has_changed


def _retake(baseline: SchemaBaseline, reading: SchemaReading, state: LiveState) -> bool:
    """Replace an unreliable snapshot once the release is the newest and healthy. Return whether it was replaced."""
    # A fix starts during an incident, and a bad release can fail while it migrates. Both own their migrations.
    is_going_live = state.age <= MAX_GO_LIVE_DELAY and not state.has_newer_release
    was_starting = is_going_live and baseline.status == BaselineStatus.UNHEALTHY
    if not (state.is_undisturbed or was_starting) or state.is_next_release_expected:
        return False
    if baseline.status == state.baseline_status and baseline.snapshot_id == reading.snapshot_id:
        return False
    baseline.status = state.baseline_status
    baseline.snapshot_id = reading.snapshot_id
    baseline.taken_at = reading.started_at
    return True


def _confirm_late(baseline: SchemaBaseline, reading: SchemaReading, state: LiveState) -> bool:
    """Mark a schema snapshot taken long after go-live as conclusive, if possible. Return True if it was marked.

    Such a snapshot may already include migrations that ran ahead of the next release.
    """
    if baseline.status != BaselineStatus.LATE:
        return False
    snapshot_age = reading.started_at - baseline.taken_at
    # Either the release works with this schema, whichever release the migrations belong to...
    has_kept_working = state.is_undisturbed and snapshot_age >= CONFIRMATION_PERIOD
    # ...or the schema has changed since, which suggests that the next release's migrations ran after the snapshot.
    has_migrated_since = reading.snapshot_id != baseline.snapshot_id
    if not (has_kept_working or has_migrated_since):
        return False
    baseline.status = BaselineStatus.CONCLUSIVE
    return True


def _confirm_predecessor(period: LivePeriod, reading: SchemaReading) -> None:
    """Trust the previous release's late schema snapshot if the new release has a different schema.

    A snapshot taken long after go-live might already include the next release's migrations. If the schema has changed
    since, those migrations ran after the snapshot.
    """
    late_baselines = SchemaBaseline.objects.filter(
        environment=period.environment_id,
        database_key=reading.database_key,
        status=BaselineStatus.LATE,
        live_period__ended_at=period.started_at,
    )
    late_baselines.exclude(snapshot=reading.snapshot_id).update(status=BaselineStatus.CONCLUSIVE)


def _update_candidate(baseline: SchemaBaseline, reading: SchemaReading, state: LiveState) -> bool:
    """Record a migration that ran just after the release went live. Return whether `baseline` changed.

    It may belong to the next release, so the new schema is only a candidate until CONFIRMATION_PERIOD has passed.
    """
    if not state.is_undisturbed:  # there is a newer release, or this one appears to be failing
        return False
    previous_snapshot_id = baseline.candidate_id or baseline.snapshot_id
    has_schema_changed = reading.snapshot_id != previous_snapshot_id
    if state.age <= POST_DEPLOY_WINDOW and has_schema_changed and not state.is_next_release_expected:
        baseline.candidate_id = reading.snapshot_id
        baseline.candidate_taken_at = reading.started_at
        return True
    return _promote_candidate(baseline, reading)


def _promote_candidate(baseline: SchemaBaseline, reading: SchemaReading) -> bool:
    """Adopt a schema seen just after go-live (the candidate) once it is old enough. Return True if it was adopted."""
    if baseline.candidate_id is None or baseline.candidate_taken_at is None:
        return False
    candidate_age = reading.started_at - baseline.candidate_taken_at
    if candidate_age < CONFIRMATION_PERIOD:
        return False
    baseline.snapshot_id = baseline.candidate_id
    baseline.taken_at = baseline.candidate_taken_at
    baseline.candidate_id = baseline.candidate_taken_at = None
    return True


def _get_next_read_delay(baseline: SchemaBaseline, reading: SchemaReading, state: LiveState) -> timedelta | None:
    """Return the time until the live release's schema should be read again, or None if no extra read is needed."""
    delays = [follow_up - state.age for follow_up in FOLLOW_UP_DELAYS]  # fixed times after go-live
    # A snapshot taken late, or a change seen just after go-live (the candidate), needs a later read to confirm it.
    if baseline.status == BaselineStatus.LATE:
        delays.append(baseline.taken_at + CONFIRMATION_PERIOD - reading.started_at)
    if baseline.candidate_taken_at:
        delays.append(baseline.candidate_taken_at + CONFIRMATION_PERIOD - reading.started_at)
    if state.is_starting:
        delays.append(max(state.age * STARTUP_BACKOFF_RATIO, MIN_STARTUP_READ_INTERVAL))
    if state.has_incident:  # responders may reverse a migration manually
        delays.append(INCIDENT_READ_INTERVAL)
    future_delays = [delay for delay in delays if delay > timedelta()]
    return min(future_delays, default=None)


def _delete_expired(environment: Environment) -> None:
    """Delete old releases' schema records (baselines), except for releases that are still rollback targets."""
    newest_first = environment.schema_baselines.order_by("-taken_at")[: MAX_RECENT_BASELINES + 1]
    if len(newest_first) <= MAX_RECENT_BASELINES:
        return
    first_over_limit = newest_first[MAX_RECENT_BASELINES]
    older = environment.schema_baselines.filter(taken_at__lte=first_over_limit.taken_at)
    targets = [target.deployment for target in list_targets(environment, query_host=False)]
    expired_ids = [
        baseline.pk
        for baseline in older.select_related("live_period__deployment")
        if not any(has_same_code(baseline.live_period.deployment, target) for target in targets)
    ]
    older.filter(pk__in=expired_ids).delete()
