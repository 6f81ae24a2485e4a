"""Reads the catalogues that are due, each in its own thread so that a hanging database delays no other.

Claim (a short transaction) → read and compare (no transaction) → store.
"""

from __future__ import annotations

from concurrent.futures import FIRST_COMPLETED, Future, wait
from dataclasses import dataclass
from datetime import timedelta
from functools import partial
from uuid import UUID

from django.db import transaction
from django.db.models import QuerySet
from django.utils import timezone

from apps.core.periodic_tasks import periodic_task
from apps.core.task_isolation import process_each, process_queue, run_phases, start_thread
from apps.databases import baselines, observed_changes, schedule, snapshots
from apps.databases.baselines import BaselineUpdate, SchemaReading
from apps.databases.models import SchemaSource
from apps.databases.sources import get_active_bindings, get_database_key
from apps.deployments.history_models import LivePeriod
from apps.deployments.models import Environment
from apps.providers.connections import credentials
from apps.providers.connections.credentials import DecryptionError, EncryptionKeysError
from apps.providers.models import Connection
from apps.providers.registry import get_provider
from apps.releases.targets.listeners import notify_target_listeners
from apps.timeline.isolation.row_security import release_connection
from rollback_portal.sdk.capabilities.catalogue import CatalogueSnapshot, DatabaseUnreachableError, SupportsCatalogue
from rollback_portal.sdk.contract import ErrorCategory, ProviderError
from rollback_portal.sdk.outcomes import MAX_WAIT_SECONDS

REFRESH_INTERVAL = timedelta(hours=6)
RETRY_DELAYS_SECONDS = (5, 10, 15, *[30] * 9, *[60] * 10, 300, 900, 1800)  # the last one repeats
MAX_CONCURRENT_READS = 8
MAX_CONCURRENT_RETRIES = 4
QUEUE_POLL_SECONDS = 2.0  # while reads are running


@dataclass(frozen=True)
class StartedRead:
    """A read that has been handed to a thread."""

    source: SchemaSource
    future: Future[None]


class ReadPool:
    """The reads of one pass. Databases that failed last time may take only some of its threads."""

    def __init__(self) -> None:
        self.running: list[StartedRead] = []
        self.started_count = 0

    def start_next(self) -> bool:
        """Start at most one schema read, and return whether one was started."""
        if len(self.running) >= MAX_CONCURRENT_READS:
            return False
        # A runner, the agent through which a private database is reached, allows only a few concurrent reads.
        due = schedule.get_due_sources().exclude(connection__runner__in=schedule.get_busy_runner_ids())
        running_retries = [read for read in self.running if read.source.failure_count > 0]
        if len(running_retries) >= MAX_CONCURRENT_RETRIES:  # failing databases must not occupy every thread
            due = due.filter(failure_count=0)
        # Healthy sources go first, then the most recently due, so that a new release overtakes a backlog.
        due = due.order_by("failure_count", "-next_read_at")
        start_results = process_queue(due, self._try_start, lease=schedule.LEASE_DURATION, limit=1)
        return start_results == [True]  # [] if nothing is due, and [False] if another worker claimed it first

    def wait_for_finished(self) -> list[StartedRead]:
        """Wait briefly for a read to end. Return those that have, and free their threads."""
        release_connection()  # do not hold a database connection while waiting
        wait([read.future for read in self.running], timeout=QUEUE_POLL_SECONDS, return_when=FIRST_COMPLETED)
        finished = [read for read in self.running if read.future.done()]
        self.running = [read for read in self.running if read not in finished]
        return finished

    def _try_start(self, source_id: UUID) -> bool:
        source = schedule.claim(source_id)
        if source is None:
            return False
        future = start_thread(partial(_read, source), name="schema")
        self.running.append(StartedRead(source, future))
        self.started_count += 1
        return True


@periodic_task(
    "read database schemas",
    interval_seconds=3,
    due=[schedule.get_changed_bindings, schedule.get_due_sources, schedule.get_sources_with_new_errors],
    max_skip_seconds=None,
)
def read_due() -> int:
    """Read the schemas of the databases that are due, in threads, and return how many reads were attempted."""
    pool = ReadPool()
    while True:
        # Queue reads for new releases, edits and errors. `run_phases` logs an error instead of raising it.
        run_phases(schedule.queue_changed)
        has_started = pool.start_next()
        if has_started:
            continue
        if not pool.running:
            return pool.started_count
        finished = pool.wait_for_finished()
        # Re-raise each thread's exception inside `process_each`, which logs and counts it, and continues.
        process_each(finished, _raise_if_failed, key=lambda read: read.source.pk, lease=schedule.LEASE_DURATION)


def read_now(environment: Environment) -> None:
    """Read the environment's databases, except those that a worker is reading. Call it outside a transaction."""
    schedule.request_read(environment)
    sources = SchemaSource.objects.filter(connection__uses__environment=environment)
    for source_id in set(sources.values_list("pk", flat=True)):
        source = schedule.claim(source_id)
        if source:
            _read(source)


