"""Hold GitOps controllers before a rollback, and release them after a roll-forward.

The plan, the connection check, the observation and the requests all come from `HoldPlan`.
"""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import dataclass, replace
from functools import partial

from apps.providers.adapters.kubernetes import outcomes
from apps.providers.adapters.kubernetes.action_handler import KubernetesActionHandler
from apps.providers.adapters.kubernetes.actions import ROLLBACK
from apps.providers.adapters.kubernetes.gitops import argo_cd
from apps.providers.adapters.kubernetes.gitops.holds import HoldTarget, build_wait, format_grant, format_holders
from apps.providers.adapters.kubernetes.gitops.lookup import Controllers
from rollback_portal.sdk.contract import (
    ActionCall,
    AttemptContext,
    ConnectionConfig,
    Finding,
    Observation,
    ObservedState,
    Outcome,
    OutcomeKind,
    ProviderError,
    ResolvedParameters,
)
from rollback_portal.sdk.http_client import InvalidResponseError, NotSentError, ResponseLostError
from rollback_portal.sdk.outcomes import rejected_outcome

TERMINATION_DELAY_SECONDS = 4.0

ControllerFinder = Callable[[ConnectionConfig], Controllers]
Operation = Callable[[], Outcome | None]
TargetChange = Callable[[ConnectionConfig, AttemptContext, HoldTarget], Outcome | None]


@dataclass(frozen=True)
class HoldPlan:
    """What a rollback (`suspending`) or a roll-forward has yet to do to the controllers."""

    controllers: Controllers
    suspending: bool

    @property
    def pending(self) -> list[HoldTarget]:
        """The GitOps controllers that this step has yet to suspend or resume, outermost parent first."""
        if self.suspending:
            return [target for target in self.controllers.targets if target.needs_hold or target.is_syncing]
        return [target for target in self.controllers.targets if target.own_holds]

    def list_refusals(self) -> list[str]:
        """Return a reason for each controller that the step must suspend or resume but cannot. Raises ProviderError."""
        problem = "would revert a rollback and cannot be suspended" if self.suspending else "cannot be resumed"
        refusals = [
            f"{controller.title} {problem}. {controller.reason}"
            for controller in self.controllers.unreachable
            if controller.blocks_rollback and self.suspending
        ]
        return refusals + [
            f"{target.title} {problem}. The service account does not have permission to patch it. "
            f"{format_grant(target.path)}"
            for target in self.pending
            if not target.is_patchable(self.controllers.access)
        ]

    def list_risks(self) -> list[str]:
        """Return why a controller may not stay suspended. Approvers must accept each. Raises ProviderError."""
        if not self.suspending:
            return []
        risks = [
            f"{controller.title} may resume syncing within seconds, which reverts the rollback. It is a parent "
            f"application that the portal cannot suspend. {controller.reason}"
            for controller in self.controllers.unreachable
            if controller.depth > 0
        ]
        for target in self.controllers.targets:
            if target.is_active or target.is_suspended_by_portal:  # not if someone else has suspended it
                risks += target.list_risks(self.controllers.access)
        return risks

    def list_warnings(self) -> list[str]:
        """Describe each GitOps controller that the step suspends or resumes, and each one that it cannot reach."""
        describe = _describe_hold if self.suspending else describe_release
        warnings = [describe(target) for target in reversed(self.pending)]  # closest to the workload first
        for controller in self.controllers.unreachable:
            if not self.suspending:
                warnings.append(f"This step does not resume {controller.title}. {controller.reason}")
            elif controller.depth == 0:  # it manages the workload itself; its parents are reported as risks
                warnings.append(
                    f"{controller.title} may revert this step within seconds. {controller.reason} Suspend syncing "
                    "there first, or revert the change in Git."
                )
        if self.suspending:
            warnings += self.controllers.warnings
        return warnings

    def list_operations(self, attempt: AttemptContext) -> list[Operation]:
        """Return the requests that acquire or release the holds."""
        change = _hold if self.suspending else release
        return [build_operation(change, self.controllers.access, attempt, target) for target in self.pending]


