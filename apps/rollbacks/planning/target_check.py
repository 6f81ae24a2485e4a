"""Checks a plan's target with the hosting provider before approval is requested. Call outside a transaction."""

from __future__ import annotations

from collections.abc import Sequence
from datetime import UTC, timedelta

from django.db.models import Exists, F, OuterRef, Q
from django.utils import timezone

from apps.accounts.models import Person
from apps.core.exceptions import ApplicationError, InvalidInputError
from apps.deployments.models import Deployment, Environment, ImageState, format_variables
from apps.deployments.permissions import get_release_visibility
from apps.health.conditions import describe_condition
from apps.health.models import Condition, ConditionKind
from apps.health.path_types import UNAVAILABLE_STATUSES
from apps.health.periods import MAX_START_UP_DURATION
from apps.incidents.models import Incident
from apps.releases.targets import (
    VERDICT_STATUSES,
    check_availability,
    check_target,
    describe_staleness,
    describe_verdict,
    get_eligibility,
)
from apps.releases.tracking import compare_deployments, fetch_host_report, get_live_status
from apps.releases.verdicts import ROLLED_BACK, Verdict, get_verdict
from apps.rollbacks.models import Finding, Rollback
from apps.rollbacks.planning.new_releases import RESTORING_ACTIONS
from apps.rollbacks.planning.plan_types import StepSpec
from apps.rollbacks.planning.proposal_input import ProposalInput
from apps.rollbacks.planning.undo import describe_worse_attempt
from rollback_portal.text import join_names

EXPIRY_WARNING_WINDOW = timedelta(days=7)  # warn if the target is deleted this soon
TARGET_FINDING_PREFIX = "target_"
VERDICT_CODE = "release_verdict"
RELEASE_CONDITION_KINDS = (ConditionKind.CHECKS, ConditionKind.PROCESS, ConditionKind.SMOKE_TEST, ConditionKind.TRIGGER)


def require_available_target(
    environment: Environment, target: Deployment, kind: str, steps: Sequence[StepSpec], reason: str
) -> None:
    """Raise `InvalidInputError` if the host can no longer serve the rollback target, or one of its images is gone."""
    switches_traffic = any(step.get("serves_traffic") for step in steps)
    if not switches_traffic or not is_restore(target, kind):
        return
    usable, explanation = check_availability(target, fetch_host_report(environment))
    if usable is False:  # None means unknown
        raise InvalidInputError(
            f"{target.version} is no longer available. {explanation} No approval was requested and nothing was "
            "changed. Select another release.",
            field="target",
            code="target_gone",
        )
    if reason:  # overrides a missing image, which may be cached on the host or have been pushed again
        return
    report = target.image_report
    if report and report.state == ImageState.MISSING:
        raise InvalidInputError(
            f"{target.version} is no longer available. {report.summary} No approval was requested and nothing was "
            "changed. Select another release or, if the image is cached or has been pushed again, enter a reason for "
            "using this one.",
            field="target",
            code="target_gone",
        )


def is_restore(target: Deployment, kind: str) -> bool:
    """Return whether the run brings back an existing release. A roll-forward's target may not be built yet."""
    return kind == "rollback" or target.served_at is not None


def mark_untargeted_switches(proposal_input: ProposalInput, steps: Sequence[StepSpec]) -> None:
    """If the steps do not switch to one known release, add that as a risk, and keep them from claiming the target."""
    switches = proposal_input.untargeted_switches
    if not switches:
        return
    sent = join_names([switch.label for switch in switches], "and")
    risks = [f"This plan has no target: it switches to {sent}. The portal will not verify which release is live."]
    for switch in switches:
        if switch.deployment and (verdict := get_verdict(switch.deployment)):
            risks.append(_describe_verdict(switch.deployment, verdict, proposal_input.requester))
    for step in steps:
        if step.get("serves_traffic"):
            step["serves_traffic"] = False
            step["is_untargeted_switch"] = True
        if step.get("is_untargeted_switch") or step.get("action") in RESTORING_ACTIONS:
            step["risks"] = [*risks, *step.get("risks", [])]


def refresh_target_images(environment: Environment, target: Deployment, steps: Sequence[StepSpec]) -> None:
    """Look up the images that a step would pull, which may have been deleted since the last background check."""
    if any(step.get("serves_traffic") for step in steps):
        check_target(environment, target)


