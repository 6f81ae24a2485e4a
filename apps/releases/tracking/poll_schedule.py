"""Schedules hosting provider polls. One worker claims each environment, so more workers add no extra requests."""

from __future__ import annotations

from collections import defaultdict
from datetime import datetime, timedelta
from uuid import UUID

from django.db import transaction
from django.db.models import F, Q, QuerySet
from django.db.models.functions import Now

from apps.core.clock import database_now
from apps.core.task_isolation import load_rows
from apps.deployments.models import Environment, prefetch_open_pins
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
    environments = Environment.objects.filter(pk__in=_claim_ids(due_field, interval)).select_related("service")
    return load_rows(environments.prefetch_related("connections__connection", prefetch_open_pins()), lease=interval)


@transaction.atomic
def _claim_ids(due_field: str, interval: timedelta) -> list[UUID]:
    """Claim a batch of environments that are due for polling by postponing `due_field`, and return their IDs.

    The rows are locked only for this short transaction, because rollbacks and approvals lock them too.
    """
    now = database_now()
    due = get_due(due_field, now).order_by(F(due_field).asc(nulls_first=True))
    claimable = due.select_for_update(of=("self",), skip_locked=True, no_key=True)
    provider_by_environment = dict(claimable.values_list("pk", "connections__connection__provider")[:BATCH_SIZE])

    ids_by_delay = defaultdict(list)
    for environment_id, provider_slug in provider_by_environment.items():
        next_poll_delay = max(interval, get_min_interval(provider_slug))  # respect the provider's rate limit
        ids_by_delay[next_poll_delay].append(environment_id)
    for next_poll_delay, environment_ids in ids_by_delay.items():
        Environment.objects.filter(pk__in=environment_ids).update(**{due_field: now + next_poll_delay})
    return list(provider_by_environment)


def get_min_interval(provider_slug: str) -> timedelta:
    """Return the shortest time between two polls that the provider's rate limit allows."""
    try:
        return timedelta(seconds=get_provider(provider_slug).min_poll_seconds)
    except UnknownProviderError:  # an uninstalled plugin must not prevent the claim of other environments
        return timedelta()


def get_connection_id(environment: Environment) -> UUID | None:
    connection = get_hosting_connection(environment)
    return connection.pk if connection else None
