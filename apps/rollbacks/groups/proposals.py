"""Proposes and replans a coordinated rollback: one plan per environment, under one joint approval.

`prepare` and `prepare_replan` call providers and must run outside a transaction.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable, Iterable, Mapping, Sequence
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass, field, replace
from functools import partial
from typing import NamedTuple
from uuid import UUID

from django.db import connection, connections, transaction
from django.db.models import Exists, Max, OuterRef, Q

from apps.accounts.models import Person
from apps.approvals.models import ApprovalState, JointApproval
from apps.approvals.requests import hash_content
from apps.core.clock import database_now
from apps.core.exceptions import ApplicationError, InvalidInputError
from apps.deployments.models import Deployment, Environment, Release
from apps.incidents.impact import focus_on_environment
from apps.incidents.models import Incident
from apps.playbooks.library import get_definition
from apps.playbooks.models import Revision
from apps.releases.identity import ReleaseIdentity
from apps.releases.tracking import poll_host_now
from apps.rollbacks import events, permissions, proposals
from apps.rollbacks.groups import coordinator
from apps.rollbacks.groups.permissions import may_replan
from apps.rollbacks.models import Finding, Rollback, RollbackGroup
from apps.rollbacks.planning.available_playbooks import select_default_playbook
from apps.rollbacks.planning.builder import PlanDraft
from apps.rollbacks.planning.database_steps import find_restore_step
from apps.rollbacks.planning.proposal_input import ProposalInput
from apps.rollbacks.states import FINAL_STATES, RollbackState
from apps.timeline.isolation.row_security import clear_tenant, set_tenant

MAX_MEMBERS = 50
MAX_CONCURRENT_PLANS = 5


@dataclass(frozen=True)
class MemberRequest:
    """One environment of a proposal. Without a revision or a target, the environment's defaults apply."""

    environment: Environment
    revision: Revision | None = None
    target: str | None = None
    inputs: Mapping[str, object] = field(default_factory=dict)
    reason: str = ""


@dataclass(frozen=True)
class MemberDraft:
    """A member's plan before it is stored. Stages are numbered from 1."""

    stage: int
    proposal_input: ProposalInput
    draft: PlanDraft


class _PlanningJob(NamedTuple):
    """A member that has yet to be planned."""

    stage: int
    environment: Environment
    prepare: Callable[[], proposals.PreparedProposal]


def compute_plan_hash(member_hashes: Iterable[tuple[int, str]]) -> str:
    """Return the SHA-256 of one "STAGE:PLAN_HASH" line per member, in sorted order. Postgres verifies it."""
    return hash_content("".join(f"{stage}:{plan_hash}\n" for stage, plan_hash in sorted(member_hashes)).encode())


def prepare(
    incident: Incident, *, by: Person, stages: Sequence[Sequence[MemberRequest]], request_reason: str = ""
) -> list[MemberDraft]:
    """Build every member's plan. An error in a plan names its environment, in the message and as `environment_id`."""
    environments = [member.environment for stage in stages for member in stage]
    for environment in environments:
        permissions.may_propose(by, environment).raise_if_denied()
    _validate_stages(stages)
    request_reason = proposals.clean_request_reason(request_reason)  # here, so that an error names no environment

    jobs = []
    for stage_number, stage in enumerate(stages, start=1):
        for member in stage:
            planner = partial(_plan_member, incident, by, member, request_reason)
            jobs.append(_PlanningJob(stage_number, member.environment, planner))
    return _plan_concurrently(jobs)


@transaction.atomic
def propose(drafts: Sequence[MemberDraft]) -> RollbackGroup:
    """Store the plans and request approval. Repeating a proposal that still awaits approval returns the first.

    Raises `ApplicationError` with the code `group_overlap` if an environment is part of another unfinished group,
    unless that group is outdated, in which case it is cancelled.
    """
    first_input = drafts[0].proposal_input
    requester = first_input.requester
    _cancel_outdated_overlaps(drafts)
    number = _allocate_number(requester.organisation_id)  # its lock also serializes the overlap check
    if overlapping_run := _find_overlap(drafts):
        return _get_repeated_proposal(overlapping_run, drafts)  # raises unless it is a double submit

    joint_approval = _create_joint_approval(drafts)
    group = RollbackGroup.objects.create(
        organisation_id=requester.organisation_id,
        number=number,
        incident=first_input.incident,
        requester=requester,
        joint_approval=joint_approval,
        proposed_at=database_now(),
    )
    coordinator.record_group_event(events.GROUP_PROPOSED, group, by=requester, plan_hash=group.plan_hash)
    for member in drafts:
        proposals.propose(member.proposal_input, member.draft, group=group, group_stage=member.stage)
    return group


def prepare_replan(group: RollbackGroup, *, by: Person) -> list[MemberDraft]:
    """Replan every rollback in the group with its original inputs.

    `by` needs access to all of them, because a planning error reveals the environment's name.
    """
    members = group.members.select_related("environment__service", "incident", "revision", "target", "plan")
    members = members.order_by("group_stage", "number")
    may_replan(by, list(members)).raise_if_denied()
    _require_awaiting_approval(group)

    jobs = []
    for member in members:
        planner = partial(proposals.prepare_replan, member, by=by)
        jobs.append(_PlanningJob(member.group_stage, member.environment, planner))
    return _plan_concurrently(jobs)


