"""Predicts who could start an environment's default rollback, with approval or with break-glass."""

from __future__ import annotations

import json
from collections.abc import Collection, Iterable, Mapping, Sequence
from dataclasses import dataclass, replace
from functools import cached_property
from uuid import UUID

from apps.accounts.models import Person, RoleAssignment
from apps.accounts.permission_codes import PROPOSE
from apps.accounts.permissions import list_roles_with_permission, load_roles, role_has_permission
from apps.approvals.break_glass.rule import BreakGlassRule, EmergencyAction, describe_situation, load_rule, may_use
from apps.approvals.models import ApprovalRequest
from apps.approvals.requests import find_blocked_requesters, get_unsatisfiable_reason, list_eligible_ids
from apps.approvals.rules import (
    IMPACTS,
    INCIDENT_IMPACTS,
    SEVERITIES,
    PolicyDecision,
    ReachLike,
    evaluate_automatic_action,
    evaluate_situation,
    evaluate_situations,
    expand_slots,
    explain_self_approval_cooldown,
    get_people_with_login,
)
from apps.approvals.voters import get_eligible_assignments
from apps.deployments.production import Reach
from apps.incidents.models import Incident
from apps.playbooks.definition import Definition
from apps.readiness.context import CheckContext
from apps.readiness.results import NoteCode
from apps.rollbacks import emergency
from apps.rollbacks.advice import build_unsaved_incident
from apps.rollbacks.planning import (
    ApprovalTerms,
    RevertedChanges,
    build_condition_facts,
    build_unsaved_request,
    filter_steps,
    get_reverted_changes,
    predict_start_policy,
    predict_step_policies,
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
    def gap(self) -> str:
        """Why too few people could give these approvals."""
        reason = get_unsatisfiable_reason(self.approval_request, self.slot_roles, remedy=None)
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
        key = repr((slot_roles, terms["right"], terms["due_minutes"] is None, position))
        if key not in self._requirements:
            request = build_unsaved_request(self.environment, self.context.requester, terms["right"])
            request.incident, request.rule = self.context.incident, terms
            eligible_ids = list_eligible_ids(request, slot_roles) if slot_roles else []
            self._requirements[key] = Requirement(request, slot_roles, eligible_ids, position)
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
        """Use the plan if the same steps run at this severity, and otherwise predict from the playbook."""
        context = self.context
        draft = context.plan.draft if context.plan else None
        loses_data = bool(draft and emergency.loses_data(json.loads(draft.canonical)))
        if draft and severity == context.incident.severity:
            policy = draft.policy_decision
            step_terms = {spec["position"]: spec["approvals"] for spec in draft.steps if "approvals" in spec}
        else:
            assert context.revision is not None
            incident = build_unsaved_incident(
                self.environment, by=context.requester, now=context.now, severity=severity
            )
            definition = self._select_steps(incident)
            policy = predict_start_policy(incident, definition, context.revision.number, self._inputs, self._reverted)
            step_policies = predict_step_policies(incident, definition)
            step_terms = {position: step_policy.as_plan() for position, step_policy in step_policies.items()}
            if draft and definition == self._select_steps(context.incident):
                policy = self._reevaluate(draft.policy_decision, policy)
            else:
                loses_data = loses_data or describe_situation(self.environment, policy.situation, reach=None).loses_data
        reach = Reach(self.environment, policy.situation.targets)
        return RollbackCase(
            policy,
            start=self.load_requirement(policy.as_plan()),
            steps=[self.load_requirement(terms, position) for position, terms in step_terms.items()],
            action=replace(describe_situation(self.environment, policy.situation, reach), loses_data=loses_data),
        )

    def _reevaluate(self, planned: PolicyDecision, predicted: PolicyDecision) -> PolicyDecision:
        """Evaluate the planned steps for the incident that `predicted` assumes."""
        situation = replace(
            planned.situation, severity=predicted.situation.severity, assessments=predicted.situation.assessments
        )
        if planned.is_waivable or predicted.subject_policy is None:
            return evaluate_situation(self.environment.organisation_id, situation, predicted.subject_policy)
        return evaluate_automatic_action(self.environment, situation, predicted.subject_policy, planned.name)

    def _select_steps(self, incident: Incident) -> Definition:
        assert self.context.definition is not None
        facts = build_condition_facts(incident, self.environment.live, self._inputs, reverted=self._reverted)
        return filter_steps(self.context.definition, facts)

    @cached_property
    def _inputs(self) -> Mapping[str, object]:
        assert self.context.definition is not None
        defaults = {spec.name: spec.default for spec in self.context.definition.inputs}
        return self.context.plan.inputs if self.context.plan else defaults

    @cached_property
    def _reverted(self) -> RevertedChanges:
        return get_reverted_changes(self.environment.rollback_source(self.context.target), self.context.target)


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
