"""Reads the catalogues that are due, each in its own thread so that a hanging database delays no other.

Claim (a short transaction) → read and compare (no transaction) → store.
"""

from __future__ import annotations

from collections.abc import Collection
from concurrent.futures import Future
from datetime import timedelta
from functools import partial
from uuid import UUID

from django.db import transaction
from django.db.models import QuerySet
from django.db.models.functions import Now
from django.utils import timezone

from apps.core.leases import Backoff, Lease
from apps.core.periodic_tasks import periodic_task
from apps.core.task_isolation import (
    get_result,
    process_concurrently,
    process_queue,
    run_phases,
    start_thread,
)
from apps.databases import baselines, events, observed_changes, outages, schedule, snapshots
from apps.databases.applied_repairs import filter_in_effect, track_repairs
from apps.databases.baselines import BaselineUpdate, SchemaReading
from apps.databases.models import SchemaSource
from apps.databases.sources import get_active_bindings, get_database_key, get_engines
from apps.deployments.models import Environment, LivePeriod
from apps.providers.connections import DecryptionError, EncryptionKeysError, load_config
from apps.providers.registry import get_provider
from apps.releases.tracking import poll_host_now
from apps.timeline.audit_log import SYSTEM, record_event
from apps.timeline.isolation.row_security import release_connection
from rollback_portal.sdk.capabilities.catalogue import CatalogueSnapshot, DatabaseUnreachableError, SupportsCatalogue
from rollback_portal.sdk.contract import ErrorCategory, ProviderError
from rollback_portal.sdk.outcomes import MAX_WAIT_SECONDS
from rollback_portal.sdk.shared.runner_catalogues import read_hosted_database

REFRESH_INTERVAL = timedelta(hours=6)
BACKOFF = Backoff(5, 10, 15, *[30] * 9, *[60] * 10, 300, 900, 1800)
MAX_CONCURRENT_READS = 8
MAX_CONCURRENT_RETRIES = 4
HOST_TIMEOUT_SECONDS = 20.0  # a server is busy during a deployment
QUEUE_POLL_SECONDS = 2.0  # while reads are running


@periodic_task(
    "read database schemas",
    interval_seconds=3,
    due=[schedule.get_changed_bindings, schedule.get_due_sources, schedule.get_sources_with_new_errors],
    max_skip_seconds=None,
)
def read_due() -> int:
    """Read the schemas of the databases that are due, in threads, and return how many stored a result or an error."""
    reads = process_concurrently(
        _start_reads,
        get_result,
        key=lambda lease: lease.row.pk,
        lease=schedule.LEASE_DURATION,
        poll_seconds=QUEUE_POLL_SECONDS,
    )
    return len(reads)


def _start_reads(in_flight: Collection[Lease[SchemaSource]]) -> dict[Future[None], Lease[SchemaSource]]:
    """Start the reads that are due, as far as threads are free."""
    run_phases(schedule.queue_changed)  # logs an error instead of raising it
    started: dict[Future[None], Lease[SchemaSource]] = {}
    while len(running := [*in_flight, *started.values()]) < MAX_CONCURRENT_READS:
        # A runner, the agent through which a private database is reached, allows only a few concurrent reads.
        due = schedule.get_due_sources().exclude(connection__runner__in=schedule.get_busy_runner_ids())
        if sum(lease.row.failure_count > 0 for lease in running) >= MAX_CONCURRENT_RETRIES:
            due = due.filter(failure_count=0)  # failing databases must not occupy every thread
        # Healthy sources go first, then the most recently due, so that a new release overtakes a backlog.
        due = due.order_by("failure_count", "-next_read_at")
        claimed = process_queue(due, schedule.claim, lease=schedule.LEASE_DURATION, limit=1)
        if not claimed or (lease := claimed[0]) is None:  # nothing is due, or another worker claimed it first
            break
        started[start_thread(partial(_read, lease), name="schema")] = lease
    return started