@transaction.atomic
def replan(group: RollbackGroup, drafts: Sequence[MemberDraft]) -> RollbackGroup:
    """Replace every member's plan and request approval again. Earlier approvals no longer count."""
    status = coordinator.lock_group(group.pk)
    group = status.group
    _require_awaiting_approval(group)
    group.joint_approval = _create_joint_approval(drafts)
    group.save(update_fields=["joint_approval"])
    requester = drafts[0].proposal_input.requester
    coordinator.record_group_event(events.GROUP_REPLANNED, group, by=requester, plan_hash=group.plan_hash)

    runs_by_id = {run.pk: run for run in status.members}
    for member in drafts:
        run = runs_by_id[member.proposal_input.rollback_id]
        proposals.replan(run, member.proposal_input, member.draft, group=group)
    return group


def require_member_count(count: int) -> None:
    """Raise `InvalidInputError` unless a group can have this many environments."""
    if not 2 <= count <= MAX_MEMBERS:
        raise InvalidInputError(
            f"A coordinated rollback covers 2 to {MAX_MEMBERS} environments, but this one has {count}.", field="stages"
        )


def _validate_stages(stages: Sequence[Sequence[MemberRequest]]) -> None:
    counts = Counter(member.environment for stage in stages for member in stage)
    for environment, count in counts.items():
        if count > 1:
            raise InvalidInputError(f"{environment} is listed more than once.", field="stages")
    require_member_count(len(counts))
    if not all(stages):
        raise InvalidInputError("Every stage needs at least one environment.", field="stages")


def _plan_concurrently(jobs: Sequence[_PlanningJob]) -> list[MemberDraft]:
    """Plan the members in threads and return their drafts. If any fail, raise the error of the first in `jobs`."""
    with ThreadPoolExecutor(MAX_CONCURRENT_PLANS, thread_name_prefix="group-planning") as pool:
        futures = [pool.submit(_run_planner, job) for job in jobs]
    drafts = [future.result() for future in futures]
    return _warn_about_conflicting_targets(drafts)


def _warn_about_conflicting_targets(drafts: Sequence[MemberDraft]) -> list[MemberDraft]:
    """Add a warning to each plan that makes a release live which another plan of the group rolls back."""
    rolled_back_ids = _find_rolled_back_release_ids(drafts)
    checked_drafts = []
    for member in drafts:
        target = member.proposal_input.target
        draft = member.draft
        if target.release_id in rolled_back_ids:
            text = f"This plan leaves {target.version} live, but another plan of this rollback rolls that release back."
            warning: Finding = {"level": "warning", "text": text}
            draft = replace(draft, findings=[*draft.findings, warning])
        checked_drafts.append(replace(member, draft=draft))
    return checked_drafts


def _find_rolled_back_release_ids(drafts: Sequence[MemberDraft]) -> set[UUID]:
    """Return the IDs of the releases that any of these plans rolls back.

    A plan's target is included too if it was built from a commit that one of the plans rolls back.
    """
    # Build two filters for the deployments that the plans remove. `Q(pk=None)` matches nothing.
    removed_release_filter = Q(pk=None)
    removed_commit_filter = Q(pk=None)
    for member in drafts:
        target = member.proposal_input.target
        current = member.proposal_input.previous  # the deployment being rolled back
        if current and current != target:
            # A plan removes the deployments after its target, up to and including the current one.
            is_between = Q(deployed_at__gt=target.deployed_at, deployed_at__lte=current.deployed_at)
            is_removed = Q(is_between | Q(pk=current.pk), environment=target.environment_id)
            # A release or commit that the target shares remains live, so it does not count as removed.
            removed_release_filter |= is_removed & ~Q(release=target.release_id)
            removed_commit_filter |= is_removed & ~Q(release__commit=ReleaseIdentity.load(target).commit_hash)
    rolled_back = Deployment.objects.filter(removed_release_filter).exclude(release=None)
    release_ids = set(rolled_back.values_list("release", flat=True))

    # Environments can have separate releases built from one commit, so add the targets that have a removed commit.
    removed_with_same_commit = Deployment.objects.filter(
        removed_commit_filter, service=OuterRef("service"), release__commit=OuterRef("commit")
    )
    targets = Release.objects.filter(deployments__in=[member.proposal_input.target for member in drafts])
    conflicting_targets = targets.exclude(commit="").filter(Exists(removed_with_same_commit))
    release_ids.update(conflicting_targets.values_list("pk", flat=True))
    return release_ids


