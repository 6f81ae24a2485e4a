"""REST API for coordinated rollbacks: propose, read, replan, approve, pause, resume, continue and cancel."""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import replace
from typing import Annotated

from ninja import Field, Query, Router, Status

from apps.accounts.permission_codes import PROPOSE, SEE_INTERNAL
from apps.accounts.permissions import filter_by_visibility, get_internal_visibility, may_in_any_scope
from apps.core.exceptions import NotFoundError
from apps.deployments.services import resolve_environment, resolve_service
from apps.incidents.duplicates import build_incident_filter, get_unmerged_or_404
from apps.incidents.models import Incident
from apps.playbooks.models import Playbook
from apps.rollbacks import commands
from apps.rollbacks.api.rollbacks import NewVote, RequestReason, RollbackAction, require_published_revision
from apps.rollbacks.api.schemas.groups import RollbackGroupResponse, RollbackGroupSummaryResponse
from apps.rollbacks.groups import proposals
from apps.rollbacks.models import Rollback, RollbackGroup
from apps.rollbacks.proposals import with_fallback_reason
from apps.rollbacks.states import RollbackState
from apps.web import rest_api
from apps.web.requests import Request

router = Router(tags=["rollbacks"], by_alias=True)


class NewGroupMember(rest_api.Body):
    """One environment of a coordinated rollback."""

    service: str = Field(description="Service slug")
    environment: str = Field(description="Environment name")
    playbook: str | None = Field(None, description="Slug of a published playbook. Defaults to the environment's own.")
    target: str | None = Field(None, description="Deployment id, reference, version or commit")
    inputs: dict[str, object] = {}
    reason: str = Field("", max_length=500, description="Justification for a target that was rolled back or is unfit.")


class NewRollbackGroup(rest_api.Body):
    """The stages in order. The environments of one stage are rolled back in parallel."""

    stages: list[Annotated[list[NewGroupMember], Field(max_length=proposals.MAX_MEMBERS)]] = Field(
        max_length=proposals.MAX_MEMBERS
    )
    request_reason: RequestReason = ""


class GroupContinuation(RollbackAction):
    """The stage that did not succeed, and the reason for continuing."""

    stage: int = Field(description="The group's `current_stage`.")


class RollbackGroupListing(rest_api.Listing):
    """Filters for the list of coordinated rollbacks, latest first."""

    state: Annotated[str, rest_api.OneOf(RollbackState, filter=True)] | None = None
    incident: str | None = None
    number: int | None = Field(None, description="The number in the reference, such as 7 for CR-7.")


@router.post(
    "/incidents/{id}/rollback-groups", response={201: RollbackGroupResponse}, summary="Propose a coordinated rollback"
)
@rest_api.idempotent_after_reading
def create_rollback_group(
    request: Request, id: str, body: NewRollbackGroup
) -> Callable[[], Status[RollbackGroupResponse]]:
    """Plans every environment and requests one approval. Nothing starts until the group is approved.

    An error in one plan names its `environment_id`. Returns 409 `group_overlap` if an environment is part of another
    unfinished group.
    """
    rest_api.require_scope(request, rest_api.WRITE)
    person = rest_api.require_person(request)
    incident = get_unmerged_or_404(request, id, Incident.objects.select_related("environment__service"))
    may_in_any_scope(person, PROPOSE).raise_if_denied()
    member_count = sum(len(stage) for stage in body.stages)
    proposals.require_member_count(member_count)
    stages = [[_resolve_member(request, member) for member in stage] for stage in body.stages]
    drafts = proposals.prepare(incident, by=person, stages=stages, request_reason=body.request_reason)
    drafts = [replace(member, proposal_input=with_fallback_reason(member.proposal_input)) for member in drafts]
    # Planning calls providers, so only the returned callback runs in the decorator's transaction.
    return lambda: _respond(request, proposals.propose(drafts))


@router.get(
    "/rollback-groups", response=rest_api.Page[RollbackGroupSummaryResponse], summary="List coordinated rollbacks"
)
def list_rollback_groups(
    request: Request, listing: Query[RollbackGroupListing]
) -> rest_api.Page[RollbackGroupSummaryResponse]:
    """Returns coordinated rollbacks, newest first. Requires permission to view internal details."""
    may_in_any_scope(request.actor, SEE_INTERNAL).raise_if_denied()
    members = filter_by_visibility(Rollback.objects.visible_to(request.actor), get_internal_visibility(request.actor))
    groups = RollbackGroup.objects.filter(pk__in=members.values("group")).select_related("joint_approval")
    if listing.state:
        groups = groups.filter(state=listing.state)
    if listing.number is not None:
        groups = groups.filter(number=listing.number)
    if listing.incident:
        incident = rest_api.resolve_reference(Incident, request, "incident", pk=listing.incident)
        groups = groups.filter(build_incident_filter(incident.pk))
    return rest_api.paginate(request, groups, order="-proposed_at", render=RollbackGroupSummaryResponse.from_model)


