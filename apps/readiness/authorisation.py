"""Predicts who could start an environment's default rollback, with approval or with break-glass."""

from __future__ import annotations

from collections.abc import Collection, Iterable, Sequence
from dataclasses import dataclass, replace
from functools import cached_property
from uuid import UUID

from apps.accounts.models import Person, RoleAssignment
from apps.accounts.permission_codes import PROPOSE
from apps.accounts.permissions import list_roles_with_permission, load_roles, role_has_permission
from apps.approvals.break_glass.rule import BreakGlassRule, EmergencyAction, load_rule, may_use
from apps.approvals.models import ApprovalRequest
from apps.approvals.requests import get_unsatisfiable_reason, list_eligible_ids
from apps.approvals.rules import (
    IMPACTS,
    INCIDENT_IMPACTS,
    SEVERITIES,
    PolicyDecision,
    ReachLike,
    evaluate_situations,
    expand_slots,
    explain_self_approval_cooldown,
    get_people_with_login,
)
from apps.approvals.voters import explain_blocking_duplicates, find_blocked_requesters, get_eligible_assignments
from apps.readiness.context import CheckContext
from apps.readiness.results import NoteCode
from apps.rollbacks import emergency
from apps.rollbacks.advice import build_unsaved_incident
from apps.rollbacks.planning import (
    ApprovalTerms,
    PlanningCache,
    ProposalInput,
    build_prediction_input,
    build_unsaved_request,
    predict_run,
)
from rollback_portal.text import join_names

MAX_LISTED_NAMES = 3


@dataclass(frozen=True, eq=False)
class Requirement:
    """The approvals that the start or one step needs, and the people who could give each of them."""

    approval_request: ApprovalRequest
    slot_roles: Sequence[Sequence[str]]
    eligible_ids: Sequence[Sequence[UUID]]
    position: int | None
    requester_ids: Collection[UUID]  # who could ask for them

    def find_blocked(self, requester_ids: Collection[UUID], voter_ids: Collection[UUID] | None = None) -> set[UUID]:
        """Return the requesters whose proposal would leave too few people to give these approvals.

        If `voter_ids` is given, only those people count as approvers.
        """
        eligible_ids = []
        for slot_ids in self.eligible_ids:  # one list of people per required vote
            counted_ids = [person_id for person_id in slot_ids if voter_ids is None or person_id in voter_ids]
            eligible_ids.append(counted_ids)
        return find_blocked_requesters(self.approval_request, eligible_ids, requester_ids)

    @cached_property
    def duplicates_note(self) -> str:
        """The cause and remedy if a requester lacks approvers only because two accounts may be one person."""
        return explain_blocking_duplicates(self.approval_request, self.eligible_ids, self.requester_ids)

    @cached_property
    def gap(self) -> str:
        """Why too few people could give these approvals."""
        reason = get_unsatisfiable_reason(self.approval_request, self.slot_roles, remedy=None) or self.duplicates_note
        reason = reason or "Everyone who can propose it is needed to approve it, and cannot approve their own request."
        return f"Step {self.position}: {reason}" if self.position else reason


@dataclass(frozen=True)
class RollbackCase:
    """What the rollback needs in one kind of incident. `impact` is a key of `IMPACTS`, or "" for none."""

    policy: PolicyDecision
    start: Requirement
    steps: Sequence[Requirement]
    action: EmergencyAction
    impact: str = ""

    @property
    def severity(self) -> str:
        return self.policy.situation.severity

    @property
    def requirements(self) -> list[Requirement]:
        return [*self.steps, self.start]

    @property
    def refusal_code(self) -> NoteCode:
        return NoteCode.NO_APPROVER_FOR_IMPACT if self.impact else NoteCode.NO_APPROVER

    @property
    def condition(self) -> str:
        return f"in a {self.severity} incident" + (f" in which {IMPACTS[self.impact]}" if self.impact else "")


