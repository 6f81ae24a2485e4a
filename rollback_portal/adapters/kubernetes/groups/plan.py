"""Plan the rollback of a workload group: each member's target, pinned in the `members` parameter."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from typing import TypedDict

from rollback_portal.adapters.kubernetes.actions import IMAGE_DIGEST, IMMUTABLE_ID, MEMBERS, PIN_DIGEST, ROLLBACK
from rollback_portal.adapters.kubernetes.groups import cron_jobs
from rollback_portal.adapters.kubernetes.groups import matching as group_matching
from rollback_portal.adapters.kubernetes.groups import members as group_members
from rollback_portal.adapters.kubernetes.groups.members import Member
from rollback_portal.adapters.kubernetes.workloads import digests, images, revisions, rollback
from rollback_portal.adapters.kubernetes.workloads.revisions import Revision
from rollback_portal.adapters.kubernetes.workloads.rollout_time import with_longest_rollout_time
from rollback_portal.sdk.contract import ActionCall, ConnectionConfig, ProviderError, ResolvedParameters


class MemberPlan(TypedDict):
    """One member in a stored plan.

    `before` and `after` are template fingerprints. `parameters` and `undo` are those of the member's own calls. A
    member is written only if `changes` is set; otherwise its `parameters`, if any, are only verified.
    """

    workload: str
    uid: str
    before: str
    after: str
    changes: bool
    parameters: dict[str, object]
    undo: dict[str, object]


@dataclass
class GroupPlanner:
    """Collects the members' plans, and the messages for the approvers."""

    call: ActionCall
    primary: Member
    release: Revision
    plans: list[MemberPlan] = field(default_factory=list)
    notes: list[tuple[str, str]] = field(default_factory=list)
    refusals: list[str] = field(default_factory=list)
    mismatches: list[str] = field(default_factory=list)
    stops_first: bool = False
    targets: list[tuple[Member, Revision]] = field(default_factory=list)
    resolved_members: list[ResolvedParameters] = field(default_factory=list)
    pinned_images: dict[str, str] = field(default_factory=dict)

    def add_workload(self, member: Member) -> None:
        """Plan a workload's move to its revision for the target release, if it has one. Raises ProviderError."""
        match = group_matching.match_revision(self.primary, self.release, member)
        if match.refusal:
            self.refusals.append(match.refusal)
            return
        if match.revision is None:
            self._add_unchanged(member)
        else:
            self.targets.append((member, match.revision))  # CronJobs derive their images from these
            self._add_revision(member, match.revision)
        if match.warning:
            self.notes.append(("warning", match.warning))

    def add_cron_job(self, member: Member) -> None:
        """Plan a CronJob to use the images that the other workloads move to. Add those first. Raises ProviderError."""
        is_rollback = self.call.action == ROLLBACK.name
        template = member.workload.template
        image_plan = cron_jobs.plan_images(member, self.targets, is_rollback=is_rollback)
        self.refusals += image_plan.refusals

        current_images = cron_jobs.get_images(template)
        # `pinned_images` maps an image to "image@digest" if another workload will be deployed by digest.
        new_images = {name: self.pinned_images.get(image, image) for name, image in image_plan.images.items()}
        changed_containers = [name for name, image in new_images.items() if image != current_images[name]]
        if changed_containers:
            new_fingerprint = revisions.compute_fingerprint(cron_jobs.set_images(template, new_images))
            undo = {"images": {name: current_images[name] for name in changed_containers}}
            self._add_member_plan(member, new_fingerprint, {"images": new_images}, undo, changes=True)
            for name in changed_containers:
                self.notes.append(("ok", f"{member}: {current_images[name]} → {new_images[name]}."))
            partial_restore_warning = (
                f"{member} has no revision history, so only its images are restored. Its schedule, command, "
                "environment and other settings keep their current values. Jobs that have started are not stopped."
            )
            self.notes.append(("warning", partial_restore_warning))
        elif not image_plan.refusals:
            self._add_unchanged(member)

        if running_jobs_warning := cron_jobs.describe_running_jobs(member):
            image_plan.warnings.append(running_jobs_warning)
        self.notes += [("warning", warning) for warning in image_plan.warnings]

    def _add_revision(self, member: Member, target: Revision) -> None:
        """Plan one workload's move to its target revision, or record it as unchanged if it is already there."""
        # Reuse the single-workload planner, which adds parameters such as the image digest to deploy.
        unresolved_call = self._build_member_call(member, target)
        resolved = rollback.resolve_parameters(member.access, unresolved_call)
        self.resolved_members.append(resolved)
        member_call = ActionCall(unresolved_call.action, {**unresolved_call.parameters, **resolved.parameters})
        observation = rollback.observe(member.access, member_call)
        image = member.get_image(target)
        if digest := digests.get_pin(member_call):
            self.pinned_images[image] = f"{image}@{digest}"  # for CronJobs that use the same image

        has_target_template = member.fingerprint == target.fingerprint  # hashes of the pod templates
        has_target_template_and_digest = has_target_template and digests.is_pin_applied(member_call, member.workload)
        if has_target_template_and_digest and not observation.in_progress:
            self._add_unchanged(member, member_call.parameters)
            return

        undo = rollback.build_inverse(member_call, observation)
        undo_parameters = undo.parameters if undo else {}
        self._add_member_plan(member, target.fingerprint, member_call.parameters, undo_parameters, changes=True)
        self._add_change_notes(member, target, resolved)
        self.refusals += resolved.refusals
        self.mismatches += resolved.mismatches
        self.stops_first |= resolved.stops_first

    def _add_change_notes(self, member: Member, target: Revision, resolved: ResolvedParameters) -> None:
        """Note the workload's image change, then copy the notes of its own plan, each labelled with its name."""
        image = member.get_image(target)
        source = member.get_image()
        if member.current:
            source += f" (revision {member.current.reference})"
        self.notes.append(("ok", f"{member}: {source} → {image} (revision {target.reference})."))
        for level, text in resolved.notes[1:]:  # the first note only names the target revision again
            labelled_text = text if str(member) in text else f"{member}: {text}"
            self.notes.append((level, labelled_text))

    def _build_member_call(self, member: Member, target: Revision) -> ActionCall:
        """Return the call that moves one workload of the group to its `target` revision."""
        parameters = {"deployment": target.reference, IMMUTABLE_ID.name: target.get_immutable_id(member.workload)}
        # The digest in the group's call is that of the primary workload's target image, so it fits no other image.
        has_primary_image = member.get_image(target) == self.primary.get_image(self.release)
        if has_primary_image:
            digest_parameters = (IMAGE_DIGEST.name, PIN_DIGEST.name)
            parameters |= {name: value for name, value in self.call.parameters.items() if name in digest_parameters}
        return ActionCall(self.call.action, parameters)

    def _add_unchanged(self, member: Member, parameters: Mapping[str, object] | None = None) -> None:
        self._add_member_plan(member, after=member.fingerprint, parameters=parameters or {}, undo={}, changes=False)
        image = member.get_image()
        self.notes.append(("ok", f"{member} stays as it is, on {image}."))
        if images.has_moving_tag(image) and not images.get_pinned_digest(member.workload.template):
            self.notes.append(
                ("warning", f"{member} uses a moving tag, so it may run other code than in that release.")
            )

    def _add_member_plan(
        self, member: Member, after: str, parameters: Mapping[str, object], undo: Mapping[str, object], *, changes: bool
    ) -> None:
        """Add a workload to the plan. `after` is its planned template's fingerprint, and `undo` reverses the call."""
        self.plans.append(
            MemberPlan(
                workload=str(member),
                uid=member.workload.uid,
                before=member.fingerprint,
                after=after,
                changes=changes,
                parameters=dict(parameters),
                undo=dict(undo),
            )
        )


