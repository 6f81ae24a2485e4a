"""Checks that the rollback target still works at its deployment URL, if the environment allows that."""

from __future__ import annotations

from datetime import timedelta

from apps.core.clock import database_now, is_recent
from apps.databases.events import SCHEMA_STATUS_CHANGED
from apps.deployments.events import ENVIRONMENT_CHANGED
from apps.deployments.models import Deployment, Environment
from apps.health.path_types import PathState
from apps.readiness.context import CheckContext
from apps.readiness.fixes import Fix, FixAction
from apps.readiness.links import get_verdict_url
from apps.readiness.results import CheckName, CheckResult, ReadinessState
from apps.releases.targets import Trial, get_stored_trial, try_target
from apps.timeline.audit_log import get_events_about
from apps.timeline.clock_corrections import corrected_time
from rollback_portal.text import join_names

MAX_PASS_AGE = timedelta(hours=18)  # routine checks are up to six hours apart, so there is a trial every day
MAX_PROBLEM_AGE = timedelta(minutes=1)


def check_trial(context: CheckContext, target: Deployment) -> CheckResult | None:
    """Return the result of a trial, running one unless the last is still current. None if the target is not tried."""
    environment = context.environment
    has_host_problem = context.host_report and context.host_report.problem  # the availability check reports it
    if not environment.tries_target or has_host_problem:
        return None
    trial = get_stored_trial(target)
    if trial is None or context.is_requested or not _is_current(trial, environment):
        trial = try_target(target)
    if trial is None:
        return None
    if trial.outcome.state is PathState.PASSING:
        paths = join_names(row.path for row in trial.paths if row.target.state is PathState.PASSING)
        message = f"{target.version} served {paths} at its deployment URL within the last day."
        return CheckResult(CheckName.TARGET, ReadinessState.READY, message, value="Trial passed")
    if trial.outcome.is_faulty:
        fix = Fix(
            f"Restore what {target.version} needs, such as its schema or credentials, and check again. To use an older "
            "target, mark it as known bad.",
            get_verdict_url(target),
            FixAction.MARK_RELEASE,
            target.version,
        )
        message = f"{trial.description} An automatic rollback would wait for a person."
        return CheckResult(CheckName.TARGET, ReadinessState.AT_RISK, message, f"target_fails:{environment.pk}", fix)
    fix = Fix(
        f"{trial.outcome.remedy} Otherwise, turn off “Try the rollback target”.",
        f"{context.settings_url}#id_target_trials_enabled",
        FixAction.EDIT_SETTING,
    )
    message = f"Could not check whether {target.version} still works. {trial.outcome.detail}"
    return CheckResult(CheckName.TARGET, ReadinessState.UNKNOWN, message, f"target_untried:{environment.pk}", fix)


def _is_current(trial: Trial, environment: Environment) -> bool:
    """Return True if the trial is recent, and no release, schema change or new setting has followed it."""
    max_age = MAX_PASS_AGE if trial.outcome.state is PathState.PASSING else MAX_PROBLEM_AGE
    if not is_recent(trial.checked_at, database_now(), max_age):
        return False
    if environment.live_since and environment.live_since > trial.checked_at:
        return False
    changes = get_events_about(environment).filter(kind__in=[SCHEMA_STATUS_CHANGED.name, ENVIRONMENT_CHANGED.name])
    return not changes.alias(time=corrected_time("recorded_at")).filter(time__gt=trial.checked_at).exists()