def add_outage_risk(spec: StepSpec, target: Deployment) -> None:
    """For a step that stops every instance first, add a risk if one of the target's images is known to be missing."""
    report = target.image_report
    if report and report.state in (ImageState.MISSING, ImageState.MISSING_BUT_RUNNING):
        spec.setdefault("risks", []).append(
            f"{report.summary} This step stops every instance first, so the service stays down unless the host has a "
            "copy of the image. Push the image again, or select another release."
        )


def require_reason_for_verdict(target: Deployment, reason: str, *, by: Person) -> None:
    """Raise `InvalidInputError` if a release that was rolled back or is known bad is chosen without a reason."""
    if reason:
        return
    verdict = get_verdict(target)
    if verdict:
        raise InvalidInputError(
            (
                f"{_describe_verdict(target, verdict, by)} No approval was requested. Enter a reason for "
                "using this release, or select another."
            ),
            field="reason",
            code="taken_back" if verdict.kind == ROLLED_BACK else "known_bad",
        )


def require_open_incident(incident: Incident, kind: str) -> None:
    """Raise `ApplicationError` for a rollback under a resolved incident. A fix may follow the resolution."""
    if incident.resolved_at and kind == "rollback":
        raise ApplicationError(
            f"{incident.reference} is resolved. To roll back, reopen it or declare a new one.", state=incident.state
        )


def require_same_change(run: Rollback, updated: ProposalInput) -> None:
    """Raise `ApplicationError` if an updated plan would change the run's target or kind, which the run keeps."""
    has_other_target = updated.target not in (run.target, updated.previous)
    lost_target = bool(updated.untargeted_switches) and run.target_id != run.previous_id
    if has_other_target or lost_target or updated.definition.kind != run.kind:
        raise ApplicationError(
            f"The steps of {run.reference} would now make another change, so the plan was not updated. Cancel it and "
            "propose it again.",
            state=run.state,
        )


def is_configuration_only(target: Deployment, previous: Deployment | None, kind: str) -> bool:
    """Return True for a rollback to another deployment of the code that it replaces."""
    return kind == "rollback" and target.has_same_release(previous)


def list_target_warnings(
    environment: Environment, target: Deployment, previous: Deployment | None, kind: str, reason: str, *, by: Person
) -> list[Finding]:
    """Return notes for approvers about replacing `previous` with `target`. `reason` justifies the choice of target."""
    findings: list[Finding] = []
    is_rollback = is_restore(target, kind)
    changes_deployment = target != previous
    verdict = get_verdict(target) if changes_deployment else None
    if verdict:  # the target was itself rolled back, or is known bad
        findings.append({"level": "warning", "code": VERDICT_CODE, "text": _describe_verdict(target, verdict, by)})
        if reason:
            findings.append({"level": "warning", "text": f"Reason for selecting {target.version}: {reason}"})
    warnings = _list_host_warnings(environment, target, is_rollback=is_rollback)
    if stuck := environment.stuck_release:
        warnings.append(f"The rollout of {stuck.version} is stuck. {environment.stuck_reason}")
    for warning in get_live_status(environment).warnings:
        warnings.append(f"The live release could not be confirmed. {warning}")

    findings += [{"level": "warning", "text": text} for text in warnings]
    if previous and is_configuration_only(target, previous, kind):
        findings.append(_describe_configuration(target, previous))
    if is_rollback and changes_deployment:
        findings += _describe_target(environment, target, previous)
        findings += _describe_images(target, reason)
    return findings


def drop_repeated_verdict(findings: list[Finding], gate_findings: Sequence[Finding]) -> None:
    """Remove the finding that the target was rolled back or marked bad, if the deploy gate states the same."""
    gate_text = " ".join(finding["text"] for finding in gate_findings)
    findings[:] = [
        row for row in findings if row.get("code") != VERDICT_CODE or row["text"].removesuffix(".") not in gate_text
    ]


def _describe_configuration(target: Deployment, previous: Deployment) -> Finding:
    """Return a warning that the code stays the same, with the names of the variables that differ."""
    text = (
        f"Configuration-only rollback from deployment {previous.reference} to {target.reference}. Both run the same "
        f"code, {target.version}."
    )
    if variables := compare_deployments(previous, target).variables:
        text += f" Variables that differ: {format_variables(variables)}."
    return {"level": "warning", "code": f"{TARGET_FINDING_PREFIX}configuration_only", "text": text}


