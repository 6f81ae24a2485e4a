"""Response schemas for approval rules and the approver preview."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterable
from datetime import datetime
from typing import Self
from uuid import UUID

from django.conf import settings
from django.urls import reverse
from pydantic import Field

from apps.approvals.approver_preview import ApproverPreview, Candidate, SlotPreview
from apps.approvals.models import Rule
from apps.approvals.permissions import get_role_names
from apps.approvals.rules.descriptions import describe_rule
from apps.approvals.rules.overlaps import find_overlaps
from apps.web.rest_api import PendingChangeSummary, ResponseSchema


class RuleEscalationLevel(ResponseSchema):
    """The roles to notify if a request is still open after this many minutes."""

    minutes: int
    roles: list[str]


class RuleConflict(ResponseSchema):
    """An overlapping rule that requires different approvers."""

    rule: UUID
    name: str
    deciding_rule: str = Field(description="The name of the rule that applies where both match.")


class RuleResponse(ResponseSchema):
    """An approval rule. An empty condition matches everything."""

    id: UUID
    name: str
    reason: str = Field(description="The reason for the rule.")
    description: str = Field(description="A plain-text description.")
    active: bool
    awaited_role: str = Field(description="The role whose first member will activate this default rule, or empty.")
    kinds: list[str]
    severities: list[str]
    playbooks: list[str] = Field(description="Playbook slugs.")
    environment_kinds: list[str]
    service: str | None
    environment: str | None
    impacts: list[str]
    all_of: list[str]
    any_of: list[str]
    needed: int = Field(description="The number of approvals required from the `any_of` roles.")
    due_minutes: int | None
    expires_minutes: int | None
    escalation_policy: list[RuleEscalationLevel] = Field(description="The escalation policy.")
    notify_afterwards: list[str] = Field(
        description="The roles that must acknowledge an action that needed no approval."
    )
    acknowledgement_minutes: int = Field(description="The deadline for those acknowledgements.")
    conflicts: list[RuleConflict]
    html_url: str


class RuleChangeResponse(RuleResponse):
    """The rule's current state, and any part of the change that is waiting for a second approval."""

    waits_for: list[PendingChangeSummary]


class RuleSerializer:
    """Serializes rules, loading role names and rule overlaps once for a whole list."""

    def __init__(self, organisation_id: UUID, active_rules: Iterable[Rule]) -> None:
        self.names_by_role = get_role_names(organisation_id)
        self.conflicts_by_rule: dict[UUID, list[RuleConflict]] = defaultdict(list)
        for overlap in find_overlaps(list(active_rules)):
            # Each rule of the pair lists the other as a conflict.
            for rule, other_rule in ((overlap.rule_a, overlap.rule_b), (overlap.rule_b, overlap.rule_a)):
                conflict = RuleConflict(rule=other_rule.pk, name=other_rule.name, deciding_rule=overlap.winner.name)
                self.conflicts_by_rule[rule.pk].append(conflict)

    def serialize(self, rule: Rule) -> RuleResponse:
        environment = rule.environment
        service = environment.service if environment else rule.service
        return RuleResponse.from_row(
            rule,
            description=describe_rule(rule, self.names_by_role),
            playbooks=rule.procedures,
            service=service.slug if service else None,
            environment=environment.name if environment else None,
            all_of=rule.required_approvers.get("all_of", []),
            any_of=rule.required_approvers.get("any_of", []),
            needed=rule.required_approvers.get("needed", 1),  # the number of approvals from `any_of`
            escalation_policy=[RuleEscalationLevel.model_validate(level) for level in rule.escalation_policy],
            notify_afterwards=rule.acknowledgement_roles,
            conflicts=self.conflicts_by_rule[rule.pk],
            html_url=settings.BASE_URL + reverse("rules:rules") + f"#rule-{rule.pk}",
        )

    def serialize_change(self, rule: Rule) -> RuleChangeResponse:
        return RuleChangeResponse(**dict(self.serialize(rule)), waits_for=PendingChangeSummary.list_for(rule))


