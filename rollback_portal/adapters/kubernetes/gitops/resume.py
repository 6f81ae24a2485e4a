"""Hand control back to Git: release a rollback's holds, then follow the sync and the rollout."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass, replace
from datetime import UTC, datetime

from rollback_portal.adapters.kubernetes.action_handler import KubernetesActionHandler
from rollback_portal.adapters.kubernetes.actions import GIT_REVISIONS
from rollback_portal.adapters.kubernetes.gitops import rollback as gitops_rollback
from rollback_portal.adapters.kubernetes.gitops.holds import GitState, HoldTarget, build_wait, format_holders
from rollback_portal.adapters.kubernetes.gitops.lookup import Controllers
from rollback_portal.adapters.kubernetes.gitops.rollback import ControllerFinder, HoldPlan
from rollback_portal.adapters.kubernetes.workloads import images, rollout
from rollback_portal.sdk.contract import (
    ActionCall,
    AttemptContext,
    ConnectionConfig,
    Observation,
    ObservedState,
    Outcome,
    OutcomeKind,
    ResolvedParameters,
    Verification,
    VerificationStatus,
)
from rollback_portal.sdk.outcomes import rejected_outcome

PARENT_SYNC_DELAY_SECONDS = 5.0
READING_STATES = {
    VerificationStatus.SATISFIED: "done",
    VerificationStatus.NOT_YET: "running",
    VerificationStatus.VIOLATED: "failed",
}

GitStates = Sequence[tuple[HoldTarget, GitState]]


def build_handler(find_controllers: ControllerFinder) -> KubernetesActionHandler:
    """Return the handler of `resume_gitops` for one kind of connection."""
    step = _ResumeStep(find_controllers)
    return KubernetesActionHandler(step.observe, step.apply, step.verify, resolve_parameters=step.resolve_parameters)


@dataclass(frozen=True)
class _ResumeStep:
    find_controllers: ControllerFinder

    def resolve_parameters(self, access: ConnectionConfig, call: ActionCall) -> ResolvedParameters:
        """Record what Argo CD or Flux would deploy from Git once resumed. Refuse if it is the rolled-back release."""
        plan = self._plan(access)
        if refusals := _list_refusals(plan):
            return ResolvedParameters(refusals=refusals)
        suspended_controllers = plan.pending  # outermost parent first
        if not suspended_controllers:
            return ResolvedParameters(refusals=["No rollback is holding Argo CD or Flux. Use “Roll forward” instead."])

        states = [(controller, controller.read_git_state(access)) for controller in reversed(suspended_controllers)]
        # The fix may be in the Git source of any one controller, so refuse only if none has changed.
        if all(controller.is_rolled_back_revision(state) for controller, state in states):
            controller, state = states[0]  # the controller closest to the workload
            message = (
                f"Git still has what was rolled back: {controller.title} would deploy {state.description} again. "
                "Merge a fix or a revert, wait until the controller has fetched it, and propose again. To deploy the "
                "rolled-back release anyway, use “Roll forward”."
            )
            return ResolvedParameters(refusals=[message])

        notes = []
        for controller, state in states:
            verdict = _describe_verdict(controller.is_rolled_back_revision(state))
            notes.append(("warning", f"Git has {state.description} for {controller.title}. {verdict}"))
        notes += [("warning", text) for text in plan.list_warnings()]
        parameters = {GIT_REVISIONS.name: [_format_revision(controller, state) for controller, state in states]}
        return ResolvedParameters(parameters, notes, risks=_list_risks(states))

    def observe(self, access: ConnectionConfig, call: ActionCall, attempt: AttemptContext | None) -> Observation:
        """Report whether a rollback through this connection still keeps Argo CD or Flux suspended."""
        plan = self._plan(access)
        now = datetime.now(UTC)
        if unreachable := _describe_unreachable(plan.controllers):
            return Observation(ObservedState.UNREADABLE, " ".join(unreachable))
        suspended_controllers = plan.pending
        if not suspended_controllers:
            return Observation(ObservedState.DESIRED, "This connection has no hold on Argo CD or Flux.", as_of=now)
        summary = " ".join(f"{controller.title} is held." for controller in suspended_controllers)
        return Observation(ObservedState.OTHER, summary, as_of=now, in_progress=_is_partly_resumed(plan, call))

    def apply(self, access: ConnectionConfig, call: ActionCall, attempt: AttemptContext) -> Outcome:
        """Resume the suspended GitOps controllers, one nesting level per attempt, outermost parent first.

        A parent deploys another controller and may carry the fix. A child resumed first would redeploy the bad release.
        """
        plan = self._plan(access)
        refusals = _list_refusals(plan) or _list_changes_since_approval(plan, call)
        if refusals:
            return rejected_outcome(f"{' '.join(refusals)} This attempt changed nothing.")

        suspended_controllers = plan.pending
        # Depth 0 manages the workload, depth 1 is its parent, and so on.
        outermost_depth = max((controller.depth for controller in suspended_controllers), default=0)
        blocker = _find_parent_sync_blocker(access, call, attempt, plan, outermost_depth)
        if blocker is not None:
            return blocker

        operations = []
        for controller in suspended_controllers:
            if controller.depth == outermost_depth:
                request_sync = gitops_rollback.build_operation(_request_sync, access, attempt, controller)
                resume = gitops_rollback.build_operation(gitops_rollback.release, access, attempt, controller)
                operations += [request_sync, resume]
        outcome = gitops_rollback.run_operations(*operations)
        is_last_level = outermost_depth == 0
        if outcome.kind is not OutcomeKind.SUCCEEDED or is_last_level:
            return outcome
        message = f"{outcome.message} The next attempt releases the remaining holds."
        return replace(build_wait(message, PARENT_SYNC_DELAY_SECONDS), status=outcome.status, partial=True)

    def verify(self, access: ConnectionConfig, call: ActionCall, attempt: AttemptContext) -> Verification:
        """Verify that the controllers have applied Git, and then that the pods are ready. Raises ProviderError."""
        controllers = self.find_controllers(access)
        results = [Verification(VerificationStatus.NOT_YET, text) for text in _describe_unreachable(controllers)]
        # Depth 0 is a controller that manages a workload itself, as opposed to one that manages other controllers.
        direct_targets = [target for target in controllers.targets if target.depth == 0]
        results += [_verify_target(access, attempt, target) for target in direct_targets]
        are_controllers_done = all(result.status is VerificationStatus.SATISFIED for result in results)
        if are_controllers_done:
            # Fetch the workloads again: the copies in `controllers` may have the image from before the sync.
            for workload in self.find_controllers(access).workloads:
                image = images.get_main_image(workload.template, workload.ref.name)
                results.append(rollout.verify_pods(access, workload, image))
        return _merge_verifications(results)

    def _plan(self, access: ConnectionConfig) -> HoldPlan:
        return HoldPlan(self.find_controllers(access), suspending=False)


def _merge_verifications(results: Sequence[Verification]) -> Verification:
    """Return the worst status with its first message, and the readings of all results."""
    readings: list[tuple[str, str]] = []
    for result in results:
        if result.readings:
            readings.extend(result.readings)
        else:
            readings.append((READING_STATES[result.status], result.message))

    for status in (VerificationStatus.VIOLATED, VerificationStatus.NOT_YET):
        for result in results:
            if result.status is status:
                return Verification(status, result.message, tuple(readings))
    message = " ".join(result.message for result in results)
    return Verification(VerificationStatus.SATISFIED, message, tuple(readings))


def _list_refusals(plan: HoldPlan) -> list[str]:
    refusals = [*_describe_unreachable(plan.controllers), *plan.list_refusals()]
    for target in plan.pending:
        refusals += target.list_resume_refusals(plan.controllers.access)
    return refusals


def _describe_unreachable(controllers: Controllers) -> list[str]:
    return [
        f"{controller.title} cannot be reached. {controller.reason}"
        for controller in controllers.unreachable
        if controller.depth == 0  # manages a workload directly
    ]


def _describe_verdict(is_rolled_back: bool | None) -> str:
    if is_rolled_back is None:
        return "Could not determine whether that differs from what was rolled back."
    if is_rolled_back:
        return "That has not changed since the rollback."
    return "That differs from what was rolled back. Check that it contains the fix or a revert."


def _list_risks(states: GitStates) -> list[str]:
    """Warn that resuming the GitOps controllers may redeploy the rolled-back release, unless Git rules that out.

    `states` pairs each controller with what it would deploy, starting with those that manage the workload directly.
    """
    # `is_rolled_back_revision` returns None if it cannot tell, which does not count as a change.
    changed_in_git = [target for target, state in states if target.is_rolled_back_revision(state) is False]
    # A controller with `other_holders` does not resume, because other workloads still need it suspended.
    will_deploy_change = any(not target.other_holders for target in changed_in_git)
    direct_controllers = [target for target, _ in states if target.depth == 0]
    workload_stays_suspended = any(target.other_holders for target in direct_controllers)
    if will_deploy_change:
        return []
    if changed_in_git and workload_stays_suspended:  # Git has changed, and nothing is deployed yet
        return []
    controller, _ = states[0]
    return [f"{controller.title} may deploy the rolled-back release again: no change in Git is known to reach it."]


def _format_revision(target: HoldTarget, state: GitState) -> str:
    return f"{target.title}: {state.revision or 'unknown'}"


def _is_approved(target: HoldTarget, call: ActionCall) -> bool:
    return any(entry.startswith(f"{target.title}: ") for entry in call.parameters.get(GIT_REVISIONS.name) or ())


def _is_partly_resumed(plan: HoldPlan, call: ActionCall) -> bool:
    """Return True if some of the approved holds have been released already."""
    return len(plan.pending) < len(call.parameters.get(GIT_REVISIONS.name) or ())


def _list_changes_since_approval(plan: HoldPlan, call: ActionCall) -> list[str]:
    """Return a refusal for each controller whose Git revision differs from the approved one."""
    if _is_partly_resumed(plan, call):  # a parent controller has resumed, so its children are expected to change
        return []
    approved = call.parameters.get(GIT_REVISIONS.name) or ()
    states = [(target, target.read_git_state(plan.controllers.access)) for target in plan.pending]
    return [
        f"Git now has {state.description} for {target.title}, which is not what was approved. Propose again."
        for target, state in states
        if _format_revision(target, state) not in approved
    ]


def _find_parent_sync_blocker(
    access: ConnectionConfig, call: ActionCall, attempt: AttemptContext, plan: HoldPlan, depth: int
) -> Outcome | None:
    """Return a wait or a rejection if a controller that this step resumed above `depth` has not synced, or None."""
    active_parents = [target for target in plan.controllers.targets if target.depth > depth and target.is_active]
    for parent in active_parents:
        was_resumed_by_step = _is_approved(parent, call)  # the step resumes only what its approved plan lists
        if not was_resumed_by_step:
            continue
        sync = parent.verify_sync(access, attempt.run_started_at)
        if sync.status is VerificationStatus.VIOLATED:
            return rejected_outcome(f"{sync.message} The remaining holds stay in place.")
        if sync.status is VerificationStatus.NOT_YET:
            return build_wait(sync.message, PARENT_SYNC_DELAY_SECONDS)
    return None


def _request_sync(access: ConnectionConfig, attempt: AttemptContext, target: HoldTarget) -> Outcome | None:
    return None if target.other_holders else target.request_sync(access, attempt)


def _verify_target(access: ConnectionConfig, attempt: AttemptContext, target: HoldTarget) -> Verification:
    """Verify that our rollback no longer keeps the GitOps controller suspended, and that it has synced if running."""
    is_suspended_for_our_workloads = bool(target.own_holds)
    if is_suspended_for_our_workloads:
        return Verification(VerificationStatus.NOT_YET, f"{target.title} is still held.")
    if other_workloads := target.other_holders:  # their rollbacks still need it suspended, so this step is done
        names = format_holders(other_workloads)
        message = f"{target.title} stays suspended for {names}, so nothing was deployed from Git."
        return Verification(VerificationStatus.SATISFIED, message)
    if not target.is_active:
        return Verification(VerificationStatus.VIOLATED, f"{target.title} was suspended outside the portal.")
    return target.verify_sync(access, attempt.run_started_at)
