"""Decides whether a rollback helped and, if it did not, unblocks the releases that it replaced.

Only the portal's own measurements count. A run's state and its checks do not, because one person can cancel a run or
edit its playbook, and would then need no approval to redeploy.
"""

from __future__ import annotations

from collections.abc import Sequence
from datetime import datetime, timedelta
from typing import NamedTuple

from django.db import transaction
from django.db.models import Exists, F, OuterRef, Q, QuerySet, TextField
from django.db.models.functions import Cast, Coalesce, Now

from apps.core.clock import database_now
from apps.core.periodic_tasks import periodic_task
from apps.core.task_isolation import process_each
from apps.deployments.models import MONITORING_SOURCE, PUBLIC_URL_SOURCE, Environment, LivePeriod, VerificationState
from apps.deployments.services import lock_environment
from apps.health.metrics import METRIC_ROLES
from apps.health.models import ReleaseObservation
from apps.health.samples import SeriesKey, filter_measured, find_last_change, group_by_series, to_samples
from apps.releases.dependencies import list_failures
from apps.releases.tracking import withdraw_rollback_marks
from apps.releases.verification import list_regressed_series
from apps.rollbacks import events
from apps.rollbacks.models import Rollback
from apps.rollbacks.states import RollbackState
from apps.rollbacks.transitions import record_run_event
from apps.timeline.audit_log import SYSTEM, get_events_about
from apps.timeline.event_kinds import EventKind
from apps.timeline.models import Event

MIN_SETTLING_TIME = timedelta(minutes=1)  # for the target to start, and for traffic to reach it
SAMPLE_PERIOD = timedelta(minutes=1)
MIN_FAILED_ROUNDS = 2
MAX_VERIFICATION_DELAY = timedelta(minutes=15)  # a later regression may be a new failure
MAX_SWITCH_DELAY = timedelta(minutes=2)  # after the run has ended
MAX_RUN_AGE = timedelta(days=1)
RESULT_KINDS = [events.HELPED.name, events.DID_NOT_HELP.name, events.EFFECT_UNKNOWN.name]


class Result(NamedTuple):
    kind: EventKind
    reason: str = ""


def find_effectiveness_event(run: Rollback) -> Event | None:
    """Return the event that says whether the rollback helped, or None if that has not been assessed."""
    return get_events_about(run).filter(kind__in=RESULT_KINDS).first()


def has_helped(run: Rollback) -> bool | None:
    """Return whether the rollback helped, or None if that is unknown."""
    result = find_effectiveness_event(run) if run.approved_at else None
    return None if result is None or result.kind == events.EFFECT_UNKNOWN.name else result.kind == events.HELPED.name


def describe_ineffective(runs: Sequence[Rollback]) -> list[str]:
    """Return a message for each of the runs that did not help. One query."""
    results = Event.objects.filter(
        incident__in=[run.incident_id for run in runs],
        subject_id__in=[str(run.pk) for run in runs],
        kind=events.DID_NOT_HELP.name,
    )
    return list(results.order_by("pk").values_list("text", flat=True))


def get_unassessed_runs() -> QuerySet[Rollback]:
    """Return the recent rollbacks that made their target live, and have no result yet."""
    results = Event.objects.filter(
        organisation=OuterRef("organisation"),
        subject_kind="rollback",
        subject_id=Cast(OuterRef("pk"), TextField()),
        kind__in=RESULT_KINDS,
    )
    switches = LivePeriod.objects.filter(
        deployment=OuterRef("target"),
        started_at__gte=OuterRef("approved_at"),
        started_at__lte=Coalesce(OuterRef("finished_at"), Now()) + MAX_SWITCH_DELAY,
    )
    has_acted = Q(first_call_at__isnull=False) | Q(state=RollbackState.SUCCEEDED)
    recent = Rollback.objects.filter(has_acted, kind="rollback", approved_at__gt=Now() - MAX_RUN_AGE)
    recent = recent.exclude(target=F("previous"))  # the live release only stood in for a target
    return recent.filter(Exists(switches), ~Exists(results), previous__isnull=False, incident__drill=None)


@periodic_task("assess rollbacks", interval_seconds=30, due=[get_unassessed_runs])
def assess_due() -> int:
    """Store the result of each rollback for which it is known by now, and return their number."""
    return sum(process_each(get_unassessed_runs(), _assess))


