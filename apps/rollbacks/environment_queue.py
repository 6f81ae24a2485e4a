"""The per-environment run queue: one run changes an environment at a time, and later runs wait for it.

A run that has made its changes and is only monitoring does not block others.
"""

from __future__ import annotations

from uuid import UUID

from django.db.models import Q, QuerySet
from django.db.models.functions import Now

from apps.core.compiled_queries import compiled_query
from apps.deployments.models import Environment
from apps.rollbacks.models import Rollback
from apps.rollbacks.states import EXCLUSIVE_STATES, RollbackState


def list_runs_ahead(rollback: Rollback) -> list[Rollback]:
    """Return the rollbacks that are ahead of this one in its environment's queue. One query."""
    if rollback.reserved:  # no other rollback can start in a reserved environment
        return []
    approved_at = rollback.approved_at or Now()  # an unapproved run would join the end of the queue
    is_queued_ahead = Q(state=RollbackState.QUEUED) & (Q(reserved=True) | Q(approved_at__lt=approved_at))
    is_in_progress = Q(state__in=sorted(EXCLUSIVE_STATES))
    is_ahead = is_in_progress | is_queued_ahead
    return list(Rollback.objects.filter(is_ahead, environment_id=rollback.environment_id).exclude(pk=rollback.pk))


def find_blocking_run(rollback: Rollback) -> Rollback | None:
    """Return a run that must end before this one may start, or None."""
    return next((run for run in list_runs_ahead(rollback) if not run.is_only_monitoring()), None)


def describe_verification_blocker(environment: Environment) -> str:
    """Return "the rollback" until an active run has made all its changes, including turning off maintenance mode."""
    runs = _fetch_exclusive_runs(environment.pk)
    return "" if all(run.is_only_monitoring() for run in runs) else "the rollback"


@compiled_query
def _fetch_exclusive_runs(environment_id: UUID) -> QuerySet[Rollback]:
    return Rollback.objects.filter(environment=environment_id, state__in=EXCLUSIVE_STATES)
