"""Adds a release's smoke tests to the verdict on its samples. They can prevent a pass, but never give one. No I/O."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import replace
from datetime import datetime

from apps.deployments.models import VerificationState
from apps.health.models import SmokeTest, SmokeTestState
from apps.health.smoke_tests import describe_test, select_results
from apps.releases.verification.decision import Verdict

RERUN_ADVICE = "Run the test again to replace this result."


def apply_smoke_tests(verdict: Verdict, tests: Sequence[SmokeTest], version: str, now: datetime) -> Verdict:
    """Postpone or withhold a pass. A failed test was already held against the release when it was reported."""
    results = select_results(tests).values()
    if not results:
        return verdict
    summary = " ".join(describe_test(test, version, now) for test in results)
    if verdict.state == VerificationState.VERIFIED:
        if any(test.get_state(now) == SmokeTestState.RUNNING for test in tests):
            return Verdict(VerificationState.PENDING, "Waiting for the smoke test to end.")
        if any(test.state != SmokeTestState.PASSED for test in results):
            reason = f"{summary} {RERUN_ADVICE} The portal's own checks found no regression."
            return Verdict(VerificationState.INCONCLUSIVE, reason)
    return replace(verdict, reason=f"{verdict.reason} {summary}")
