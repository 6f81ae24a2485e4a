"""Schedules hosting provider polls. One worker claims each environment, so more workers add no extra requests."""

from __future__ import annotations

from collections import defaultdict
from datetime import datetime, timedelta
from uuid import UUID

from django.db import transaction
from django.db.models import Exists, F, Func, JSONField, OuterRef, Prefetch, Q, QuerySet, Value
from django.db.models.functions import Now

from apps.core.array_lookups import match_ids
from apps.core.compiled_queries import compiled_query
from apps.core.leases import claim_many
from apps.core.task_isolation import load_compiled_rows
from apps.deployments.models import QUOTA_POLL_KEY, Environment, EnvironmentConnection, Pin
from apps.providers.registry import UnknownProviderError, get_provider
from apps.releases.tracking.host import get_hosting_connection
from apps.releases.tracking.quota import load_quota

MAX_CONCURRENT_POLLS = 16
BATCH_SIZE = 200  # environments per round; the rest follow


def get_due(due_field: str, now: datetime | None = None) -> QuerySet[Environment]:
    """Return the environments with a hosting connection whose `due_field` is past or null."""
    is_due = Q(**{due_field: None}) | Q(**{f"{due_field}__lte": now or Now()})
    return Environment.objects.active().filter(is_due, connections__role="hosting")


def claim_due(due_field: str, interval: timedelta) -> list[Environment]:
    """Claim the environments that are due, and advance `due_field` by `interval`, or more to fit the rate limit."""
    claimed_ids = _claim_ids(due_field, interval)
    return load_compiled_rows(_fetch_environments, claimed_ids, lease=interval) if claimed_ids else []


@compiled_query
def _fetch_environments(environment_ids: list[UUID]) -> QuerySet[Environment]:
    links = Prefetch("connections", EnvironmentConnection.objects.select_related("connection"))
    environments = Environment.objects.filter(match_ids("pk", environment_ids))
    has_open_pin = Exists(Pin.objects.filter(environment=OuterRef("pk"), lifted_at=None))
    environments = environments.annotate(has_open_pin=has_open_pin)  # type: ignore[no-redef]  # the model declares it
    return environments.select_related("service").prefetch_related(links)


@transaction.atomic
def _claim_ids(due_field: str, interval: timedelta) -> list[UUID]:
    """Claim a batch of environments that are due for polling by postponing `due_field`, and return their IDs.

    The rows are locked only for this short transaction, because rollbacks and approvals lock them too.
    """
    due = get_due(due_field).only("organisation").annotate(provider=F("connections__connection__provider"))
    claimed = claim_many(due.order_by(F(due_field).asc(nulls_first=True)), due_field, interval, limit=BATCH_SIZE)
    ids_by_account = defaultdict(list)
    for lease in claimed:
        ids_by_account[lease.row.organisation_id, vars(lease.row)["provider"]].append(lease.row.pk)
    for (organisation_id, provider), environment_ids in ids_by_account.items():
        environments = Environment.objects.filter(pk__in=environment_ids)
        limited_interval = max(interval, get_min_interval(provider))
        if quota := load_quota(organisation_id, provider):
            limited_interval *= quota.slowdown
            _store_poll_interval(environments, quota.poll_interval * quota.slowdown)
        if limited_interval > interval:
            environments.update(**{due_field: Now() + limited_interval})
    return [lease.row.pk for lease in claimed]


def _store_poll_interval(environments: QuerySet[Environment], interval: timedelta) -> None:
    """Add the interval to the last report, so that the report counts as current until the next one is overdue."""
    entry = {QUOTA_POLL_KEY: round(interval.total_seconds())}
    outdated = environments.filter(host_report__has_key="at").exclude(host_report__contains=entry)
    outdated.update(host_report=Func("host_report", Value(entry, JSONField()), function="jsonb_concat"))


def get_min_interval(provider_slug: str) -> timedelta:
    """Return the shortest time between two polls that the provider's rate limit allows."""
    try:
        return timedelta(seconds=get_provider(provider_slug).min_poll_seconds)
    except UnknownProviderError:  # an uninstalled plugin must not prevent the claim of other environments
        return timedelta()


def get_connection_id(environment: Environment) -> UUID | None:
    connection = get_hosting_connection(environment)
    return connection.pk if connection else None
