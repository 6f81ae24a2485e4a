"""Assesses for the deploy gate whether a release could be rolled back once it is live. Reads stored results.

Stored readiness is about a rollback of the live release. The next release would normally be rolled back to the live
one instead, so results about today's target do not apply to it.
"""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass, replace
from datetime import datetime

from django.conf import settings

from apps.accounts.permissions import Visibility
from apps.deployments.models import Deployment, Environment, ImageState
from apps.deployments.validation import ADDITIVE
from apps.readiness import current, gate_overrides
from apps.readiness.checks.schema import LIVE_RELEASE_CAUSE_PREFIX
from apps.readiness.links import get_readiness_url
from apps.readiness.results import TARGET_CHECKS, CheckName, CheckResult, ReadinessState, get_worst_state
from apps.releases import gate
from apps.releases.identity import Resolution
from apps.releases.targets import list_targets
from apps.rollbacks.planning import TargetPolicy, choose_target
from rollback_portal.text import join_names

RISKY_IMAGE_STATES = (ImageState.INCOMPLETE, ImageState.TAG_MOVED)
NOT_PLANNED = CheckResult(CheckName.PLAYBOOK, ReadinessState.UNKNOWN, "There is no target to plan a rollback for.")


@dataclass(frozen=True)
class RollbackAssessment:
    """Whether a release could be rolled back once it is live. `state` is a readiness state."""

    state: str
    target_version: str | None = None
    reasons: tuple[str, ...] = ()
    warnings: tuple[str, ...] = ()
    overridden_until: datetime | None = None  # set if an override is why there are no reasons


def assess_release(
    environment: Environment, resolution: Resolution, internal_visibility: Visibility
) -> RollbackAssessment:
    """Assess whether a release could be rolled back after being deployed here.

    Failures block the deployment only if the environment requires rollback readiness and the release is new here.
    """
    name = resolution.name
    if environment.live is None:  # an environment's first release is never blocked
        warning = f"{name} could not be rolled back, because no release is known to be live in {environment.name}."
        return RollbackAssessment(ReadinessState.NOT_READY, warnings=(warning,))

    was_live_before = gate.was_live_before(environment, resolution)
    is_live_now = was_live_before and environment.live in resolution.matches  # `matches` are the release's deployments
    target = _select_target(environment, is_already_deployed=is_live_now)
    readiness = current.get_readiness(environment, internal_visibility)
    problems = _list_problems(readiness, environment.live, target, is_already_deployed=is_live_now)

    failure_messages = _describe(problems, ReadinessState.NOT_READY, f"A rollback of {name} would not be ready.")
    warnings = _describe(problems, ReadinessState.AT_RISK, "Rollback readiness is at risk.")
    if target and not was_live_before:  # only a release that is new here brings new migrations
        migration_risk = _find_migration_risk(resolution, target)
        if migration_risk:  # its state is only at risk, but it can still block the deployment
            problems.append(migration_risk)
            failure_messages.append(f"{name} could not be rolled back safely. {migration_risk.message}")
    if readiness.unknown_reason and environment.requires_rollback_readiness:
        warnings.append(f"It is unknown whether {name} could be rolled back. {readiness.unknown_reason.label}")

    target_version = target.version if target else None
    assessment = RollbackAssessment(_get_state(problems, readiness), target_version)
    must_be_ready = environment.requires_rollback_readiness and not was_live_before
    if failure_messages and must_be_ready:
        return _enforce(environment, assessment, failure_messages, warnings)
    return replace(assessment, warnings=(*failure_messages, *warnings))


def _list_problems(
    readiness: current.Readiness, current_release: Deployment, target: Deployment | None, *, is_already_deployed: bool
) -> list[CheckResult]:
    """Return what would hinder rolling the assessed release back to `target`.

    `readiness` has the stored results of checking a rollback from `current_release` to an older release.
    """
    check_names = {check.name for check in readiness.checks}
    # The target check is left out if the playbook does not switch releases.
    playbook_needs_no_target = bool(check_names) and CheckName.TARGET not in check_names
    if playbook_needs_no_target:
        return readiness.problems
    if target is None:
        return [_describe_missing_target(current_release, is_live=is_already_deployed)]
    if target == current_release:
        return _list_problems_for_live_target(readiness, current_release)
    return readiness.problems  # the target is an older release, as the stored results assume


