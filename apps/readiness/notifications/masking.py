"""Decides whether a problem is absent from a check only because a later problem hides it.

A cause has the form `<code>:<subject>`. The subject identifies an environment, a connection or a runner.
"""

from __future__ import annotations

from dataclasses import dataclass

from apps.readiness.models import Problem
from apps.readiness.results import CheckName, CheckResult, ReadinessState

# While a cause with this code lasts, these checks skip some or all of their work.
MASKED_CHECKS_BY_CODE = {
    "no_target": (CheckName.TARGET, CheckName.IMAGES, CheckName.SCHEMA, CheckName.BACKUP, CheckName.PLAYBOOK),
    "target_gone": (CheckName.TARGET, CheckName.IMAGES),
    "no_playbook": (
        CheckName.CREDENTIALS,
        CheckName.RUNNER,
        CheckName.BACKUP,
        CheckName.APPROVERS,
        CheckName.DRILL,
        CheckName.PLAYBOOK,
        CheckName.PLAYBOOK_CHECKS,
    ),
    "no_proposer": (CheckName.APPROVERS,),
    "no_approver": (CheckName.APPROVERS,),
    "no_backup": (CheckName.BACKUP,),
    "runner": (CheckName.RUNNER,),
    "runner_outdated": (CheckName.RUNNER,),
    "runner_denied": (CheckName.RUNNER,),
}


@dataclass(frozen=True)
class FailingResult:
    """A failing result, and the problem that tracks its cause. Results of several checks can share a problem."""

    result: CheckResult
    problem: Problem


def is_masked_by(problem: Problem, failure: FailingResult) -> bool:
    """Return True if `problem` may still exist, and was not found again only because the newer `failure` hides it."""
    is_confirmed_problem = problem.confirmed_state not in (ReadinessState.READY, ReadinessState.UNKNOWN)
    if not is_confirmed_problem:
        return False
    if failure.result.state == ReadinessState.UNKNOWN:
        # A check that has since become inconclusive cannot show that its earlier problem is gone.
        is_same_check = failure.result.name == problem.check_name
        failure_first_seen_at = failure.problem.first_seen_at
        return is_same_check and failure_first_seen_at > problem.first_seen_at
    if problem.confirmed_state == ReadinessState.NOT_READY and failure.result.state == ReadinessState.AT_RISK:
        return False  # a failure that blocks no rollback cannot be hiding a problem that does
    failure_state_changed_at = failure.problem.state_since
    is_later = failure_state_changed_at > problem.first_seen_at
    return is_later and _hides(failure.result.cause, problem)


def _hides(cause: str, problem: Problem) -> bool:
    """Return True if a failure with this cause, a key such as "credentials:<ID>", keeps `problem` from being found."""
    code, _, subject_id = cause.partition(":")
    if code == "credentials":  # the expiry of rejected credentials is not reported
        return problem.cause == f"credentials_expiry:{subject_id}"
    return problem.check_name in MASKED_CHECKS_BY_CODE.get(code, ())
