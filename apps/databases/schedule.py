"""Decides when a connection's catalogue is read. Calls no provider."""

from __future__ import annotations

from collections.abc import Sequence
from datetime import timedelta
from typing import Any
from uuid import UUID

from django.db import transaction
from django.db.models import Count, Exists, OuterRef, Q, QuerySet
from django.db.models.functions import Now
from django.utils import timezone

from apps.core import leases
from apps.core.clock import database_now
from apps.core.leases import Lease
from apps.core.task_isolation import process_each
from apps.databases.models import SchemaSource
from apps.databases.sources import get_active_bindings, get_engines
from apps.deployments import events as deployment_events
from apps.deployments.models import Environment, EnvironmentConnection
from apps.health.models import VerificationSample
from apps.incidents import events as incident_events
from apps.incidents.models import AffectedEnvironment
from apps.providers import events as provider_events
from apps.providers.models import Connection
from apps.timeline.consumers import event_batch_handler, event_handler
from apps.timeline.models import Event

LEASE_DURATION = timedelta(minutes=5)
MAX_READS_PER_RUNNER = 2  # a runner has eight slots for reads, which a rollback needs too
GATE_WATCH_PERIOD = timedelta(minutes=30)
GATE_BACKOFF_RATIO = 0.1  # of the time since the gate passed
MIN_GATE_READ_INTERVAL = timedelta(seconds=5)
MIN_GATE_PASS_INTERVAL = timedelta(seconds=30)  # closer calls count as one
# A read-only token can call the gate. These limits let a database sleep even if something polls it.
MAX_GATE_PASSES = 6
GATE_PASS_RESET_DELAY = timedelta(hours=12)
MIN_ERROR_READ_INTERVAL = timedelta(seconds=15)
# Migrations usually run before their release is live, and remain if it never gets there.


def request_read(environment: Environment) -> None:
    """Queue a schema read for each of the environment's databases, even if one is already in progress."""
    bindings = get_active_bindings().filter(environment=environment)
    for connection in Connection.objects.filter(pk__in=bindings.values("connection")):
        _queue(connection)


@transaction.atomic
def watch_for_migrations(environment: Environment) -> None:
    """Start frequent reads of the environment's databases, because the deploy gate has passed a release."""
    if environment.live_id is None:
        return
    connection_ids = get_active_bindings().filter(environment=environment).values("connection")
    sources = SchemaSource.objects.filter(connection__in=connection_ids).select_for_update(no_key=True)
    now = timezone.now()
    for source in sources.order_by("pk"):
        is_watched = environment.live_id in source.gate_deployment_ids
        if source.deploying_since is None or now - source.deploying_since > GATE_PASS_RESET_DELAY:
            source.gate_pass_count = 0
        elif is_watched and now - source.deploying_since < MIN_GATE_PASS_INTERVAL:
            continue
        if source.gate_pass_count >= MAX_GATE_PASSES:
            continue
        still_live_ids = set(source.gate_deployment_ids) & set(source.queued_deployment_ids)
        source.gate_deployment_ids = list(still_live_ids | {environment.live_id})
        source.gate_pass_count += 1
        source.gate_passed_at = now
        source.save(update_fields=["gate_deployment_ids", "gate_pass_count", "gate_passed_at"])
        _queue(source.connection)


def get_gate_read_delay(source: SchemaSource) -> timedelta | None:
    """Return the time until the next read that looks for a deployment's migrations, or None if there is none."""
    if source.deploying_since is None:
        return None
    elapsed = timezone.now() - source.deploying_since
    return max(elapsed * GATE_BACKOFF_RATIO, MIN_GATE_READ_INTERVAL) if elapsed < GATE_WATCH_PERIOD else None


def request_reads_of_same_database(source: SchemaSource, snapshot_id: UUID) -> None:
    """Make the other connections to the source's database due, unless they have already read this snapshot."""
    sources = SchemaSource.objects.filter(organisation=source.organisation_id, database_key=source.database_key)
    sources.exclude(pk=source.pk).exclude(snapshot=snapshot_id).update(next_read_at=Now())


@event_batch_handler(
    "read schemas after a deployment",
    deployment_events.DEPLOYMENT_REGISTERED,
    deployment_events.ROLLOUT_STALLED,
    eager=True,
)
def read_after_deployment(events: Sequence[Event]) -> None:
    _request_reads(Environment.objects.filter(deployments__in=[UUID(event.subject_id) for event in events]))


@event_batch_handler(
    "read schemas during an incident",
    incident_events.DECLARED,
    incident_events.REOPENED,
    incident_events.MOVED,
    incident_events.ENVIRONMENT_ADDED,
    incident_events.RESOLVED,
    eager=True,
)
def read_for_incidents(events: Sequence[Event]) -> None:
    incidents = {event.incident for event in events if event.incident}
    primary_ids = [incident.environment_id for incident in incidents]
    additional = AffectedEnvironment.objects.filter(incident__in=incidents).values("environment")
    _request_reads(Environment.objects.filter(Q(pk__in=primary_ids) | Q(pk__in=additional)))


