"""Response schemas for coordinated rollbacks."""

from __future__ import annotations

from collections.abc import Sequence
from datetime import datetime
from typing import Self
from uuid import UUID

from django.conf import settings
from pydantic import Field

from apps.accounts.permissions import Principal, filter_by_visibility, get_internal_visibility
from apps.approvals.models import ApprovalRequest
from apps.approvals.requests import is_request_satisfied, join_request_reasons
from apps.approvals.voters import list_open_slots
from apps.deployments.models import Environment
from apps.releases.tracking import get_live_status
from apps.rollbacks.api.schemas.base import AliasedSchema, Verbatim
from apps.rollbacks.api.schemas.outcomes import PlannedEffect
from apps.rollbacks.api.schemas.plans import RollbackDeployment, RollbackPlaybook
from apps.rollbacks.api.schemas.rollbacks import RollbackSummaryResponse
from apps.rollbacks.api.schemas.target_trials import TRIAL_DESCRIPTION, RollbackTargetTrial
from apps.rollbacks.groups import coordinator, permissions
from apps.rollbacks.models import Rollback, RollbackGroup
from apps.rollbacks.outcomes.effects import get_planned_effects
from apps.web.rest_api import ResponseSchema

MEMBER_RELATIONS = (
    *("service", "environment__live", "target", "previous", "plan", "organisation"),
    *("approval_request", "revision__playbook", "group__joint_approval"),
)
MEMBER_PREFETCHES = ("approval_request__slots", "approval_request__votes__person")


class RollbackGroupLiveRelease(RollbackDeployment):
    """The release that a member's environment serves now."""

    source: str = Field(description="The source that last reported it.")
    seen_at: datetime | None
    is_current: bool = Field(description="Whether that report is recent.")
    percent: Verbatim[float] | None = Field(description="Its share of traffic during a partial rollout.")
    warnings: list[str] = Field(description="Warnings about conflicting evidence.")
    problem: str = Field(description="A fault that the hosting provider reports in it, or empty.")

    @classmethod
    def find_for(cls, environment: Environment) -> Self | None:
        status = get_live_status(environment)
        if status.release is None:
            return None
        return cls(
            **dict(RollbackDeployment.model_validate(status.release)),
            source=status.source,
            seen_at=status.seen_at,
            is_current=status.is_current,
            percent=status.percent,
            warnings=list(status.warnings),
            problem=status.problem,
        )


class RollbackGroupMember(RollbackSummaryResponse):
    """The run for one environment."""

    reason: str
    playbook: RollbackPlaybook
    previous: RollbackDeployment | None
    target_trial: RollbackTargetTrial | None = Field(description=TRIAL_DESCRIPTION)
    serving: RollbackGroupLiveRelease | None
    losses: list[str]
    risks: list[str]
    approval_request: UUID
    is_approved: bool

    @classmethod
    def from_model(cls, rollback: Rollback) -> Self:
        approval_request = rollback.approval_request
        return cls(
            **dict(RollbackSummaryResponse.from_model(rollback)),
            reason=rollback.reason,
            playbook=RollbackPlaybook.from_model(rollback.revision),
            previous=RollbackDeployment.model_validate(rollback.previous) if rollback.previous else None,
            target_trial=RollbackTargetTrial.find_for(rollback),
            serving=RollbackGroupLiveRelease.find_for(rollback.environment),
            losses=approval_request.losses,
            risks=approval_request.risks,
            approval_request=approval_request.pk,
            # A request with enough votes can still be open, because the group's requests are decided together.
            is_approved=approval_request.state in {"open", "granted"} and is_request_satisfied(approval_request),
        )


class RollbackGroupStage(ResponseSchema):
    """The members that run in parallel."""

    number: int
    members: list[RollbackGroupMember]

    @classmethod
    def from_members(cls, number: int, all_members: Sequence[Rollback]) -> Self:
        members = [RollbackGroupMember.from_model(member) for member in all_members if member.group_stage == number]
        return cls(number=number, members=members)


class RollbackGroupVote(ResponseSchema):
    """A user's decision, listed once however many members it counts for."""

    person: str = Field(description="The approver's email address.")
    name: str
    decision: str
    at: datetime


