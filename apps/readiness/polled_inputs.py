"""Notices changes that polling stores without an audit event, such as a host error or a runner that went offline.

Each check stores a hash of these facts, and the workers compare it with the current one in SQL. That costs no provider
request. The time of the last match also shows whether a result is still current.
"""

from __future__ import annotations

from collections.abc import Sequence
from datetime import timedelta
from typing import Any
from uuid import UUID

from django.contrib.postgres.expressions import ArraySubquery
from django.db import transaction
from django.db.models import BooleanField, CharField, ExpressionWrapper, F, Func, OuterRef, Q, QuerySet
from django.db.models.fields.json import KeyTextTransform
from django.db.models.functions import Coalesce, JSONObject, Now
from django.db.models.lookups import GreaterThan

from apps.core.periodic_tasks import periodic_task
from apps.core.task_isolation import process_batch
from apps.deployments.models import EnvironmentConnection
from apps.providers.models import RUNNER_OFFLINE_AFTER
from apps.readiness import rechecks
from apps.readiness.models import EnvironmentReadiness

COMPARISON_INTERVAL = timedelta(seconds=30)


class _JsonHash(Func):
    template = "encode(sha256(convert_to((%(expressions)s)::text, 'UTF8')), 'hex')"
    output_field = CharField()


def annotate_current_hash(rows: QuerySet[EnvironmentReadiness]) -> QuerySet[Any]:
    """Add `current_hash`, the hash of the environment's polled facts as they are now."""
    return rows.annotate(current_hash=_build_hash())


def get_due_rows() -> QuerySet[EnvironmentReadiness]:
    """Return the checked environments' rows that are due for a comparison, or dated in the future by a clock jump."""
    is_overdue = Q(inputs_checked_at__lt=Now() - COMPARISON_INTERVAL)
    is_in_future = Q(inputs_checked_at__gt=Now() + COMPARISON_INTERVAL)
    return _get_monitored_rows().filter(is_overdue | is_in_future)


@periodic_task("request readiness checks after polls", interval_seconds=15, due=[get_due_rows], max_skip_seconds=None)
def compare_inputs() -> int:
    """Request a readiness recheck of each environment whose polled state has changed, and return how many.

    Once any row is due, all are compared. That aligns their due times, so that one batch covers them from then on.
    """
    if not get_due_rows().exists():
        return 0
    row_ids = list(_get_monitored_rows().values_list("pk", flat=True))
    requested_ids = process_batch(row_ids, _compare_rows)
    return len(requested_ids)


def _get_monitored_rows() -> QuerySet[EnvironmentReadiness]:
    return EnvironmentReadiness.objects.filter(environment__archived_at=None, checked_at__isnull=False)


@transaction.atomic
def _compare_rows(row_ids: Sequence[UUID]) -> list[UUID]:
    """Request an urgent recheck of each readiness row whose polled facts, such as the live release, have changed.

    Returns the IDs of the rows for which one was requested. Rows that another worker has locked are skipped.
    """
    rows = EnvironmentReadiness.objects.filter(pk__in=row_ids)
    unlocked = rows.select_for_update(of=("self",), no_key=True, skip_locked=True)
    comparisons = list(annotate_current_hash(unlocked).values_list("pk", "inputs_hash", "current_hash", named=True))
    unchanged_ids = [row.pk for row in comparisons if row.inputs_hash == row.current_hash]
    changed_ids = [row.pk for row in comparisons if row.inputs_hash != row.current_hash]
    # Mark the unchanged rows as still current. A changed row keeps its old time, so it goes stale unless rechecked.
    EnvironmentReadiness.objects.filter(pk__in=unchanged_ids).update(inputs_checked_at=Now())
    return _request_urgent_rechecks(changed_ids)


def _request_urgent_rechecks(row_ids: Sequence[UUID]) -> list[UUID]:
    """Request an urgent recheck of the rows that have none pending, and return their IDs."""
    has_no_pending_request = Q(first_requested_at=None)
    has_no_urgent_request = has_no_pending_request | Q(is_urgent=False)
    rows = EnvironmentReadiness.objects.filter(has_no_urgent_request, pk__in=row_ids)
    requested_ids = list(rows.values_list("pk", flat=True))  # read first: once marked, the rows no longer match
    if requested_ids:
        rechecks.mark_requested(rows)
    return requested_ids


def _build_hash() -> _JsonHash:
    """Build an SQL hash of the environment and connection state that polling updates. A new hash triggers a recheck."""
    is_runner_online = Q(connection__runner__last_seen_at__gt=Now() - RUNNER_OFFLINE_AFTER)
    connection_facts = JSONObject(
        id=F("connection"),
        # NULL (never checked) counts as True, so that a connection's first successful check keeps the hash.
        check_ok=Coalesce("connection__check_ok", True),
        is_runner_online=ExpressionWrapper(is_runner_online, BooleanField()),
        runner_inventory=F("connection__runner__inventory"),
    )
    links = EnvironmentConnection.objects.filter(environment=OuterRef("environment")).order_by("role")
    facts = JSONObject(
        live=F("environment__live"),
        desired=F("environment__desired"),  # the release that is being rolled out
        # Hash only whether each error text is non-empty (> ""), because its wording can differ in every poll.
        is_stuck=GreaterThan(F("environment__stuck_reason"), ""),
        has_host_error=GreaterThan(KeyTextTransform("problem", "environment__host_report"), ""),
        connections=ArraySubquery(links.values(facts=connection_facts)),
    )
    return _JsonHash(facts)
