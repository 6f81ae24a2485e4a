"""The gate rule that a release must first be verified in another environment, and warnings about failed verifications.

A user's verdict overrides the automatic one. A pipeline's `good` at registration does not, because the rule exists to
check that pipeline's release.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Sequence
from dataclasses import dataclass
from enum import StrEnum
from uuid import UUID

from apps.accounts.permissions import Visibility, get_scope
from apps.deployments import events
from apps.deployments.models import Deployment, Environment, VerificationState
from apps.releases.gate import lookup
from apps.releases.gate.identification import is_visible
from apps.releases.identity.release_identity import ReleaseIdentity
from apps.releases.identity.resolving import Resolution, describe_similar, has_several_commits
from apps.releases.targets.eligibility import TargetStatus, get_eligibility
from apps.releases.tracking.live_release import get_active_pin
from apps.releases.verdicts import get_verdict
from apps.timeline.models import Event


class RequirementState(StrEnum):
    """A release's status under the rule. Only the first two satisfy it."""

    VERIFIED = "verified"
    EXEMPT = "exempt"  # it has served this environment before, so deploying it is a rollback or a redeployment
    PENDING = "pending"
    FAILED = "failed"
    INCONCLUSIVE = "inconclusive"
    NEVER_DEPLOYED = "never_deployed"
    UNIDENTIFIED = "unidentified"


EXPLANATIONS = {
    RequirementState.PENDING: "Its verification there is pending.",
    RequirementState.FAILED: "It failed there.",
    RequirementState.INCONCLUSIVE: "Its verification there was inconclusive.",
    RequirementState.NEVER_DEPLOYED: "It was never deployed there.",
    RequirementState.UNIDENTIFIED: "This name does not identify a single release.",
}
ADVICE = {
    RequirementState.PENDING: "Wait for the result.",
    RequirementState.FAILED: "Release a fix, verify it there again, or mark it as known good there with a reason.",
    RequirementState.INCONCLUSIVE: "Verify or deploy it there again, or mark it as known good there with a reason.",
    RequirementState.NEVER_DEPLOYED: "Deploy it there first.",
    RequirementState.UNIDENTIFIED: "Pass the commit and the image digest.",
}
ADVERSE_STATUSES = (TargetStatus.VERIFICATION_FAILED, TargetStatus.POSSIBLY_FAULTY)
ARCHIVED_ADVICE = "That environment is archived. An administrator must restore it or change this environment's rule."


@dataclass(frozen=True)
class Requirement:
    """The rule's result. `reason` is empty if it is satisfied, and `source_name` if the viewer may not see it."""

    source_id: UUID
    source_name: str
    state: RequirementState
    reason: str


@dataclass(frozen=True)
class _Outcome:
    state: RequirementState
    detail: str = ""


def check_requirement(environment: Environment, resolution: Resolution, visibility: Visibility) -> Requirement | None:
    """Check that the release was verified in the required earlier environment, such as staging.

    Return None if `environment` has no such requirement.
    """
    source = environment.requires_verification_in
    if source is None:
        return None
    source_name = source.name if visibility.includes(get_scope(source)) else ""  # empty if hidden from the viewer
    outcome = _evaluate(source, resolution)
    if outcome.state != RequirementState.VERIFIED and was_live_before(environment, resolution):
        outcome = _Outcome(RequirementState.EXEMPT)  # it was live here before, so this is a rollback or a redeployment
    if outcome.state in (RequirementState.VERIFIED, RequirementState.EXEMPT):
        return Requirement(source.pk, source_name, outcome.state, reason="")

    source_label = source_name or "another environment"
    sentences = [
        f"{resolution.name} must be verified in {source_label} first.",
        EXPLANATIONS[outcome.state],
        outcome.detail if source_name else "",
        ARCHIVED_ADVICE if source.archived_at else ADVICE[outcome.state],
    ]
    return Requirement(source.pk, source_name, outcome.state, reason=" ".join(filter(None, sentences)))


