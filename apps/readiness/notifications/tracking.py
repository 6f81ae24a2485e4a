"""Debounces check results: a change is notified only after a later evaluation confirms it."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from datetime import datetime, timedelta

from apps.deployments.events import ENVIRONMENT_ARCHIVED, SERVICE_ARCHIVED
from apps.readiness import rechecks
from apps.readiness.models import Problem
from apps.readiness.notifications.masking import FailingResult, is_masked_by
from apps.readiness.results import CheckName, CheckResult, ReadinessState
from apps.readiness.stored_results import StoredCheck
from apps.timeline.consumers import event_handler
from apps.timeline.models import Event

CONFIRMATION_DELAY = timedelta(minutes=1)
UNKNOWN_CONFIRMATION_DELAY = timedelta(minutes=30)  # outlasts most provider outages
TIME_CRITICAL_CHECKS = (CheckName.CREDENTIALS, CheckName.SCHEMA)


def track_problems(check: StoredCheck) -> None:
    """Update an environment's stored problems, one per cause, from its latest readiness check.

    Users are notified only of a state that has lasted for some time, so this may schedule another check to confirm it.
    """
    existing_problems = Problem.objects.filter(environment=check.environment).order_by("pk").select_for_update()
    problems = {problem.cause: problem for problem in existing_problems}
    latest_results = [entry.result for entry in check.results]
    failures = _get_failures_by_cause(latest_results)
    for cause, result in failures.items():
        if cause not in problems:
            problems[cause] = _build_problem(check, result)
        _apply_result(problems[cause], result, check.checked_at)

    failing_problems = [problems[cause] for cause in failures]
    unreported_problems = [problem for problem in problems.values() if problem.cause not in failures]
    # A problem is left as it is if a newer failure may have kept the check from detecting it.
    passing_problems = [problem for problem in unreported_problems if not _is_masked(problem, check, problems)]
    for problem in passing_problems:
        _set_state(problem, ReadinessState.READY, check.checked_at)
    # An expected problem stays unconfirmed, so that it is notified only if it stops being expected.
    expected_causes = {cause for cause, result in failures.items() if result.is_expected}
    for problem in (*failing_problems, *passing_problems):
        if problem.cause not in expected_causes:
            _confirm_or_schedule(problem, check)
        problem.save()


@event_handler("close archived readiness problems", ENVIRONMENT_ARCHIVED, SERVICE_ARCHIVED)
def close_archived_problems(event: Event) -> None:
    """Hand the problems of archived environments to the next dispatch, because no check will resolve them."""
    archived = Problem.objects.filter(organisation=event.organisation_id, environment__archived_at__isnull=False)
    locked_ids = archived.select_for_update(of=("self",)).order_by("pk").values("pk")
    Problem.objects.filter(pk__in=locked_ids).update(needs_notification=True)


def _get_failures_by_cause(results: Sequence[CheckResult]) -> dict[str, CheckResult]:
    """Return the worst result of each cause."""
    failures: dict[str, CheckResult] = {}
    worst_first = sorted(results, key=lambda result: ReadinessState.values.index(result.state))
    for result in worst_first:
        if result.state != ReadinessState.READY:
            failures.setdefault(result.cause, result)
    return failures


def _build_problem(check: StoredCheck, result: CheckResult) -> Problem:
    """Build a problem for the caller to save. Users are notified when its `confirmed_state` later changes.

    That state normally starts as READY, so that it changes if the failure lasts.
    """
    # Do not announce everything that an environment's first check finds, as after an upgrade or during setup.
    is_time_critical = result.name in TIME_CRITICAL_CHECKS and result.state != ReadinessState.UNKNOWN
    skips_notification = check.is_first and not is_time_critical
    return Problem(
        organisation_id=check.environment.organisation_id,
        environment=check.environment,
        cause=result.cause,
        first_seen_at=check.checked_at,
        state=result.state,
        state_since=check.checked_at,
        confirmed_state=result.state if skips_notification else ReadinessState.READY,
    )


def _apply_result(problem: Problem, result: CheckResult, checked_at: datetime) -> None:
    problem.check_name = result.name
    problem.message = result.message
    problem.fix_instruction = result.fix.full_instruction if result.fix else ""
    problem.fix_url = result.fix.url if result.fix else ""
    _set_state(problem, result.state, checked_at)


def _set_state(problem: Problem, state: ReadinessState, checked_at: datetime) -> None:
    if problem.state != state:
        problem.state = state
        problem.state_since = checked_at


def _is_masked(problem: Problem, check: StoredCheck, problems: Mapping[str, Problem]) -> bool:
    """Return whether one of the check's failures may be hiding the problem."""
    failing_results = [stored.result for stored in check.results if stored.result.state != ReadinessState.READY]
    return any(is_masked_by(problem, FailingResult(result, problems[result.cause])) for result in failing_results)


def _confirm_or_schedule(problem: Problem, check: StoredCheck) -> None:
    """Mark a problem for notification once its new state has persisted, or schedule a check for that time.

    `state` is the latest result, and `confirmed_state` is the last one that persisted. The caller saves the problem.
    """
    if problem.is_over:  # both states are READY
        # Even an unconfirmed problem can be listed in another environment's notification, so announce its end.
        problem.needs_notification = True
        return
    if problem.state == problem.confirmed_state:
        return

    delay = UNKNOWN_CONFIRMATION_DELAY if problem.state == ReadinessState.UNKNOWN else CONFIRMATION_DELAY
    confirms_at = problem.state_since + delay
    if confirms_at <= check.checked_at:
        problem.confirmed_state = problem.state
        problem.needs_notification = True
    else:
        rechecks.schedule_check(check.environment, no_later_than=confirms_at)
