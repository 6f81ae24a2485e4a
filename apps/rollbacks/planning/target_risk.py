"""Ranks what is known against a rollback target. Reads only stored results, and calls no provider.

Risks are internal information: they name database objects and the outcomes of earlier runs.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from dataclasses import dataclass, replace
from datetime import timedelta
from uuid import UUID

from django.db import models

from apps.databases.sources import DATABASE_ROLES
from apps.deployments.models import Deployment, Environment, ImageState
from apps.releases.targets import (
    Target,
    TargetStatus,
    count_releases_behind,
    describe_mismatches,
    describe_verdict,
    get_history,
    get_stored_trial,
)
from apps.rollbacks.planning.schema_compatibility import SchemaVerdict, assess_targets
from apps.rollbacks.planning.undo import describe_worse_attempt

# A team that releases monthly has no newer target than its previous release, so that one may be older than others.
MAX_PREVIOUS_RELEASE_AGE = timedelta(days=90)
DAMAGED_IMAGE_STATES = (ImageState.MISSING_BUT_RUNNING, ImageState.INCOMPLETE, ImageState.TAG_MOVED)


class RiskCode(models.TextChoices):
    """The risks of a rollback target, worst first. The values are part of the API."""

    UNAVAILABLE = "unavailable", "Unavailable"  # first, because the others can be accepted or repaired
    SCHEMA_INCOMPATIBLE = "schema_incompatible", "Database at risk"
    MADE_WORSE = "made_worse", "Made things worse"
    EXCLUDED = "excluded", "Not recommended"
    TRIAL_FAILED = "trial_failed", "Failed its trial"
    MISMATCH = "mismatch", "Does not fit"
    IMAGE_AT_RISK = "image_at_risk", "Image at risk"
    NO_EVIDENCE = "no_evidence", "Unverified"
    STALE = "stale", "Old release"
    SCHEMA_UNKNOWN = "schema_unknown", "Database unknown"
    IMAGE_UNCONFIRMED = "image_unconfirmed", "Image unknown"
    UNVERIFIED = "unverified", "Unverified"

    @property
    def rank(self) -> int:
        """The position in the ranking, where 0 is the worst."""
        return list(RiskCode).index(self)


# The other risks repeat facts that everyone who may see the release can see.
INTERNAL_CODES = (RiskCode.SCHEMA_INCOMPATIBLE, RiskCode.MADE_WORSE, RiskCode.TRIAL_FAILED, RiskCode.MISMATCH)


@dataclass(frozen=True)
class TargetRisk:
    """A reason why a rollback to a target may not work. `message` is a whole sentence that names the target."""

    code: RiskCode
    message: str

    @property
    def label(self) -> str:
        return self.code.label

    @property
    def level(self) -> str:
        """The state of its finding indicator: "unknown" if only a confirmation is lacking, otherwise "warn"."""
        return "unknown" if self.code.rank > RiskCode.STALE.rank else "warn"

    @property
    def repeats_status(self) -> bool:
        """Whether the target's own status, such as "Unverified", already says it."""
        return self.code in (RiskCode.EXCLUDED, RiskCode.NO_EVIDENCE, RiskCode.UNVERIFIED)

    def redact(self) -> TargetRisk:
        """Return the risk as a user without internal access may see it."""
        return replace(self, message=f"{self.label}.") if self.code in INTERNAL_CODES else self


def find_worst_risks(environment: Environment, targets: Sequence[Target]) -> dict[UUID, TargetRisk | None]:
    """Return each target's worst known risk, or None, by deployment ID."""
    verdicts = find_schema_verdicts(environment, targets)
    return {row.deployment.pk: select_worst_risk(environment, row, verdicts.get(row.deployment.pk)) for row in targets}


def find_schema_verdicts(environment: Environment, targets: Sequence[Target]) -> dict[UUID, SchemaVerdict]:
    """Return the verdicts by deployment ID. To save queries, a target with no sign of a database has none."""
    may_host_database = environment.host_state.reports_processes  # as Compose does
    may_have_database = may_host_database or not environment.connected_roles.isdisjoint(DATABASE_ROLES)
    deployments_by_source: dict[Deployment | None, list[Deployment]] = {}  # several only during a rollout
    for deployment in (target.deployment for target in targets):
        if may_have_database or get_history(deployment).has_later_migrations:
            deployments_by_source.setdefault(environment.rollback_source(deployment), []).append(deployment)
    verdicts: dict[UUID, SchemaVerdict] = {}
    for source, deployments in deployments_by_source.items():
        verdicts |= assess_targets(deployments, source)
    return verdicts