def with_holds(handler: KubernetesActionHandler, find_controllers: ControllerFinder) -> KubernetesActionHandler:
    """Return a handler for `rollback` and `promote` that also holds and releases the GitOps controllers."""
    step = _StepWithHolds(handler, find_controllers)
    return replace(handler, resolve_parameters=step.resolve_parameters, observe=step.observe, apply=step.apply)


def check(controllers: Controllers) -> list[Finding]:
    """Check whether a rollback could suspend and later resume the GitOps controllers. Raises ProviderError."""
    access = controllers.access
    plan = HoldPlan(controllers, suspending=True)
    findings = [Finding("error", refusal, "rights") for refusal in plan.list_refusals()]

    # If the Argo CD namespace is configured, an unreachable controller means that the setting does not work.
    level = "error" if access.settings.get(argo_cd.NAMESPACE_SETTING) else "warning"
    for controller in controllers.unreachable:
        # Unreachable parents (depth > 0) are listed as risks below, and blocking controllers as errors above.
        is_reported_elsewhere = controller.depth > 0 or controller.blocks_rollback
        if not is_reported_elsewhere:
            message = f"{controller.title} cannot be reached and may revert a rollback. {controller.reason}"
            findings.append(Finding(level, message, "gitops"))
    findings += [Finding("warning", risk, "gitops") for risk in plan.list_risks()]

    for target in controllers.targets:
        findings += [Finding("warning", refusal, "gitops") for refusal in target.list_resume_refusals(access)]
        if target.is_suspended_by_portal:
            message = f"{target.title} is suspended for {format_holders(sorted(target.holds))}."
            findings.append(Finding("warning", message, "pinned"))

    titles = [target.title for target in controllers.targets if target.is_active]
    if titles and not findings:
        return [Finding("ok", f"A rollback can suspend {', '.join(titles)}.", "gitops")]
    return findings


def describe_release(target: HoldTarget) -> str:
    """Tell approvers whether the controller resumes, or stays suspended for other workloads."""
    if others := target.other_holders:
        return (
            f"This step releases its hold on {target.title}, which stays suspended for {format_holders(others)}. "
            "Syncing resumes when the last hold is released."
        )
    return f"This step resumes {target.title}, which will then deploy the current state in Git."


def release(access: ConnectionConfig, attempt: AttemptContext, target: HoldTarget) -> Outcome | None:
    return target.release(access, attempt)


def build_operation(
    change: TargetChange, access: ConnectionConfig, attempt: AttemptContext, target: HoldTarget
) -> Operation:
    """Return an operation that applies `change` to the object's latest state, and again after a conflict."""
    return partial(outcomes.retry_on_conflict, lambda: change(access, attempt, target.refresh(access)))


def run_operations(*operations: Operation) -> Outcome:
    """Run operations in sequence. Each returns its outcome, or None if it had nothing to send.

    If a read fails after an earlier operation has written, the result is a partial change that can be retried.
    """
    sent: list[Outcome] = []

    def run(operation: Operation) -> Outcome | None:
        try:
            outcome = operation()
        except (NotSentError, ResponseLostError, InvalidResponseError):
            raise  # the caller classifies these subclasses of ProviderError
        except ProviderError as error:
            if not sent:
                raise
            return Outcome(OutcomeKind.REJECTED, str(error), retryable=True, cause=error.cause)
        if outcome is not None:
            sent.append(outcome)
        return outcome

    def confirm_no_change() -> Outcome | None:
        return None if sent else Outcome(OutcomeKind.SUCCEEDED, "The holds were already in the requested state.")

    tracked_operations = [partial(run, operation) for operation in operations]
    return outcomes.run_in_sequence(*tracked_operations, confirm_no_change)