def _list_problems_for_live_target(readiness: current.Readiness, live: Deployment) -> list[CheckResult]:
    """Return what would hinder rolling back to `live`, after the next release has replaced it."""
    # The stored target checks are about an older release, so they do not apply.
    problems = [problem for problem in readiness.problems if problem.name not in TARGET_CHECKS]
    problems += [problem for problem in readiness.problems if problem.cause.startswith(LIVE_RELEASE_CAUSE_PREFIX)]
    had_no_target = any(_is_missing_target(check) for check in (*readiness.problems, *readiness.superseded_checks))
    if had_no_target:  # the playbook could not be tested, so report its state as unknown
        problems.append(NOT_PLANNED)
    if live.image_report and live.image_report.state in RISKY_IMAGE_STATES:
        problems.append(CheckResult(CheckName.IMAGES, ReadinessState.AT_RISK, live.image_report.summary))
    return problems


def _is_missing_target(problem: CheckResult) -> bool:
    return problem.name in TARGET_CHECKS and problem.state == ReadinessState.NOT_READY


def _get_state(problems: Sequence[CheckResult], readiness: current.Readiness) -> ReadinessState:
    if problems:
        return get_worst_state(problems)
    return ReadinessState.UNKNOWN if readiness.unknown_reason else ReadinessState.READY


def _select_target(environment: Environment, *, is_already_deployed: bool) -> Deployment | None:
    """Return the deployment that a rollback of the assessed release would go back to."""
    targets = list_targets(environment, query_host=False)
    if not is_already_deployed:  # deploying it will make the release that is live now a possible target
        targets = [target.after_next_release() for target in targets]
    # The gate reports a candidate's risks instead of passing it over.
    candidate = choose_target(environment, policy=TargetPolicy.UNREVIEWED, candidates=targets).candidate
    return candidate.deployment if candidate else None


def _describe_missing_target(live: Deployment, *, is_live: bool) -> CheckResult:
    """Report that the assessed release has no rollback target. `is_live` means that it is already deployed."""
    message = "No earlier release qualifies as a rollback target."
    if not is_live:  # it will replace the live release, so that was considered as a target too
        message = f"Neither the live release, {live.version}, nor an earlier one qualifies as a rollback target."
    return CheckResult(CheckName.TARGET, ReadinessState.NOT_READY, message)


def _find_migration_risk(resolution: Resolution, target: Deployment) -> CheckResult | None:
    """Return an at-risk result if the release has destructive migrations that the rollback `target` does not have."""
    target_migration_ids = {migration["id"] for migration in target.migrations}
    release_deployments = resolution.closest  # in any environment
    release_migrations = [migration for deployment in release_deployments for migration in deployment.migrations]
    destructive_ids = {migration["id"] for migration in release_migrations if migration["kind"] != ADDITIVE}
    ids_unknown_to_target = destructive_ids - target_migration_ids
    if not ids_unknown_to_target:
        return None
    migration_names = join_names(sorted(ids_unknown_to_target), "or")
    message = f"{target.version} may not work after the destructive migration {migration_names}."
    return CheckResult(CheckName.SCHEMA, ReadinessState.AT_RISK, message)


def _describe(problems: Sequence[CheckResult], state: ReadinessState, headline: str) -> list[str]:
    """Return one text for all the problems in this state, or none."""
    details = [f"{problem.name.label}: {problem.message}" for problem in problems if problem.state == state]
    return [" ".join([headline, *details])] if details else []


def _enforce(
    environment: Environment, assessment: RollbackAssessment, failures: list[str], warnings: list[str]
) -> RollbackAssessment:
    """Turn the failures into a reason to block the release, or into warnings while an override is active."""
    expires_at = gate_overrides.get_override_expiries([environment]).get(environment.pk)
    if expires_at:
        notice = f"The rollback readiness requirement is overridden until {expires_at:%Y-%m-%d %H:%M} UTC."
        return replace(assessment, warnings=(*failures, *warnings, notice), overridden_until=expires_at)
    url = f"{settings.BASE_URL}{get_readiness_url(environment)}"
    advice = f"{environment.name} requires rollback readiness. Fix the problem, or override the requirement at {url}"
    reason = " ".join([*failures, advice])
    return replace(assessment, reasons=(reason,), warnings=tuple(warnings))
