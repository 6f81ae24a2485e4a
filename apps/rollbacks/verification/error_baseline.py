"""Separates errors left by a rollback from pre-existing ones, which also occurred before the bad release."""

from __future__ import annotations

from dataclasses import asdict, replace

from django.utils import timezone

from apps.checks.url_checks import MIN_SAMPLE_SIZE, CheckResult, run_check
from apps.health.models import VerificationSample
from apps.health.page_changes import find_changes
from apps.health.samples import get_totals_before
from apps.incidents.causes import get_failure_start_before, get_go_live
from apps.rollbacks.models import Rollback
from apps.rollbacks.planning.plan_types import CheckSpec
from apps.rollbacks.verification.asset_checks import add_asset_check

NOISE_FACTOR = 1.5  # small samples give varying error rates


def _add_page_changes(run: Rollback, result: CheckResult) -> CheckResult:
    """Say which paths answered with a different page. That may be intended, so it does not fail the check."""
    samples = [VerificationSample(measured_at=timezone.now(), **asdict(totals)) for totals in result.path_totals]
    changes = find_changes(run.environment, samples).values()
    notes = [f"Recovery of {change.path} is not confirmed. {change.description}" for change in changes]
    readings = (*result.readings, *(("unknown", note) for note in notes))
    return replace(result, message=" ".join([result.message, *notes]), readings=readings)


def run_url_check(run: Rollback, check: CheckSpec) -> CheckResult:
    """Run a URL check. One that measures the error rate also checks the monitored pages and their assets."""
    check_result = _add_page_changes(run, run_check(run.environment, check))
    return add_asset_check(run, _allow_earlier_errors(run, check, check_result))


def _allow_earlier_errors(run: Rollback, check: CheckSpec, check_result: CheckResult) -> CheckResult:
    """Pass the check despite a high error rate if that rate predates the release being rolled back."""
    rolled_back_release = run.previous if run.purpose.is_backward else None
    if rolled_back_release is None:
        return check_result
    measured_percent = check_result.failing_percent
    if check_result.ok or measured_percent is None:
        return check_result

    failed_at = get_failure_start_before(run.incident, run.environment_id, run.approved_at)
    go_live = get_go_live(rolled_back_release, failed_at)
    baseline = get_totals_before(run.environment, rolled_back_release, go_live.at)
    if baseline is None or baseline.requests < MIN_SAMPLE_SIZE:
        return check_result
    baseline_percent = baseline.percent
    threshold_percent = check["failing_percent"]
    was_healthy_before = baseline_percent <= threshold_percent
    is_worse_than_before = measured_percent > baseline_percent * NOISE_FACTOR
    if was_healthy_before or is_worse_than_before:
        return check_result

    version = rolled_back_release.version
    explanation = (
        f"The error rate was already {baseline_percent:.3g}% before {version} went live, and is not "
        "much higher now. The check passes, but these errors remain."
    )
    passed_reading = ("done", explanation)  # a status and its text, as listed on the run's page
    return replace(check_result, ok=True, message=f"{check_result.message} {explanation}", readings=(passed_reading,))