def _raise_if_failed(read: StartedRead) -> None:
    read.future.result()


def _read(source: SchemaSource) -> None:
    """Read a claimed source's schema and store the result or the error. Delete a source that no environment uses."""
    bindings = get_active_bindings().filter(connection=source.connection_id)
    environments = Environment.objects.filter(pk__in=bindings.values("environment"))
    if not environments.exists():
        source.delete()
        return
    try:
        _read_and_store(source, environments)
    except (ProviderError, DecryptionError, EncryptionKeysError) as error:
        _store_failure(source, environments, error)
    except Exception:  # a bug must not leave the last schema looking current
        _store_failure(source, environments, ProviderError("An internal error occurred. See the worker's log."))
        raise


def _read_and_store(source: SchemaSource, environments: QuerySet[Environment]) -> None:
    """Read the database schema, record it for the live releases, and compare it with earlier releases' schemas."""
    open_periods = LivePeriod.objects.filter(environment__in=environments, ended_at=None)  # one per live release
    ids_before_read = list(open_periods.values_list("pk", flat=True))
    started_at = timezone.now()
    catalogue = _read_catalogue(source.connection)
    snapshot_id = snapshots.store_snapshot(source.organisation_id, catalogue)
    reading = SchemaReading(get_database_key(source.connection), snapshot_id, started_at, source.gate_deployment_ids)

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
    if not is_same_database:
        source.recent_changes = []
    elif has_schema_changed and source.snapshot_id and source.read_at:
        changes = snapshots.list_changes(source.snapshot_id, catalogue)
        source.recent_changes = observed_changes.append_change(
            source.recent_changes, changes, source.read_at, started_at
        )
    _store_success(source, environments, reading, updates)
    if has_schema_changed:  # other connections to this database now have an outdated schema
        schedule.request_reads_of_same_database(source, snapshot_id)
    snapshots.delete_unused(source.organisation_id)


def _read_catalogue(connection: Connection) -> CatalogueSnapshot:
    provider = get_provider(connection.provider)
    assert isinstance(provider, SupportsCatalogue)
    config = credentials.load_config(connection)
    release_connection()
    return provider.read_catalogue(config)


@transaction.atomic
def _store_success(
    source: SchemaSource,
    environments: QuerySet[Environment],
    reading: SchemaReading,
    updates: dict[UUID, BaselineUpdate],
) -> None:
    """Store the source's current schema, release its lease, and notify listeners of the affected environments.

    `updates` is keyed by environment ID. The caller must already have stored the schema comparisons for the listeners.
    """
    delays = [REFRESH_INTERVAL, schedule.get_gate_read_delay(source)]
    delays += [update.next_read_delay for update in updates.values()]
    is_stored = schedule.release(
        source,
        delay=min(delay for delay in delays if delay),
        database_key=reading.database_key,
        snapshot_id=reading.snapshot_id,
        read_at=reading.started_at,
        error="",
        failure_count=0,
        is_unreachable=False,
        recovered_at=reading.started_at if source.has_open_outage else source.recovered_at,
        recent_changes=source.recent_changes,
    )
    if not is_stored:  # another worker has taken over the lease
        return
    # `source` still holds the values from before this read. A new schema or a recovery affects every environment.
    is_same_schema = source.snapshot_id == reading.snapshot_id and source.database_key == reading.database_key
    has_recovered = source.failure_count > 0
    if is_same_schema and not has_recovered and not source.was_read_before_gate:
        notify_target_listeners([pk for pk, update in updates.items() if update.has_changed])
    else:
        notify_target_listeners([environment.pk for environment in environments])


@transaction.atomic
def _store_failure(source: SchemaSource, environments: QuerySet[Environment], error: Exception) -> None:
    """Store the error and schedule a retry with backoff. Notify listeners if the database's state has changed."""
    delay_index = min(source.failure_count, len(RETRY_DELAYS_SECONDS) - 1)
    delay_seconds: float = RETRY_DELAYS_SECONDS[delay_index]
    if isinstance(error, ProviderError) and error.category is ErrorCategory.RATE_LIMIT:
        delay_seconds = max(delay_seconds, MAX_WAIT_SECONDS)
    # A connection that has never worked is more likely to be misconfigured than its database is to be down.
    has_worked = source.database_key == get_database_key(source.connection)
    is_unreachable = has_worked and isinstance(error, DatabaseUnreachableError)
    fields = {"error": str(error), "failure_count": source.failure_count + 1, "is_unreachable": is_unreachable}
    if is_unreachable and not source.has_open_outage:
        fields |= {"unreachable_since": timezone.now(), "recovered_at": None}
    # Releasing our lease on the source stores the fields, unless another worker has taken the lease over.
    is_stored = schedule.release(source, delay=timedelta(seconds=delay_seconds), **fields)
    # `source` still holds the values from before this read.
    if is_stored and (source.failure_count == 0 or source.is_unreachable != is_unreachable):
        notify_target_listeners([environment.pk for environment in environments])
