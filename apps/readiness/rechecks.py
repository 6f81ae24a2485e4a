"""Requests background checks. Requests that follow each other closely result in one check."""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from datetime import datetime, timedelta
from typing import Any, TypeAlias
from uuid import UUID

from django.db import transaction
from django.db.models import Exists, F, OuterRef, Q, QuerySet
from django.db.models.functions import Coalesce, Least, Now

from apps.core.periodic_tasks import periodic_task
from apps.core.task_isolation import process_batch
from apps.deployments.models import Environment, EnvironmentConnection
from apps.readiness.models import EnvironmentReadiness

EnvironmentIds: TypeAlias = "Iterable[UUID] | QuerySet[Any, Any]"

DEBOUNCE_DELAY = timedelta(seconds=5)
MAX_DEBOUNCE_DELAY = timedelta(seconds=30)
HEARTBEAT_INTERVAL = timedelta(seconds=30)
HAS_STARTED = Q(checked_at__isnull=False) | Q(lease_expires_at__isnull=False)  # its first check


def request_recheck(environment_ids: EnvironmentIds) -> None:
    """Have a worker check the environments soon. Ignores archived ones. It may be called in a transaction."""
    environments = Environment.objects.active().filter(pk__in=environment_ids)
    create_missing_rows(environments.values("pk"))
    mark_requested(EnvironmentReadiness.objects.filter(environment__in=environments))


def request_recheck_if_started(environment_ids: EnvironmentIds) -> None:
    """Like `request_recheck`, but a first check that is still waiting keeps its turn, since it will see the change."""
    started = EnvironmentReadiness.objects.filter(HAS_STARTED, environment__in=environment_ids)
    request_recheck(started.values("environment"))


def schedule_check(environment: Environment, *, no_later_than: datetime) -> None:
    """Bring the next routine check forward. Unlike a recheck request, it does not imply that anything has changed."""
    EnvironmentReadiness.objects.filter(environment=environment, due_at__gt=no_later_than).update(due_at=no_later_than)


def get_new_environments() -> QuerySet[Environment]:
    """Return the environments that have no readiness row yet."""
    return Environment.objects.active().filter(readiness=None)


@periodic_task(
    "schedule first readiness checks", interval_seconds=15, due=[get_new_environments], max_skip_seconds=None
)
def schedule_new_environments() -> int:
    """Schedule the first check of environments without a readiness row, as after an upgrade. Return how many."""
    environment_ids = list(get_new_environments().values_list("pk", flat=True))
    new_rows = process_batch(environment_ids, create_missing_rows)
    return len(new_rows)


def get_unconfirmed_rows() -> QuerySet[EnvironmentReadiness]:
    """Return the checked rows whose heartbeat is due, or dated in the future by a clock jump."""
    recent = (Now() - HEARTBEAT_INTERVAL, Now() + HEARTBEAT_INTERVAL)
    return _get_monitored_rows().exclude(inputs_checked_at__range=recent)


@periodic_task("confirm readiness results", interval_seconds=15, due=[get_unconfirmed_rows], max_skip_seconds=None)
def confirm_results() -> None:
    """Record that a worker is following changes. It covers all rows, so that they fall due together."""
    process_batch(list(_get_monitored_rows().values_list("pk", flat=True)), _confirm_rows)


@transaction.atomic
def _confirm_rows(row_ids: Sequence[UUID]) -> list[UUID]:
    rows = EnvironmentReadiness.objects.filter(pk__in=row_ids)
    unlocked_ids = list(rows.select_for_update(no_key=True, skip_locked=True).values_list("pk", flat=True))
    EnvironmentReadiness.objects.filter(pk__in=unlocked_ids).update(inputs_checked_at=Now())
    return unlocked_ids


def _get_monitored_rows() -> QuerySet[EnvironmentReadiness]:
    """Return the checked rows, except those with a polled failure that no check has covered, so that they go stale."""
    links = EnvironmentConnection.objects.filter(environment=OuterRef("environment"))
    has_new_outage = Exists(links.filter(connection__runner__outage_noticed_at__gt=OuterRef("checked_at")))
    has_host_error = Exists(Environment.objects.filter(pk=OuterRef("environment"), host_report__problem__regex="."))
    awaits_urgent_check = Q(first_requested_at__isnull=False, is_urgent=True)
    rows = EnvironmentReadiness.objects.filter(environment__archived_at=None, checked_at__isnull=False)
    return rows.exclude(awaits_urgent_check & (has_new_outage | has_host_error))


def reschedule_after_clock_jump(now: datetime) -> None:
    """Make every environment due, because the age of its result and of its lease is no longer known."""
    rows = EnvironmentReadiness.objects.all()
    rows.filter(last_requested_at__gt=now).update(first_requested_at=now, last_requested_at=now)
    rows.update(due_at=now, throttled_until=None, lease_expires_at=None)


def create_missing_rows(environment_ids: EnvironmentIds) -> list[EnvironmentReadiness]:
    """Make the environments that have no readiness row due for their first check, and return the new rows."""
    environments = Environment.objects.filter(pk__in=environment_ids, readiness=None).only("organisation")
    rows = [
        EnvironmentReadiness(organisation_id=environment.organisation_id, environment=environment, due_at=Now())
        for environment in environments.order_by("pk")
    ]
    return EnvironmentReadiness.objects.bulk_create(rows, ignore_conflicts=True)


@transaction.atomic
def mark_requested(rows: QuerySet[EnvironmentReadiness], *, is_urgent: bool = True) -> int:
    """Record a recheck request on the rows and return how many. Locks them by ID, to avoid deadlocks."""
    locked_ids = rows.select_for_update(of=("self",), no_key=True).order_by("pk").values("pk")
    first_requested_at = Coalesce("first_requested_at", Now())
    return EnvironmentReadiness.objects.filter(pk__in=locked_ids).update(
        first_requested_at=first_requested_at,
        last_requested_at=Now(),
        is_urgent=True if is_urgent else F("is_urgent"),  # never downgrade a pending urgent request
        due_at=Least(Now() + DEBOUNCE_DELAY, first_requested_at + MAX_DEBOUNCE_DELAY),
    )
