"""The row lock that serialises changes to an environment and its deployments."""

from __future__ import annotations

from uuid import UUID

from django.db.models import QuerySet

from apps.core.compiled_queries import compiled_query
from apps.deployments.models import Environment


def lock_environment(environment: Environment) -> Environment:
    """Lock the environment until the end of the transaction, and return a fresh copy.

    The lock and the read are separate queries: a join made while waiting for the lock would see a stale or missing live
    release.
    """
    if not _select_for_update(environment.pk):
        raise Environment.DoesNotExist
    (locked,) = _fetch_with_live_release(environment.pk)
    return locked


@compiled_query
def _select_for_update(environment_id: UUID) -> QuerySet[Environment]:
    return Environment.objects.select_for_update(no_key=True).filter(pk=environment_id).only("pk").order_by()


@compiled_query
def _fetch_with_live_release(environment_id: UUID) -> QuerySet[Environment]:
    return Environment.objects.select_related("service", "live").filter(pk=environment_id).order_by()
