"""Hold GitOps controllers before a rollback, and release them after a roll-forward.

The plan, the connection check, the observation and the requests all come from `HoldPlan`.
"""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import dataclass, replace
from functools import partial

from rollback_portal.adapters.kubernetes import outcomes
from rollback_portal.adapters.kubernetes.action_handler import KubernetesActionHandler
from rollback_portal.adapters.kubernetes.actions import ROLLBACK
from rollback_portal.adapters.kubernetes.gitops import argo_cd
from rollback_portal.adapters.kubernetes.gitops.holds import HoldTarget, build_wait, format_grant, format_holders
from rollback_portal.adapters.kubernetes.gitops.lookup import Controllers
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
from rollback_portal.sdk.next_actions import Consequence, Effect, NextAction
from rollback_portal.sdk.outcomes import rejected_outcome

TERMINATION_DELAY_SECONDS = 4.0
KUBECTL_CONSEQUENCES = (
    Consequence(NextAction.CLI_DEPLOY, Effect.REPLACES, "Fix or revert the manifest before you apply it."),
    Consequence(NextAction.SECRET_CHANGE, Effect.KEEPS, "Do not apply the bad release's manifest or chart to do so."),
    Consequence(NextAction.SCALE_UP, Effect.KEEPS, "Do not apply the bad release's manifest or chart to do so."),
)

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
        """Return why the step cannot suspend or resume the GitOps controllers, if it cannot. Raises ProviderError."""
        problem = "would revert a rollback and cannot be suspended" if self.suspending else "cannot be resumed"
        refusals = []
        if self.suspending:
            for controller in self.controllers.unreachable:
                if controller.blocks_rollback:  # it is certain to revert the rollback
                    refusals.append(f"{controller.title} {problem}. {controller.reason}")
        controllers_to_patch = self.pending
        for target in controllers_to_patch:
            if not target.is_patchable(self.controllers.access):
                refusals.append(
                    f"{target.title} {problem}. The service account does not have permission to patch it. "
                    f"{format_grant(target.path)}"
                )
        return refusals

    def list_risks(self) -> list[str]:
        """Return why a controller may not stay suspended. Approvers must accept each. Raises ProviderError."""
        if not self.suspending:
            return []
        risks = [
            f"{controller.title} may resume syncing within seconds, which reverts the rollback. It is a parent "
            f"application that the portal cannot suspend. {controller.reason}"
            for controller in self.controllers.unreachable
            if controller.depth > 0  # manages another controller, not the workload itself
        ]
        reachable_controllers = self.controllers.targets
        for target in reachable_controllers:
            will_be_suspended_by_portal = target.is_active or target.is_suspended_by_portal
            if will_be_suspended_by_portal:  # otherwise someone else has suspended it
                risks += target.list_risks(self.controllers.access)
        return risks

    def list_warnings(self) -> list[str]:
        """Describe each GitOps controller that the step suspends or resumes, and each one that it cannot reach."""
        controllers_to_change = reversed(self.pending)  # the workload's own controller first, then its parents
        if not self.suspending:
            warnings = [_describe_resumption(target) for target in controllers_to_change]
            for controller in self.controllers.unreachable:
                warnings.append(f"This step does not resume {controller.title}. {controller.reason}")
            return warnings

        warnings = [_describe_suspension(target) for target in controllers_to_change]
        for controller in self.controllers.unreachable:
            manages_workload_directly = controller.depth == 0
            if manages_workload_directly:  # list_risks() reports the others
                warnings.append(
                    f"{controller.title} may revert this step within seconds. {controller.reason} Suspend syncing "
                    "there first, or revert the change in Git."
                )
        return [*warnings, *self.controllers.warnings]

    def list_operations(self, attempt: AttemptContext) -> list[Operation]:
        change = _suspend if self.suspending else release
        return [build_operation(change, self.controllers.access, attempt, target) for target in self.pending]


def with_holds(handler: KubernetesActionHandler, find_controllers: ControllerFinder) -> KubernetesActionHandler:
    """Return a handler for `rollback` and `promote` that also holds and releases the GitOps controllers."""
    step = _StepWithHolds(handler, find_controllers)
    return replace(handler, resolve_parameters=step.resolve_parameters, observe=step.observe, apply=step.apply)


