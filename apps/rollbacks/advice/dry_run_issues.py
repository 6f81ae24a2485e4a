"""Finds what would block a run, or could not be determined, in a dry run. Read-only."""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass
from enum import StrEnum

from apps.accounts.models import Person
from apps.approvals.break_glass.rule import may_use
from apps.deployments.models import Environment, Freeze
from apps.playbooks.definition import Definition, can_run_in
from apps.providers import permissions as provider_permissions
from apps.providers.connections import run_provider_check
from apps.providers.models import Connection
from apps.releases.targets import check_availability
from apps.releases.tracking import fetch_host_report
from apps.rollbacks import emergency
from apps.rollbacks.advice.step_predictions import StepPrediction
from apps.rollbacks.models import Finding
from apps.rollbacks.planning import runner_availability
from apps.rollbacks.planning.approval_rules import explain_break_glass_need, get_approval_blockers
from apps.rollbacks.planning.builder import PlanDraft
from apps.rollbacks.planning.manual_conversion import MANUAL_FINDING_CODE
from apps.rollbacks.planning.plan_types import StepSpec
from apps.rollbacks.planning.preconditions import list_preconditions
from apps.rollbacks.planning.proposal_input import ProposalInput
from apps.rollbacks.planning.remarks import is_remark
from apps.rollbacks.planning.target_check import is_restore
from rollback_portal.sdk.results import ErrorCategory

CODE_BY_ERROR_CATEGORY = {
    ErrorCategory.CREDENTIALS: "credentials_rejected",
    ErrorCategory.PERMISSION: "credentials_rejected",  # some providers return 403 for an invalid token
    ErrorCategory.QUOTA: "quota_exceeded",
}


class IssueLevel(StrEnum):
    """How an issue affects the run, most serious first."""

    BLOCKER = "blocker"
    WARNING = "warning"
    UNKNOWN = "unknown"


@dataclass(frozen=True)
class Issue:
    """Something that would block or affect the run. `position` is the affected step, if there is exactly one."""

    level: IssueLevel
    code: str
    message: str
    position: int | None = None

    @property
    def mark(self) -> str:
        """The state of the issue's `finding` mark."""
        return {IssueLevel.BLOCKER: "stop", IssueLevel.WARNING: "warn"}.get(self.level, "unknown")


def sort_issues(issues: Sequence[Issue]) -> list[Issue]:
    """Return the issues by level and step, keeping the first of those with the same message."""
    first_by_message: dict[str, Issue] = {}
    for issue in issues:
        first_by_message.setdefault(issue.message, issue)
    most_serious_first = list(IssueLevel)
    return sorted(
        first_by_message.values(), key=lambda issue: (most_serious_first.index(issue.level), issue.position or 0)
    )


def iter_environment_issues(definition: Definition, environment: Environment) -> Iterator[Issue]:
    """Yield the reasons why the playbook cannot or should not run in the environment, whatever its steps."""
    if environment.archived_at:
        yield Issue(IssueLevel.BLOCKER, "archived", f"{environment} is archived.")
    if not can_run_in(definition, environment.kind):
        message = f"The playbook is for drills only, and {environment} is a production environment."
        yield Issue(IssueLevel.BLOCKER, "drill_only", message)
    if Freeze.objects.active().covering(environment).filter(stops="rollbacks").exists():
        message = f"A rollback freeze covers {environment}. The run would wait until it is lifted."
        yield Issue(IssueLevel.BLOCKER, "frozen", message)
    if not definition.applies_to.includes_service(environment.service.known_slugs):
        message = f"The playbook applies only to other services, not to {environment.service.name}."
        yield Issue(IssueLevel.WARNING, "other_service", message)