class Authorisation:
    """The users and rules of one environment. The number of queries does not depend on the number of users."""

    def __init__(self, context: CheckContext) -> None:
        self.context = context
        self.environment = context.environment
        self._requirements: dict[str, Requirement] = {}
        self._unmet: dict[tuple[Requirement, ...], Requirement | None] = {}
        self._responder_ids_by_reach: dict[ReachLike | None, set[UUID]] = {}

    @cached_property
    def rule(self) -> BreakGlassRule:
        return load_rule(self.environment.organisation_id)

    @cached_property
    def waiting_period_notice(self) -> str:
        return explain_self_approval_cooldown(self.environment.organisation_id)

    @cached_property
    def proposer_ids(self) -> set[UUID]:
        request = build_unsaved_request(self.environment, self.context.requester, PROPOSE)
        return set(get_eligible_assignments(request).values_list("person_id", flat=True))

    @cached_property
    def people(self) -> dict[UUID, Person]:
        """The users who can sign in."""
        return {person.pk: person for person in get_people_with_login(self.environment.organisation_id)}

    @cached_property
    def responder_ids(self) -> set[UUID]:
        """The users who can sign in and propose."""
        return self.proposer_ids.intersection(self.people)

    @cached_property
    def cases(self) -> dict[str, RollbackCase]:
        """The rollback at each severity, beginning with the one that was planned."""
        severities = dict.fromkeys([self.context.incident.severity, *SEVERITIES])
        return {severity: self._build_case(severity) for severity in severities}

    @cached_property
    def impact_cases(self) -> list[RollbackCase]:
        """The rollback at each severity with each impact that a responder could declare, such as personal data."""
        cases = [
            replace(self.cases[severity], impact=impact)
            for impact in sorted(INCIDENT_IMPACTS)
            for severity in SEVERITIES
        ]
        situations = []
        for case in cases:
            impacts = case.policy.situation.impacts | {case.impact}
            situations.append((replace(case.policy.situation, impacts=impacts), case.policy.subject_policy))
        policies = evaluate_situations(self.environment.organisation_id, situations)
        return [
            replace(case, policy=policy, start=self.load_requirement(policy.as_plan()))
            for case, policy in zip(cases, policies, strict=True)
        ]

    def is_covered(self, action: EmergencyAction) -> bool:
        """Return whether any responder could use break-glass."""
        return bool(self.list_break_glass_ids(action))

    def list_break_glass_ids(self, action: EmergencyAction) -> set[UUID]:
        """Return the responders who could take the action with break-glass."""
        if not self.rule.enabled:
            return set()
        if action.reach not in self._responder_ids_by_reach:
            self._responder_ids_by_reach[action.reach] = self._list_responders_for_reach(action)
        person_ids = self._responder_ids_by_reach[action.reach]
        # Apart from the reach, the rule treats all responders alike, so this asks for one.
        is_covered = person_ids and may_use(self.people[min(person_ids)], replace(action, reach=None), self.rule)
        return person_ids if is_covered else set()

    def is_refused(self, case: RollbackCase) -> bool:
        """Return whether neither approvers nor break-glass could authorise the rollback."""
        return not self.is_covered(case.action) and self.find_unmet(case) is not None

    def find_unmet(self, case: RollbackCase) -> Requirement | None:
        """Return the first requirement that no proposer could meet. Most cases share theirs, so this is cached."""
        key = tuple(case.requirements)
        if key not in self._unmet:
            self._unmet[key] = find_unmet(key, self.proposer_ids)
        return self._unmet[key]

    def load_requirement(self, terms: ApprovalTerms, position: int | None = None) -> Requirement:
        """Look up who could give the approvals in `terms`. `position` is that of the step that needs them, if any."""
        slot_roles = expand_slots(terms)
        key = repr((slot_roles, terms["right"], terms.get("also"), terms["due_minutes"] is None, position))
        if key not in self._requirements:
            request = build_unsaved_request(self.environment, self.context.requester, terms["right"])
            request.incident, request.rule = self.context.incident, terms
            eligible_ids = list_eligible_ids(request, slot_roles) if slot_roles else []
            self._requirements[key] = Requirement(request, slot_roles, eligible_ids, position, self.proposer_ids)
        return self._requirements[key]

    def list_permitted_ids(self, permission: str, target: object = None) -> set[UUID]:
        """Return the users who can sign in and have the permission in the target's scope."""
        organisation_id = self.environment.organisation_id
        slugs = [role.slug for role in list_roles_with_permission(organisation_id, permission, target)]
        members = Person.objects.filter(organisation_id=organisation_id, roles__slug__in=slugs)
        return self.people.keys() & members.values_list("pk", flat=True)

    def format_names(self, person_ids: Iterable[UUID], conjunction: str) -> str:
        names = sorted(self.people[person_id].name for person_id in person_ids)
        return join_names(names, conjunction, limit=MAX_LISTED_NAMES)

    def _list_responders_for_reach(self, action: EmergencyAction) -> set[UUID]:
        """Return the responders who may also propose in every other environment that the action changes."""
        person_ids = set(self.responder_ids)
        if not action.reach:
            return person_ids
        roles = load_roles(self.environment.organisation_id)
        if not any(role.scoped_permissions for role in roles):  # every responder may propose everywhere
            return person_ids
        assignments = RoleAssignment.objects.filter(person__in=person_ids).values_list("person_id", "role__slug")
        for scope in action.reach.scopes:
            slugs = {role.slug for role in roles if role_has_permission(role, PROPOSE, scope)}
            person_ids &= {person_id for person_id, slug in assignments if slug in slugs}
        return person_ids

    def _build_case(self, severity: str) -> RollbackCase:
        context = self.context
        planned = context.plan.draft.assessment if context.plan and context.plan.draft else None
        if planned and severity == context.incident.severity:
            run = planned
        else:
            incident = build_unsaved_incident(
                self.environment, by=context.requester, now=context.now, severity=severity
            )
            run = predict_run(replace(self._proposal_input, incident=incident), self._cache, planned)
        action = emergency.describe_assessment(run)
        if planned and planned.loses_data:  # a provider may have reported the loss, which a prediction would miss
            action = replace(action, loses_data=True)
        return RollbackCase(
            run.start_policy,
            start=self.load_requirement(run.start_policy.as_plan()),
            steps=[self.load_requirement(policy.as_plan(), position) for position, policy in run.step_policies.items()],
            action=action,
        )

    @cached_property
    def _proposal_input(self) -> ProposalInput:
        context = self.context
        assert context.revision is not None
        assert context.definition is not None
        return build_prediction_input(
            context.incident,
            self.environment,
            context.revision,
            context.definition,
            requester=context.requester,
            target=context.target,
            inputs=context.plan.inputs if context.plan else None,
        )

    @cached_property
    def _cache(self) -> PlanningCache:
        return PlanningCache(self.environment, [self._proposal_input.definition.slug])


def find_unmet(
    requirements: Sequence[Requirement], proposer_ids: set[UUID], voter_ids: Collection[UUID] | None = None
) -> Requirement | None:
    """Return the first approval requirement that cannot be met whoever proposes, or None if all can be met.

    People cannot approve their own proposal, so each requirement rules out the proposers that it needs as approvers. If
    `voter_ids` is given, only those people count as approvers.
    """
    viable_proposer_ids = proposer_ids
    for requirement in requirements:
        blocked_proposer_ids = requirement.find_blocked(viable_proposer_ids, voter_ids)
        viable_proposer_ids = viable_proposer_ids - blocked_proposer_ids
        if not viable_proposer_ids:
            return requirement
    return None
