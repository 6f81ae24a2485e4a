"""Tries the target of each proposal in the background, and again every minute while it awaits approval.

The result is advice. It is not part of the plan, and neither a vote nor a run waits for it.
"""

from __future__ import annotations

from dataclasses import dataclass
from datetime import timedelta

from django.db import transaction
from django.db.models import Q, QuerySet
from django.db.models.functions import Now
from django.utils import timezone

from apps.accounts.models import Organisation
from apps.core.leases import Lease, process_per_destination
from apps.core.periodic_tasks import periodic_task
from apps.deployments.models import Deployment
from apps.releases.targets import Trial, get_stored_trial, try_target
from apps.releases.tracking import record_targets_change
from apps.rollbacks import events
from apps.rollbacks.models import Rollback
from apps.rollbacks.outcomes.commits.queue import MAX_PROPOSAL_AGE
from apps.rollbacks.outcomes.effects import get_planned_effects
from apps.rollbacks.states import RollbackState
from apps.rollbacks.transitions import record_run_event
from apps.timeline.audit_log import SYSTEM, get_events_about

TRIAL_INTERVAL = timedelta(minutes=1)  # the lease is never released, so it also spaces the trials


@dataclass(frozen=True)
class RunTrial:
    """The trial to show for a run. `result` is None until the first has finished."""

    result: Trial | None


def get_run_trial(run: Rollback) -> RunTrial | None:
    """Return the trial of an unfinished run's target, or None if it has none. Calls no provider."""
    if run.finished_at or not run.environment.tries_target or not _restores_release(run):
        return None
    trial = get_stored_trial(run.target)
    if trial and trial.checked_at > run.proposed_at - TRIAL_INTERVAL:
        return RunTrial(trial)
    is_due = run.state == RollbackState.AWAITING_APPROVAL and run.proposed_at > timezone.now() - MAX_PROPOSAL_AGE
    return RunTrial(None) if is_due and run.target_id != run.environment.live_id else None


def get_due_targets() -> QuerySet[Deployment]:
    return Deployment.objects.filter(pk__in=_filter_proposals().values("target"), next_trial_at__lte=Now())


@periodic_task("try proposed targets", interval_seconds=2, due=[get_due_targets])
def try_proposed_targets() -> int:
    """Try the targets that are due, concurrently for different environments, and return their number."""
    due = get_due_targets()
    return len(process_per_destination(due, "next_trial_at", TRIAL_INTERVAL, _try_for_runs, destination="environment"))


def _filter_proposals() -> QuerySet[Rollback]:
    return Rollback.objects.filter(
        Q(state=RollbackState.AWAITING_APPROVAL) | Q(finished_at=None, proposed_at__gt=Now() - TRIAL_INTERVAL),
        environment__tries_target=True,
        environment__archived_at=None,
        organisation__in=Organisation.objects.all(),  # lets Postgres use the index on (organisation, proposed_at)
        proposed_at__gt=Now() - MAX_PROPOSAL_AGE,
    )


def _restores_release(run: Rollback) -> bool:
    return run.purpose.is_backward and get_planned_effects(run).release is not None


def _try_for_runs(lease: Lease[Deployment]) -> None:
    """Try a target. Record each run's first result and every change of state, which also updates open pages."""
    target = lease.row
    runs = [run for run in _filter_proposals().filter(target=target) if _restores_release(run)]
    previous = get_stored_trial(target)
    trial = try_target(target) if runs else None
    if trial is None:
        return
    has_changed = previous is None or previous.outcome.state != trial.outcome.state
    with transaction.atomic():
        for run in runs:
            if has_changed or not get_events_about(run).filter(kind=events.TARGET_TRIED.name).exists():
                record_run_event(events.TARGET_TRIED, run, by=SYSTEM, summary=trial.description)
        if has_changed:
            record_targets_change(target.environment)