@router.get("/rollback-groups/{id}", response=RollbackGroupResponse, summary="Get a coordinated rollback")
def get_rollback_group(request: Request, id: str) -> RollbackGroupResponse:
    """Includes each member's state, its approvals and the release that its environment serves now.

    Members that you may not view are only counted, in `hidden_members`.
    """
    group = _find_group(request, id)
    may_in_any_scope(request.actor, SEE_INTERNAL).raise_if_denied()
    visible_members = filter_by_visibility(group.members.all(), get_internal_visibility(request.actor))
    if not visible_members.exists():
        raise NotFoundError("Coordinated rollback not found.")
    return RollbackGroupResponse.for_viewer(group, request.actor)


@router.post(
    "/rollback-groups/{id}/plans", response={201: RollbackGroupResponse}, summary="Regenerate the plans of a group"
)
@rest_api.idempotent_after_reading
def create_group_plans(request: Request, id: str) -> Callable[[], Status[RollbackGroupResponse]]:
    """Replaces every member's plan and clears earlier approvals."""
    group = _find_group_for_write(request, id)
    drafts = proposals.prepare_replan(group, by=rest_api.require_person(request))
    # Planning calls providers, so only the returned callback runs in the decorator's transaction.
    return lambda: _respond(request, proposals.replan(group, drafts))


@router.post(
    "/rollback-groups/{id}/approvals", response={201: RollbackGroupResponse}, summary="Approve or reject a group"
)
@rest_api.idempotent
def create_group_approval(request: Request, id: str, body: NewVote) -> Status[RollbackGroupResponse]:
    """One decision counts for every member that you may approve. `plan_hash` is the group's.

    A member that needs no approval is confirmed by the first approver who may propose in its environment, or by the
    requester. The group starts when every member's rule is satisfied.
    """
    rest_api.require_scope(request, rest_api.APPROVE)
    person = rest_api.require_person(request)
    group = _find_group(request, id)
    commands.submit_ballot(group, body.to_ballot(), by=person)
    group.refresh_from_db()
    return _respond(request, group)


@router.post("/rollback-groups/{id}/pause", response={201: RollbackGroupResponse}, summary="Pause a group")
@rest_api.idempotent
def create_group_pause(request: Request, id: str, body: RollbackAction) -> Status[RollbackGroupResponse]:
    """Every running member pauses before its next request, and no further stage starts."""
    return _apply_control_action(request, id, commands.pause, reason=body.reason)


@router.post("/rollback-groups/{id}/resume", response={201: RollbackGroupResponse}, summary="Resume a group")
@rest_api.idempotent
def create_group_resumption(request: Request, id: str, body: RollbackAction) -> Status[RollbackGroupResponse]:
    """After a long pause, a member that has made changes stays paused until one more user approves."""
    return _apply_control_action(request, id, commands.resume, reason=body.reason)


@router.post(
    "/rollback-groups/{id}/continuation", response={201: RollbackGroupResponse}, summary="Continue after a failed stage"
)
@rest_api.idempotent
def create_group_continuation(request: Request, id: str, body: GroupContinuation) -> Status[RollbackGroupResponse]:
    """Starts the next stage although a member of the current one did not succeed. See `can_continue`."""
    return _apply_control_action(request, id, commands.continue_after_failure, stage=body.stage, reason=body.reason)


@router.post("/rollback-groups/{id}/cancellation", response={201: RollbackGroupResponse}, summary="Cancel a group")
@rest_api.idempotent
def create_group_cancellation(request: Request, id: str, body: RollbackAction) -> Status[RollbackGroupResponse]:
    """Cancels every unfinished member. Changes that were already applied are kept and reported."""
    return _apply_control_action(request, id, commands.cancel, reason=body.reason)


def _resolve_member(request: Request, member: NewGroupMember) -> proposals.MemberRequest:
    service = resolve_service(request, member.service)
    environment = resolve_environment(request, service, member.environment)
    revision = None
    if member.playbook:
        playbook = rest_api.resolve_reference(Playbook, request, "playbook", slug=member.playbook)
        revision = require_published_revision(playbook)
    return proposals.MemberRequest(environment, revision, member.target, member.inputs, member.reason)


def _find_group(request: Request, id: str) -> RollbackGroup:
    """Return the group if the caller may view one of its members, even without access to its incident."""
    group = rest_api.get_or_404(Rollback.objects.select_related("group"), request, group=id).group
    assert group is not None
    return group


def _find_group_for_write(request: Request, id: str) -> RollbackGroup:
    rest_api.require_scope(request, rest_api.WRITE)
    return _find_group(request, id)


def _apply_control_action(
    request: Request, id: str, action: Callable[..., RollbackGroup], **arguments: object
) -> Status[RollbackGroupResponse]:
    group = _find_group_for_write(request, id)
    updated_group = action(group, by=rest_api.require_person(request), **arguments)
    return _respond(request, updated_group)


def _respond(request: Request, group: RollbackGroup) -> Status[RollbackGroupResponse]:
    return Status(201, RollbackGroupResponse.for_viewer(group, request.actor))
