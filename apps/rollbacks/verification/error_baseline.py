"""Separates errors left by a rollback from pre-existing ones, which also occurred before the bad release."""

from __future__ import annotations

from dataclasses import replace
from datetime import datetime, timedelta

from django.db.models import Sum

from apps.checks.http import MIN_SAMPLE_SIZE, CheckResult, run_check
from apps.deployments.models import Deployment
from apps.rollbacks.models import Rollback
from apps.rollbacks.planning.plan_types import CheckSpec

BASELINE_WINDOW = timedelta(minutes=15)  # just before the bad release
MAX_ROLLOUT_DURATION = timedelta(hours=1)  # a longer wait means that the build was promoted later
NOISE_FACTOR = 1.5  # small samples give varying error rates


def run_url_check(run: Rollback, check: CheckSpec) -> CheckResult:
    """Run a URL check, tolerating an error rate that was already present before the release.

    The earlier rate comes from the portal's own probes. If there are too few of those, the result is left unchanged.
    """
    check_result = run_check(run.environment, check)
    release = run.previous if run.kind == "rollback" else None  # the release that is being rolled back
    if release is None:
        return check_result
    measured_percent = check_result.failing_percent
    if check_result.ok or measured_percent is None:
        return check_result

    baseline_percent = _get_baseline_error_rate(run, _get_rollout_start(release))
    if baseline_percent is None:
        return check_result
    threshold_percent = check["failing_percent"]
    if baseline_percent <= threshold_percent:  # the check would have passed before the release
        return check_result
    is_worse_than_before = measured_percent > baseline_percent * NOISE_FACTOR
    if is_worse_than_before:
        return check_result

    explanation = (
        f"The error rate was already {baseline_percent:.3g}% before {release.version} went live, so these "
        "errors have a different cause that this rollback will not fix."
    )
    passed_reading = ("done", explanation)  # a status and its text, as listed on the run's page
    return replace(check_result, ok=True, message=f"{check_result.message} {explanation}", readings=(passed_reading,))


def _get_rollout_start(release: Deployment) -> datetime:
    """Return when the release may first have served requests, which can be before the portal saw it live."""
    if release.served_at is None:
        return release.deployed_at
    if release.served_at - release.deployed_at > MAX_ROLLOUT_DURATION:  # the build was promoted much later
        return release.served_at
    return min(release.deployed_at, release.served_at)


def _get_baseline_error_rate(run: Rollback, released_at: datetime) -> float | None:
    """Return the error rate in percent just before the release, or None if the sample is too small."""
    rounds = run.environment.probe_rounds.filter(at__gte=released_at - BASELINE_WINDOW, at__lt=released_at)
    totals = rounds.aggregate(failures=Sum("failures"), requests=Sum("requests"))
    request_count = totals["requests"] or 0
    return 100.0 * totals["failures"] / request_count if request_count >= MIN_SAMPLE_SIZE else None
