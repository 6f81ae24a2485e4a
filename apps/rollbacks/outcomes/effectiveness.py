"""Decides whether a rollback left the service better, the same or worse, and updates the releases' marks.

Only the portal's own measurements unblock a release. A run's state and its checks do not, because one person can cancel
a run or edit its playbook, and would then need no approval to redeploy.
"""

from __future__ import annotations

from dataclasses import asdict, replace

from django.db import transaction
from django.db.models import Exists, F, OuterRef, Q, QuerySet, TextField
from django.db.models.functions import Cast, Coalesce, Now

from apps.core.clock import database_now
from apps.core.periodic_tasks import periodic_task
from apps.core.task_isolation import process_each
from apps.deployments.models import BACKWARD_PURPOSES, Deployment, LivePeriod, RunPurpose, build_purpose_filter
from apps.deployments.services import lock_environment
from apps.health.periods import MAX_ROLLOUT_DURATION
from apps.health.round_queries import list_measured_rounds
from apps.health.run_outcome import OutcomeVerdict, RunOutcome
from apps.health.samples import MAX_WINDOW
from apps.releases.targets import filter_only_skipped
from apps.releases.tracking import (
    end_block_of_run,
    filter_marked_by_run,
    mark_rolled_back_by_run,
    withdraw_marks,
    withdraw_rollback_marks,
)
from apps.rollbacks import events
from apps.rollbacks.models import Rollback
from apps.rollbacks.outcomes.assessment import Assessment
from apps.rollbacks.outcomes.path_comparison import get_window
from apps.rollbacks.outcomes.restored_verdicts import MAX_RUN_AGE, clear_recovered_target, get_runs_with_failed_target
from apps.rollbacks.states import RollbackState
from apps.rollbacks.transitions import record_run_event
from apps.timeline.audit_log import SYSTEM, get_events_about
from apps.timeline.clock_state import adjust_time
from apps.timeline.event_kinds import EventKind
from apps.timeline.models import Event

RESULT_KINDS = [kind.name for kind in events.OUTCOME_EVENTS]
HELPED_BY_KIND = {
    events.HELPED.name: True,
    events.DID_NOT_HELP.name: False,
    events.MADE_WORSE.name: False,
}


def find_effectiveness_event(run: Rollback) -> Event | None:
    """Return the latest event that says whether the rollback helped, or None if that has not been assessed."""
    return get_events_about(run).filter(kind__in=RESULT_KINDS).newest_first().first()


def has_helped(run: Rollback) -> bool | None:
    """Return whether the failure ended after the rollback, or None if that is unknown or only partly true."""
    result = find_effectiveness_event(run) if run.approved_at else None
    return HELPED_BY_KIND.get(result.kind) if result else None


def get_unassessed_runs() -> QuerySet[Rollback]:
    """Return the rollbacks whose outcome can still change, and recent ones without any that switched releases."""
    results = Event.objects.filter(
        organisation=OuterRef("organisation"),
        subject_kind="rollback",
        subject_id=Cast(OuterRef("pk"), TextField()),
        kind__in=RESULT_KINDS,
    )
    switches = LivePeriod.objects.filter(
        Q(deployment=OuterRef("target")) | Q(deployment__release=OuterRef("target__release")),
        environment=OuterRef("environment"),
        started_at__gte=OuterRef("approved_at"),
        started_at__lte=Coalesce(OuterRef("finished_at"), Now()) + MAX_WINDOW,
    )
    is_rolling_out = Q(environment__desired=F("target")) & ~Q(finished_at__lt=Now() - MAX_ROLLOUT_DURATION)
    has_acted = Q(first_call_at__isnull=False) | Q(state__in=[RollbackState.RUNNING, RollbackState.SUCCEEDED])
    has_run_before = build_purpose_filter(RunPurpose.DEPLOY_FIX) & Q(target__served_at__lt=F("approved_at"))
    restores_release = build_purpose_filter(*BACKWARD_PURPOSES) | has_run_before
    recent = Rollback.objects.filter(restores_release, has_acted, approved_at__gt=Now() - MAX_RUN_AGE)
    recent = recent.exclude(target=F("previous"))  # the live release only stood in for a target
    recent = recent.filter(Exists(switches) | is_rolling_out, ~Exists(results), previous__isnull=False)
    new_ids = recent.filter(incident__drill=None).order_by().values("pk")
    open_ids = Rollback.objects.filter(is_being_assessed=True).order_by().values("pk")
    return Rollback.objects.filter(pk__in=new_ids.union(open_ids))


