"""The two statuses that summarise an environment, Health and Rollback. Both use only data that is already loaded."""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import dataclass, replace

from apps.deployments.models import Deployment, Environment, VerificationState
from apps.health.signals import format_percent
from apps.health.status import Health
from apps.health.warning_kinds import HealthState, WarningKind
from apps.readiness.current import Readiness, UnknownReason
from apps.readiness.results import NO_TARGET_CODE, REFUSED_TARGET_CODE, CheckName, ReadinessState
from apps.releases.overview import ProductionSummary
from apps.releases.targets import TargetStatus

MAX_BRIEF_REASON_LENGTH = 32
JOBS_CAVEAT = "Background jobs not checked"


@dataclass(frozen=True)
class Status:
    """A state with its main reason. `detail` is the full explanation, for a tooltip.

    `has_own_notice` means that the service page already gives the reason, in a banner or in the release's cell.
    `summary` replaces a reason that is too long for one line of a table. For a healthy environment, it is a caveat.
    """

    state: HealthState | ReadinessState
    reason: str
    detail: str = ""
    is_expected: bool = False
    has_own_notice: bool = False
    summary: str = ""

    @property
    def brief(self) -> Status:
        if self.state == HealthState.HEALTHY:
            return replace(self, reason=self.summary)
        if self.summary and len(self.reason) > MAX_BRIEF_REASON_LENGTH:
            return replace(self, reason=self.summary)
        return self

    @property
    def kind(self) -> str:
        return "health" if isinstance(self.state, HealthState) else "readiness"


# By the problem's code. Any other problem is summarised by the name of its check.
PROBLEM_SUMMARIES = {
    NO_TARGET_CODE: "No rollback target",
    "schema_incompatible": "Schema may be incompatible",
    "schema_unknown": "Schema was not checked",
    "schema_unreadable": "Schema cannot be read",
    "target_no_evidence": "Target is not known to be good",
    "target_fails": "Target failed its trial",
}
# Evidence against a release may be old or from another environment. It rules out Healthy, but proves no fault here.
HEALTH_BY_RELEASE_STATUS = {
    TargetStatus.KNOWN_BAD: Status(HealthState.UNHEALTHY, "Release is known bad", has_own_notice=True),
    TargetStatus.ROLLED_BACK: Status(HealthState.UNKNOWN, "Rolled-back release is still live"),
    TargetStatus.INCIDENT_CAUSE: Status(HealthState.UNKNOWN, "Release was identified as a cause"),
    TargetStatus.VERIFICATION_FAILED: Status(HealthState.UNKNOWN, "Release failed verification"),
    TargetStatus.POSSIBLY_FAULTY: Status(HealthState.UNKNOWN, "Release is possibly faulty"),
}
UNKNOWN_READINESS_REASONS = {
    UnknownReason.NOT_CHECKED: "Not checked yet",
    UnknownReason.ARCHIVED: "Archived",
    UnknownReason.CHECK_FAILED: "The last check failed",
}
AVAILABILITY_NOTES = {"unusable": "unavailable", "image_unconfirmed": "image not confirmed"}


def get_health_status(
    environment: Environment, health: Health | None, live_fault: TargetStatus | None = None
) -> Status:
    """Return whether the environment works. `health` is None for a viewer without internal access.

    Without `live_fault`, the only evidence against the release is what its live deployment stores.
    """
    findings = list(_iter_health_findings(environment, health)) if health else []
    if environment.stuck_reason:
        findings.insert(0, Status(HealthState.DEPLOYING, "Rollout is stuck", has_own_notice=True))
    elif environment.is_waiting_to_start:
        findings.append(Status(HealthState.DEPLOYING, "Release has not started", has_own_notice=True))
    if environment.live_problem:
        findings.append(Status(HealthState.UNKNOWN, "The host reported a problem", has_own_notice=True))
    if environment.host_state.store_problems:  # the monitored paths may not use it
        findings.append(Status(HealthState.UNKNOWN, "A data store is failing"))
    if fault := live_fault or _get_stored_fault(environment.live):
        findings.append(HEALTH_BY_RELEASE_STATUS[fault])
    if not findings:
        return _describe_measurements(environment, health)
    findings.sort(key=lambda finding: list(HealthState).index(HealthState(finding.state)))
    return replace(findings[0], detail=". ".join(finding.detail or finding.reason for finding in findings))


