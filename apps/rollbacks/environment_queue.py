"""Whose turn it is in an environment: one run changes it at a time, and the next one waits until that has ended.

A run that has made its changes and only goes on watching is in nobody's way.
"""

from __future__ import annotations

from django.db.models import Q
from django.db.models.functions import Now

from apps.deployments.connection_roles import ONLY_TELL
from apps.rollbacks.models import Rollback, Step
from apps.rollbacks.states import HOLDING, RollbackState


def ahead_of(rollback: Rollback) -> list[Rollback]:
    """Return the runs of the same environment that have begun, and those that were approved earlier. One query."""
    first = rollback.approved_at or Now()
    begun = Q(state__in=sorted(HOLDING)) | Q(state=RollbackState.QUEUED, approved_at__lt=first)
    return list(Rollback.objects.filter(begun, environment_id=rollback.environment_id).exclude(pk=rollback.pk))


def in_the_way(rollback: Rollback) -> Rollback | None:
    """Return a run that has to end before this one may begin, or None."""
    return next((run for run in ahead_of(rollback) if not only_watches(run)), None)


def only_watches(run: Rollback) -> bool:
    """Say whether a run has made all of its changes, and now looks for long whether they hold."""
    stopped = run.pause_requested or run.cancel_requested or run.compensating
    if run.state != RollbackState.RUNNING or stopped:
        return False
    left = left_to_do(run)
    return bool(left) and left[0].state == "running" and bool(left[0].holding) and all(map(_changes_nothing, left))


def left_to_do(run: Rollback) -> list[Step]:
    """Return the steps of a run that are not over, in their order."""
    return [step for step in run.steps.order_by("position") if not step.is_over]


def _changes_nothing(step: Step) -> bool:
    return step.kind == "check" or (step.kind == "action" and step.state == "pending" and step.role in ONLY_TELL)