def iter_plan_issues(proposal_input: ProposalInput, draft: PlanDraft) -> Iterator[Issue]:
    """Yield the reasons why proposing a complete plan would be rejected."""
    environment = proposal_input.environment
    target = proposal_input.target
    switches_traffic = any(spec.get("serves_traffic") for spec in draft.steps)
    for switch in proposal_input.untargeted_switches:
        if switch.deployment is None and not switch.is_commit:
            message = f"The playbook switches to {switch.label}, so the portal cannot check that it exists."
            yield Issue(IssueLevel.BLOCKER, "no_target", message)
    if switches_traffic and is_restore(target, proposal_input.definition.kind):
        is_available, reason = check_availability(target, fetch_host_report(environment))
        if target.has_missing_image and target.image_report:
            is_available = False
            reason = target.image_report.summary
        if is_available is False:  # None means unknown
            yield Issue(IssueLevel.BLOCKER, "target_gone", f"{target.version} is no longer available. {reason}")
    blockers = get_approval_blockers(environment, proposal_input.requester, draft.policy_decision, draft.steps)
    if any(blockers) and may_use(proposal_input.requester, emergency.describe_assessment(draft.assessment)):
        cause = explain_break_glass_need(environment, proposal_input.requester, draft.policy_decision, draft.steps)
        message = f"Too few other users could approve your rollback, so you would start it with break-glass. {cause}"
        yield Issue(IssueLevel.WARNING, "needs_break_glass", message.rstrip())
        return
    for blocker in blockers:
        if blocker:  # empty if someone can approve
            # This is only a warning, because another requester might find an approver.
            yield Issue(IssueLevel.WARNING, "nobody_can_approve", f"No one could approve your rollback. {blocker}")


def iter_finding_issues(findings: Sequence[Finding]) -> Iterator[Issue]:
    """Yield an issue for each planner warning about the playbook. Only an unavailable runner blocks the run."""
    for finding in findings:
        if finding["level"] == "ok":
            continue
        is_about_releases_or_host = is_remark(finding.get("code", ""))
        if is_about_releases_or_host and finding["code"] != MANUAL_FINDING_CODE:
            continue
        code = finding.get("code", "plan_warning")
        is_runner_unavailable = code == runner_availability.FINDING_CODE
        level = IssueLevel.BLOCKER if is_runner_unavailable else IssueLevel.WARNING
        yield Issue(level, code, finding["text"])


def iter_step_issues(steps: Sequence[StepSpec], predictions: Mapping[int, StepPrediction]) -> Iterator[Issue]:
    """Yield an issue for each failure to read a step's state from its provider, and for each failing precondition."""
    precondition_positions = {spec["position"] for spec in list_preconditions(steps)}
    for spec in steps:
        position = spec["position"]
        prediction = predictions[position]
        for read_error in prediction.read_errors:
            message = f"Step {position}: {read_error.message}"
            # Only some error categories have an issue code. Any other error just leaves the state unknown.
            code = CODE_BY_ERROR_CATEGORY.get(read_error.cause.category) if read_error.cause else None
            if code:
                level = IssueLevel.WARNING if spec["on_failure"] == "continue" else IssueLevel.BLOCKER
                yield Issue(level, code, message, position)
            else:
                yield Issue(IssueLevel.UNKNOWN, "state_unknown", message, position)

        is_failing = any(status == "failed" for status, _ in prediction.observations)
        if position in precondition_positions and is_failing:
            message = f"Step {position} is a preflight check that currently fails."
            yield Issue(IssueLevel.WARNING, "precondition_failed", message, position)


def iter_message_issues(environment: Environment, steps: Sequence[StepSpec], *, by: Person) -> Iterator[Issue]:
    """Check the connections of message steps, whose credentials are not used until a message is sent."""
    message_steps = [spec for spec in steps if spec.get("rendered_when_sent")]  # only messages have this flag
    # Report each connection at the first step that uses it. In reverse order, that step is the last to set the key.
    first_positions = {spec["connection"]["id"]: spec["position"] for spec in reversed(message_steps)}
    for connection in Connection.objects.filter(pk__in=first_positions, organisation_id=environment.organisation_id):
        position = first_positions[str(connection.pk)]
        if provider_permissions.may_check(by, connection):
            for finding in run_provider_check(connection):
                if finding.level == "error":
                    message = f"Step {position}: {finding.message}"
                    yield Issue(IssueLevel.WARNING, "connection_check_failed", message, position)
        elif connection.check_ok is False:
            message = f"Step {position}: The last check of its connection failed."
            yield Issue(IssueLevel.WARNING, "connection_check_failed", message, position)
        else:
            message = f"Step {position}: Its credentials were not tested, because you may not check connections."
            yield Issue(IssueLevel.UNKNOWN, "credentials_untested", message, position)
