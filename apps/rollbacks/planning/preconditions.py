"""Evaluates a plan's preconditions while it is built: the read-only checks that come before its first change.

Later checks verify the rollback and are expected to fail until it has happened, so they are not evaluated.
"""

from __future__ import annotations

import time
from collections.abc import Callable, Iterator, Sequence
from concurrent.futures import ThreadPoolExecutor, wait
from contextlib import contextmanager
from functools import partial

from django.core.exceptions import ObjectDoesNotExist
from django.db import connections

from apps.checks.url_checks import run_check
from apps.core.exceptions import InvalidInputError
from apps.deployments.models import Environment
from apps.playbooks.definition import MESSAGE_ROLES
from apps.providers.connections import DecryptionError, EncryptionKeysError
from apps.rollbacks.models import Finding
from apps.rollbacks.planning.approved_plan import PlannedStep
from apps.rollbacks.planning.formatting import as_sentence, get_executor_name
from apps.rollbacks.planning.plan_types import CheckSpec, StepSpec
from apps.rollbacks.planning.read_policy import ReadPolicy
from apps.rollbacks.states import StepKind
from rollback_portal.sdk.check_support import unknown_result
from rollback_portal.sdk.contract import CheckResult
from rollback_portal.sdk.outcomes import NON_DEFINITIVE_STATUSES
from rollback_portal.sdk.results import ErrorCause

TIMEOUT_SECONDS = 3.0  # for all checks together
MAX_CONCURRENT_CHECKS = 6

Check = Callable[[], CheckResult]


@contextmanager
def evaluate_preconditions(steps: Sequence[StepSpec], policy: ReadPolicy) -> Iterator[list[Finding]]:
    """Run a plan's initial checks in background threads during the `with` block. Call outside a transaction.

    The yielded list is filled when the block ends. A check that has no result in time is reported as unknown.
    """
    specs = list_preconditions(steps)
    findings: list[Finding] = []
    with run_checks(specs, policy, TIMEOUT_SECONDS) as results:
        yield findings
    # Raises InvalidInputError if a check failed in a way that would make the rollback fail.
    findings += [_build_finding(spec, result) for spec, result in zip(specs, results, strict=True)]


@contextmanager
def run_checks(specs: Sequence[StepSpec], policy: ReadPolicy, timeout_seconds: float) -> Iterator[list[CheckResult]]:
    """Run each check once during the `with` block, and fill the yielded list with their results when it ends."""
    deadline = time.monotonic() + timeout_seconds
    results: list[CheckResult] = []
    pool = ThreadPoolExecutor(MAX_CONCURRENT_CHECKS, thread_name_prefix="preconditions")
    try:
        futures = [pool.submit(_run_in_thread, _prepare_check(spec, policy)) for spec in specs]
        yield results
        wait(futures, max(0.0, deadline - time.monotonic()))
        timed_out = unknown_result(f"No response within {timeout_seconds:g}s.")
        results += [future.result() if future.done() else timed_out for future in futures]
    finally:
        pool.shutdown(wait=False, cancel_futures=True)


def list_preconditions(steps: Sequence[StepSpec]) -> list[StepSpec]:
    """Return the checks that precede the plan's first change, ignoring messages."""
    checks: list[StepSpec] = []
    for spec in steps:
        is_message = spec["kind"] == StepKind.ACTION and spec["role"] in MESSAGE_ROLES
        if spec["kind"] == StepKind.CHECK:
            checks.append(spec)
        elif not is_message and not spec.get("replaces_check"):  # the first change ends the preconditions
            return [check_step for check_step in checks if not _compares_row_counts(check_step)]
    return []  # a plan that changes nothing has no preconditions


def _compares_row_counts(spec: StepSpec) -> bool:
    """Return True if the check compares row counts with a baseline, and so cannot be evaluated in advance."""
    return bool(spec["check"].get("counts"))


def may_refuse_proposal(spec: StepSpec) -> bool:
    """Return True if a proposal is refused when this precondition fails."""
    is_metric = bool(spec["check"].get("unit"))  # it may be within its threshold by the time the step runs
    return not is_metric and spec["on_failure"] not in {"continue", "ask"}


def _prepare_check(spec: StepSpec, policy: ReadPolicy) -> Check:
    if "provider" in spec:
        return prepare_provider_check(PlannedStep(spec), policy)
    if reason := policy.authorise_url_check(spec):
        return partial(unknown_result, reason)
    return partial(_run_url_check, policy.environment, spec["check"])


def prepare_provider_check(planned_step: PlannedStep, policy: ReadPolicy) -> Check:
    """Load the connection in the calling thread, which may use the database, and return the check as a callable.

    If the policy forbids the check, the callable reports it as unknown without contacting the provider.
    """
    provider, call = planned_step.provider, planned_step.check_call
    try:
        access = planned_step.get_read_access(policy.environment)
    except ObjectDoesNotExist:
        return partial(unknown_result, f"The {get_executor_name(planned_step.spec)} connection no longer exists.")
    except (DecryptionError, EncryptionKeysError) as error:
        return partial(unknown_result, str(error))
    if reason := policy.authorise_check(planned_step.spec, provider, call):
        return partial(unknown_result, reason)
    return partial(provider.run_check, access, call)


def _run_url_check(environment: Environment, check: CheckSpec) -> CheckResult:
    """Request the URL once. A server error is inconclusive, because a failing service often fails intermittently."""
    url_result = run_check(environment, check)
    is_transient = url_result.status is None or url_result.status >= 500 or url_result.status in NON_DEFINITIVE_STATUSES
    is_transient_failure = is_transient and not url_result.ok  # a check that expects an error status can still pass
    if url_result.is_unknown:
        return CheckResult(passed=None, message=url_result.message)
    if is_transient_failure:
        cause = ErrorCause.from_status(url_result.status) if url_result.status else None
        return CheckResult(passed=None, message=url_result.message, cause=cause)
    return CheckResult(passed=url_result.ok, message=url_result.message)


def _run_in_thread(check: Check) -> CheckResult:
    try:
        return check()
    finally:
        connections.close_all()


def _build_finding(spec: StepSpec, check_result: CheckResult) -> Finding:
    """Return the finding for the approvers, or raise `InvalidInputError` if the failure would end the run."""
    step_label = f"Step {spec['position']} ({spec['name']})"
    message = as_sentence(check_result.message)
    if check_result.passed:
        return {"level": "ok", "text": f"{step_label} currently passes: {message}"}
    if check_result.passed is None:
        return {"level": "warning", "text": f"{step_label} could not be checked in advance: {message}"}
    if check_result.is_transient or not may_refuse_proposal(spec):
        return {"level": "warning", "text": f"{step_label} currently fails: {message}"}
    raise InvalidInputError(
        f"{step_label} would fail: {message} Nothing was changed. Check the inputs, or select another playbook.",
        code="precondition_failed",
        field="playbook",
    )