def resolve_parameters(access: ConnectionConfig, call: ActionCall) -> ResolvedParameters:
    """Plan a rollback of several workloads. The call names a revision of the first, and the others are matched to it.

    The result is stored, so that only the approved workloads and templates are used. Errors are returned as refusals.
    """
    try:
        members = group_members.fetch_members(access)
        primary = members[0]
        target_revision = rollback.resolve_target(primary.workload, call, primary.history)
        planner = GroupPlanner(call, primary, target_revision)
        for member in members:
            if member.is_cron_job:
                planner.add_cron_job(member)
            else:
                planner.add_workload(member)
    except ProviderError as error:
        return ResolvedParameters(refusals=(str(error),))
    notes = tuple(dict.fromkeys(planner.notes))
    resolved = ResolvedParameters(
        {MEMBERS.name: planner.plans},
        notes,
        refusals=tuple(planner.refusals),
        mismatches=tuple(planner.mismatches),
        stops_first=planner.stops_first,
    )
    return with_longest_rollout_time(resolved, planner.resolved_members)


def get_member_plans(call: ActionCall) -> Sequence[MemberPlan]:
    """Return the approved members. Raises ProviderError if the call was not planned for a group."""
    plans = call.parameters.get(MEMBERS.name)
    if isinstance(plans, list) and plans and all(_is_member_plan(plan) for plan in plans):
        return plans
    raise ProviderError("The plan does not list the connection's workloads. Propose a new rollback.")


def _is_member_plan(value: object) -> bool:
    return isinstance(value, dict) and all(key in value for key in MemberPlan.__required_keys__)
