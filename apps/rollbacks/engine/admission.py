"""Admission of approved runs: a run supersedes one that is only monitoring, and waits for any other.

A run that has waited starts only if production is unchanged since planning and its approval is still valid.
"""

from __future__ import annotations

from apps.core.clock import database_now
from apps.rollbacks import events, lifecycle, recovery
from apps.rollbacks.engine import run_end
from apps.rollbacks.environment_queue import list_runs_ahead
from apps.rollbacks.lease.lease import revoke
from apps.rollbacks.lease.leased_run import LeasedRun
from apps.rollbacks.models import Rollback, RollbackGroup, Step
from apps.rollbacks.outcomes.effects import store_effects
from apps.rollbacks.planning.formatting import as_sentence
from apps.rollbacks.planning.new_risks import describe_new_risk
from apps.rollbacks.planning.new_verdicts import REPROPOSAL_ADVICE, describe_new_verdict
from apps.rollbacks.states import RollbackState, StepState
from apps.rollbacks.transitions import record_run_event, transition_run, transition_step
from apps.rollbacks.verification import hold_time
from apps.timeline.audit_log import SYSTEM
from apps.timeline.models import Event
from rollback_portal.sdk.durations import format_duration

QUEUE_EVENT_KINDS = (events.QUEUED.name, events.DEQUEUED.name)


def try_admit(leased_run: LeasedRun) -> bool:
    """Return True if this queued rollback may start now, or False if it must keep waiting or has been cancelled.

    Earlier runs in the environment are ended if they are only monitoring their result. Any other makes this run wait.
    """
    run = leased_run.rollback
    earlier_runs = list_runs_ahead(run)
    if not all(run.is_only_monitoring() for run in earlier_runs):
        return False
    for earlier_run in earlier_runs:
        with leased_run.fenced():  # a transaction that fails if this worker has lost the run's lease
            is_superseded = supersede(earlier_run, run)
            if not is_superseded:
                return False
    if _was_waiting(run):  # its plan or approval may have become outdated in the queue
        return _start_or_cancel_after_wait(leased_run)
    return True


def has_stage_started(member: Rollback) -> bool:
    """Return True if the coordinator has admitted this member of a group."""
    return RollbackGroup.objects.filter(members=member, current_stage__gte=member.group_stage).exists()


def _was_waiting(run: Rollback) -> bool:
    """Return True if the run's latest queue event shows that it was waiting for another run."""
    queue_events = Event.objects.filter(
        organisation_id=run.organisation_id, subject_kind="rollback", subject_id=str(run.pk), kind__in=QUEUE_EVENT_KINDS
    )
    return queue_events.newest_first().values_list("kind", flat=True).first() == events.QUEUED.name


def _start_or_cancel_after_wait(leased_run: LeasedRun) -> bool:
    """Start a run that waited in the queue and return True, or cancel it if it is no longer valid."""
    # This transaction raises if the worker has lost its lease on the run, or if the run has changed since it was read.
    with leased_run.fenced_if_unchanged() as run:
        if reason := _get_cancellation_reason(run):
            transition_run(run, RollbackState.CANCELLED, reason=reason)
            record_run_event(events.CANCELLED, run, by=SYSTEM, title=run.title, summary=reason)
            return False
        record_run_event(events.DEQUEUED, run, by=SYSTEM, title=run.title)
        lifecycle.begin(run, SYSTEM)
    return True


def _get_cancellation_reason(run: Rollback) -> str:
    if lifecycle.is_stale(run):
        return "The environment changed while this run was queued. The run changed nothing. Propose it again."
    if verdict := describe_new_verdict(run):  # new evidence against the target release
        return f"{verdict} Nothing was changed. {REPROPOSAL_ADVICE}"
    if risk := describe_new_risk(run):
        return f"The run changed nothing, because {risk}. Propose it again."
    if database_now() >= run.approval_request.expires_at:
        return "The approval expired while this run was queued. Nothing was changed. Propose it again."
    return ""


def supersede(earlier_run: Rollback, run: Rollback) -> bool:
    """Skip the remaining monitoring of `earlier_run`, and end it so that `run` can start.

    Return False, changing nothing, if the earlier run may still make changes.
    """
    earlier_run = lifecycle.lock(earlier_run)
    if not earlier_run.is_only_monitoring():
        return False
    revoke(earlier_run)  # takes away its lease, so that its worker can no longer write

    monitoring_step, *later_steps = earlier_run.list_remaining_steps()
    progress_text = _describe_monitoring_progress(monitoring_step)
    message = f"Superseded by {run.reference}."
    transition_step(monitoring_step, StepState.SKIPPED, message=f"{message} {progress_text}")
    for step in later_steps:
        transition_step(step, StepState.SKIPPED, message=message)

    transition_run(
        earlier_run,
        RollbackState.SUPERSEDED,
        reason=f"Changes were applied, but {run.reference} started before monitoring finished. {progress_text}",
    )
    store_effects(earlier_run)
    record_run_event(
        events.SUPERSEDED, earlier_run, by=SYSTEM, title=earlier_run.title, next=run.reference, seen=progress_text
    )
    run_end.apply_follow_up(earlier_run)  # records the live release and opens checklists, as after a success
    # Update the earlier run's incident, unless the new run is about to continue rolling it back.
    if earlier_run.incident_id != run.incident_id:
        recovery.end_after_run(earlier_run)
    return True


def _describe_monitoring_progress(step: Step) -> str:
    """Describe how far an interrupted check had got, given that it had to keep passing for a set time."""
    progress = hold_time.parse_progress(step.hold_progress)
    assert progress
    summary = (
        f"“{step.name}” had been passing for {format_duration(progress.passed_for)} of the required "
        f"{format_duration(progress.required)}."
    )
    latest_readings = " ".join(line["text"] for line in step.readings)
    return f"{summary} {as_sentence(latest_readings)}".strip()
