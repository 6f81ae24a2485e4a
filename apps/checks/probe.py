"""The external probe: periodically requests each environment's public URL and stores the results per round.

Claim (short transaction) → request (no transaction) → store (short transaction). Claiming advances the environment's
next due time, so workers share the load without duplicating rounds. A slow URL delays only its own round.
"""

from __future__ import annotations

from collections.abc import Sequence
from concurrent.futures import Executor, Future, ThreadPoolExecutor, wait
from dataclasses import dataclass
from datetime import datetime, timedelta
from functools import partial
from operator import attrgetter
from typing import Any
from uuid import UUID

from django.db import connection, transaction
from django.db.models import Exists, F, OuterRef, Prefetch, Q, QuerySet
from django.db.models.functions import Now

from apps.checks import events
from apps.checks.certificates import CertificateReading, find_certificate, match_due_recheck, record_certificates
from apps.checks.models import Probe
from apps.core.array_lookups import match_ids
from apps.core.clock import database_now
from apps.core.compiled_queries import compiled_query
from apps.core.periodic_tasks import periodic_task
from apps.core.task_isolation import load_compiled_rows, process_batch, process_each
from apps.deployments.models import (
    DEFAULT_INTERVAL_SECONDS,
    MAX_INTERVAL_SECONDS,
    MIN_INTERVAL_SECONDS,
    UNCONFIRMED_PATHS_KEY,
    Environment,
    EnvironmentConnection,
)
from apps.deployments.services import confirm_required_text, find_probe_route, load_headers
from apps.health.conditions import list_routine_rounds, store_rounds
from apps.health.definition import list_requested_paths, list_round_paths
from apps.health.models import ProbeRound, ReleaseObservation
from apps.health.period_boundaries import record_start_ups
from apps.health.probes import MAX_CONCURRENT_REQUESTS, PathResult, find_version_among, probe_paths
from apps.health.samples import CurrentErrors, build_maintenance_round, build_round, get_current_errors
from apps.incidents.models import AffectedEnvironment, Incident
from apps.releases.tracking import apply_url_reports
from apps.releases.verification import track_pages
from apps.timeline.audit_log import SYSTEM, record_event

# SQL expression for the probe interval of environment row `e`. Tolerates any value in the JSON field.
INTERVAL_SQL = f"""least({MAX_INTERVAL_SECONDS}, greatest({MIN_INTERVAL_SECONDS},
    CASE WHEN jsonb_typeof(e.probe->'every_seconds') = 'number'
             THEN (e.probe->>'every_seconds')::float ELSE {DEFAULT_INTERVAL_SECONDS} END))"""
BATCH_WINDOW_SECONDS = 0.5  # rounds ending in this window are stored together
TYPICAL_INTERVAL = timedelta(minutes=1)  # how long a failed round is expected to wait for its next attempt
MAX_ROUNDS_IN_FLIGHT = 2 * MAX_CONCURRENT_REQUESTS  # per process; the rest are left to other workers
FOLLOW_UP_PERIOD = timedelta(minutes=15)  # how long checks that are not continuous go on after a release
IS_CONTINUOUS = ~Q(environment__probe_settings__contains={"continuous": False})
# Paused checks run one round for new required text, so that it is confirmed before the next release.
HAS_NEW_TEXT = Q(next_at=F("rescheduled_at"), environment__probe_settings__has_key=UNCONFIRMED_PATHS_KEY)


@dataclass(frozen=True, eq=False)
class PendingRound:
    """A probe round in flight.

    The first `probe_count` results count towards the error rate. A request to the version endpoint follows them, unless
    they include it.
    """

    environment: Environment
    started_at: datetime
    futures: Sequence[Future[list[PathResult]]]
    probe_count: int

    @property
    def is_done(self) -> bool:
        return all(future.done() for future in self.futures)


def get_due_probes(now: datetime | None = None) -> QuerySet[Probe]:
    """Return the probes that are due for a round."""
    due = Probe.objects.filter(next_at__lte=now or Now(), environment__archived_at=None)
    return due.filter(IS_CONTINUOUS | HAS_NEW_TEXT | match_due_recheck(now) | _match_release_or_incident(now)).exclude(
        environment__public_url=""
    )