class RollbackGroupApprovals(AliasedSchema):
    """The combined approval status of the members."""

    votes: list[RollbackGroupVote] = Field(serialization_alias="given")
    missing: list[str] = Field(description="The roles that some member still needs. `|` separates alternatives.")
    needs_confirmation: bool = Field(description="Whether a member that needs no approval is still unconfirmed.")
    expires_at: datetime

    @classmethod
    def from_requests(cls, requests: Sequence[ApprovalRequest], expires_at: datetime) -> Self:
        """Combine the approval requests of a group's members, listing each voter and each missing role once."""
        vote_by_person = {}
        for request in requests:
            for vote in request.votes.all():
                vote_by_person[vote.person_id] = vote
        votes = [
            RollbackGroupVote(person=vote.person.email, name=vote.person.name, decision=vote.decision, at=vote.cast_at)
            for vote in vote_by_person.values()
        ]

        pending = [request for request in requests if request.state == "open" and not is_request_satisfied(request)]
        missing_roles = []
        for request in pending:
            for slot in list_open_slots(request):  # a slot is one required vote, which any of its roles may cast
                missing_roles.append("|".join(slot.roles) or "anybody")
        # A request that requires no votes stays pending until someone confirms it.
        needs_confirmation = any(not request.slots.all() for request in pending)
        return cls(
            votes=sorted(votes, key=lambda vote: vote.at),
            missing=list(dict.fromkeys(missing_roles)),
            needs_confirmation=needs_confirmation,
            expires_at=expires_at,
        )


class RollbackGroupSummaryResponse(ResponseSchema):
    """A coordinated rollback without its members."""

    id: UUID
    reference: str = Field(description="The human-readable identifier, such as CR-7.")
    title: str
    state: str = Field(description="A `RollbackState` that summarises the members' states.")
    reason: str = Field(description="Why it needs an operator, or how it ended.")
    plan_hash: str = Field(description="Covers every member's plan and stage.")
    incident: UUID
    current_stage: int = Field(description="The last stage that was allowed to start, or 0.")
    proposed_at: datetime
    approved_at: datetime | None
    finished_at: datetime | None
    html_url: str

    @classmethod
    def from_model(cls, group: RollbackGroup) -> Self:
        return cls.from_row(group, incident=group.incident_id, html_url=settings.BASE_URL + group.get_absolute_url())


class RollbackGroupResponse(RollbackGroupSummaryResponse):
    """A coordinated rollback with the members whose internal details you may view."""

    requester: str = Field(description="The requester's email address.")
    request_reason: str = Field(description="The requester's reason. Empty if there is none, or if it is hidden.")
    pause_requested: bool
    outdated: bool = Field(description="Whether it awaits approval, but its plans must be updated first.")
    can_continue: bool = Field(description="Whether the next stage can be started although this one did not succeed.")
    planned_effects: list[PlannedEffect] = Field(description="The members' effects, each listed once.")
    losses: list[str]
    risks: list[str]
    confirm: str = Field(description="The text that an approver must send as `confirm`, if any.")
    approvals: RollbackGroupApprovals
    stages: list[RollbackGroupStage]
    hidden_members: int = Field(description="The number of members that you may not view.")

    @classmethod
    def for_viewer(cls, group: RollbackGroup, viewer: Principal) -> Self:
        """Serialize the group with the members that `viewer` may see, listing their losses and risks once each."""
        status = coordinator.load_status(group.pk)
        visible_members = filter_by_visibility(group.members.order_by("number"), get_internal_visibility(viewer))
        members = list(visible_members.select_related(*MEMBER_RELATIONS).prefetch_related(*MEMBER_PREFETCHES))
        requests = [member.approval_request for member in members]
        losses = [loss for request in requests for loss in request.losses]
        risks = [risk for request in requests for risk in request.risks]
        effects = {
            (effect.kind, effect.summary): effect for member in members for effect in get_planned_effects(member)
        }
        confirmation_texts = {request.confirmation_text for request in requests if request.confirmation_text}
        return cls(
            **dict(RollbackGroupSummaryResponse.from_model(status.group)),
            requester=status.group.requester.email,
            request_reason=join_request_reasons(requests),
            pause_requested=status.group.pause_requested,
            outdated=status.group.is_outdated,
            can_continue=bool(permissions.can_continue(status)),
            planned_effects=[PlannedEffect.model_validate(effect) for effect in effects.values()],
            losses=list(dict.fromkeys(losses)),
            risks=list(dict.fromkeys(risks)),
            confirm=", ".join(sorted(confirmation_texts)),
            approvals=RollbackGroupApprovals.from_requests(requests, status.expires_at),
            stages=[RollbackGroupStage.from_members(number, members) for number in range(1, status.stage_count + 1)],
            hidden_members=len(status.members) - len(members),
        )
