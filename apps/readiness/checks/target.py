"""Checks that there is a default rollback target, that the host can still serve it, and that it is recent."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from datetime import timedelta

from django.db.models import Q
from django.urls import reverse

from apps.readiness.checks.connection_problems import build_connection_result
from apps.readiness.checks.images import RESTORE_INSTRUCTION
from apps.readiness.checks.target_trial import check_trial
from apps.readiness.context import CheckContext
from apps.readiness.fixes import Fix, FixAction
from apps.readiness.links import get_dry_run_url, get_readiness_url, get_verdict_url
from apps.readiness.results import NO_TARGET_CODE, REFUSED_TARGET_CODE, CheckName, CheckResult, ReadinessState
from apps.readiness.stored_results import parse_results
from apps.readiness.target_suggestions import TargetSuggestion, iter_hosted_suggestions, iter_stored_suggestions
from apps.releases.targets import Target, check_availability, explain_no_target
from apps.releases.tracking import get_hosting_connection
from apps.rollbacks.models import Rollback
from apps.rollbacks.planning import EXPIRY_WARNING_WINDOW, choose_target, describe_worse_attempt, is_stale
from rollback_portal.text import format_count

ROLLBACK_WINDOW = timedelta(hours=1)  # a target that disappears later than this after a rollback is a new problem


def run(context: CheckContext) -> Iterator[CheckResult]:
    """Yield the target's problems or a ready result, then its trial. A playbook that keeps the release needs none."""
    if context.keeps_release:
        return
    targets = context.targets
    target = next((candidate for candidate in targets if candidate.deployment == context.target), None)
    if target is None:
        yield _build_missing_result(context, targets)
        return
    newer_targets = targets[: targets.index(target)]  # the list is ordered newest first
    results = [
        _check_availability(context, target, newer_targets),
        _check_refusal(context, target, targets),
        _check_evidence(context, target),
        _check_skipped_release(context, target, newer_targets),
        _check_expiry(context, target),
        _check_age(context, target, newer_targets),
    ]
    problems = [result for result in results if result is not None]
    if problems:
        yield from problems
    else:
        yield _build_ready_result(target)
    if trial_result := check_trial(context, target.deployment):
        yield trial_result


def _build_missing_result(context: CheckContext, targets: Sequence[Target]) -> CheckResult:
    """Report that there is no default target, with the fix that matches the reason."""
    environment = context.environment
    cause = f"{NO_TARGET_CODE}:{environment.pk}"
    is_expected = _is_left_by_rollback(context, targets, cause)
    suggestion = next(iter_stored_suggestions(targets), None)
    if suggestion is None and context.host_report and not context.host_report.problem:
        suggestion = next(iter_hosted_suggestions(environment), None)

    if suggestion:
        fix = _build_suggestion_fix(context, suggestion)
    elif is_expected:
        pin = context.host_report.pinned if context.host_report else None
        instruction = (
            "Lift the hold, and deploy the fix." if pin and pin.is_hold else "Deploy the next release as usual."
        )
        fix = Fix(instruction, context.service_url, FixAction.VIEW_DETAILS)
    else:
        fix = _build_missing_fix(context, targets)
    message = explain_no_target(targets)
    if is_expected:
        message = "No older target after the rollback."
    return CheckResult(CheckName.TARGET, ReadinessState.NOT_READY, message, cause, fix, is_expected=is_expected)


def _is_left_by_rollback(context: CheckContext, targets: Sequence[Target], cause: str) -> bool:
    """Return whether a rollback restored the live release, it has no known fault, and no target was lost since."""
    environment = context.environment
    live = environment.live
    if live is None or any(target.is_live and target.eligibility.is_excluded for target in targets):
        return False
    has_older_release = any(not (target.is_live or target.is_newer) for target in targets)
    if has_older_release and environment.live_since:
        previous = parse_results(context.stored.results)
        missing_since = next((entry.since for entry in previous if entry.result.cause == cause), context.now)
        if missing_since > environment.live_since + ROLLBACK_WINDOW:
            return False
    restored_live = Q(rolled_back_to=live)
    if live.release_id:  # some providers restore a release as a new deployment
        restored_live |= Q(rolled_back_to__release=live.release_id)
    finishing_runs = Rollback.objects.active().filter(target=live, previous__deployed_at__gt=live.deployed_at)
    return environment.deployments.filter(restored_live).exists() or finishing_runs.exists()