def check(controllers: Controllers) -> list[Finding]:
    """Check whether a rollback could suspend and later resume the GitOps controllers. Raises ProviderError."""
    access = controllers.access
    suspension_plan = HoldPlan(controllers, suspending=True)
    findings = [Finding("error", refusal, code="rights") for refusal in suspension_plan.list_refusals()]
    findings += _check_unreachable(controllers)
    findings += [Finding("warning", risk, code="gitops") for risk in suspension_plan.list_risks()]

    for target in controllers.targets:  # the controllers that the portal can reach
        findings += [Finding("warning", refusal, code="gitops") for refusal in target.list_resume_refusals(access)]
        if target.is_suspended_by_portal:
            rolled_back_workloads = sorted(target.holds)
            message = f"{target.title} is suspended for {format_holders(rolled_back_workloads)}."
            findings.append(Finding("warning", message, code="pinned"))

    unsuspended_titles = [target.title for target in controllers.targets if target.is_active]
    if unsuspended_titles and not findings:
        return [Finding("ok", f"A rollback can suspend {', '.join(unsuspended_titles)}.", code="gitops")]
    return findings


def _check_unreachable(controllers: Controllers) -> list[Finding]:
    """Report the unreachable GitOps controllers that manage a workload directly and may revert its rollback."""
    # If the Argo CD namespace is configured, an unreachable controller means that the setting does not work.
    level = "error" if controllers.access.settings.get(argo_cd.NAMESPACE_SETTING) else "warning"
    findings = []
    for controller in controllers.unreachable:
        is_parent = controller.depth > 0  # manages another controller, not the workload itself
        if is_parent or controller.blocks_rollback:
            continue  # `check` already reports it, through `list_risks` or `list_refusals`
        message = f"{controller.title} cannot be reached and may revert a rollback. {controller.reason}"
        findings.append(Finding(level, message, code="gitops"))
    return findings


def _describe_resumption(target: HoldTarget) -> str:
    """Tell approvers whether a GitOps controller resumes, or stays suspended for other rolled-back workloads."""
    if other_workloads := target.other_holders:
        workload_names = format_holders(other_workloads)
        return (
            f"This step releases its hold on {target.title}, which stays suspended for {workload_names}. "
            "Syncing resumes when the last hold is released."
        )
    text = f"This step resumes {target.title}, which will then deploy the current state in Git."
    return " ".join([text, *target.list_resume_warnings()])


def release(access: ConnectionConfig, attempt: AttemptContext, target: HoldTarget) -> Outcome | None:
    return target.release(access, attempt)


def build_operation(
    change: TargetChange, access: ConnectionConfig, attempt: AttemptContext, target: HoldTarget
) -> Operation:
    """Return an operation that applies `change` to the object's latest state, and again after a conflict."""
    return partial(outcomes.retry_on_conflict, lambda: change(access, attempt, target.refresh(access)))


def run_operations(*operations: Operation) -> Outcome:
    """Run requests to the cluster until one fails, and combine their outcomes.

    An operation returns None if it had nothing to send. If they all do, the step succeeds without a change.
    """
    has_sent_request = False

    def run_and_track(operation: Operation) -> Outcome | None:
        nonlocal has_sent_request
        try:
            outcome = operation()
        except NotSentError, ResponseLostError, InvalidResponseError:
            raise  # the caller classifies these subclasses of ProviderError
        except ProviderError as error:
            if not has_sent_request:
                raise
            # A read failed after an earlier operation made a change, so report a partial change that can be retried.
            return Outcome(OutcomeKind.REJECTED, str(error), retryable=True, cause=error.cause)
        if outcome is not None:
            has_sent_request = True
        return outcome

    def succeed_if_nothing_sent() -> Outcome | None:  # `run_in_sequence` needs at least one outcome
        if has_sent_request:
            return None
        return Outcome(OutcomeKind.SUCCEEDED, "The holds were already in the requested state.")

    tracked_operations = [partial(run_and_track, operation) for operation in operations]
    return outcomes.run_in_sequence(*tracked_operations, succeed_if_nothing_sent)


