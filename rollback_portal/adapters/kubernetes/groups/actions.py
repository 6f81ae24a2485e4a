"""Run an action other than a rollback on each member of a workload group that it applies to."""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import dataclass, replace
from functools import partial

from rollback_portal.adapters.kubernetes import actions
from rollback_portal.adapters.kubernetes.action_handler import KubernetesActionHandler
from rollback_portal.adapters.kubernetes.actions import IMMUTABLE_ID, WORKLOAD
from rollback_portal.adapters.kubernetes.gitops import resume as gitops_resume
from rollback_portal.adapters.kubernetes.groups import matching as group_matching
from rollback_portal.adapters.kubernetes.groups import members as group_members
from rollback_portal.adapters.kubernetes.groups import results as group_results
from rollback_portal.adapters.kubernetes.groups import rollback as group_rollback
from rollback_portal.adapters.kubernetes.groups import spec as group_spec
from rollback_portal.adapters.kubernetes.groups.members import Member
from rollback_portal.adapters.kubernetes.workloads import patches as workload_patches
from rollback_portal.adapters.kubernetes.workloads import stale_pods
from rollback_portal.adapters.kubernetes.workloads.resources import DAEMON_SET, DEPLOYMENT, ROLLOUT
from rollback_portal.adapters.kubernetes.workloads.rollout_time import with_longest_rollout_time
from rollback_portal.sdk.contract import (
    ActionCall,
    AttemptContext,
    ConnectionConfig,
    Observation,
    ObservedState,
    Outcome,
    ProviderError,
    ResolvedParameters,
    Verification,
)

MemberCalls = list[tuple[Member, ActionCall]]


class MemberSelectionError(ProviderError):
    """The call does not identify members that support its action."""


@dataclass(frozen=True)
class GroupAction:
    """A single-workload handler, and the function that returns its call for each affected member."""

    handler: KubernetesActionHandler
    list_calls: Callable[[ConnectionConfig, ActionCall], MemberCalls]

    def resolve_parameters(self, access: ConnectionConfig, call: ActionCall) -> ResolvedParameters:
        """Store the affected workloads' names in the plan, and collect their notes. Raises ProviderError."""
        try:
            calls = self.list_calls(access, call)
        except MemberSelectionError as error:
            return ResolvedParameters(refusals=(str(error),))

        names = ", ".join(str(member) for member, _ in calls)
        notes = [("ok", f"This step applies to {names}.")]
        refusals: list[str] = []
        resolved_members = [
            self.handler.resolve_parameters(member.access, member_call) for member, member_call in calls
        ]
        for resolved in resolved_members:
            notes.extend(resolved.notes)
            refusals.extend(resolved.refusals)
        unique_notes = tuple(dict.fromkeys(notes))
        resolved_group = ResolvedParameters({WORKLOAD.name: names}, unique_notes, refusals=refusals)
        return with_longest_rollout_time(resolved_group, resolved_members)

    def observe(self, access: ConnectionConfig, call: ActionCall, attempt: AttemptContext | None) -> Observation:
        """Read the state of every affected workload, and combine the results into one observation."""
        calls = self.list_calls(access, call)
        observations = {
            str(member): self.handler.observe(member.access, member_call, attempt) for member, member_call in calls
        }
        # If the call names its only workload, an undo can take the name from the call and needs no "pending" list.
        names_single_workload = len(calls) == 1 and WORKLOAD.name in call.parameters
        if names_single_workload:
            return next(iter(observations.values()))
        merged = group_results.merge_observations(list(observations.values()), identity={})
        # Record the workloads that still need the change, so that an undo reverts only those.
        pending = [name for name, observation in observations.items() if observation.state is ObservedState.OTHER]
        summary = " ".join(group_results.label(name, entry.summary) for name, entry in observations.items())
        return replace(merged, summary=summary or "No workload needs a change.", readings={"pending": pending})

    def apply(self, access: ConnectionConfig, call: ActionCall, attempt: AttemptContext) -> Outcome:
        operations = {}
        for member, member_call in self.list_calls(access, call):
            observation = self.handler.observe(member.access, member_call, attempt)
            if observation.state is not ObservedState.DESIRED:
                operations[str(member)] = partial(self.handler.apply, member.access, member_call, attempt)
        return group_results.apply_each(operations)

    def verify(self, access: ConnectionConfig, call: ActionCall, attempt: AttemptContext) -> Verification:
        """Verify every affected member. Raises ProviderError."""
        return group_results.merge_verifications(
            {
                str(member): self.handler.verify(member.access, member_call, attempt)
                for member, member_call in self.list_calls(access, call)
            }
        )

    def build_inverse(self, call: ActionCall, baseline: Observation) -> ActionCall | None:
        """Return the call that undoes this one, limited to the workloads that it changes, or None."""
        inverse = self.handler.inverse(call, baseline)
        if inverse is None:
            return None
        changed_members = baseline.readings.get("pending", ())  # those that were not in the desired state beforehand
        names = ", ".join(changed_members) or call.parameters.get(WORKLOAD.name)
        return replace(inverse, parameters={**inverse.parameters, WORKLOAD.name: names})

    def as_handler(self) -> KubernetesActionHandler:
        return KubernetesActionHandler(
            self.observe,
            self.apply,
            self.verify,
            self.handler.lasting_effects,
            self.build_inverse,
            self.resolve_parameters,
        )