def _build_missing_fix(context: CheckContext, targets: Sequence[Target]) -> Fix:
    environment = context.environment
    if any(target.is_eligible_if_available and target.availability.is_image_missing for target in targets):
        return Fix(RESTORE_INSTRUCTION, context.service_url, FixAction.CHECK_AGAIN)
    for target in targets:
        if target.eligibility.is_excluded and not (target.is_live or target.is_newer or target.usable is False):
            version = target.deployment.version
            instruction = f"Deploy another release or, if {version} was not at fault, mark it as known good."
            return Fix(instruction, get_verdict_url(target.deployment), FixAction.MARK_RELEASE, version)
    if context.host_report:  # the provider lists nothing that could be registered
        return Fix("Deploy another release, then check again.", context.service_url, FixAction.CHECK_AGAIN)
    url = reverse(
        "releases:create_deployment", args=[environment.service.slug, environment.name], fragment="id_version"
    )
    return Fix(
        "Register an earlier deployment as known good, or deploy another release.", url, FixAction.REGISTER_DEPLOYMENT
    )


def _build_suggestion_fix(context: CheckContext, suggestion: TargetSuggestion) -> Fix:
    instruction = f"If {suggestion.version} ran without problems, use it as the target. This marks it as known good."
    if suggestion.deployment is None:
        instruction = f"The hosting provider lists an earlier deployment that is not recorded here. {instruction}"
    return Fix(
        instruction,
        get_readiness_url(context.environment),
        FixAction.USE_TARGET,
        suggestion.version,
        suggestion.reference,
    )


def _build_newer_target_fix(context: CheckContext, newer_targets: Sequence[Target]) -> Fix:
    if suggestion := next(iter_stored_suggestions(newer_targets), None):
        return _build_suggestion_fix(context, suggestion)
    return Fix("Deploy again to get a recent target.", context.service_url, FixAction.CHECK_AGAIN)


def _build_ready_result(target: Target) -> CheckResult:
    days = target.age.days
    age = f"{format_count(days, 'day')} ago" if days > 0 else "less than a day ago"
    suffix = " with its earlier configuration" if target.restores_configuration else ""
    message = f"The target is {target.deployment.version}{suffix}, deployed {age}. {target.eligibility.reason}"
    return CheckResult(CheckName.TARGET, ReadinessState.READY, message, value=target.deployment.version)


def _check_availability(context: CheckContext, target: Target, newer_targets: Sequence[Target]) -> CheckResult | None:
    """Return a problem if the rollback target must be downloaded first, or its availability is unknown.

    Without a hosting connection that can list releases, there is nothing to check.
    """
    host_report = context.host_report
    connection = get_hosting_connection(context.environment)
    if host_report is None or connection is None:
        return None
    version = target.deployment.version
    if host_report.problem:
        message = f"Could not check whether {version} is still available. {host_report.problem}"
        return build_connection_result(CheckName.TARGET, ReadinessState.UNKNOWN, message, connection)
    if context.needs_download:
        message = f"{version} is no longer on the server, so a rollback would have to download it first."
        instruction = "Start a dry run of the playbook, which downloads it, and exclude it from clean-up jobs."
        url = get_dry_run_url(context.environment, context.revision) if context.revision else context.service_url
        cause = f"target_not_downloaded:{context.environment.pk}"
        return CheckResult(
            CheckName.TARGET, ReadinessState.AT_RISK, message, cause, Fix(instruction, url, FixAction.DRY_RUN)
        )
    is_available, reason = check_availability(target.deployment, host_report)
    if is_available is None:  # the host's report neither confirms nor rules it out
        message = f"Could not check whether {version} is still available. {reason}"
        fix = _build_newer_target_fix(context, newer_targets)
        return _build_problem(context, ReadinessState.UNKNOWN, "target_stale", message, fix)
    return None