def _describe_suspension(target: HoldTarget) -> str:
    """Explain to approvers what the step does to a GitOps controller, and why.

    Each rolled-back workload records a hold on its controller, which stays suspended until no hold is left.
    """
    if target.is_active:  # not suspended yet
        manages_other_controller = target.depth > 0
        cause = "would undo that suspension" if manages_other_controller else "would revert this step"
        text = (
            f"{target.title} {cause}, so it is suspended until you hand control back to Git. {target.describe_scope()}"
        )
    elif target.needs_hold:  # suspended, but only for other workloads
        text = (
            f"{target.title} is already suspended for {format_holders(sorted(target.holds))}. This step adds a hold, "
            f"and syncing resumes when the last one is released. {target.describe_scope()}"
        )
    else:  # already suspended, but a sync is still running
        text = f"{target.title} would revert this step."
    if target.is_syncing:
        text += " A sync is running or retrying; this step terminates it first."
    return text


def _get_git_consequence(controllers: Controllers, *, may_resume_syncing: bool) -> Consequence:
    """Return whether a Git push would be deployed by a GitOps controller after the rollback."""
    if may_resume_syncing or controllers.unreachable or controllers.warnings:
        return Consequence(NextAction.GIT_DEPLOY, Effect.UNKNOWN)
    if controllers.targets:  # they are all suspended, so the push is not deployed yet
        return Consequence(NextAction.GIT_DEPLOY, Effect.HELD, "Merge the fix before syncing resumes.")
    return Consequence(NextAction.GIT_DEPLOY, Effect.NOT_APPLICABLE)  # the workloads do not use GitOps


def _suspend(access: ConnectionConfig, attempt: AttemptContext, target: HoldTarget) -> Outcome | None:
    """Suspend a GitOps controller. Return None if it was already suspended and no sync is running."""
    outcome = target.acquire(access, attempt)  # sends the suspension, or returns None if none is needed
    has_failed = outcome is not None and outcome.kind is not OutcomeKind.SUCCEEDED
    if has_failed or not target.is_syncing:
        return outcome

    # A sync that is still running could undo the rollback, so have the step retried after it has stopped.
    message = f"Waiting for {target.title} to stop its sync."
    if outcome is not None:
        message = f"{outcome.message} {message}"
    has_made_change = outcome is not None
    return replace(build_wait(message, TERMINATION_DELAY_SECONDS), partial=has_made_change)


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
        risks = plan.list_risks()
        git_deploy = _get_git_consequence(plan.controllers, may_resume_syncing=bool(risks))
        return replace(
            resolved,
            notes=(*resolved.notes, *warning_notes),
            risks=(*resolved.risks, *risks),
            next_actions=(git_deploy, *KUBECTL_CONSEQUENCES) if plan.suspending else (),
            refusals=plan.list_refusals(),
        )

    def observe(self, access: ConnectionConfig, call: ActionCall, attempt: AttemptContext | None) -> Observation:
        """Observe the wrapped step. It is not done while a controller has yet to be suspended or resumed."""
        observation = self.handler.observe(access, call, attempt)
        if observation.state is not ObservedState.DESIRED:
            return observation
        plan = self._plan(access, call)
        unfinished_text = "may revert this change" if plan.suspending else "is still suspended"
        controllers_to_change = plan.pending
        problems = [f"{target.title} {unfinished_text}." for target in controllers_to_change]
        if not problems:  # every reachable controller is done, but an unreachable one may still revert the change
            problems = plan.list_refusals()
        if problems:
            return replace(observation, state=ObservedState.OTHER, summary=" ".join([observation.summary, *problems]))
        return observation

    def apply(self, access: ConnectionConfig, call: ActionCall, attempt: AttemptContext) -> Outcome:
        """Apply the wrapped step. A rollback suspends GitOps controllers first; a roll-forward resumes them last."""
        plan = self._plan(access, call)
        if refusals := plan.list_refusals():
            return rejected_outcome(f"{' '.join(refusals)} This attempt changed nothing.")
        controller_operations = plan.list_operations(attempt)
        if not controller_operations:
            return self.handler.apply(access, call, attempt)
        # Observe first: this raises if the target revision is gone, so that nothing is suspended needlessly.
        observation = self.handler.observe(access, call, attempt)
        if observation.state is ObservedState.DESIRED:  # the workload itself needs no change
            return run_operations(*controller_operations)
        change_workload = partial(self.handler.apply, access, call, attempt)
        if plan.suspending:
            return run_operations(*controller_operations, change_workload)
        return run_operations(change_workload, *controller_operations)

    def _plan(self, access: ConnectionConfig, call: ActionCall) -> HoldPlan:
        return HoldPlan(self.find_controllers(access), suspending=call.action == ROLLBACK.name)
