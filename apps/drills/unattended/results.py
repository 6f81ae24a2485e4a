"""Follows unattended drills until their run ends, and records the result."""

from __future__ import annotations

from datetime import timedelta
from typing import Any

from django.db import transaction
from django.db.models import QuerySet

from apps.accounts.permissions import FULL_VISIBILITY
from apps.core.clock import database_now
from apps.core.exceptions import ApplicationError
from apps.core.periodic_tasks import periodic_task
from apps.core.task_isolation import process_each
from apps.deployments.models import Environment
from apps.detection import pre_approvals
from apps.drills import events, lifecycle
from apps.drills.models import Drill, Outcome
from apps.drills.states import OPEN_STATES, DrillState, transition
from apps.drills.unattended import notifications, preconditions
from apps.health.samples import MAX_WINDOW
from apps.incidents import lifecycle as incidents
from apps.incidents.impact import describe_breaches, get_firing_alerts
from apps.playbooks.library import get_definition
from apps.releases.identity import has_same_build
from apps.releases.tracking import get_active_pin
from apps.rollbacks.interventions import abandon_stopped_run, cancel_drill_run
from apps.rollbacks.models import Rollback
from apps.rollbacks.outcomes import get_changes, summarize
from apps.rollbacks.planning import CACHE_ROLE, as_sentence, load_plan
from apps.rollbacks.states import FINAL_STATES, RollbackState, StepState
from apps.timeline.audit_log import SYSTEM, record_event

MAX_PLANNING_TIME = timedelta(minutes=15)
MAX_OVERRUN = timedelta(hours=1)  # beyond the time limits of the run's steps
MAX_RECOVERY_TIME = 2 * MAX_WINDOW
SKIPPED_OUTCOME = ""  # a skipped drill is stored without an outcome


def get_running_drills() -> QuerySet[Drill]:
    """Return the unattended drills that have started and have no result yet."""
    return Drill.objects.filter(state=DrillState.UNDER_WAY, schedule__isnull=False)


@periodic_task("follow unattended drills", interval_seconds=3, due=[get_running_drills], max_skip_seconds=None)
def follow_running_drills() -> int:
    """Act on the state of each drill's run. Return the number of drills that ended. Idempotent."""
    return sum(process_each(get_running_drills(), _follow))


def skip(drill: Drill, reason: str) -> None:
    """Close a drill that changed nothing and proves nothing, and notify its owner."""
    _close(drill, SKIPPED_OUTCOME, reason)


def complete(drill: Drill, outcome: Outcome, summary: str) -> None:
    """Close a drill that left its environment unchanged. Its owner is notified unless it passed."""
    _close(drill, outcome, summary)


@transaction.atomic
def _follow(drill: Drill) -> bool:
    """Close a running drill if its rollback has finished or timed out. Return True if the drill was closed."""
    drill = lifecycle.lock_drill(drill)
    if drill.state != DrillState.UNDER_WAY:
        return False
    assert drill.started_at is not None
    run = Rollback.objects.filter(incident=drill.incident_id, is_unattended_drill=True).first()
    elapsed = database_now() - drill.started_at
    if run is None:
        may_still_be_planning = elapsed <= MAX_PLANNING_TIME
        if may_still_be_planning:
            return False
        skip(drill, "The rollback was not planned in time. Its worker may have stopped.")
        return True

    if run.state in FINAL_STATES:
        if _should_wait_for_recovery(run):
            return False
        _record_result(drill, run)
        return True
    return _follow_unfinished_run(drill, run, elapsed)


def _follow_unfinished_run(drill: Drill, run: Rollback, elapsed: timedelta) -> bool:
    """Stop the run if necessary, and fail the drill if the run will not stop. Return True if the drill was closed."""
    total_timeout_seconds = sum(run.steps.values_list("timeout_seconds", flat=True))
    # A drill ends by restoring the original release, so allow time for the provider to roll that out too.
    undo_rollout_seconds = sum(spec.get("rollout_seconds", 0) for spec in load_plan(run)["steps"])
    time_limit = MAX_OVERRUN + timedelta(seconds=total_timeout_seconds + undo_rollout_seconds)
    is_overdue = elapsed > time_limit
    if not run.cancel_requested:
        _stop_if_necessary(run, is_overdue=is_overdue)
        return False
    # Cancellation was requested earlier, but the run has not stopped yet.
    if is_overdue or run.state == RollbackState.NEEDS_OPERATOR:
        _close(drill, Outcome.FAILED, f"{run.reference} could not be stopped. {run.reason}", is_restored=False)
        return True
    return False


def _stop_if_necessary(run: Rollback, *, is_overdue: bool) -> None:
    """Cancel the run if it could affect production, would overwrite another release or is overdue."""
    reason = preconditions.get_production_blocker(get_definition(run.revision), run.environment)
    if not reason and _is_other_release_live(run):
        reason = "Another release went live during the drill, and the undo would replace it."
    if not reason and is_overdue:
        reason = "The drill did not finish in time."
    if reason:
        cancel_drill_run(run, reason)
    elif run.state == RollbackState.NEEDS_OPERATOR:
        abandon_stopped_run(run)  # no operator is watching, so undo its changes and end it


def _is_other_release_live(run: Rollback) -> bool:
    # This is the result of the last poll, so it misses a release that went live just before the undo.
    live = run.environment.live
    own_releases = filter(None, (run.previous, run.target))
    return live is not None and not any(has_same_build(live, release) for release in own_releases)


