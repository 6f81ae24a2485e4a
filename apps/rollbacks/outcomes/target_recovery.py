"""Follows a target that failed after a rollback, until it recovers or is replaced. The caller holds both locks."""

from __future__ import annotations

from dataclasses import replace
from datetime import datetime, timedelta

from apps.health.definition import list_paths
from apps.health.path_types import PathState
from apps.health.paths import has_stopped_failing
from apps.health.run_outcome import PathOutcome, RunOutcome
from apps.health.status import get_recovery_health
from apps.health.warning_kinds import WarningKind
from apps.health.window import Interval
from apps.releases.verification import list_adverse_observations, withdraw_ended_failures
from apps.rollbacks import events
from apps.rollbacks.models import Rollback
from apps.rollbacks.outcomes.path_comparison import compare_paths, get_window, judge_rollback
from apps.rollbacks.outcomes.regression_comparison import has_regression_ended
from apps.rollbacks.transitions import record_run_event
from apps.timeline.audit_log import SYSTEM

MAX_RECOVERY_WAIT = timedelta(days=1)


def awaits_recovery(run: Rollback, outcome: RunOutcome, now: datetime) -> bool:
    """Return whether the live target has failed, and may yet recover. An undo's target is known to be faulty."""
    assert run.approved_at is not None
    environment = run.environment
    if run.purpose.restores_known_fault or environment.archived_at or now - run.approved_at > MAX_RECOVERY_WAIT:
        return False
    if environment.live is None or not run.is_target(environment.live):
        return False
    has_switched_again = environment.live_periods.filter(started_at__gte=run.approved_at).count() > 1
    return not has_switched_again and (outcome.has_standing_failure or bool(list_adverse_observations(environment)))


def follow_target(run: Rollback, outcome: RunOutcome, now: datetime) -> RunOutcome:
    """Return the outcome with what has become of its target, and record any change. Its table stays as it was."""
    assert run.approved_at is not None
    environment = run.environment
    is_worse = outcome.is_worse and not outcome.has_ended
    if is_worse and (not run.is_target_in_place or environment.archived_at):
        return replace(outcome, has_ended=True)
    may_recover = awaits_recovery(run, outcome, now)
    if not (is_worse or may_recover):
        return outcome
    if Rollback.objects.active().filter(undoes_id=run.pk, steps__started_at__isnull=False).exists():
        return outcome  # a recovery may be that of the undo

    before = {row.path: row.before for row in outcome.paths}
    interval = Interval(max(run.approved_at, now - get_window(environment)), now)
    # Nothing checks the assets of a target that was down until it is verified again, which must not prolong the outage.
    paths = compare_paths(environment, before, interval, awaits_assets=False)
    has_recovered = False
    if may_recover and _is_working(run, outcome, paths, now):
        has_recovered = withdraw_ended_failures(environment, now)
    if is_worse and (has_recovered or _is_no_longer_worse(run, outcome, paths, now)):
        record_run_event(events.WORSE_OUTCOME_ENDED, run, by=SYSTEM, reference=run.reference)
        outcome = replace(outcome, has_ended=True, is_repaired=environment.live_id != run.previous_id)
    if has_recovered and outcome.has_standing_failure:
        record_run_event(events.TARGET_RECOVERED, run, by=SYSTEM, reference=run.reference, version=run.target.version)
        outcome = replace(outcome, has_ended=True, has_target_recovered=True)
    return outcome


def _is_working(run: Rollback, outcome: RunOutcome, paths: tuple[PathOutcome, ...], now: datetime) -> bool:
    """Return whether every path passes, for longer than its errors would allow, and health has nothing against it."""
    environment = run.environment
    if environment.desired_id or any(row.after.state in (PathState.FAILING, PathState.CHANGED) for row in paths):
        return False
    health = get_recovery_health(environment, now)
    is_in_doubt = health.is_recovery_unconfirmed or health.has_warning(WarningKind.ALERT_FIRING)
    if not health.fresh or health.rules_out_recovery or is_in_doubt:
        return False
    measured = {*list_paths(environment), *(row.path for row in paths if row.after.is_passing)}
    return all(
        has_stopped_failing(environment, row.path, row.after.impact_percent, now)
        for row in outcome.paths
        if row.after.is_failing and row.path in measured
    )


def _is_no_longer_worse(run: Rollback, outcome: RunOutcome, paths: tuple[PathOutcome, ...], now: datetime) -> bool:
    if any(row.before.is_passing and row.after.is_unavailable for row in paths):
        return False  # the rates of a site that keeps going down can look like an improvement
    broken = {row.path for row in outcome.worse_paths}.intersection(list_paths(run.environment))
    if outcome.has_regression:
        has_improved = has_regression_ended(run.environment, now)
    elif broken:
        has_improved = all(row.after.is_passing or not row.is_unknown for row in paths if row.path in broken)
    else:  # they are no longer monitored, so rely on the paths that are
        has_improved = any(row.after.is_passing for row in paths) and not any(row.after.is_failing for row in paths)
    return has_improved and not judge_rollback(paths, run.target.version).is_worse