def list_failure_warnings(resolution: Resolution, requirement: Requirement | None, visibility: Visibility) -> list[str]:
    """Return a warning for each environment where the release failed verification.

    `requirement` is the result of the "verify in another environment first" rule. A failure it reports is not repeated.
    """
    reported_environment_id = None
    if requirement and requirement.state == RequirementState.FAILED:
        reported_environment_id = requirement.source_id

    warnings = []
    for deployments in _group_by_release(resolution.closest):  # each group is one release in one environment
        if deployments[0].environment_id == reported_environment_id:
            continue
        if not any(deployment.has_failed_verification for deployment in deployments):
            continue  # avoids the queries below
        decisive = _select_decisive(deployments)  # the latest conclusive result, which overrides earlier failures
        has_failed = decisive.has_failed_verification and not _is_marked_good_by_user(decisive)
        if not has_failed and get_eligibility(decisive).status != TargetStatus.VERIFICATION_FAILED:
            continue
        subject = resolution.name if decisive in resolution.matches else f"A release named like {resolution.name}"
        if is_visible(decisive, visibility):
            warning = f"{subject} failed verification in {decisive.environment.name}. "
            warning += _describe_failure(decisive)
        else:
            warning = f"{subject} failed verification in another environment."
        warnings.append(warning.strip())
    return list(dict.fromkeys(warnings))


def list_configuration_warnings(resolution: Resolution, visibility: Visibility) -> list[str]:
    """Return a warning for each visible environment in which the release worked with only some configurations."""
    warnings = []
    for latest, *earlier in _group_by_release(resolution.matches):
        if not latest.is_configuration_change or not is_visible(latest, visibility):
            continue
        location = f"in {latest.environment.name}"
        is_faulty = latest.has_failed_verification or latest.rolled_back_by or latest.good is False
        if latest.has_proven_build and is_faulty:
            warnings.append(
                f"A {latest.configuration_note} failed or was rolled back {location}. That does not block "
                f"{resolution.name}, so check the configuration that you deploy it with."
            )
        elif latest.has_passed_verification and earlier and earlier[-1].has_failed_verification:
            warnings.append(
                f"{resolution.name} failed verification {location}, and passed after a {latest.configuration_note}."
            )
    return warnings


def _evaluate(source: Environment, resolution: Resolution) -> _Outcome:
    """Return whether the named release passed verification in `source`, the environment that it is promoted from."""
    if _is_ambiguous(resolution):
        return _Outcome(RequirementState.UNIDENTIFIED)

    # A result for another image of the same code says nothing about this image.
    has_run_other_image = any(build.environment_id == source.pk for build in resolution.other_builds)
    if has_run_other_image:
        detail = "Only another image of the same code was."  # shown after "It was never deployed there."
        return _Outcome(RequirementState.NEVER_DEPLOYED, detail)
    source_deployments = [match for match in resolution.matches if match.environment_id == source.pk]
    if not source_deployments:
        similar = [deployment for deployment in resolution.similar if deployment.environment_id == source.pk]
        return _Outcome(RequirementState.NEVER_DEPLOYED, describe_similar(similar[0]) if similar else "")

    is_matched_by_digest = resolution.is_one_image
    deployments_per_build = [source_deployments] if is_matched_by_digest else _group_by_release(source_deployments)
    outcomes = [_get_outcome(_select_decisive(deployments)) for deployments in deployments_per_build]
    states = {outcome.state for outcome in outcomes}
    if len(states) > 1:
        return _Outcome(RequirementState.UNIDENTIFIED, "It matches several builds there, with different results.")
    return outcomes[0]


def _is_ambiguous(resolution: Resolution) -> bool:
    """Return True if the release name could stand for several different versions of the code."""
    name = resolution.name
    has_stable_identifier = name.has_fixed_label or name.commit_hash or name.digest  # unlike "latest" or a branch
    if not resolution.matches:  # an unknown release, so only the form of its name can tell
        return not has_stable_identifier
    return has_several_commits(map(ReleaseIdentity.load, resolution.matches)) and not resolution.is_one_image


def _get_outcome(deployment: Deployment) -> _Outcome:
    """Return the deployment's verification result. Rollbacks, incidents and users' marks override automatic checks."""
    # A verdict says that the release was rolled back or marked bad. One from another environment is not a result here.
    verdict = get_verdict(deployment)
    if verdict and verdict.deployment.environment_id == deployment.environment_id:
        return _Outcome(RequirementState.FAILED, f"It was {verdict.describe(deployment.environment_id)}.")
    eligibility = get_eligibility(deployment)
    if eligibility.status == TargetStatus.INCIDENT_CAUSE:
        return _Outcome(RequirementState.FAILED, eligibility.reason)
    if eligibility.status == TargetStatus.VERIFICATION_FAILED:  # perhaps on another deployment of the release
        return _Outcome(RequirementState.FAILED, _describe_failure(deployment))
    if deployment.has_passed_verification and eligibility.status == TargetStatus.POSSIBLY_FAULTY:
        return _Outcome(RequirementState.INCONCLUSIVE, eligibility.reason)
    if deployment.has_passed_verification or _is_marked_good_by_user(deployment):
        return _Outcome(RequirementState.VERIFIED)
    if deployment.has_failed_verification:
        return _Outcome(RequirementState.FAILED, _describe_failure(deployment))
    return _Outcome(RequirementState(deployment.verification.state), deployment.verification.reason)