def _iter_health_findings(environment: Environment, health: Health) -> Iterator[Status]:
    for breach in health.breaches:
        is_error_rate = breach.is_synthetic and breach.value > breach.threshold
        reason = f"{format_percent(breach.value)} errors" if is_error_rate else breach.text
        yield Status(HealthState.UNHEALTHY, reason, breach.text, summary="Checks are failing")
    if health.is_down_for_deployment:
        yield Status(HealthState.DEPLOYING, "Checks are failing")
    is_host_fault = environment.live_problem and not health.has_warning(WarningKind.DEPLOYING)
    for warning in health.warnings:
        state = warning.kind.traits.state
        if warning.kind is WarningKind.UNSTABLE and is_host_fault:
            state = HealthState.UNHEALTHY
        has_own_notice = warning.kind is WarningKind.VERIFICATION_FAILED
        yield Status(state, warning.text, has_own_notice=has_own_notice, summary=warning.kind.traits.summary)


def _get_stored_fault(live: Deployment | None) -> TargetStatus | None:
    if live is None or live.good:
        return None
    if live.rolled_back_by:
        return TargetStatus.ROLLED_BACK
    if live.good is False:
        return TargetStatus.KNOWN_BAD
    if live.verification_state == VerificationState.FAILED:
        return TargetStatus.VERIFICATION_FAILED
    if live.verification_state == VerificationState.INCONCLUSIVE and live.adverse_evidence_at:
        return TargetStatus.POSSIBLY_FAULTY
    return None


def _describe_measurements(environment: Environment, health: Health | None) -> Status:
    """Return the status of an environment with no known problem."""
    if health is None:
        return Status(HealthState.UNKNOWN, "Requires internal access")
    if health.lacks_data:
        return Status(HealthState.UNKNOWN, "No recent data")
    if not health.fresh:
        return Status(HealthState.UNKNOWN, "Checks paused")
    if health.is_recovery_unconfirmed:
        return Status(HealthState.UNKNOWN, "Waiting for more checks", health.text)
    percent = health.synthetic_error_percent
    reason = "Within thresholds" if percent is None else f"{format_percent(percent)} errors"
    if environment.live and environment.live.verification_state == VerificationState.PENDING:
        reason += ", still verifying"
    if environment.has_workers:
        detail = f"{health.text}. {environment.jobs_caveat}"
        return Status(HealthState.HEALTHY, f"{reason}. {JOBS_CAVEAT}", detail, summary=JOBS_CAVEAT)
    return Status(HealthState.HEALTHY, reason, health.text)


def get_rollback_status(summary: ProductionSummary, readiness: Readiness, *, has_internal_access: bool) -> Status:
    """Return whether the environment can roll back. The reason is its worst problem, or else its target."""
    is_refused = any(problem.code == REFUSED_TARGET_CODE for problem in readiness.problems)
    target = "No target suggested" if is_refused else _describe_target(summary)
    detail = "" if is_refused else f"{target}. {summary.staleness}".rstrip()
    if readiness.unknown_reason:
        reason = UNKNOWN_READINESS_REASONS.get(readiness.unknown_reason, "Out of date")
        return Status(readiness.state, reason, f"{readiness.unknown_reason.label} {detail}")
    if readiness.problems:
        problem = readiness.problems[0]
        headline = problem.message.partition(". ")[0].removesuffix(".")
        reason = headline if has_internal_access else problem.name.label
        return Status(
            readiness.state,
            reason,
            f"{problem.message} {detail}".rstrip(),
            is_expected=readiness.is_expected,
            summary=PROBLEM_SUMMARIES.get(problem.code, problem.name.label),
        )
    had_target = any(check.name == CheckName.TARGET for check in readiness.checks)
    has_lost_target = had_target and readiness.is_recheck_pending and summary.rollback_target is None
    if has_lost_target or summary.state == "unusable":  # found since the last readiness check
        return Status(ReadinessState.UNKNOWN, target, detail)
    return Status(readiness.state, target, detail)


def _describe_target(summary: ProductionSummary) -> str:
    target, live, eligibility = summary.rollback_target, summary.live, summary.eligibility
    if target is None or eligibility is None:
        return "No target"
    notes = []
    if summary.state in AVAILABILITY_NOTES:
        notes.append(AVAILABILITY_NOTES[summary.state])
    if live and live.is_configuration_change and target.release_id == live.release_id:
        notes.append("earlier configuration")
    if not eligibility.is_known_good:
        notes.append(eligibility.label.lower())
    if summary.staleness:
        notes.append("old")
    return f"To {target.version} ({', '.join(notes)})" if notes else f"To {target.version}"
