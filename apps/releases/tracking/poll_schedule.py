"""Schedules hosting provider polls. One worker claims each environment, so more workers add no extra requests."""

from __future__ import annotations

from datetime import datetime, timedelta
from uuid import UUID

from django.db import transaction
from django.db.models import F, Prefetch, Q, QuerySet
from django.db.models.functions import Now

from apps.core.array_lookups import match_ids
from apps.core.compiled_queries import compiled_query
from apps.core.leases import claim_many
from apps.core.task_isolation import load_compiled_rows
from apps.deployments.models import Environment, EnvironmentConnection, prefetch_open_pins
from apps.providers.registry import UnknownProviderError, get_provider
from apps.releases.tracking.host import get_hosting_connection

MAX_CONCURRENT_POLLS = 16
BATCH_SIZE = 200  # environments per round; the rest follow


def get_due(due_field: str, now: datetime | None = None) -> QuerySet[Environment]:
    """Return the environments with a hosting connection whose `due_field` is past or null."""
    is_due = Q(**{due_field: None}) | Q(**{f"{due_field}__lte": now or Now()})
    return Environment.objects.active().filter(is_due, connections__role="hosting")


def claim_due(due_field: str, interval: timedelta) -> list[Environment]:
    """Claim the environments that are due, and advance their `due_field` by `interval` or the provider's minimum."""
    claimed_ids = _claim_ids(due_field, interval)
    return load_compiled_rows(_fetch_environments, claimed_ids, lease=interval) if claimed_ids else []


@compiled_query
def _fetch_environments(environment_ids: list[UUID]) -> QuerySet[Environment]:
    links = Prefetch("connections", EnvironmentConnection.objects.select_related("connection"))
    environments = Environment.objects.filter(match_ids("pk", environment_ids))
    return environments.select_related("service").prefetch_related(links, prefetch_open_pins())


@transaction.atomic
def _claim_ids(due_field: str, interval: timedelta) -> list[UUID]:
    """Claim a batch of environments that are due for polling by postponing `due_field`, and return their IDs.

    The rows are locked only for this short transaction, because rollbacks and approvals lock them too.
    """
    due = get_due(due_field).only("pk").annotate(provider=F("connections__connection__provider"))
    claimed = claim_many(due.order_by(F(due_field).asc(nulls_first=True)), due_field, interval, limit=BATCH_SIZE)
    providers = {lease.row.pk: vars(lease.row)["provider"] for lease in claimed}
    for provider in set(providers.values()):
        if (min_interval := get_min_interval(provider)) > interval:  # respect the provider's rate limit
            limited_ids = [pk for pk in providers if providers[pk] == provider]
            Environment.objects.filter(pk__in=limited_ids).update(**{due_field: Now() + min_interval})
    return list(providers)


def get_min_interval(provider_slug: str) -> timedelta:
    """Return the shortest time between two polls that the provider's rate limit allows."""
    try:
        return timedelta(seconds=get_provider(provider_slug).min_poll_seconds)
    except UnknownProviderError:  # an uninstalled plugin must not prevent the claim of other environments
        return timedelta()


def get_connection_id(environment: Environment) -> UUID | None:
    connection = get_hosting_connection(environment)
    return connection.pk if connection else None