@event_handler("read schemas that a runner offers", provider_events.RUNNER_INVENTORY_CHANGED)
def read_after_inventory_change(event: Event) -> None:
    """Pick up an additional or withdrawn database. `get_changed_bindings` finds a project's first one."""
    sources = SchemaSource.objects.filter(connection__runner=UUID(event.subject_id)).exclude(hosted_name="")
    for connection in Connection.objects.filter(pk__in=sources.values("connection")).order_by("pk"):
        _queue(connection)


def get_changed_bindings() -> QuerySet[EnvironmentConnection]:
    """Return the links between environments and database connections whose schema must be read again.

    That is so if the connection was edited, or another deployment went live, since a read was last queued.
    """
    up_to_date_sources = SchemaSource.objects.filter(
        connection=OuterRef("connection"),
        queued_connection_version=OuterRef("connection__version"),
        queued_deployment_ids__contains=[OuterRef("environment__live")],
    )
    return get_active_bindings().filter(~Exists(up_to_date_sources))


def get_due_sources() -> QuerySet[SchemaSource]:
    """Return the sources that are due and that no worker is reading."""
    return SchemaSource.objects.filter(Q(claimed_until=None) | Q(claimed_until__lte=Now()), next_read_at__lte=Now())


def get_sources_with_new_errors() -> QuerySet[SchemaSource]:
    """Return the idle sources whose environment's verification has seen failed requests since the last read."""
    failed_samples = VerificationSample.objects.filter(
        observation__finished_at=None,
        observation__live_period__environment__connections__connection=OuterRef("connection"),
        is_baseline=False,
        failures__gt=0,
        measured_at__gt=OuterRef("read_at"),
    )
    idle = SchemaSource.objects.filter(claimed_until=None, failure_count=0, next_read_at__gt=Now())
    return idle.filter(Exists(failed_samples), read_at__lt=Now() - MIN_ERROR_READ_INTERVAL)


def get_busy_runner_ids() -> QuerySet[Any, Any]:
    """Return the runners through which no further read may start."""
    in_progress = SchemaSource.objects.filter(claimed_until__gt=Now(), connection__runner__isnull=False)
    by_runner = in_progress.values("connection__runner").annotate(read_count=Count("pk"))
    return by_runner.filter(read_count__gte=MAX_READS_PER_RUNNER).values("connection__runner")


def queue_changed() -> None:
    """Queue a read of each connection that is new or changed, or whose environment has a new release or errors."""
    is_changed = Q(pk__in=get_changed_bindings().values("connection"))
    has_new_errors = Q(pk__in=get_sources_with_new_errors().values("connection"))
    process_each(Connection.objects.filter(is_changed | has_new_errors), _queue)


@transaction.atomic
def claim(source_id: UUID) -> Lease[SchemaSource] | None:
    """Lease a database whose schema is due to be read. If this worker dies, it is due again when the lease expires."""
    if lease := leases.claim(get_due_sources().filter(pk=source_id), "claimed_until", LEASE_DURATION):
        lease.held.update(next_read_at=lease.expires_at)
    return lease


def release(lease: Lease[SchemaSource], *, delay: timedelta, **fields: object) -> bool:
    """End the lease, store `fields` and schedule the next read. Return False if another worker has taken over."""
    # `claim` set `next_read_at` to the lease's expiry. If they now differ, a new read was requested and must stay due.
    lease.held.filter(next_read_at=lease.expires_at).update(next_read_at=Now() + delay)
    return lease.held.update(claimed_until=None, **fields) == 1


@transaction.atomic
def _queue(connection: Connection) -> None:
    """Queue an immediate read of each of the connection's databases.

    The live deployments and the connection version are stored, so that a change to either triggers another read.
    """
    live_ids = get_active_bindings().filter(connection=connection).values_list("environment__live", flat=True)
    fields = {
        "queued_deployment_ids": list(live_ids),
        "queued_connection_version": connection.version,
        "next_read_at": database_now(),
    }
    sources = SchemaSource.objects.filter(connection=connection)
    # The source of a withdrawn database becomes due too, so that the worker deletes it.
    stored_names = list(sources.select_for_update(no_key=True).order_by("pk").values_list("hosted_name", flat=True))
    sources.update(**fields)
    new_sources = [
        SchemaSource(organisation_id=connection.organisation_id, connection=connection, hosted_name=name, **fields)
        for name in get_engines(connection)
        if name not in stored_names
    ]
    SchemaSource.objects.bulk_create(new_sources, ignore_conflicts=True)


def _request_reads(environments: QuerySet[Environment]) -> None:
    connection_ids = get_active_bindings().filter(environment__in=environments).values("connection")
    SchemaSource.objects.filter(connection__in=connection_ids).update(next_read_at=Now())