def read_now(environment: Environment) -> None:
    """Read the environment's databases, except those that a worker is reading. Call it outside a transaction."""
    schedule.request_read(environment)
    sources = SchemaSource.objects.filter(connection__uses__environment=environment)
    for source_id in set(sources.values_list("pk", flat=True)):
        if lease := schedule.claim(source_id):
            _read(lease)


def check_now(environment: Environment) -> bool:
    """Read the databases, outside a transaction. Return False while a worker reads one that has not failed yet."""
    in_progress = SchemaSource.objects.filter(
        connection__uses__environment=environment, claimed_until__gt=Now(), error=""
    )
    if in_progress.exists():  # requesting another read could keep a slow database claimed indefinitely
        return False
    read_now(environment)
    return not in_progress.exists()


def _read(lease: Lease[SchemaSource]) -> None:
    """Read a claimed source's schema and store the result or the error. Delete a source that no environment uses."""
    bindings = get_active_bindings().filter(connection=lease.row.connection_id)
    environments = Environment.objects.filter(pk__in=bindings.values("environment"))
    if not environments.exists() or lease.row.hosted_name not in get_engines(lease.row.connection):
        lease.held.delete()
        return
    try:
        _read_and_store(lease, environments)
    except (ProviderError, DecryptionError, EncryptionKeysError) as error:
        _store_failure(lease, environments, error)
    except Exception:  # a bug must not leave the last schema looking current
        _store_failure(lease, environments, ProviderError("An internal error occurred. See the worker's log."))
        raise


def _read_and_store(lease: Lease[SchemaSource], environments: QuerySet[Environment]) -> None:
    """Read the database schema, record it for the live releases, and compare it with earlier releases' schemas."""
    source = lease.row
    open_periods = LivePeriod.objects.filter(environment__in=environments, ended_at=None)  # one per live release
    ids_before_read = list(open_periods.values_list("pk", flat=True))
    started_at = timezone.now()
    # Only the host of a hosted database is known to report a release before it has run its start-up migrations.
    polled = [row for row in environments.all() if source.hosted_name or row.host_state.restore_points]
    starting_ids = [row.pk for row in polled if source.hosted_name and baselines.is_starting(row, started_at)]
    catalogue = _read_catalogue(source)
    snapshot_id = snapshots.store_snapshot(source.organisation_id, catalogue)
    database_key = get_database_key(source.connection, source.hosted_name)
    reading = SchemaReading(database_key, snapshot_id, started_at, source.gate_deployment_ids, starting_ids)
    if snapshot_id != source.snapshot_id:  # a release may have started and migrated since the last poll
        polled = [poll_host_now(environment, within_seconds=HOST_TIMEOUT_SECONDS) for environment in polled]

    # Attribute the schema only to releases that were live both before and after the read.
    still_open_periods = open_periods.filter(pk__in=ids_before_read)
    updates = {}
    with transaction.atomic():
        for period in still_open_periods.select_related("environment", "deployment").order_by("pk"):
            updates[period.environment_id] = baselines.record_reading(period, reading)

    earlier_ids = baselines.list_compared_snapshot_ids(environments, reading.database_key)
    snapshots.store_comparisons(source.organisation_id, earlier_ids, snapshot_id, catalogue)

    # `source` still holds the values from before this read.
    is_same_database = source.database_key == reading.database_key
    has_schema_changed = is_same_database and source.snapshot_id != snapshot_id
    last_restore = _get_last_restore(polled) or source.last_restore
    if not is_same_database:
        source.recent_changes = []
        source.applied_repairs = []
    elif has_schema_changed and last_restore != source.last_restore:  # a restore is neither a migration nor a repair
        source.applied_repairs = filter_in_effect(source.applied_repairs, catalogue)
    elif has_schema_changed and source.snapshot_id and source.read_at:
        changes = snapshots.list_changes(source.snapshot_id, catalogue)
        source.recent_changes = observed_changes.append_change(
            source.recent_changes, changes, source.read_at, started_at
        )
        source.applied_repairs = track_repairs(source.applied_repairs, source.snapshot_id, catalogue, earlier_ids)
    source.last_restore = last_restore
    _store_success(lease, environments, reading, updates)
    if has_schema_changed:  # other connections to this database now have an outdated schema
        schedule.request_reads_of_same_database(source, snapshot_id)
    snapshots.delete_unused(source.organisation_id)


