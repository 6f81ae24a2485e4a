"""Adds a release's smoke tests to the verdict on its samples. They can prevent a pass, but never give one. No I/O."""

from __future__ import annotations

from collections.abc import Collection
from dataclasses import replace
from datetime import datetime

from apps.deployments.models import Deployment, VerificationState
from apps.health.models import SmokeTest, SmokeTestState
from apps.health.smoke_tests import describe_test
from apps.releases.verification.decision import Verdict

RERUN_ADVICE = "Run the test again to replace this result."
INHERITED_ADVICE = (
    "A failure on another deployment of the same release still stands. "
    "Run the test again while the release is live, or mark it as known good."
)


def apply_smoke_tests(
    verdict: Verdict, deployment: Deployment, results: Collection[SmokeTest], now: datetime, *, is_running: bool
) -> Verdict:
    """Postpone or withhold a pass. A failed test was already held against the release when it was reported."""
    if not results:
        return verdict
    summary = " ".join(describe_test(test, deployment.version, now) for test in results)
    is_inherited = find_inherited_failure(deployment, results) is not None
    if is_inherited:
        summary = f"{summary} {INHERITED_ADVICE}"
    if verdict.state == VerificationState.VERIFIED:
        if is_running:
            return Verdict(VerificationState.PENDING, "Waiting for the smoke test to end.")
        if any(test.state != SmokeTestState.PASSED for test in results):
            reason = summary if is_inherited else f"{summary} {RERUN_ADVICE}"
            return Verdict(VerificationState.INCONCLUSIVE, f"{reason} The portal's own checks found no regression.")
    return replace(verdict, reason=f"{verdict.reason} {summary}")


def find_inherited_failure(deployment: Deployment, results: Collection[SmokeTest]) -> SmokeTest | None:
    """Return one of the deployment's standing results that is a failure on another deployment of its release."""
    failures = (test for test in results if test.counts_against_release)
    return next((test for test in failures if test.live_period.deployment_id != deployment.pk), None)