class EligibleApproverGroup(ResponseSchema):
    """Requires `needed` approvers, each with one of the roles in `any_of`."""

    any_of: list[str]
    needed: int
    permission: str = Field("", description="The permission that these approvers need. Empty if it is the request's.")


class EligibleApproverCandidate(ResponseSchema):
    """A user who holds a required role, with their contact details."""

    person: str = Field(description="The user's email address.")
    name: str
    role: str
    phone: str
    last_seen: datetime | None = Field(description="The last sign-in.")
    can_approve: bool = Field(description="Whether the user can approve.")
    reason: str = Field(description="Why the user cannot approve. Empty if they can.")

    @classmethod
    def from_candidate(cls, candidate: Candidate) -> Self:
        return cls.from_row(
            candidate,
            person=candidate.person.email,
            name=candidate.person.name,
            can_approve=candidate.can_vote,
            reason=candidate.denial_reason,
        )


class EligibleApproverSlot(ResponseSchema):
    """One required approval, with its candidates."""

    position: int
    roles: str = Field(description="The names of the roles that may give it.")
    people: list[EligibleApproverCandidate]
    backup_approvers: list[EligibleApproverCandidate]
    unfilled_reason: str = Field(description="Why no one can give it. Empty if someone can.")

    @classmethod
    def from_slot(cls, slot: SlotPreview) -> Self:
        return cls(
            position=slot.position,
            roles=slot.roles,
            people=[EligibleApproverCandidate.from_candidate(candidate) for candidate in slot.candidates],
            backup_approvers=[EligibleApproverCandidate.from_candidate(candidate) for candidate in slot.substitutes],
            unfilled_reason=slot.gap,
        )


class EligibleApproversResponse(ResponseSchema):
    """The approval requirements for a situation, and who could meet them."""

    all_of: list[str]
    any_of: list[str]
    needed: int = Field(description="The number of approvals required from the `any_of` roles.")
    additional_groups: list[EligibleApproverGroup] = Field(
        default=[], exclude_if=lambda groups: not groups, description="Further required groups. Absent if none."
    )
    due_minutes: int | None
    expires_minutes: int
    escalation_policy: list[RuleEscalationLevel] = Field(description="The escalation policy.")
    notify_afterwards: list[str] = Field(
        description="The roles that must acknowledge an action that needed no approval."
    )
    acknowledgement_minutes: int = Field(description="The deadline for those acknowledgements.")
    permission: str = Field(description="The permission that approvers need, unless their group names another.")
    name: str = Field(description="The name of the deciding rule.")
    reason: str = Field(description="Why that rule decides.")
    possible: bool = Field(description="Whether every approval can be given by a different user.")
    matching_rules: list[str] = Field(description="The names of the rules that match.")
    approver_slots: list[EligibleApproverSlot] = Field(description="The required approvals.")
    acknowledgers: list[EligibleApproverCandidate] = Field(
        description="The users who would have to acknowledge the action."
    )
    blocked_requesters: list[str] = Field(description="The users whose own request could not be approved, by email.")

    @classmethod
    def from_preview(cls, preview: ApproverPreview) -> Self:
        decision = preview.policy_decision
        requirement = decision.required_approvers
        extra_any_of_groups = requirement.get("also", [])
        return cls.from_row(
            decision,
            all_of=requirement["all_of"],
            any_of=requirement["any_of"],
            needed=requirement["needed"],  # the number of approvals from `any_of`
            additional_groups=[EligibleApproverGroup.model_validate(group) for group in extra_any_of_groups],
            escalation_policy=[RuleEscalationLevel.model_validate(level) for level in decision.escalation_policy],
            notify_afterwards=list(decision.acknowledgement_roles),
            permission=decision.required_permission,
            reason=decision.explanation,
            possible=preview.is_satisfiable,
            matching_rules=preview.matching_rule_names,
            approver_slots=[EligibleApproverSlot.from_slot(slot) for slot in preview.slots],
            acknowledgers=[EligibleApproverCandidate.from_candidate(candidate) for candidate in preview.acknowledgers],
            blocked_requesters=[person.email for person in preview.blocking_requesters],
        )
