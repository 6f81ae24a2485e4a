"""What is known about each of the playbook's checks, as stored in `EnvironmentReadiness.check_records`."""

from __future__ import annotations

from dataclasses import dataclass, replace
from datetime import datetime, timedelta
from enum import StrEnum

from pydantic import TypeAdapter

from apps.deployments.models import Deployment
from apps.readiness.stored_results import make_storable
from apps.rollbacks.planning import StepSpec, as_sentence
from rollback_portal.sdk.contract import CheckResult, ErrorCategory
from rollback_portal.sdk.results import INCONCLUSIVE_CATEGORIES

CONFIRMATION_DELAY = timedelta(seconds=30)  # less than the delay after which a new problem is checked again
MAX_INTERVAL = timedelta(hours=4)  # less than the shortest interval between routine readiness checks
QUIET_INTERVAL = timedelta(hours=8)  # for a problem in an environment that wants no regular requests


class CheckOutcome(StrEnum):
    """The result of one attempt. `UNSTABLE` is a failure that may clear by itself, such as a metric's or a 503."""

    PASSED = "passed"
    FAILED = "failed"
    UNSTABLE = "unstable"
    DENIED = "denied"  # the provider refused to run the check
    UNKNOWN = "unknown"
    NO_DATA = "no_data"


@dataclass(frozen=True)
class CheckRecord:
    """A check's outcome, first seen at `since` and last at `observed_at`, when `version` was live.

    A later attempt that was inconclusive changes only `attempted_at` and `attempted_release_id`.
    """

    outcome: CheckOutcome
    message: str
    version: str
    since: datetime
    observed_at: datetime
    attempted_at: datetime
    attempted_release_id: str
    passed_release_id: str = ""  # the last release on which it passed

    @property
    def is_confirmed(self) -> bool:
        return self.observed_at - self.since >= CONFIRMATION_DELAY

    def is_due(self, now: datetime, *, is_continuous: bool) -> bool:
        """Return whether to repeat the check although nothing has changed. A problem is retried with backoff."""
        elapsed = now - self.attempted_at
        if elapsed < timedelta(0):  # the clock was wrong
            return True
        if self.outcome in (CheckOutcome.PASSED, CheckOutcome.NO_DATA):
            return is_continuous and elapsed >= MAX_INTERVAL
        problem_age = self.attempted_at - self.since
        if problem_age < CONFIRMATION_DELAY:
            return now - self.since >= CONFIRMATION_DELAY
        return elapsed >= (min(problem_age, MAX_INTERVAL) if is_continuous else QUIET_INTERVAL)

    def update(self, attempt: CheckRecord) -> CheckRecord:
        """Return the record after another attempt. Only a pass ends a conclusive failure."""
        keeps_failure = self.outcome == CheckOutcome.FAILED and attempt.outcome not in CONCLUSIVE_OUTCOMES
        adds_nothing = attempt.outcome == CheckOutcome.UNKNOWN and self.outcome in RISK_OUTCOMES
        if keeps_failure or adds_nothing:
            return replace(self, attempted_at=attempt.attempted_at, attempted_release_id=attempt.attempted_release_id)
        is_repeat = attempt.outcome == self.outcome and (self.is_confirmed or attempt.version == self.version)
        since = min(self.since, attempt.since) if is_repeat else attempt.since
        passed_release_id = attempt.passed_release_id or self.passed_release_id
        if attempt.outcome == CheckOutcome.FAILED and passed_release_id == attempt.attempted_release_id:
            passed_release_id = ""  # the release is the same, so something else has changed
        return replace(attempt, since=since, passed_release_id=passed_release_id)


CONCLUSIVE_OUTCOMES = (CheckOutcome.PASSED, CheckOutcome.FAILED)
RISK_OUTCOMES = (CheckOutcome.UNSTABLE, CheckOutcome.DENIED)
RECORDS_ADAPTER = TypeAdapter(dict[str, CheckRecord])  # by fingerprint


def build_record(spec: StepSpec, result: CheckResult, release: Deployment, now: datetime) -> CheckRecord:
    """Return the record of a single attempt against the live release."""
    return CheckRecord(
        outcome=_get_outcome(spec, result),
        message=make_storable(as_sentence(result.message)),
        version=release.version,
        since=now,
        observed_at=now,
        attempted_at=now,
        attempted_release_id=str(release.pk),
        passed_release_id=str(release.pk) if result.passed else "",
    )


def _get_outcome(spec: StepSpec, result: CheckResult) -> CheckOutcome:
    is_metric = bool(spec["check"].get("unit"))
    if result.passed:
        return CheckOutcome.PASSED
    if result.passed is False:
        return CheckOutcome.UNSTABLE if is_metric or result.is_transient else CheckOutcome.FAILED
    if result.cause is None:
        return CheckOutcome.NO_DATA if is_metric and not result.has_error else CheckOutcome.UNKNOWN
    if "provider" not in spec:  # a server error is then the application's own response
        return CheckOutcome.UNSTABLE if result.cause.category == ErrorCategory.SERVER_ERROR else CheckOutcome.UNKNOWN
    return CheckOutcome.UNKNOWN if result.cause.category in INCONCLUSIVE_CATEGORIES else CheckOutcome.DENIED
