"""Separates errors left by a rollback from pre-existing ones, which also occurred before the bad release."""

from __future__ import annotations

from dataclasses import replace
from datetime import datetime, timedelta

from django.db.models import Sum

from apps.checks.url_checks import MIN_SAMPLE_SIZE, CheckResult, run_check
from apps.deployments.models import Deployment
from apps.rollbacks.models import Rollback
from apps.rollbacks.planning.plan_types import CheckSpec

BASELINE_WINDOW = timedelta(minutes=15)  # just before the bad release
MAX_ROLLOUT_DURATION = timedelta(hours=1)  # a longer wait means that the build was promoted later
NOISE_FACTOR = 1.5  # small samples give varying error rates


def run_url_check(run: Rollback, check: CheckSpec) -> CheckResult:
    """Run a URL check, and pass it despite a high error rate if that rate predates the release being rolled back."""
    check_result = run_check(run.environment, check)
    rolled_back_release = run.previous if run.kind == "rollback" else None
    if rolled_back_release is None:
        return check_result
    measured_percent = check_result.failing_percent
    if check_result.ok or measured_percent is None:
        return check_result

    baseline_percent = _get_baseline_error_rate(run, _get_rollout_start(rolled_back_release))
    if baseline_percent is None:  # too few probes from before the release
        return check_result
    threshold_percent = check["failing_percent"]
    was_healthy_before = baseline_percent <= threshold_percent
    is_worse_than_before = measured_percent > baseline_percent * NOISE_FACTOR
    if was_healthy_before or is_worse_than_before:
        return check_result

    version = rolled_back_release.version
    explanation = (
        f"The error rate was already {baseline_percent:.3g}% before {version} went live, so these "
        "errors have a different cause that this rollback will not fix."
    )
    passed_reading = ("done", explanation)  # a status and its text, as listed on the run's page
    return replace(check_result, ok=True, message=f"{check_result.message} {explanation}", readings=(passed_reading,))


def _get_rollout_start(release: Deployment) -> datetime:
    """Return when the release may first have served requests, which can be before the portal saw it live."""
    first_seen_live_at = release.served_at
    if first_seen_live_at is None:
        return release.deployed_at
    was_promoted_later = first_seen_live_at - release.deployed_at > MAX_ROLLOUT_DURATION
    if was_promoted_later:  # it received no traffic when it was deployed
        return first_seen_live_at
    return min(release.deployed_at, first_seen_live_at)  # during a rollout, it may serve from the earlier of the two


def _get_baseline_error_rate(run: Rollback, released_at: datetime) -> float | None:
    """Return the error rate in percent just before the release, or None if the sample is too small."""
    rounds = run.environment.probe_rounds.filter(at__gte=released_at - BASELINE_WINDOW, at__lt=released_at)
    totals = rounds.aggregate(failures=Sum("failures"), requests=Sum("requests"))
    request_count = totals["requests"] or 0
    return 100.0 * totals["failures"] / request_count if request_count >= MIN_SAMPLE_SIZE else None
