"""The per-environment run queue: one run changes an environment at a time, and later runs wait for it.

A run that has made its changes and is only monitoring does not block others.
"""

from __future__ import annotations

from django.db.models import Q
from django.db.models.functions import Now

from apps.deployments.models import NOTIFICATION_ROLES, Environment
from apps.rollbacks.models import Rollback, Step
from apps.rollbacks.states import EXCLUSIVE_STATES, RollbackState, StepState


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
    return next((run for run in list_runs_ahead(rollback) if not is_only_monitoring(run)), None)


def is_only_monitoring(run: Rollback) -> bool:
    """Return True if the run has made all its changes and is only confirming that a check keeps passing."""
    is_stopping = run.pause_requested or run.cancel_requested or run.compensating
    if run.state != RollbackState.RUNNING or is_stopping:
        return False
    remaining_steps = list_remaining_steps(run)
    if not remaining_steps:
        return False
    current_step = remaining_steps[0]
    # `hold_progress` tracks a check that must keep passing for a set time.
    is_confirming = current_step.state == StepState.RUNNING and bool(current_step.hold_progress)
    return is_confirming and all(map(_is_passive_step, remaining_steps))  # only checks and notifications remain


def describe_verification_blocker(environment: Environment) -> str:
    """Return "the rollback" until an active run has made all its changes, including turning off maintenance mode."""
    runs = Rollback.objects.filter(environment=environment, state__in=EXCLUSIVE_STATES)
    return "" if all(map(is_only_monitoring, runs)) else "the rollback"


def list_remaining_steps(run: Rollback) -> list[Step]:
    return [step for step in run.steps.order_by("position") if not step.is_finished]


def _is_passive_step(step: Step) -> bool:
    return step.kind == "check" or (
        step.kind == "action" and step.state == StepState.PENDING and step.role in NOTIFICATION_ROLES
    )