def _describe_failure(deployment: Deployment) -> str:
    if deployment.has_passed_verification:
        return "It passed earlier, but another deployment of it has failed since."
    if deployment.verification_state == VerificationState.PENDING:
        return "The failure stands until the new attempt passes."
    return deployment.verification.reason


def _select_decisive(deployments: Sequence[Deployment]) -> Deployment:
    """Return a deployment whose good mark stands, or the latest with evidence. They are sorted latest first.

    If there is none, return the latest that was live, or else the latest of all.
    """
    if len(deployments) == 1:
        return deployments[0]
    if marked := next(filter(_is_marked_good_by_user, deployments), None):
        return marked
    for deployment in deployments:
        if deployment.has_proven_build and not get_eligibility(deployment).is_known_good:
            continue  # evidence against a configuration says nothing about the release
        has_result = deployment.has_passed_verification or deployment.has_failed_verification
        # Another deployment may have failed since this one passed, and then has the reason.
        is_overruled = deployment.has_passed_verification and get_eligibility(deployment).status in ADVERSE_STATUSES
        if (has_result and not is_overruled) or deployment.adverse_evidence_at:
            return deployment
    previously_live = [row for row in deployments if row.served_at and not row.has_proven_build]
    return previously_live[0] if previously_live else deployments[0]


def _group_by_release(deployments: Sequence[Deployment]) -> list[list[Deployment]]:
    """Group the deployments by environment and release, keeping their order."""
    groups = defaultdict(list)
    for deployment in deployments:
        groups[deployment.environment_id, deployment.release_id or deployment.pk].append(deployment)
    return list(groups.values())


def _is_marked_good_by_user(deployment: Deployment) -> bool:
    """Return True if a user marked the deployment as known good, and no verification has found a fault since."""
    # `good` can also be set at registration, so look for the audit event of a user's mark.
    marks = Event.objects.filter(
        organisation_id=deployment.organisation_id,
        kind=events.MARKED_GOOD.name,
        subject_kind="deployment",
        subject_id__in=[str(pk) for pk in (deployment.pk, *deployment.merged_ids)],
    )
    if not (deployment.good and marks.exists()):
        return False
    return get_eligibility(deployment).status not in ADVERSE_STATUSES


def was_live_before(environment: Environment, resolution: Resolution) -> bool:
    """Return True if the requested release was live in this environment before.

    `resolution.matches` are the deployments that the requested version, tag or digest refers to, latest first.
    """
    name = resolution.name
    previously_live = [match for match in resolution.matches if has_served(match, environment)]
    if not previously_live:
        # The target of a rollback that is still blocking new releases (the pin) counts too.
        pin = get_active_pin(environment)
        return pin is not None and lookup.is_release(pin.deployment, name.text, name.commit)
    if Resolution(name, previously_live).is_one_image:  # matched by digest, so the name cannot mean anything else
        return True

    # A version or tag can be reused, so it must not also match a newer release that has never been live here.
    previous_release_ids = {deployment.release_id for deployment in previously_live}
    last_live = previously_live[0]
    newer_matches = [match for match in resolution.matches if match.deployed_at > last_live.deployed_at]
    return all(match.release_id in previous_release_ids for match in newer_matches)


def has_served(deployment: Deployment, environment: Environment) -> bool:
    """Return True if the deployment has been live in the environment. False if the provider does not list it."""
    if deployment.environment_id != environment.pk or deployment.confirmed is False:
        return False
    if deployment.served_at is not None:
        return True
    # Both imported history and builds that await promotion lack `served_at`. Only the former was live, and it is
    # recognised by a release going live between its deployment (`deployed_at`) and its import (`created_at`).
    later_periods = environment.live_periods.filter(
        started_at__gt=deployment.deployed_at, started_at__lte=deployment.created_at
    )
    return later_periods.exists()
