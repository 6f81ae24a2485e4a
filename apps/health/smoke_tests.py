"""Selects and describes the smoke test results that stand among a release's runs."""

from __future__ import annotations

from collections.abc import Sequence
from datetime import datetime
from uuid import UUID

from django.db.models import QuerySet

from apps.health.models import SmokeTest, SmokeTestState


def filter_smoke_tests(deployment_id: UUID | None) -> QuerySet[SmokeTest]:
    """Return the deployment's own tests, oldest first."""
    tests = SmokeTest.objects.filter(live_period__deployment=deployment_id)
    return tests.select_related("live_period").order_by("started_at", "pk")


def select_results(tests: Sequence[SmokeTest]) -> dict[str, SmokeTest]:
    """Return the run that stands for each name, among one release's. A run without a result replaces no result."""
    runs_by_name: dict[str, list[SmokeTest]] = {}
    for test in tests:
        has_result = test.state in (SmokeTestState.PASSED, SmokeTestState.FAILED)
        if has_result or (test.state != SmokeTestState.DISCARDED and test.live_period.ended_at is None):
            runs_by_name.setdefault(test.name, []).append(test)
    return {name: _select_result(runs) for name, runs in sorted(runs_by_name.items())}


def _select_result(runs: Sequence[SmokeTest]) -> SmokeTest:
    passes = [run for run in runs if run.state == SmokeTestState.PASSED]
    failures = [run for run in runs if run.state == SmokeTestState.FAILED]
    if passes:
        # Only a run that started after a failure clears it, so it does not matter which parallel job ends last.
        failures = [run for run in failures if run.finished_at and run.finished_at >= passes[-1].started_at]
    if failures:
        return max(reversed(failures), key=lambda run: (run.is_regression, run.counts_against_release))
    return (passes or runs)[-1]


def describe_result(test: SmokeTest, version: str, now: datetime) -> str:
    """Return a predicate such as "fails on v2.4"."""
    state = test.get_state(now)
    if state == SmokeTestState.PASSED:
        return f"passed on {version}{' after a retry' if len(test.exit_codes) > 1 else ''}"
    if state == SmokeTestState.FAILED:
        return f"{'failed' if test.live_period.ended_at else 'fails'} on {version}"
    if state == SmokeTestState.DISCARDED:
        return f"was discarded, because {version} did not stay live"
    return f"is running on {version}" if state == SmokeTestState.RUNNING else f"gave no result on {version}"


def describe_test(test: SmokeTest, version: str, now: datetime) -> str:
    """Return the result as a sentence and, for a failure, what it was compared with."""
    result = f"{test.subject} {describe_result(test, version, now)}"
    if test.state != SmokeTestState.FAILED:
        return f"{result}."
    if test.other_cause:
        return f"{result}, but the release may not be the cause. {test.other_cause}"
    if test.exit_codes[-1] is None:
        return f"{result}, and its retry did not finish."
    if test.baseline_version == version:
        return f"{result}, where it passed earlier."
    if test.baseline_version:
        return f"{result} and passed on {test.baseline_version}."
    return f"{result}, and has no pass to compare with."