def _check_refusal(context: CheckContext, target: Target, targets: Sequence[Target]) -> CheckResult | None:
    """Return a problem if a rollback has failed in a way that keeps the best target from being suggested."""
    refusal = choose_target(context.environment, candidates=targets).refusal
    if refusal is None:
        return None
    version = target.deployment.version
    if describe_worse_attempt(target.deployment):
        instruction = f"If {version} works again, mark it as known good."
        fix = Fix(instruction, get_verdict_url(target.deployment), FixAction.MARK_RELEASE, version)
    else:
        fix = Fix(refusal.remedy, context.service_url, FixAction.VIEW_DETAILS)
    message = f"No target is suggested. {refusal.reason}"
    cause = f"{REFUSED_TARGET_CODE}:{context.environment.pk}"
    # The run has announced its outcome, so this notifies no one.
    return CheckResult(CheckName.TARGET, ReadinessState.AT_RISK, message, cause, fix, is_expected=True)


def _check_evidence(context: CheckContext, target: Target) -> CheckResult | None:
    """Return a problem if the target is only a fallback, chosen because no release is eligible."""
    if not target.is_fallback:
        return None
    version = target.deployment.version
    message = f"A rollback would go back to {version}, which is not known to be good."
    fix = _build_suggestion_fix(context, TargetSuggestion(version, target.deployment.reference, target.deployment))
    return _build_problem(context, ReadinessState.AT_RISK, "target_no_evidence", message, fix)


def _check_skipped_release(
    context: CheckContext, target: Target, newer_targets: Sequence[Target]
) -> CheckResult | None:
    """Report a newer release that would be the default target if it were still available."""
    for candidate in newer_targets:
        is_other_release = not candidate.deployment.has_same_release(target.deployment)
        if is_other_release and candidate.is_eligible_if_available:
            version = candidate.deployment.version
            message = (
                f"{version} is no longer available, so a rollback would go back to {target.deployment.version}. "
                f"{candidate.usable_reason}"
            )
            is_image_missing = candidate.availability.is_image_missing
            remedy = RESTORE_INSTRUCTION if is_image_missing else "Keep previous releases for longer."
            instruction = f"{remedy} To accept the older target, mark {version} as known bad."
            fix = Fix(instruction, get_verdict_url(candidate.deployment), FixAction.MARK_RELEASE, version)
            return _build_problem(context, ReadinessState.AT_RISK, "target_gone", message, fix)
    return None


def _check_expiry(context: CheckContext, target: Target) -> CheckResult | None:
    """Return a problem if the host will soon delete the target."""
    host_report = context.host_report
    if host_report is None:
        return None
    hosted = host_report.find(target.deployment)
    if hosted is None or hosted.expires_at is None:
        return None
    if hosted.expires_at - context.now >= EXPIRY_WARNING_WINDOW:
        return None
    message = f"{host_report.host} will delete {target.deployment.version} on {hosted.expires_at:%-d %b %Y, %H:%M} UTC."
    instruction = f"Extend the retention period in {host_report.host}, or deploy again to get a recent target."
    fix = Fix(instruction, context.service_url, FixAction.CHECK_AGAIN)
    return _build_problem(context, ReadinessState.AT_RISK, "target_expiry", message, fix)


def _check_age(context: CheckContext, target: Target, newer_targets: Sequence[Target]) -> CheckResult | None:
    if not is_stale(target):
        return None
    fix = _build_newer_target_fix(context, newer_targets)
    return _build_problem(context, ReadinessState.AT_RISK, "target_stale", target.staleness, fix)


def _build_problem(context: CheckContext, state: ReadinessState, code: str, message: str, fix: Fix) -> CheckResult:
    cause = f"{code}:{context.environment.pk}"
    return CheckResult(CheckName.TARGET, state, message, cause, fix)