def _describe_hold(target: HoldTarget) -> str:
    """Explain to approvers why and how the step suspends a GitOps controller."""
    if target.is_active:  # not suspended yet
        is_parent = target.depth > 0
        cause = "would undo that suspension" if is_parent else "would revert this step"
        text = (
            f"{target.title} {cause}, so it is suspended until you hand control back to Git. {target.describe_scope()}"
        )
    elif target.needs_hold:
        text = (
            f"{target.title} is already suspended for {format_holders(sorted(target.holds))}. This step adds a hold, "
            f"and syncing resumes when the last one is released. {target.describe_scope()}"
        )
    else:  # already suspended, but a sync is still running
        text = f"{target.title} would revert this step."
    if target.is_syncing:
        text += " A sync is running or retrying; this step terminates it first."
    return text


def _hold(access: ConnectionConfig, attempt: AttemptContext, target: HoldTarget) -> Outcome | None:
    """Suspend the controller. If it was syncing, return a retry-later outcome, as that sync could undo a rollback.

    Returns None if there was nothing to do.
    """
    outcome = target.acquire(access, attempt)
    has_failed = outcome is not None and outcome.kind is not OutcomeKind.SUCCEEDED
    if has_failed or not target.is_syncing:
        return outcome
    message = f"Waiting for {target.title} to stop its sync."
    if outcome is not None:
        message = f"{outcome.message} {message}"
    return replace(build_wait(message, TERMINATION_DELAY_SECONDS), partial=outcome is not None)


@dataclass(frozen=True)
class _StepWithHolds:
    handler: KubernetesActionHandler
    find_controllers: ControllerFinder

    def resolve_parameters(self, access: ConnectionConfig, call: ActionCall) -> ResolvedParameters:
        """Plan the wrapped step, and add the warnings, risks and refusals of suspending or resuming GitOps."""
        resolved = self.handler.resolve_parameters(access, call)
        if resolved.refusals:
            return resolved
        plan = self._plan(access, call)
        warning_notes = [("warning", text) for text in plan.list_warnings()]
        return replace(
            resolved,
            notes=(*resolved.notes, *warning_notes),
            risks=(*resolved.risks, *plan.list_risks()),
            refusals=plan.list_refusals(),
        )

    def observe(self, access: ConnectionConfig, call: ActionCall, attempt: AttemptContext | None) -> Observation:
        """Observe the wrapped step. It is not done while a controller has yet to be suspended or resumed."""
        observation = self.handler.observe(access, call, attempt)
        if observation.state is not ObservedState.DESIRED:
            return observation
        plan = self._plan(access, call)
        state = "may revert this change" if plan.suspending else "is still suspended"
        problems = [f"{target.title} {state}." for target in plan.pending]
        if not problems:
            problems = plan.list_refusals()
        if problems:
            return replace(observation, state=ObservedState.OTHER, summary=" ".join([observation.summary, *problems]))
        return observation

    def apply(self, access: ConnectionConfig, call: ActionCall, attempt: AttemptContext) -> Outcome:
        """Apply the wrapped step. A rollback suspends GitOps controllers first; a roll-forward resumes them last."""
        plan = self._plan(access, call)
        if refusals := plan.list_refusals():
            return rejected_outcome(f"{' '.join(refusals)} Nothing was sent.")
        operations = plan.list_operations(attempt)
        if not operations:
            return self.handler.apply(access, call, attempt)
        # Observe first: this raises if the target revision is gone, so that nothing is suspended needlessly.
        observation = self.handler.observe(access, call, attempt)
        if observation.state is ObservedState.DESIRED:
            return run_operations(*operations)
        change_workload = partial(self.handler.apply, access, call, attempt)
        if plan.suspending:
            return run_operations(*operations, change_workload)
        return run_operations(change_workload, *operations)

    def _plan(self, access: ConnectionConfig, call: ActionCall) -> HoldPlan:
        return HoldPlan(self.find_controllers(access), suspending=call.action == ROLLBACK.name)
