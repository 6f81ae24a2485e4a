"""Roll a workload group back or forward by running the single-workload handlers on each approved member."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import replace
from datetime import UTC, datetime
from functools import partial

from rollback_portal.adapters.kubernetes.action_handler import KubernetesActionHandler
from rollback_portal.adapters.kubernetes.actions import IMAGE_DIGEST, MEMBERS
from rollback_portal.adapters.kubernetes.gitops import rollback as gitops_rollback
from rollback_portal.adapters.kubernetes.groups import cron_jobs
from rollback_portal.adapters.kubernetes.groups import members as group_members
from rollback_portal.adapters.kubernetes.groups import plan as group_plan
from rollback_portal.adapters.kubernetes.groups import results as group_results
from rollback_portal.adapters.kubernetes.groups.members import Member
from rollback_portal.adapters.kubernetes.groups.plan import MemberPlan
from rollback_portal.adapters.kubernetes.workloads import rollback, rollout
from rollback_portal.sdk.contract import (
    ActionCall,
    AttemptContext,
    ConnectionConfig,
    Observation,
    ObservedState,
    Outcome,
    Verification,
    VerificationStatus,
)
from rollback_portal.sdk.outcomes import rejected_outcome


def observe(access: ConnectionConfig, call: ActionCall, attempt: AttemptContext | None = None) -> Observation:
    """Report whether every member is set to its target.

    The engine treats a change in the observation's identity as outside interference (drift). The identity therefore
    holds only unplanned differences, so that a partly applied rollback can be retried.
    """
    plans = group_plan.get_member_plans(call)
    members = group_members.list_members(access)
    if drift := _describe_drift(plans, members):
        return Observation(ObservedState.OTHER, drift, {"drift": drift}, as_of=datetime.now(UTC))
    observations = [_observe_member(member, plan, call) for member, plan in _pair(plans, members)]
    return group_results.merge_observations(observations, {"drift": ""})


def apply(access: ConnectionConfig, call: ActionCall, attempt: AttemptContext) -> Outcome:
    """Change each member that is not yet set to its target, unless the group has changed since it was approved."""
    plans = group_plan.get_member_plans(call)
    members = group_members.list_members(access)
    if drift := _describe_drift(plans, members):
        return rejected_outcome(f"{drift} This attempt changed nothing. Propose a new rollback.")

    operations = {}
    completed = []
    for member, plan in _pair(plans, members):
        if not plan["changes"]:  # the plan leaves this member as it is
            continue
        member_call = ActionCall(call.action, plan["parameters"])
        if _observe_member(member, plan, call).state is ObservedState.DESIRED:
            completed.append(str(member))
        elif member.is_cron_job:
            operations[str(member)] = partial(cron_jobs.apply, member, member_call, attempt)
        else:
            operations[str(member)] = partial(rollback.apply, member.access, member_call, attempt)
    return group_results.apply_each(operations, completed)


def verify(access: ConnectionConfig, call: ActionCall, attempt: AttemptContext) -> Verification:
    """Verify every member's pods and digests, including members that stay as they are. Raises ProviderError."""
    plans = group_plan.get_member_plans(call)
    members = group_members.list_members(access)
    if drift := _describe_drift(plans, members):
        return Verification(VerificationStatus.VIOLATED, drift, (("failed", drift),))
    return group_results.merge_verifications(
        {str(member): _verify_member(member, plan, call, attempt) for member, plan in _pair(plans, members)}
    )


def build_inverse(call: ActionCall, baseline: Observation) -> ActionCall | None:
    """Return the call that restores each workload's previous pod template, or None if there is nothing to undo."""
    plans = group_plan.get_member_plans(call)
    if not any(plan["undo"] for plan in plans):
        return None
    inverse_plans = [
        {
            **plan,
            "before": plan["after"],  # "before" and "after" are hashes of the pod template
            "after": plan["before"],
            "changes": bool(plan["undo"]),
            "parameters": plan["undo"],  # empty if this workload has nothing to undo
            "undo": {},
        }
        for plan in plans
    ]

    # The call's top-level parameters describe the main workload, which is listed first.
    primary_undo = plans[0]["undo"]
    primary_parameters = primary_undo if "deployment" in primary_undo else call.parameters
    parameters = {"deployment": primary_parameters["deployment"], MEMBERS.name: inverse_plans}
    if digest := primary_undo.get(IMAGE_DIGEST.name):
        parameters[IMAGE_DIGEST.name] = digest
    return ActionCall(rollback.INVERSE_ACTIONS[call.action], parameters)


def _pair(plans: Sequence[MemberPlan], members: Sequence[Member]) -> list[tuple[Member, MemberPlan]]:
    members_by_name = {str(member): member for member in members}
    return [(members_by_name[plan["workload"]], plan) for plan in plans]


def _describe_drift(plans: Sequence[MemberPlan], members: Sequence[Member]) -> str:
    """Return how the membership or the templates differ from the plan, or ""."""
    plans_by_name = {plan["workload"]: plan for plan in plans}
    member_names = {str(member) for member in members}
    changes = [f"{name} is no longer a member" for name in sorted(plans_by_name) if name not in member_names]
    for member in members:
        plan = plans_by_name.get(str(member))
        if plan is None:
            changes.append(f"{member} is a new member")
        elif plan["uid"] != member.workload.uid:
            changes.append(f"{member} was recreated")
        # A pod template is expected to be either the original or the target. Its hash can briefly be unknown ("").
        elif member.fingerprint and member.fingerprint not in (plan["before"], plan["after"]):
            changes.append(f"{member} has another pod template, with {member.get_image()}")
    return f"The connection's workloads have changed since the plan was made: {'; '.join(changes)}." if changes else ""


def _observe_member(member: Member, plan: MemberPlan, call: ActionCall) -> Observation:
    if not plan["changes"]:
        return Observation(ObservedState.DESIRED, f"{member} stays on {member.get_image()}.")
    member_call = replace(call, parameters=plan["parameters"])
    if member.is_cron_job:
        return cron_jobs.observe(member, member_call)
    return rollback.observe(member.access, member_call)


def _verify_member(member: Member, plan: MemberPlan, call: ActionCall, attempt: AttemptContext) -> Verification:
    """Verify a member against its planned target. Without a target, only check its pods, if it has any."""
    member_call = replace(call, parameters=plan["parameters"])
    has_target = bool(plan["parameters"])
    if has_target:
        if member.is_cron_job:
            return cron_jobs.verify(member, member_call)
        return rollback.verify(member.access, member_call, attempt, checks_services=plan["changes"])
    if member.is_cron_job:
        message = f"{member} stays on {member.get_image()}."
        return Verification(VerificationStatus.SATISFIED, message, (("done", message),))
    return rollout.verify_pods(member.access, member.workload, f"{member.get_image()} (not changed)")


_TEMPLATE_HANDLER = KubernetesActionHandler(
    observe,
    apply,
    verify,
    lasting_effects=(
        *rollback.ROLLBACK_HANDLER.lasting_effects,
        "The workloads roll out in parallel, so both versions run until the last one has finished.",
    ),
    inverse=build_inverse,
    resolve_parameters=group_plan.resolve_parameters,
)
ROLLBACK_HANDLER = gitops_rollback.with_holds(_TEMPLATE_HANDLER, group_members.find_controllers)