def _list_host_warnings(environment: Environment, target: Deployment, *, is_rollback: bool) -> list[str]:
    hosting = fetch_host_report(environment)
    if not hosting:
        return []
    warnings = []
    hosted_release = hosting.find(target)
    has_never_served = hosted_release is not None and hosted_release.served_production is False
    if is_rollback and has_never_served:
        warnings.append(f"{hosting.host} reports that {target.version} has never served live traffic.")
    if is_rollback and hosting.rejects_as_target(target.reference):
        warnings.append(
            f"{hosting.host} does not list {target.version} as a rollback candidate and may reject the request."
        )
    expires_at = hosted_release.expires_at if hosted_release else None
    if expires_at and expires_at - timezone.now() < EXPIRY_WARNING_WINDOW:
        warnings.append(f"{hosting.host} will delete {target.version} on {expires_at:%-d %b at %H:%M} UTC.")
    return warnings


def _describe_images(target: Deployment, reason: str) -> list[Finding]:
    """Return a warning if the last check found a problem with an image, or could not confirm it."""
    report = target.image_report
    if report is None or report.state == ImageState.PRESENT:
        return []
    text = f"Target {target.version}: {report.summary}"
    if report.state == ImageState.MISSING and reason:
        text = f"{text} Reason for selecting it: {reason}"
    return [{"level": "warning", "code": f"{TARGET_FINDING_PREFIX}image_{report.state}", "text": text}]


def _describe_target(environment: Environment, target: Deployment, previous: Deployment | None) -> list[Finding]:
    """Return findings with the target's status and, if it is old, its age."""
    findings: list[Finding] = []
    eligibility = get_eligibility(target)
    if warning := describe_worse_attempt(target):
        findings.append({"level": "warning", "code": f"{TARGET_FINDING_PREFIX}made_worse", "text": warning})
    if eligibility.status not in VERDICT_STATUSES:  # a rolled-back or known-bad target has a separate warning
        level = "ok" if eligibility.is_known_good else "warning"
        text = f"Target {target.version}: {eligibility.reason}"
        findings.append({"level": level, "code": f"{TARGET_FINDING_PREFIX}{eligibility.status}", "text": text})
    if not eligibility.is_known_good and (failure := _describe_last_failure(target)):
        findings.append({"level": "warning", "code": f"{TARGET_FINDING_PREFIX}was_failing", "text": failure})
    is_past_incident = previous != environment.live  # a dry run can replay one; today's age would then mislead
    staleness = "" if is_past_incident else describe_staleness(target)
    if staleness:
        findings.append({"level": "warning", "code": f"{TARGET_FINDING_PREFIX}stale", "text": staleness})
    return findings


def _describe_last_failure(target: Deployment) -> str:
    """Return the last condition that began while the target was live, or "". It may have had no verdict yet."""
    conditions = Condition.objects.filter(
        environment=target.environment_id, kind__in=RELEASE_CONDITION_KINDS, live_period__deployment=target
    )
    is_unavailable = Q(figures__contains={"status": None})
    for status in UNAVAILABLE_STATUSES:
        is_unavailable |= Q(figures__contains={"status": status})
    # A switch often stops the old release before the host reports the new one.
    is_replacement = is_unavailable & Q(since__gt=F("live_period__ended_at") - MAX_START_UP_DURATION)
    switches = Rollback.objects.filter(
        environment=target.environment_id,
        first_call_at__range=(OuterRef("live_period__started_at"), OuterRef("since")),
        previous=target,
    ).exclude(target=target)
    own = conditions.filter(~Exists(switches), since__gte=F("live_period__started_at"))
    condition = own.exclude(pk__in=conditions.filter(is_replacement).values("pk")).order_by("-since").first()
    if condition is None:
        return ""
    since = condition.since.astimezone(UTC)
    # The figures of checks are those of their latest failure, which a later release may have caused.
    is_check = condition.kind == ConditionKind.CHECKS
    text = "Checks failed." if is_check else describe_condition(condition, is_current=False)
    return f"While {target.version} was live, on {since:%-d %b at %H:%M} UTC: {text}"


def _describe_verdict(target: Deployment, verdict: Verdict, requester: Person) -> str:
    return describe_verdict(target, verdict.redact(get_release_visibility(requester)))
