"""Adds a release's smoke tests to the verdict on its samples. They can prevent a pass, but never give one. No I/O."""

from __future__ import annotations

from collections.abc import Collection
from dataclasses import replace
from datetime import datetime

from apps.deployments.models import Deployment, VerificationState
from apps.health.models import SmokeTest, SmokeTestState
from apps.health.smoke_tests import describe_test
from apps.releases.verification.decision import Verdict


def apply_smoke_tests(
    verdict: Verdict, deployment: Deployment, results: Collection[SmokeTest], now: datetime, *, is_running: bool
) -> Verdict:
    """Postpone or withhold a pass. A failed test was already held against the release when it was reported."""
    if not results:
        return verdict
    summary = " ".join(describe_test(test, deployment.version, now) for test in results)
    if find_inherited_failure(deployment, results):
        summary += " The failure was on another deployment of this release."
    if verdict.state == VerificationState.VERIFIED:
        if is_running:
            return Verdict(VerificationState.PENDING, "Waiting for the smoke test to end.")
        if any(test.state != SmokeTestState.PASSED for test in results):
            return Verdict(VerificationState.INCONCLUSIVE, f"{summary} The portal's own checks found no regression.")
    return replace(verdict, reason=f"{verdict.reason} {summary}")


def find_inherited_failure(deployment: Deployment, results: Collection[SmokeTest]) -> SmokeTest | None:
    """Return one of the deployment's standing results that is a failure on another deployment of its release."""
    failures = (test for test in results if test.counts_against_release)
    return next((test for test in failures if test.live_period.deployment_id != deployment.pk), None)