def _match_release_or_incident(now: datetime | None) -> Q:
    """Match the probes of environments with a rollout, a current or recent verification, or an open incident."""
    since = (now or Now()) - FOLLOW_UP_PERIOD
    observations = ReleaseObservation.objects.filter(
        Q(finished_at=None) | Q(finished_at__gt=since), live_period__environment=OuterRef("environment")
    )
    incidents = Incident.objects.active()
    return (
        Q(environment__desired__isnull=False)
        | Q(environment__live_since__gt=since)
        | Q(Exists(observations))
        | Q(environment__in=incidents.values("environment"))
        | Q(environment__in=AffectedEnvironment.objects.filter(incident__in=incidents).values("environment"))
    )


def get_unscheduled_environments() -> QuerySet[Environment]:
    """Return the environments that have a public URL, but no probe for their current monitoring settings."""
    probes = Probe.objects.filter(environment=OuterRef("pk"), monitoring_revision=OuterRef("monitoring_revision"))
    return Environment.objects.filter(~Exists(probes)).exclude(public_url="")


@periodic_task("run external probes", interval_seconds=2, due=[get_due_probes, get_unscheduled_environments])
def run_due_probes() -> int:
    """Send a round of probe requests to every environment that is due, and return the number of rounds stored.

    Each worker calls this every two seconds in a dedicated thread. It returns once all started rounds have finished.
    """
    in_flight: list[PendingRound] = []
    stored_count = 0
    with ThreadPoolExecutor(MAX_CONCURRENT_REQUESTS, thread_name_prefix="probe") as executor:
        while True:
            free_capacity = MAX_ROUNDS_IN_FLIGHT - len(in_flight)
            if free_capacity > 0:
                in_flight += _start_due_rounds(executor, limit=free_capacity)
            if not in_flight:  # nothing is due
                return stored_count
            was_at_capacity = len(in_flight) >= MAX_ROUNDS_IN_FLIGHT

            futures = [future for pending in in_flight for future in pending.futures]
            wait(futures, timeout=BATCH_WINDOW_SECONDS)
            finished = [pending for pending in in_flight if pending.is_done]
            in_flight = [pending for pending in in_flight if pending not in finished]
            stored_rounds = _store_rounds(finished)
            stored_count += len(stored_rounds)
            # Stop unless the limit held probes back. Any that became due since are cheaper in the next call's batch.
            if not in_flight and not was_at_capacity:
                return stored_count


def _start_due_rounds(executor: Executor, limit: int) -> list[PendingRound]:
    now = database_now()
    environments = claim_due_environments(now, limit)
    start_round = partial(_start_round, executor=executor, now=now)
    return process_each(environments, start_round, lease=TYPICAL_INTERVAL)


def claim_due_environments(now: datetime, limit: int) -> list[Environment]:
    """Claim the environments that are due for a probe, most overdue first, so that no other process probes them."""
    _schedule_probes(now)
    claimed_ids = _claim_environment_ids(now, limit)
    if not claimed_ids:
        return []
    # A row that fails to load is skipped. `lease` tells failure tracking how long it is until the next attempt.
    return load_compiled_rows(_fetch_environments, claimed_ids, lease=TYPICAL_INTERVAL)


@compiled_query
def _fetch_environments(environment_ids: list[UUID]) -> QuerySet[Environment]:
    links = Prefetch("connections", EnvironmentConnection.objects.select_related("connection"))
    environments = Environment.objects.filter(match_ids("pk", environment_ids))
    return environments.select_related("service", "live").prefetch_related(links)