def _run_planner(job: _PlanningJob) -> MemberDraft:
    """Plan one member in a pool thread, and add its environment to any `ApplicationError`."""
    environment = job.environment
    set_tenant(environment.organisation_id)  # the thread has its own connection
    try:
        proposal_input, draft = job.prepare()
        if find_restore_step(draft.steps):
            raise InvalidInputError(
                "A restore point needs its own approval. Propose it alone.",
                code="restore_unavailable",
                field="playbook",
            )
        return MemberDraft(job.stage, proposal_input, draft)
    except ApplicationError as error:
        error.message = f"{environment}: {error.message}"
        error.extra = {**error.extra, "environment_id": str(environment.pk)}
        raise
    finally:
        clear_tenant()
        connections.close_all()


def _plan_member(
    incident: Incident, by: Person, member: MemberRequest, request_reason: str
) -> proposals.PreparedProposal:
    """Plan one environment's rollback, using the default playbook unless the request names a revision."""
    environment = poll_host_now(member.environment)  # refresh which release is live
    focused_incident = focus_on_environment(incident, environment)  # a copy with this as its primary environment
    revision = member.revision or select_default_playbook(focused_incident)
    definition = get_definition(revision)
    if definition.kind != "rollback":
        raise InvalidInputError(f"“{definition.name}” rolls forward, so it must run on its own.", field="playbook")
    return proposals.prepare(
        incident,
        by=by,
        revision=revision,
        target=proposals.select_target(focused_incident, revision, member.target),
        inputs=member.inputs,
        environment=environment,
        reason=member.reason,
        request_reason=request_reason,
    )


def _hash_drafts(drafts: Sequence[MemberDraft]) -> str:
    return compute_plan_hash((member.stage, hash_content(member.draft.canonical)) for member in drafts)


def _create_joint_approval(drafts: Sequence[MemberDraft]) -> JointApproval:
    """Create the single approval that covers all of the plans.

    Every approver sees its title, whatever their access, so it names a service only if all plans are for that service.
    """
    services = {member.proposal_input.environment.service for member in drafts}
    subject = f"{len(services)} services" if len(services) > 1 else next(iter(services)).name
    switches_releases = all(member.draft.effects.release for member in drafts)
    title = f"{'Roll back' if switches_releases else 'Apply a fix to'} {subject}"
    if len(drafts) > len(services):  # some service has several environments
        title += f" in {len(drafts)} environments"
    return JointApproval.objects.create(
        organisation_id=drafts[0].proposal_input.requester.organisation_id,
        title=title,
        content_hash=_hash_drafts(drafts),
    )


def _cancel_outdated_overlaps(drafts: Sequence[MemberDraft]) -> None:
    """Cancel the outdated groups in these environments, because Postgres allows one unfinished group in each."""
    environments = [member.proposal_input.environment for member in drafts]
    groups = RollbackGroup.objects.filter(state=RollbackState.AWAITING_APPROVAL, members__environment__in=environments)
    statuses = [coordinator.lock_group(group.pk) for group in groups.distinct().order_by("pk") if group.is_outdated]
    for status in statuses:
        if status.group.is_outdated:  # its plans may have been updated before the lock was taken
            status.group.cancel_requested = True
            status.group.save(update_fields=["cancel_requested"])
            coordinator.cancel_unstarted(status.unfinished, "It was outdated, and a new rollback replaces it.")
            coordinator.coordinate(status.group.pk)


def _find_overlap(drafts: Sequence[MemberDraft]) -> Rollback | None:
    """Return an unfinished member of another group in one of these environments."""
    environments = [member.proposal_input.environment for member in drafts]
    members = Rollback.objects.filter(environment__in=environments, group__isnull=False).exclude(state__in=FINAL_STATES)
    return members.select_related("group__joint_approval", "environment__service", "approval_request").first()


def _get_repeated_proposal(overlapping_run: Rollback, drafts: Sequence[MemberDraft]) -> RollbackGroup:
    """Return the overlapping group if it is this same proposal, submitted twice. Otherwise, refuse the overlap."""
    group = overlapping_run.group
    assert group is not None
    if overlapping_run.approval_request.state == ApprovalState.OPEN and group.plan_hash == _hash_drafts(drafts):
        return group
    raise ApplicationError(
        f"{overlapping_run.environment} is already part of {group.reference} "
        f"({group.get_state_display().lower()}). Cancel {group.reference}, or leave this environment out.",
        code="group_overlap",
        group=str(group.pk),
        environment_id=str(overlapping_run.environment_id),
    )


def _require_awaiting_approval(group: RollbackGroup) -> None:
    if group.state != RollbackState.AWAITING_APPROVAL:
        raise ApplicationError(
            f"The plans of {group.reference} cannot be updated in state “{group.get_state_display()}”.",
            state=group.state,
        )


def _allocate_number(organisation_id: UUID) -> int:
    """Return the organisation's next group number. Its lock also serializes the check for overlaps."""
    with connection.cursor() as cursor:
        cursor.execute("SELECT pg_advisory_xact_lock(hashtext('group-number'), hashtext(%s))", [str(organisation_id)])
    groups = RollbackGroup.objects.filter(organisation_id=organisation_id)
    highest_number: int = groups.aggregate(highest=Max("number", default=0))["highest"]
    return highest_number + 1
