"""Response schemas for approval requests, which other apps also embed and export."""

from __future__ import annotations

from collections import Counter
from datetime import datetime
from typing import Literal, Self, cast
from uuid import UUID

from django.conf import settings
from pydantic import Field

from apps.accounts.permissions import Principal
from apps.approvals.models import ApprovalRequest, PendingAcknowledgement, Vote
from apps.approvals.requests.handlers import get_facts, has_section
from apps.approvals.requests.reasons import may_read_reason
from apps.approvals.voters.involvement import list_involved_people
from apps.web.rest_api import ResponseSchema

VoteDecision = Literal["approve", "reject"]
RequestState = Literal["open", "granted", "rejected", "expired", "void"]


class ApprovalRequiredRole(ResponseSchema):
    """The number of approvals that a role must give."""

    role: str = Field(description="A role's slug, alternatives separated by `|`, or `anybody`.")
    needed: int


class ApprovalVote(ResponseSchema):
    """An approval or rejection."""

    person: str = Field(description="The approver's email address.")
    name: str
    role: str
    decision: VoteDecision
    at: datetime
    note: str

    @classmethod
    def from_model(cls, vote: Vote) -> Self:
        return cls(
            person=vote.person.email,
            name=vote.person.name,
            role=vote.role,
            decision=cast(VoteDecision, vote.decision),
            at=vote.cast_at,
            note=vote.note,
        )


class ApprovalInvolvedPerson(ResponseSchema):
    """A user whose approval is not sufficient by itself."""

    person: str = Field(description="The user's email address.")
    name: str
    involvement: str = Field(description="How the user is involved.")


class ApprovalEscalationLevel(ResponseSchema):
    """The roles that are notified if the request is still open at `at`."""

    roles: list[str]
    at: datetime
    reached_at: datetime | None


class ApprovalAcknowledgement(ResponseSchema):
    """A user's duty to acknowledge an action that was taken without their approval."""

    person: str = Field(description="The user's email address.")
    role: str
    due_at: datetime
    acknowledged_at: datetime | None

    @classmethod
    def from_model(cls, acknowledgement: PendingAcknowledgement) -> Self:
        return cls.from_row(acknowledgement, person=acknowledgement.person.email)


class ApprovalFact(ResponseSchema):
    """A labelled piece of information for approvers."""

    label: str
    text: str


class ApprovalStatus(ResponseSchema):
    """The required approvers, votes and deadlines of an approval request."""

    id: UUID
    required: list[ApprovalRequiredRole]
    given: list[ApprovalVote]
    due_at: datetime | None = Field(description="When a decision is overdue. Votes count until `expires_at`.")
    expires_at: datetime
    reason: str = Field(description="Why these approvers are required.")
    break_glass: bool = Field(description="Whether approval was bypassed with break-glass.")
    pre_approved: bool = Field(description="Whether the votes are those of a pre-approval.")
    needs_confirmation: bool = Field(
        description="Whether the requester must still confirm a request made in chat or through an assistant."
    )
    via_assistant: bool = Field(description="Whether the requester's assistant made the request through MCP.")
    is_automatic: bool = Field(description="Whether the portal made the request, with the requester's permissions.")
    involved: list[ApprovalInvolvedPerson]
    backup_approvers_from: datetime | None = Field(description="The earliest time at which a substitute may vote.")
    escalation_policy: list[ApprovalEscalationLevel] = Field(description="The escalation policy.")
    acknowledgements: list[ApprovalAcknowledgement] = Field(description="The required acknowledgements.")

    @classmethod
    def from_model(cls, approval_request: ApprovalRequest) -> Self:
        requirements = list(approval_request.slots.all())  # one for each required vote, with the roles that may cast it
        role_labels = ["|".join(required.roles) or "anybody" for required in requirements]
        votes_needed = Counter(role_labels)
        # Backup approvers (substitutes) may vote only from a set time.
        backup_start_times = [required.substitutes_from for required in requirements if required.substitutes_from]
        # A pre-approved request shows the votes that were cast on its pre-approval.
        votes = approval_request.vote_source.votes.select_related("person")
        acknowledgements = approval_request.pending_acknowledgements.select_related("person")
        return cls.from_row(
            approval_request,
            required=[ApprovalRequiredRole(role=role, needed=count) for role, count in votes_needed.items()],
            given=[ApprovalVote.from_model(vote) for vote in votes],
            reason=approval_request.rule.get("because", ""),  # why these approvers are required
            break_glass=approval_request.break_glass_id is not None,
            pre_approved=approval_request.pre_approval_id is not None,
            involved=[
                ApprovalInvolvedPerson(person=person.email, name=person.name, involvement=person.involvement)
                for person in list_involved_people(approval_request)
            ],
            backup_approvers_from=min(backup_start_times, default=None),
            escalation_policy=[
                ApprovalEscalationLevel.model_validate(level) for level in approval_request.escalation_levels.all()
            ],
            acknowledgements=[
                ApprovalAcknowledgement.from_model(acknowledgement) for acknowledgement in acknowledgements
            ],
        )


class ApprovalRequestResponse(ApprovalStatus):
    """An approval request with its required approvers and votes."""

    kind: str
    title: str
    state: RequestState
    content_hash: str
    plan_hash: str = Field(description="The hash to send with a decision.")
    requester: str = Field(description="The requester's email address.")
    request_reason: str = Field(description="The requester's reason. Empty if there is none, or if it is hidden.")
    losses: list[str] = Field(description="The data loss that an approver must accept.")
    risks: list[str] = Field(description="The risks that an approver must accept.")
    confirm: str = Field(description="The text that an approver must send as `confirm`, if any.")
    requested_at: datetime
    facts: list[ApprovalFact]
    facts_complete: bool = Field(description="False if `html_url` has more to review than `facts`, such as a diff.")
    html_url: str

    @classmethod
    def from_model(cls, approval_request: ApprovalRequest, viewer: Principal | None = None) -> Self:
        """Pass no `viewer` only for an export of the audit log, which has internal notes anyway."""
        shows_reason = viewer is None or may_read_reason(viewer, [approval_request])
        return cls.from_row(
            approval_request,
            request_reason=approval_request.request_reason if shows_reason else "",
            **dict(ApprovalStatus.from_model(approval_request)),
            title=approval_request.decision_title,
            plan_hash=approval_request.decision_hash,  # differs from `content_hash` if requests are approved jointly
            requester=approval_request.requester.email,
            confirm=approval_request.confirmation_text,
            facts=[ApprovalFact.model_validate(fact) for fact in get_facts(approval_request)],
            facts_complete=not has_section(approval_request),
            html_url=settings.BASE_URL + approval_request.url,
        )
