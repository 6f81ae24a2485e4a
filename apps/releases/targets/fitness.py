"""The four fitness tests that a rollback target should pass. No I/O."""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import dataclass
from datetime import datetime
from typing import NamedTuple

from django.utils.text import capfirst

from apps.deployments.models import Deployment
from apps.releases.targets.eligibility import Eligibility
from apps.releases.tracking.host import HostReport
from apps.releases.verdicts import ROLLED_BACK, Verdict
from apps.timeline.clock_state import adjust_time

KNOWN_GOOD_TEST = "successful"


@dataclass(frozen=True)
class FitnessResult:
    """The outcome of one test: `result` is True (passed), False (failed) or None (unknown)."""

    name: str
    title: str
    result: bool | None
    reason: str

    @property
    def state(self) -> str:
        """The state shown by the finding indicator."""
        return {None: "unknown", True: "ok", False: "stop"}[self.result]


@dataclass(frozen=True)
class FitnessContext:
    """Inputs to the tests, where known: when the issue began, the hosting provider's report, and any verdict."""

    eligibility: Eligibility
    before: datetime | None
    host: HostReport | None
    verdict: Verdict | None = None
    fixes_since: datetime | None = None  # a later deployment that passed verification need not predate the issue


class FitnessOutcome(NamedTuple):
    """The outcome of one test. `passed` is None if it is unknown."""

    passed: bool | None
    reason: str


def run_fitness_tests(deployment: Deployment, context: FitnessContext) -> tuple[FitnessResult, ...]:
    """Run the four tests on a deployment and return the results in display order."""
    return tuple(FitnessResult(name, title, *test(deployment, context)) for name, title, test in FITNESS_TESTS)


def _check_known_good(deployment: Deployment, context: FitnessContext) -> FitnessOutcome:
    if verdict := context.verdict:  # its release was rolled back or marked bad
        suffix = " and not marked as known good since" if verdict.kind == ROLLED_BACK else ""
        description = capfirst(verdict.describe(deployment.environment_id))
        return FitnessOutcome(False, f"{description}{suffix}.")
    eligibility = context.eligibility
    if eligibility.is_excluded:
        return FitnessOutcome(False, eligibility.reason)
    passed = True if eligibility.is_known_good else None  # without evidence either way, the result is unknown
    return FitnessOutcome(passed, eligibility.reason)


def _check_predates_issue(deployment: Deployment, context: FitnessContext) -> FitnessOutcome:
    if context.before is None:
        return FitnessOutcome(None, "No incident start time to compare with.")
    if adjust_time(deployment.deployed_at) < adjust_time(context.before):
        return FitnessOutcome(True, "Deployed before the incident.")
    if context.fixes_since and deployment.deployed_at > context.fixes_since and deployment.has_passed_verification:
        return FitnessOutcome(True, "Deployed and verified during the incident.")
    return FitnessOutcome(False, "Deployed since the incident began.")


def _check_served_production(deployment: Deployment, context: FitnessContext) -> FitnessOutcome:
    """Test whether the deployment has served traffic before. The result is None if that is unknown."""
    report = context.host  # the hosting provider's list of deployments
    provider_entry = report.find(deployment) if report else None
    if report and report.rejects_as_target(deployment.reference):
        return FitnessOutcome(False, f"{report.host} does not offer this deployment as a rollback target.")
    if deployment.served_at:
        return FitnessOutcome(True, "Previously live in this environment.")
    if report is None or provider_entry is None or provider_entry.served_production is None:
        return FitnessOutcome(None, "Never observed live in this environment.")
    provider_name = report.host
    if provider_entry.served_production:
        return FitnessOutcome(True, f"Has served live traffic, according to {provider_name}.")
    return FitnessOutcome(False, f"Has never served live traffic, according to {provider_name}.")


def _check_preview_reviewed(deployment: Deployment, context: FitnessContext) -> FitnessOutcome:
    if deployment.preview_reviewed is None:
        return FitnessOutcome(None, "No preview review recorded.")
    if deployment.preview_reviewed:
        return FitnessOutcome(True, "Preview was reviewed.")
    return FitnessOutcome(False, "Preview was not reviewed.")


FitnessTest = Callable[[Deployment, FitnessContext], FitnessOutcome]
FITNESS_TESTS: tuple[tuple[str, str, FitnessTest], ...] = (
    (KNOWN_GOOD_TEST, "Known good", _check_known_good),
    ("before_the_issue", "Predates the issue", _check_predates_issue),
    ("in_production", "Previously live", _check_served_production),
    ("preview_reviewed", "Preview reviewed", _check_preview_reviewed),
)
