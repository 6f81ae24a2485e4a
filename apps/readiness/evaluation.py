"""Runs every readiness check for an environment."""

from __future__ import annotations

from collections.abc import Callable, Iterable
from dataclasses import replace
from functools import partial

from django.urls import reverse

from apps.core.task_isolation import process_each
from apps.deployments.models import Environment
from apps.readiness import rate_limits
from apps.readiness.checks import (
    approvers,
    backup,
    credentials,
    drill,
    images,
    paging,
    playbook,
    playbook_checks,
    runner,
    schema,
    target,
)
from apps.readiness.context import CheckContext, build_context
from apps.readiness.fixes import Fix, FixAction
from apps.readiness.results import CheckName, CheckResult, ReadinessState, get_worst_state

Check = Callable[[CheckContext], Iterable[CheckResult]]

# In the order in which they run. The playbook check is last, because it reports only what no other check explains.
CHECKS: dict[CheckName, Check] = {
    CheckName.TARGET: target.run,
    CheckName.IMAGES: images.run,
    CheckName.SCHEMA: schema.run,
    # Checks that store facts for the planner go above this line, since the next one starts planning.
    CheckName.CREDENTIALS: credentials.run,
    CheckName.RUNNER: runner.run,
    CheckName.BACKUP: backup.run,
    CheckName.APPROVERS: approvers.run,
    CheckName.PAGING: paging.run,
    CheckName.DRILL: drill.run,
    CheckName.PLAYBOOK_CHECKS: playbook_checks.run,
    CheckName.PLAYBOOK: playbook.run,
}
INTERNAL_ERROR_CAUSE = "internal_error"


def evaluate(environment: Environment, *, is_requested: bool = False) -> list[CheckResult]:
    """Return the results of all checks. Reads from providers, so call it outside a transaction.

    A check that raises is logged and reported as unknown. Pass `is_requested` if a user asked for the evaluation.
    """
    # `process_each` logs an error and omits the result, so an empty list means that building the context failed.
    contexts = process_each([environment], partial(build_context, is_requested=is_requested))
    if not contexts:  # every result needs a check name, so errors outside any one check go under PLAYBOOK
        return [_build_error_result(CheckName.PLAYBOOK, environment)]
    context = contexts[0]

    # Results accumulate on the context, so that each check can read those of the checks before it.
    for name in CHECKS:
        context.earlier_results.extend(_run_isolated(name, context))
    rate_limits.back_off_if_limited(context)
    if context.has_planning_failed:
        context.earlier_results.append(_build_error_result(CheckName.PLAYBOOK, environment))

    all_results = context.earlier_results
    # Report each result under its underlying cause, such as a failing runner, and each cause only once per check.
    results = _merge_duplicates(_apply_root_cause(result, context) for result in all_results)
    display_order = list(CheckName)
    return sorted(results, key=lambda result: display_order.index(result.name))


def _run_isolated(name: CheckName, context: CheckContext) -> list[CheckResult]:
    """Run one check, and report it as unknown if it raises."""

    def check_readiness(_environment: Environment) -> list[CheckResult]:
        return list(CHECKS[name](context))

    # Even for one item, `process_each` logs an exception and backs off from retrying. It returns [] in that case.
    outcomes = process_each([context.environment], check_readiness, key=lambda environment: f"{environment.pk} {name}")
    return outcomes[0] if outcomes else [_build_error_result(name, context.environment)]


def _build_error_result(name: CheckName, environment: Environment) -> CheckResult:
    fix = Fix(
        "Check again. If it keeps failing, ask the portal's operator to look at the log.",
        reverse("releases:service", args=[environment.service.slug]),
        FixAction.CHECK_AGAIN,
    )
    message = "The check failed with an internal error."
    return CheckResult(name, ReadinessState.UNKNOWN, message, INTERNAL_ERROR_CAUSE, fix)


def _apply_root_cause(result: CheckResult, context: CheckContext) -> CheckResult:
    return replace(result, cause=context.root_causes.get(result.cause, result.cause))


def _merge_duplicates(results: Iterable[CheckResult]) -> list[CheckResult]:
    """Keep one result for each check and cause: the first of those with the worst state."""
    merged: list[CheckResult] = []
    for result in results:
        duplicate = _find_duplicate(result, merged)
        if duplicate is None:
            merged.append(result)
            continue
        is_worse = get_worst_state([duplicate, result]) != duplicate.state
        if is_worse:
            merged[merged.index(duplicate)] = result
    return merged


def _find_duplicate(result: CheckResult, others: Iterable[CheckResult]) -> CheckResult | None:
    """Return another result with the same check and cause. A result without a cause has no duplicates."""
    if not result.cause:
        return None
    return next((other for other in others if other.name == result.name and other.cause == result.cause), None)