def expect_outcome(run: Rollback) -> bool:
    """Return whether the run's first outcome is due within minutes. If so, ensure that its event will be recorded."""
    if run.approved_at is None or not run.purpose.is_backward or get_window(run.environment) > MAX_WINDOW:
        return False
    if not list_measured_rounds(run.environment, run.approved_at - MAX_WINDOW, run.approved_at):
        return False
    return bool(get_unassessed_runs().filter(pk=run.pk, stored_outcome__isnull=True).update(is_being_assessed=True))


@periodic_task("assess rollbacks", interval_seconds=10, due=[get_unassessed_runs, get_runs_with_failed_target])
def assess_due() -> int:
    """Store each outcome that has become known, and return their number."""
    count = sum(process_each(get_unassessed_runs(), _assess))
    process_each(get_runs_with_failed_target(), clear_recovered_target)
    return count


@transaction.atomic
def _assess(run: Rollback) -> bool:
    # The engine also locks the run before the environment.
    run = Rollback.objects.select_for_update(no_key=True).get(pk=run.pk)
    stored = run.outcome
    if stored and not run.is_being_assessed:  # finished by another worker
        return False
    run.environment = lock_environment(run.environment)
    now = database_now()
    assessment = Assessment(run, now)
    outcome = stored if stored and not stored.is_unknown else assessment.evaluate() or stored
    if outcome is None:
        return False
    if stored is None or outcome.verdict != stored.verdict:
        _record_verdict(run, outcome)
    if outcome.is_worse:  # on every pass, because a switch that finishes late sets its marks after the verdict
        _unblock_skipped_releases(run)
    if outcome.is_worse and run.purpose.is_backward:  # a fix that was switched back still awaits a better one
        end_block_of_run(run.environment, run)
    if outcome.assessed_after_seconds is None and not outcome.is_unknown:
        assert run.approved_at is not None
        outcome = replace(outcome, assessed_after_seconds=(now - adjust_time(run.approved_at)).total_seconds())
    is_switching = (
        outcome.is_worse and run.is_target_in_place and not (run.finished_at and run.environment.desired_id is None)
    )
    is_open = is_switching or ((outcome.is_worse or outcome.is_unknown) and not assessment.is_over)
    if outcome != stored or not is_open:
        Rollback.objects.filter(pk=run.pk).update(stored_outcome=asdict(outcome), is_being_assessed=is_open)
    return outcome != stored


def _record_verdict(run: Rollback, outcome: RunOutcome) -> None:
    kind = events.UNDO_ASSESSED if run.purpose is RunPurpose.UNDO else _get_event_kind(outcome)
    if run.purpose.deploys_fix and kind in (events.DID_NOT_HELP, events.EFFECT_UNKNOWN):  # these describe marks
        kind = events.ROLL_FORWARD_ASSESSED
    record_run_event(kind, run, by=SYSTEM, reference=run.reference, reason=outcome.reason)
    if kind == events.DID_NOT_HELP:
        withdraw_rollback_marks(run.environment, run)
    elif kind == events.MADE_WORSE and run.purpose.is_backward and run.previous and run.is_target_in_place:
        mark_rolled_back_by_run(run.previous, run.target, run)  # a switch that never finished has marked nothing


def _unblock_skipped_releases(run: Rollback) -> None:
    """One of them may be the only release that works. The release that the run left stays marked."""
    others = [row.pk for row in filter_marked_by_run(run.environment, run) if not _is_replaced_release(row, run)]
    if others:
        withdraw_marks(list(filter_only_skipped(run.environment.deployments.filter(pk__in=others))), run)


def _is_replaced_release(deployment: Deployment, run: Rollback) -> bool:
    return deployment == run.previous or deployment.has_same_release(run.previous)


def _get_event_kind(outcome: RunOutcome) -> EventKind:
    match outcome.verdict:
        case OutcomeVerdict.BETTER:
            return events.HELPED if outcome.has_recovered else events.PARTLY_HELPED
        case OutcomeVerdict.SAME:
            return events.DID_NOT_HELP
        case OutcomeVerdict.WORSE:
            return events.MADE_WORSE
    return events.EFFECT_UNKNOWN