def _list_selected_calls(access: ConnectionConfig, call: ActionCall) -> MemberCalls:
    """Pair the call with each workload named in its `workload` parameter, or by default with all that support it."""
    supported = {
        member.workload.ref: member for member in group_members.fetch_members(access) if _supports(member, call.action)
    }
    available = ", ".join(map(str, supported)) or "none"
    try:
        namespace = group_spec.get_spec(access).namespace
        requested_refs = group_spec.parse_list(call.parameters.get(WORKLOAD.name) or "", namespace)
    except ProviderError as error:
        raise MemberSelectionError(str(error)) from None

    refs = list(requested_refs or supported)
    if not refs or any(ref not in supported for ref in refs):
        raise MemberSelectionError(
            f"“{call.action}” applies only to workloads of this connection that support it: {available}."
        )
    if call.action == actions.SCALE.name and len(refs) > 1:
        raise MemberSelectionError(f"Set “{WORKLOAD.name}” to the one workload to scale: {available}.")
    return [(supported[ref], call) for ref in refs]


def _supports(member: Member, action: str) -> bool:
    kind = member.workload.ref.kind
    if action in (actions.PAUSE_ROLLOUT.name, actions.RESUME_ROLLOUT.name):
        return kind in (DEPLOYMENT, ROLLOUT)
    if action == actions.SCALE.name and kind is DAEMON_SET:
        return False
    return not member.is_cron_job


def _list_stale_pod_calls(access: ConnectionConfig, call: ActionCall) -> MemberCalls:
    """Return a call for each workload in the group that has leftover pods of the release that `call` names.

    The primary workload is always included. Each of the others has its own revision numbers, so it gets its own call.
    """
    primary, *others = group_members.fetch_members(access)
    calls = [(primary, call)]
    primary_revision = stale_pods.find_revision(primary.access, primary.workload, call)
    if not primary_revision:
        return calls

    for member in others:
        old_revisions = [
            revision
            for revision in member.history
            if revision is not member.current and stale_pods.filter_remaining(member.pods, revision)
        ]
        matches = [
            revision
            for revision in old_revisions
            if group_matching.is_same_release(primary, primary_revision, member, revision)
        ]
        if matches:
            latest = matches[-1]  # the history is oldest first
            parameters = {"deployment": latest.reference, IMMUTABLE_ID.name: latest.get_immutable_id(member.workload)}
            calls.append((member, ActionCall(call.action, parameters)))
    return calls


HANDLERS = {
    actions.ROLLBACK.name: group_rollback.ROLLBACK_HANDLER,
    actions.PROMOTE.name: group_rollback.ROLLBACK_HANDLER,
    actions.RESUME_GITOPS.name: gitops_resume.build_handler(group_members.find_controllers),
    actions.DELETE_STALE_PODS.name: replace(
        GroupAction(stale_pods.STALE_PODS_HANDLER, _list_stale_pod_calls).as_handler(),
        resolve_parameters=stale_pods.STALE_PODS_HANDLER.resolve_parameters,
        inverse=stale_pods.STALE_PODS_HANDLER.inverse,
    ),
    actions.RESTART.name: GroupAction(workload_patches.RESTART_HANDLER, _list_selected_calls).as_handler(),
    actions.SCALE.name: GroupAction(workload_patches.SCALE_HANDLER, _list_selected_calls).as_handler(),
    actions.PAUSE_ROLLOUT.name: GroupAction(workload_patches.PAUSE_HANDLER, _list_selected_calls).as_handler(),
    actions.RESUME_ROLLOUT.name: GroupAction(workload_patches.RESUME_HANDLER, _list_selected_calls).as_handler(),
}