def _get_last_restore(environments: Collection[Environment]) -> str:
    """Return the ID of the safety copy that the latest restore has made, or ""."""
    reports = (environment.host_state.restore_points for environment in environments)
    return next((report.last_swap.safety_copy for report in reports if report and report.last_swap), "")


def _read_catalogue(source: SchemaSource) -> CatalogueSnapshot:
    provider = get_provider(source.connection.provider)
    config = load_config(source.connection)
    release_connection()
    if isinstance(provider, SupportsCatalogue):
        return provider.read_catalogue(config)
    return read_hosted_database(config, source.hosted_name)


@transaction.atomic
def _store_success(
    lease: Lease[SchemaSource],
    environments: QuerySet[Environment],
    reading: SchemaReading,
    updates: dict[UUID, BaselineUpdate],
) -> None:
    """Store the source's current schema, release its lease, and record an event for each affected environment.

    `updates` is keyed by environment ID. The caller must already have stored the schema comparisons.
    """
    source = lease.row
    affected = outages.lock_affected(environments, is_unreachable=source.is_unreachable)
    delays = [REFRESH_INTERVAL, schedule.get_gate_read_delay(source)]
    delays += [update.next_read_delay for update in updates.values()]
    is_stored = schedule.release(
        lease,
        delay=min(delay for delay in delays if delay),
        database_key=reading.database_key,
        snapshot_id=reading.snapshot_id,
        read_at=reading.started_at,
        error="",
        failure_count=0,
        is_unreachable=False,
        unreachable_since=None,
        recent_changes=source.recent_changes,
        applied_repairs=source.applied_repairs,
        last_restore=source.last_restore,
    )
    if not is_stored:  # another worker has taken over the lease
        return
    outages.record_outages(affected, reading.started_at, is_recovery=True)
    # `source` still holds the values from before this read. A new schema or a recovery affects every environment.
    is_same_schema = source.snapshot_id == reading.snapshot_id and source.database_key == reading.database_key
    has_recovered = source.failure_count > 0
    if is_same_schema and not has_recovered and not source.was_read_before_gate:
        _record_change(environments.filter(pk__in=[pk for pk, update in updates.items() if update.has_changed]))
    else:
        _record_change(environments)


@transaction.atomic
def _store_failure(lease: Lease[SchemaSource], environments: QuerySet[Environment], error: Exception) -> None:
    """Store the error and schedule a retry with backoff. Record an event if the database's state has changed."""
    source = lease.row
    is_rate_limited = isinstance(error, ProviderError) and error.category is ErrorCategory.RATE_LIMIT
    delay = BACKOFF.get_delay(source.failure_count + 1, MAX_WAIT_SECONDS if is_rate_limited else None)
    # A connection that has never worked is more likely to be misconfigured than its database is to be down.
    has_worked = source.database_key == get_database_key(source.connection, source.hosted_name)
    is_unreachable = has_worked and isinstance(error, DatabaseUnreachableError)
    fields = {"error": str(error), "failure_count": source.failure_count + 1, "is_unreachable": is_unreachable}
    if is_unreachable and source.unreachable_since is None:
        fields["unreachable_since"] = timezone.now()
    affected = outages.lock_affected(environments, is_unreachable=is_unreachable)
    # Releasing our lease on the source stores the fields, unless another worker has taken the lease over.
    is_stored = schedule.release(lease, delay=delay, **fields)
    outages.record_outages(affected, timezone.now(), is_recovery=False)
    # `source` still holds the values from before this read.
    if is_stored and (source.failure_count == 0 or source.is_unreachable != is_unreachable):
        _record_change(environments)


def _record_change(environments: QuerySet[Environment]) -> None:
    for environment in environments:
        record_event(events.SCHEMA_STATUS_CHANGED, environment, by=SYSTEM, environment=str(environment))
