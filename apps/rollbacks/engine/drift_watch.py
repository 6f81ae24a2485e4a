"""Drift detection: observes what a recently finished run changed and records any later difference."""

from __future__ import annotations

import logging
from datetime import timedelta

from django.core.exceptions import ObjectDoesNotExist
from django.db import transaction
from django.db.models.functions import Now

from apps.accounts.authentication import claim_first_attempt
from apps.core.periodic_tasks import periodic_task
from apps.core.task_isolation import process_each
from apps.providers.connections import DecryptionError, EncryptionKeysError
from apps.rollbacks import events
from apps.rollbacks.lifecycle import lock
from apps.rollbacks.models import Attempt, Rollback, RollbackQuerySet
from apps.rollbacks.planning.approved_plan import PlannedStep, build_attempt_context, load_planned_steps
from apps.rollbacks.states import APPLIED_STATES, FINAL_STATES
from apps.rollbacks.transitions import record_run_event
from apps.timeline.audit_log import SYSTEM, get_events_about
from rollback_portal.sdk.contract import IdempotencyClass, Observation, ObservedState, ProviderError

logger = logging.getLogger(__name__)

WATCH_PERIOD = timedelta(minutes=10)
MIN_POLL_INTERVAL = timedelta(seconds=25)  # just below one worker's task interval
RELATED = ("plan", "incident", "environment", "target", "service", "organisation")


def get_recently_finished_runs() -> RollbackQuerySet:
    """Return the runs that have just ended. One that never called a provider has no changes to check."""
    runs = Rollback.objects.filter(state__in=sorted(FINAL_STATES), finished_at__gt=Now() - WATCH_PERIOD)
    return runs.filter(first_call_at__isnull=False, environment__archived_at=None)


@periodic_task("detect drift after runs", interval_seconds=30, due=[get_recently_finished_runs])
def check_finished_runs() -> int:
    """Check every run that ended in the last ten minutes, unless another worker has just checked it.

    Returns the number of drift events recorded.
    """
    runs = get_recently_finished_runs().latest_per_environment().select_related(*RELATED)
    return sum(process_each(runs, _claim_and_check))


def _claim_and_check(rollback: Rollback) -> int:
    """Check the run for drift unless a worker did so within the poll interval. Return the number of drift events."""
    is_claimed = claim_first_attempt(f"finished-run:{rollback.pk}", MIN_POLL_INTERVAL)
    if not is_claimed:
        return 0
    # `process_each` logs a failure and tracks it until the next success. Wrap only the check itself, or a skipped
    # check would count as a success.
    drift_counts = process_each([rollback], _check_run, lease=MIN_POLL_INTERVAL)
    return sum(drift_counts)


def _sets_lasting_state(step: PlannedStep) -> bool:
    """Return True if the step's result can be compared later, unlike a message or a temporary toggle."""
    sets_state = step.action.idempotency_class is IdempotencyClass.ABSOLUTE
    return sets_state and "turns_on" not in step.spec  # "turns_on" marks a toggle that the run turns off again


def _check_run(rollback: Rollback) -> int:
    """Check whether anything that a finished run changed has drifted since. Return the number of new drift events."""
    applied_attempts = Attempt.objects.filter(
        rollback=rollback, kind="apply", state__in=sorted(APPLIED_STATES), step__compensated=False
    )
    planned_steps = load_planned_steps(rollback)
    drift_count = 0
    # `position` identifies the step, and `part` one of the items that it changed, such as a flag.
    for position, part in applied_attempts.values_list("position", "part"):
        step = planned_steps[position]
        if not _sets_lasting_state(step):
            continue
        provider_interval = timedelta(seconds=step.provider.min_poll_seconds)
        needs_throttling = provider_interval > MIN_POLL_INTERVAL
        if needs_throttling:
            # Only the first caller in each interval gets True, across all workers.
            is_due = claim_first_attempt(f"finished-run:{rollback.pk}:{position}:{part}", provider_interval)
            if not is_due:
                continue
        observation = _observe_part(rollback, step, part)
        if not observation:
            continue
        has_drifted = observation.state is ObservedState.OTHER and not observation.in_progress
        if has_drifted:
            new_event_count = _record_drift(rollback, position, part, observation.summary)
            drift_count += new_event_count
    return drift_count


def _observe_part(rollback: Rollback, step: PlannedStep, part: str) -> Observation | None:
    """Read the provider's current state for one item (`part`) of a step, or return None if that fails."""
    attempts = Attempt.objects.filter(rollback=rollback, position=step.position, kind="apply", part=part)
    # The context gives the provider the evidence of the step's requests. A read is no attempt, so its ID is a dummy.
    attempt_context = build_attempt_context(
        rollback, step, part, kind="apply", attempt_id="observation", earlier_attempts=attempts.order_by("number")
    )
    try:
        return step.provider.observe(step.get_read_access(rollback), step.build_call(part), attempt_context)
    except (ProviderError, DecryptionError, EncryptionKeysError, ObjectDoesNotExist) as error:
        logger.info("Drift check failed for %s: %s", rollback.reference, error)
        return None


@transaction.atomic
def _record_drift(rollback: Rollback, position: int, part: str, summary: str) -> int:
    """Record that a resource changed after the run set it. Return 1, or 0 if that was already recorded.

    `position` identifies the step, and `part` the item within it. The row lock prevents duplicates between workers.
    """
    lock(rollback)
    existing_events = get_events_about(rollback).filter(
        kind=events.DRIFTED.name, details__position=position, details__part=part
    )
    if existing_events.exists():
        return 0
    record_run_event(
        events.DRIFTED,
        rollback,
        by=SYSTEM,
        title=rollback.title,
        position=position,
        part=part,
        message=summary,
    )
    return 1
