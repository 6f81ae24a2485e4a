"""Repeats connection checks that found a problem, so that it disappears once its cause is gone."""

from __future__ import annotations

from datetime import timedelta

from django.db.models import Q, QuerySet
from django.db.models.functions import Now
from django.utils import timezone

from apps.core.periodic_tasks import periodic_task
from apps.core.task_isolation import process_each
from apps.providers.connections import checking, credentials
from apps.providers.models import RUNNER_OFFLINE_AFTER, Connection
from apps.providers.registry import get_provider, list_providers
from rollback_portal.sdk.results import INCONCLUSIVE_CATEGORIES, ErrorCategory

RUNNER_ERROR_INTERVAL = timedelta(seconds=30)
DEFAULT_INTERVAL = timedelta(minutes=10)
# Rejected credentials are left out, because repeated sign-in attempts can lock an account.
RECHECKED_CATEGORIES = INCONCLUSIVE_CATEGORIES | {ErrorCategory.PERMISSION, ErrorCategory.QUOTA}


def get_due_connections() -> QuerySet[Connection]:
    """Return the connections with a problem that can be fixed outside the portal, and no recent check."""
    self_hosted_slugs = [
        provider.slug for provider in list_providers() if provider.requires_runner and "hosting" in provider.roles
    ]
    is_hosted_via_runner = Q(provider__in=self_hosted_slugs)
    needs_frequent_recheck = is_hosted_via_runner & Q(check_ok=False)
    needs_routine_recheck = is_hosted_via_runner & Q(findings__contains=[{"level": "warning"}])
    for category in sorted(RECHECKED_CATEGORIES):
        needs_routine_recheck |= Q(findings__contains=[{"level": "error", "category": category.value}])

    is_due = needs_frequent_recheck & Q(checked_at__lt=Now() - RUNNER_ERROR_INTERVAL)
    is_due |= needs_routine_recheck & Q(checked_at__lt=Now() - DEFAULT_INTERVAL)
    is_reachable = Q(runner=None) | Q(runner__last_seen_at__gt=Now() - RUNNER_OFFLINE_AFTER)
    return Connection.objects.filter(is_due, is_reachable, removed_at=None)


@periodic_task("recheck failed connections", interval_seconds=15, due=[get_due_connections])
def recheck_due_connections() -> int:
    """Check the connections that are due, and return their number."""
    return sum(process_each(get_due_connections().order_by("checked_at"), _recheck))


def _recheck(connection: Connection) -> bool:
    config = credentials.load_config(connection)
    if not get_provider(connection.provider).may_check_unattended(config):
        return False
    checking.ensure_checked(connection, since=timezone.now() - RUNNER_ERROR_INTERVAL)
    return True