@transaction.atomic
def _assess(run: Rollback) -> bool:
    environment = lock_environment(run.environment)
    if find_effectiveness_event(run):  # stored by another worker
        return False
    period = run.target.live_periods.filter(started_at__gte=run.approved_at).earliest("started_at")
    result = _evaluate(run, environment, period, database_now())
    if result is None:
        return False
    record_run_event(result.kind, run, by=SYSTEM, reference=run.reference, reason=result.reason)
    if result.kind == events.DID_NOT_HELP:
        withdraw_rollback_marks(environment, run)
    return True


def _evaluate(run: Rollback, environment: Environment, period: LivePeriod, now: datetime) -> Result | None:
    """Compare the target's `period` with the time before the run. Return None if it is too early to tell."""
    assert run.approved_at is not None
    settling_time = max(MIN_SETTLING_TIME, timedelta(seconds=environment.monitoring.warm_up_seconds))
    start = period.started_at + settling_time
    end = start + 2 * SAMPLE_PERIOD
    if now < end:
        return None
    since = min(run.incident.started_at, run.approved_at) - MAX_VERIFICATION_DELAY
    # Whoever chooses what is measured can make any release look broken.
    changed_at = find_last_change(environment, [PUBLIC_URL_SOURCE, MONITORING_SOURCE, *METRIC_ROLES], now)
    if changed_at and changed_at > since:
        return Result(events.EFFECT_UNKNOWN, "The monitoring settings changed around the time of the incident.")

    if result := _compare_probes(run, environment, start, min(end, period.ended_at or end)):
        return result

    deadline = start + MAX_VERIFICATION_DELAY
    if _has_same_regression(run, period, since, deadline):
        return Result(events.DID_NOT_HELP, f"Verification found the same regression on {run.target.version}.")
    if now < deadline and period.ended_at is None:
        return None
    return Result(events.EFFECT_UNKNOWN, "The portal did not measure the failure both before and after the switch.")


def _has_same_regression(run: Rollback, period: LivePeriod, since: datetime, until: datetime) -> bool:
    """Return whether the target's `period` regressed in every series that was failing before the run."""
    conclusive = ReleaseObservation.objects.filter(
        Q(found_regression=True) | Q(state=VerificationState.VERIFIED), finished_at__range=(since, until)
    ).order_by("finished_at")
    after = list_regressed_series(conclusive.filter(live_period=period).first())
    replaced = conclusive.filter(live_period__deployment=run.previous_id, live_period__ended_at__gte=run.approved_at)
    before = list_regressed_series(replaced.filter(live_period__started_at__lte=period.started_at).last())
    return bool(before) and before <= after


def _compare_probes(run: Rollback, environment: Environment, start: datetime, end: datetime) -> Result | None:
    """Check the paths that were failing before the run in a period after it. Return None without enough data."""
    assert run.approved_at is not None
    before = _check_paths(environment, run.approved_at - 2 * SAMPLE_PERIOD, run.approved_at)
    failing_paths = [path for path, is_failing in before.items() if is_failing]
    if not failing_paths or end - start < SAMPLE_PERIOD:
        return None
    overall = _check_paths(environment, start, end)
    latest = _check_paths(environment, end - SAMPLE_PERIOD / 2, end, min_failed_rounds=1) or overall
    if all(overall.get(path) and latest.get(path) for path in failing_paths):
        return Result(events.DID_NOT_HELP, f"The same synthetic checks kept failing on {run.target.version}.")
    if not all(latest.get(path) is False for path in failing_paths):
        return None
    if any(failure.ended_at for failure in list_failures(environment, run.approved_at, end)):
        return Result(events.EFFECT_UNKNOWN, "A dependency recovered at about the same time.")
    return Result(events.HELPED, f"The synthetic checks that were failing pass on {run.target.version}.")


def _check_paths(
    environment: Environment, since: datetime, until: datetime, min_failed_rounds: int = MIN_FAILED_ROUNDS
) -> dict[SeriesKey, bool]:
    """Return whether each path that was measured in the period was failing."""
    samples = to_samples(filter_measured(since, until).filter(environment=environment))
    is_failing_by_path = {}
    for path, series in group_by_series(samples).items():
        failure_counts = [sample.failures for sample in series if sample.failures]
        percent = 100 * sum(failure_counts) / sum(sample.requests for sample in series)
        is_failing_by_path[path] = (
            percent > environment.error_threshold_percent and len(failure_counts) >= min_failed_rounds
        )
    return is_failing_by_path
