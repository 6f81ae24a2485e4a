"""Runs the checks of an approved plan that a provider evaluates."""

from __future__ import annotations

from datetime import datetime

from django.utils import timezone

from apps.rollbacks.models import StepBaseline
from apps.rollbacks.planning.approved_plan import PlannedStep
from apps.rollbacks.verification import measured_window, row_counts
from rollback_portal.sdk.contract import CheckResult, ConnectionConfig, Verification, VerificationStatus

MIN_POLL_SECONDS = 5.0
MAX_POLL_SECONDS = 30.0
POLLS_PER_WINDOW = 30  # a five-minute metric changes slowly, and sources have rate limits


def run_provider_check(
    planned_step: PlannedStep, access: ConnectionConfig, baseline: StepBaseline, since: datetime | None = None
) -> CheckResult:
    """Run the check once. Never raises. Call outside a transaction.

    Row counts are compared with `baseline`. Metrics use only data after `since`, the time of the run's last change.
    """
    if since and measured_window.is_windowed(planned_step):
        return measured_window.examine_since(planned_step, access, since, timezone.now())
    check_result = planned_step.provider.run_check(access, planned_step.check_call)
    if planned_step.compares_row_counts:
        return row_counts.compare(check_result, baseline, planned_step.check_call.parameters)
    return check_result


def to_verification(check_result: CheckResult) -> Verification:
    """Convert a check result to a verification. An unreadable result is pending, as is a pass on incomplete data."""
    passed = None if check_result.passed and check_result.incomplete_reason else check_result.passed
    statuses = {
        True: VerificationStatus.SATISFIED,
        None: VerificationStatus.NOT_YET,
        False: VerificationStatus.VIOLATED,
    }
    return Verification(
        statuses[passed],
        check_result.message,
        check_result.readings,
        check_result.counts,
        check_result.cause,
        build=check_result.build,
    )


def get_poll_seconds(planned_step: PlannedStep) -> float:
    """Return the poll interval, scaled to the check's window."""
    window_minutes = planned_step.spec["check"]["parameters"].get("window_minutes")
    if not isinstance(window_minutes, int | float):
        return MIN_POLL_SECONDS
    return min(max(window_minutes * 60 / POLLS_PER_WINDOW, MIN_POLL_SECONDS), MAX_POLL_SECONDS)