@transaction.atomic
def _claim_environment_ids(now: datetime, limit: int) -> list[UUID]:
    """Claim due probes by rescheduling them, and return their environments' IDs.

    The next run is one interval after the previous due time. A probe that is running late waits at least half an
    interval from now, so that it does not catch up in a burst.
    """
    claimed_ids = _lock_due_probes(now, limit=limit)
    if claimed_ids:
        with connection.cursor() as cursor:
            cursor.execute(
                f"""UPDATE checks_probe SET next_at = greatest(next_at + due.period, %(now)s + due.period / 2)
                    FROM (SELECT e.id, make_interval(secs => {INTERVAL_SQL}) AS period
                          FROM deployments_environment e WHERE e.id = ANY(%(ids)s)) due
                    WHERE environment_id = due.id""",  # noqa: S608 # interpolates constants only
                {"now": now, "ids": claimed_ids},
            )
    return claimed_ids


@compiled_query
def _lock_due_probes(now: datetime, *, limit: int) -> QuerySet[Probe, UUID]:
    due_probes = get_due_probes(now).select_for_update(of=("self",), no_key=True, skip_locked=True)
    return due_probes.order_by("next_at").values_list("environment_id", flat=True)[:limit]


def _schedule_probes(now: datetime) -> None:
    """Create the missing probes, and make those due whose settings changed, because the interval may be shorter."""
    environments = _fetch_unscheduled_revisions()
    probes = [
        Probe(organisation_id=organisation_id, environment_id=pk, next_at=now, monitoring_revision=revision)
        for pk, organisation_id, revision in environments
    ]
    Probe.objects.bulk_create(probes, ignore_conflicts=True)
    for pk, _, revision in environments:
        if revision:
            outdated = Probe.objects.filter(environment=pk).exclude(monitoring_revision=revision)
            outdated.update(monitoring_revision=revision, next_at=now, rescheduled_at=now)


@compiled_query
def _fetch_unscheduled_revisions() -> QuerySet[Environment, tuple[UUID, UUID, Any]]:
    return get_unscheduled_environments().values_list("pk", "organisation_id", "monitoring_revision")


def _start_round(environment: Environment, executor: Executor, now: datetime) -> PendingRound:
    """Start one round of requests: the environment's paths, plus its version endpoint unless already included."""
    paths = list_requested_paths(environment)
    headers = load_headers(environment)

    # If the environment is hosted through a runner (a remote agent), that sends all the requests as one job.
    has_runner = any(link.connection.runner_id for link in environment.connections.all())  # prefetched
    runner_route = find_probe_route(environment) if has_runner else None
    batches = [paths] if runner_route else [[path] for path in paths]
    futures = [executor.submit(probe_paths, environment, runner_route, batch, headers) for batch in batches]
    return PendingRound(environment, now, futures, probe_count=len(list_round_paths(environment)))


def _store_rounds(finished: Sequence[PendingRound]) -> list[ProbeRound]:
    """Save finished probe rounds, then record the versions they observed and any error rate threshold crossings.

    An error for one environment is logged and does not affect the others.
    """
    probe_rounds = process_each(finished, _build_probe_round, key=attrgetter("environment.pk"), lease=TYPICAL_INTERVAL)
    process_batch(probe_rounds, record_start_ups, key=attrgetter("environment_id"), lease=TYPICAL_INTERVAL)
    routine_rounds = list_routine_rounds(probe_rounds)
    other_rounds = [probe_round for probe_round in probe_rounds if probe_round not in routine_rounds]
    stored_rounds = process_batch(
        routine_rounds, ProbeRound.objects.bulk_create, key=attrgetter("environment_id"), lease=TYPICAL_INTERVAL
    )
    stored_rounds += process_batch(other_rounds, store_rounds, key=attrgetter("environment_id"), lease=TYPICAL_INTERVAL)

    with_new_text = [pending for pending in finished if pending.environment.monitoring.unconfirmed_paths]
    process_each(with_new_text, _confirm_text, key=attrgetter("environment.pk"), lease=TYPICAL_INTERVAL)

    environments_by_id = {pending.environment.pk: pending.environment for pending in finished}
    version_reports = [
        (environments_by_id[probe_round.environment_id], probe_round.version, probe_round.at)
        for probe_round in stored_rounds
        if probe_round.version
    ]
    apply_url_reports(version_reports, lease=TYPICAL_INTERVAL)

    # Skip rounds that counted no request: the error rate could then fall only because old failures have aged out.
    measured_environments = [probe_round.environment for probe_round in stored_rounds if probe_round.requests]
    process_batch(measured_environments, _record_threshold_crossings, lease=TYPICAL_INTERVAL)
    process_batch(stored_rounds, track_pages, key=attrgetter("environment_id"), lease=TYPICAL_INTERVAL)
    readings = list(filter(None, map(_read_certificate, finished)))
    process_batch(readings, record_certificates, key=attrgetter("environment.pk"), lease=TYPICAL_INTERVAL)
    return stored_rounds