def format_option(target: Target, risk: TargetRisk | None) -> str:
    """Return the target's text in a select. A risk comes first, because a chat client cuts off a long option."""
    return target.label if risk is None or risk.repeats_status else f"({risk.label}) {target.label}"


def select_worst_risk(
    environment: Environment, target: Target, schema_verdict: SchemaVerdict | None
) -> TargetRisk | None:
    """Return the target's worst known risk, or None. The verdict may take a playbook's steps into account."""
    risks = [*_iter_release_risks(environment, target), *_iter_availability_risks(target)]
    if schema_verdict and (risk := _get_schema_risk(schema_verdict)):
        risks.append(risk)
    return min(risks, key=lambda risk: risk.code.rank, default=None)


def _get_schema_risk(verdict: SchemaVerdict) -> TargetRisk | None:
    """Return the risk in a verdict. Missing migration reports are one only if there is some sign of a database."""
    if not verdict.is_satisfied:
        return TargetRisk(RiskCode.SCHEMA_INCOMPATIBLE, f"{verdict.loss}.")
    if verdict.unknown_reason and (verdict.evidence or verdict.migrations):
        message = f"It is unknown whether {verdict.target} is compatible with the current database."
        return TargetRisk(RiskCode.SCHEMA_UNKNOWN, message)
    return None


def is_stale(target: Target) -> bool:
    """Return whether the target's age is a risk. The release just before the live one is allowed to be older."""
    if not target.staleness:
        return False
    # If every release in between was rolled back to the target, it is still the one that the live release replaced.
    deployment = target.deployment
    is_previous_release = count_releases_behind(deployment) <= 1 or not get_history(deployment).skips_release
    return not is_previous_release or target.age >= MAX_PREVIOUS_RELEASE_AGE


def describe_failed_trial(environment: Environment, target: Deployment) -> str:
    """Return how the target failed its trial against the live release, or ""."""
    trial = get_stored_trial(target) if environment.tries_target else None
    # An earlier trial compared the target with a release that is no longer live.
    if trial and trial.outcome.is_faulty and trial.checked_at >= (environment.live_since or trial.checked_at):
        return trial.description
    return ""


def _iter_release_risks(environment: Environment, target: Target) -> Iterator[TargetRisk]:
    deployment, eligibility = target.deployment, target.eligibility
    version = deployment.version
    if get_history(deployment).was_run_target and (warning := describe_worse_attempt(deployment)):
        yield TargetRisk(RiskCode.MADE_WORSE, warning)
    if target.verdict:
        yield TargetRisk(RiskCode.EXCLUDED, describe_verdict(deployment, target.verdict))
    elif eligibility.is_excluded:
        yield TargetRisk(RiskCode.EXCLUDED, f"{version}: {eligibility.reason}")
    elif eligibility.status == TargetStatus.NO_EVIDENCE:
        yield TargetRisk(RiskCode.NO_EVIDENCE, f"{version} is not known to be good.")
    elif eligibility.status == TargetStatus.UNVERIFIED:
        yield TargetRisk(RiskCode.UNVERIFIED, f"{version} is unverified.")
    if failure := describe_failed_trial(environment, deployment):
        yield TargetRisk(RiskCode.TRIAL_FAILED, failure)
    if mismatches := describe_mismatches(environment, deployment):
        yield TargetRisk(RiskCode.MISMATCH, mismatches)
    if is_stale(target):
        yield TargetRisk(RiskCode.STALE, target.staleness)


def _iter_availability_risks(target: Target) -> Iterator[TargetRisk]:
    deployment = target.deployment
    version, report = deployment.version, deployment.image_report
    if target.usable is False:
        yield TargetRisk(RiskCode.UNAVAILABLE, f"{version} is no longer available. {target.usable_reason}".rstrip())
    elif report and report.state in DAMAGED_IMAGE_STATES:
        yield TargetRisk(RiskCode.IMAGE_AT_RISK, f"{version}: {report.summary}")
    elif deployment.had_missing_image:
        yield TargetRisk(RiskCode.IMAGE_AT_RISK, f"An image of {version} was missing when it was last checked.")
    elif target.availability.is_image_unconfirmed:
        yield TargetRisk(RiskCode.IMAGE_UNCONFIRMED, f"{version}: {target.usable_reason}")