def _should_wait_for_recovery(run: Rollback) -> bool:
    """Return True if the drill's incident cannot be resolved yet, but the environment may still become healthy.

    The drill's own rollouts can fail a few requests, which keep the error rate high for some minutes afterwards.
    """
    assert run.finished_at is not None
    incident = run.incident
    if incident.resolved_at or database_now() - run.finished_at > MAX_RECOVERY_TIME:
        return False
    was_not_restored = run.state == RollbackState.SUPERSEDED or bool(_describe_unrestored_changes(run))
    if was_not_restored:
        return False
    is_unhealthy = bool(describe_breaches(incident, FULL_VISIBILITY))
    return is_unhealthy or get_firing_alerts(incident).exists()


def _record_result(drill: Drill, run: Rollback) -> None:
    """Close the drill with an outcome and a summary derived from its finished rollback."""
    unrestored_warning = _describe_unrestored_changes(run)
    is_restored = not unrestored_warning
    failed_steps = list(run.steps.filter(state__in=[StepState.FAILED, StepState.UNKNOWN]))
    failures = " ".join(f"“{step.name}” failed: {as_sentence(step.message)}" for step in failed_steps)
    environment_note = f"{run.previous} is live, as before the drill." if is_restored else unrestored_warning

    if run.state == RollbackState.SUCCEEDED and is_restored:
        summary = f"Rolled back to {run.target} and restored {run.previous}. {failures}"
        _close(drill, Outcome.TROUBLE if failures else Outcome.WORKED, summary)  # TROUBLE is "passed with issues"
    elif run.state == RollbackState.FAILED:
        cause = failures or run.reason
        _close(drill, Outcome.FAILED, f"{cause} {environment_note}", is_restored=is_restored)
    elif run.state == RollbackState.SUPERSEDED:  # another rollback took over the environment
        _close(drill, SKIPPED_OUTCOME, f"{run.reason} The changes were not undone. {_summarize_changes(run)}")
    else:  # for example, the run was cancelled, or it succeeded without restoring the environment
        has_problems = bool(failures) or not is_restored
        outcome = Outcome.FAILED if has_problems else SKIPPED_OUTCOME
        summary = f"{run.reference}: {run.get_state_display()}. {run.reason} {environment_note}"
        _close(drill, outcome, summary, is_restored=is_restored)


def _describe_unrestored_changes(run: Rollback) -> str:
    """Return a warning if the run left changes in place or left its target release pinned as live, or else ""."""
    changes = _summarize_changes(run)
    environment = Environment.objects.select_related("live").get(pk=run.environment_id)
    pin = get_active_pin(environment)
    is_pinned_by_run = pin is not None and pin.rollback_id == run.pk
    if not changes and not is_pinned_by_run:
        return ""
    return (
        f"The environment was not restored. {changes} {run.previous} was live before the drill, and "
        f"{environment.live} is live now. Check the environment, roll forward if necessary, then resolve "
        f"{run.incident.reference}."
    )


def _summarize_changes(run: Rollback) -> str:
    steps = list(run.steps.exclude(role=CACHE_ROLE).prefetch_related("attempts"))
    return summarize(get_changes(steps, load_plan(run)))


@transaction.atomic
def _close(drill: Drill, outcome: str, summary: str, *, is_restored: bool = True) -> None:
    """Record an unattended drill's outcome, and notify its owner unless it passed cleanly.

    An empty `outcome` means that the drill was skipped. `is_restored` means that the environment is as it was before
    the drill. If it is not, the drill's incident stays open.
    """
    locked_drill = lifecycle.lock_drill(drill)
    if locked_drill.state not in OPEN_STATES:
        return
    schedule = locked_drill.schedule
    assert schedule is not None

    incident_note = ""  # says why the incident could not be resolved
    if is_restored:
        incident_note = _resolve_incident(locked_drill)
    _save_outcome(locked_drill, outcome, f"{summary} {incident_note}")
    _record_outcome_event(locked_drill, schedule.playbook.name)

    if schedule.every_days is None:  # a one-off drill
        pre_approvals.end(schedule.pre_approval, by=SYSTEM, reason="its only drill has ended")
    passed_cleanly = outcome == Outcome.WORKED and not incident_note
    if not passed_cleanly:
        notifications.notify_of_result(schedule, locked_drill)


def _save_outcome(drill: Drill, outcome: str, summary: str) -> None:
    """End the drill and store its outcome and summary."""
    single_line_summary = " ".join(summary.split())
    took_place = outcome != SKIPPED_OUTCOME
    transition(drill, DrillState.HELD if took_place else DrillState.CALLED_OFF)
    drill.outcome = outcome
    drill.ended_at = database_now()
    drill.lessons = single_line_summary[: lifecycle.MAX_TEXT_LENGTH]  # in place of a leader's lessons learnt
    drill.save()


def _record_outcome_event(drill: Drill, playbook_name: str) -> None:
    details: dict[str, Any] = {"playbook": playbook_name, "incident": drill.incident_id}
    if drill.outcome:
        label = Outcome(drill.outcome).label.lower()
        record_event(events.COMPLETED, drill, by=SYSTEM, outcome=label, lessons=drill.lessons, **details)
    else:
        record_event(events.SKIPPED, drill, by=SYSTEM, reason=drill.lessons, **details)


def _resolve_incident(drill: Drill) -> str:
    """Resolve the drill's incident. Return a note if it must stay open, such as when a real alert has joined it."""
    if drill.incident is None or drill.incident.resolved_at:
        return ""
    try:
        incidents.resolve(drill.incident, by=SYSTEM)
    except ApplicationError as error:
        return f"{error.message} Later drills are skipped while it is open."
    return ""