def _read_certificate(finished: PendingRound) -> CertificateReading | None:
    # A request that raised has already been reported, with its round.
    results = (result for future in finished.futures if not future.exception() for result in future.result())
    certificate = find_certificate(results)
    return CertificateReading(finished.environment, certificate, finished.started_at) if certificate else None


def _confirm_text(finished: PendingRound) -> None:
    paths = {result.path for future in finished.futures for result in future.result() if result.has_text}
    confirm_required_text(finished.environment, paths)


def _build_probe_round(finished: PendingRound) -> ProbeRound:
    results = [result for future in finished.futures for result in future.result()]
    version = find_version_among(results, finished.environment)
    if finished.environment.is_under_maintenance:
        return build_maintenance_round(finished.environment, finished.started_at, version)
    return build_round(finished.environment, results[: finished.probe_count], finished.started_at, version)


def _record_threshold_crossings(environments: Sequence[Environment]) -> None:
    """Record an event for each environment whose error rate has crossed its threshold in either direction."""
    environments_by_id = {environment.pk: environment for environment in environments}
    error_rates = get_current_errors(environments, count_requests=False)
    for environment_id, was_failing in _fetch_failing_flags(list(environments_by_id)):
        if environment_id not in error_rates:
            continue
        environment = environments_by_id[environment_id]
        is_failing = _is_failing(environment, error_rates[environment_id], was_failing)
        if is_failing != was_failing:
            _record_threshold_crossing(environment)  # rechecks under a lock


@compiled_query
def _fetch_failing_flags(environment_ids: list[UUID]) -> QuerySet[Probe, tuple[UUID, bool]]:
    return Probe.objects.filter(match_ids("environment", environment_ids)).values_list("environment", "failing")


def _is_failing(environment: Environment, errors: CurrentErrors, was_failing: bool) -> bool:
    """Return True if a path is failing. Neither one failed round nor a release's start-up starts a failure."""
    if was_failing:
        exceeds_threshold = errors.total.percent > environment.error_threshold_percent
        return bool(errors.failing_paths) or exceeds_threshold or errors.is_recovery_unconfirmed
    return bool(errors.failing_paths) and not errors.is_starting


@transaction.atomic
def _record_threshold_crossing(environment: Environment) -> None:
    """Record one event when the current error rate has crossed the threshold in either direction."""
    probe = Probe.objects.select_for_update(no_key=True).filter(environment=environment).first()
    recent_errors = get_current_errors([environment], count_requests=False).get(environment.pk)
    if probe is None or recent_errors is None:
        return
    failing = _is_failing(environment, recent_errors, probe.failing)
    if failing == probe.failing:
        return
    windows = [recent_errors.total, *recent_errors.failing_paths.values()]
    percent = next(
        (row.percent for row in windows if row.percent > environment.error_threshold_percent), windows[0].percent
    )
    probe.failing = failing
    probe.save(update_fields=["failing"])
    record_event(
        events.ERROR_RATE_EXCEEDED if failing else events.ERROR_RATE_RECOVERED,
        environment,
        by=SYSTEM,
        incident=_get_active_incident_id(environment),
        environment=str(environment),
        limit=f"{environment.error_threshold_percent:g}%",
        percent=f"{percent:.1f}%",
    )


def _get_active_incident_id(environment: Environment) -> UUID | None:
    incidents = Incident.objects.active().affecting(environment).order_by("-started_at")
    return incidents.values_list("pk", flat=True).first()
