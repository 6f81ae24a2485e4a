"""Previews who could approve an action in a given scope and severity, and whether they can be reached.

Read-only. The planner predicts a run's approvals, and eligibility is checked as for a real vote.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass, replace
from datetime import datetime
from itertools import chain
from typing import Any
from uuid import UUID

from apps.accounts.models import Organisation, Person
from apps.accounts.permission_codes import SEE_INTERNAL
from apps.accounts.permissions import Actor, PermissionTarget, may
from apps.approvals.break_glass.rule import EmergencyAction
from apps.approvals.models import ApprovalRequest
from apps.approvals.permissions import get_role_names
from apps.approvals.rules.combination import Outcome, combine
from apps.approvals.rules.evaluation import PolicyDecision, evaluate_policy
from apps.approvals.rules.matching import ANY_ROLE, ChangeTarget, EnvironmentLike
from apps.approvals.rules.procedures import Procedure, list_procedures
from apps.approvals.rules.slots import (
    accepts_any_approver,
    expand_slots,
    find_unfillable_slots,
    get_slot_permissions,
    join_role_names,
)
from apps.approvals.rules.vocabulary import REQUEST_KINDS, SEVERITIES, START_KIND
from apps.approvals.voters.requesters import find_blocked_requesters
from apps.approvals.voters.voters import get_eligible_assignments, get_unreviewed_assignments
from apps.core.exceptions import InvalidInputError
from apps.timeline.audit_log import SYSTEM
from rollback_portal.text import join_names

DEFAULT_APPROVERS_NAME = "Default approvers"
INELIGIBLE_MESSAGE = "This role cannot give this approval here, or the user cannot sign in."
MAX_LISTED_NAMES = 8
UNREVIEWED_MESSAGE = "This role assignment or its permissions await review."


@dataclass(frozen=True)
class PreviewQuery:
    """The situation to preview. `procedure` and `environment` are None if unknown."""

    kind: str = "rollback.start"
    severity: str = "P1"
    procedure: Procedure | None = None
    environment: EnvironmentLike | None = None
    impacts: frozenset[str] = frozenset()
    viewer: Actor = SYSTEM
    uses_default_playbook: bool = False  # if `procedure` is None


@dataclass(frozen=True)
class PredictedRun:
    """The planner's answer to a query. `obstacle` says why the playbook cannot run in the environment, if so."""

    playbook_name: str
    target_version: str
    start_policy: PolicyDecision
    step_policies: Sequence[tuple[str, PolicyDecision]]
    action: EmergencyAction
    changes_production: bool
    obstacle: str


RunPredictor = Callable[[PreviewQuery], PredictedRun | None]  # None if there is no playbook


@dataclass(frozen=True)
class RuleSource:
    """A rule behind an approval. `name` is empty if the reader may not see it, and `cause` is as in `Outcome`."""

    name: str
    cause: str
    rule_id: str = ""


@dataclass(frozen=True)
class Candidate:
    """A potential approver, with contact details, last sign-in and the reason they cannot vote, if any."""

    person: Person
    role: str
    denial_reason: str = ""
    is_substitute: bool = False
    is_unreviewed: bool = False

    @property
    def can_vote(self) -> bool:
        return not self.denial_reason

    @property
    def phone(self) -> str:
        return self.person.phone

    @property
    def last_seen(self) -> datetime | None:
        return self.person.user.last_login if self.person.user else None


@dataclass(frozen=True)
class SlotPreview:
    """One required approval, with its roles and candidates. `gap` explains why it cannot be filled."""

    position: int
    roles: str
    candidates: tuple[Candidate, ...]
    substitutes: tuple[Candidate, ...]
    gap: str = ""
    sources: tuple[RuleSource, ...] = ()
    accepts_any_approver: bool = False

    @property
    def voter_names(self) -> str:
        return _join_voter_names(self.candidates)

    @property
    def substitute_names(self) -> str:
        return _join_voter_names(self.substitutes)


@dataclass(frozen=True)
class ApproverPreview:
    """The policy decision with its approver slots, acknowledgers and escalation levels.

    `blocking_requesters` are the people whose own request would leave a slot without an approver.
    """

    policy_decision: PolicyDecision
    slots: tuple[SlotPreview, ...]
    acknowledgers: tuple[Candidate, ...]
    escalation_levels: tuple[str, ...]
    blocking_requesters: tuple[Person, ...]
    step_name: str = ""
    run: PredictedRun | None = None  # None if only the rules were matched
    steps: tuple[ApproverPreview, ...] = ()

    @property
    def requests(self) -> tuple[ApproverPreview, ...]:
        """This request and, for the start of a run, those of its steps."""
        return (self, *self.steps)

    @property
    def matching_rule_names(self) -> list[str]:
        decision = self.policy_decision
        outcomes = [outcome for outcome in decision.outcomes if _is_local(outcome, decision)]
        return list(dict.fromkeys(rule.name for outcome in outcomes for rule in outcome.selection.considered))

    @property
    def is_satisfiable(self) -> bool:
        """Whether every slot can be filled by a different person."""
        return not any(slot.gap for slot in self.slots)


def build_preview(
    organisation: Organisation, query: PreviewQuery, predict: RunPredictor | None = None
) -> ApproverPreview:
    """Return who could approve the situation in `query`. Without `predict`, only rules count. Calls no provider."""
    run = None
    # A prediction reveals the environment's releases and open incidents.
    if predict and query.environment and may(query.viewer, SEE_INTERNAL, query.environment):
        run = predict(query)
    if run is None:
        return _preview_decision(organisation, query, _match_rules(organisation, query))
    steps = tuple(
        replace(_preview_decision(organisation, query, policy), step_name=name) for name, policy in run.step_policies
    )
    return replace(_preview_decision(organisation, query, run.start_policy), run=run, steps=steps)


def _match_rules(organisation: Organisation, query: PreviewQuery) -> PolicyDecision:
    playbook_impacts = query.procedure.impacts() if query.procedure else frozenset()
    playbook_policy = query.procedure.get_policy(query.severity) if query.procedure else None
    return evaluate_policy(
        organisation,
        kind=query.kind,
        severity=query.severity,
        procedure=query.procedure.slug if query.procedure else "",
        environment=query.environment,
        impacts=query.impacts | playbook_impacts,
        subject_policy=playbook_policy,
        targets=(ChangeTarget(ANY_ROLE),) if query.kind == START_KIND else (),
    )


def _preview_decision(
    organisation: Organisation, query: PreviewQuery, policy_decision: PolicyDecision
) -> ApproverPreview:
    pool = _CandidatePool(organisation, policy_decision, query.environment)
    roles_per_vote = expand_slots(policy_decision.required_approvers)
    pools = [pool] * len(roles_per_vote)
    for index, permission in get_slot_permissions(policy_decision.required_approvers).items():
        slot_decision = replace(policy_decision, required_permission=permission)
        pools[index] = _CandidatePool(organisation, slot_decision, query.environment)
    voters_per_vote = [pools[index].list_eligible(roles) for index, roles in enumerate(roles_per_vote)]
    unfillable_indexes = set(find_unfillable_slots(voters_per_vote))  # each vote needs a different person
    required_votes = tuple(
        _build_slot_preview(index, roles, pools[index], policy_decision, is_unfillable=index in unfillable_indexes)
        for index, roles in enumerate(roles_per_vote)
    )
    acknowledgers = pool.list_holders(policy_decision.acknowledgement_roles)
    return ApproverPreview(
        policy_decision=policy_decision,
        slots=required_votes,
        acknowledgers=acknowledgers,
        escalation_levels=pool.describe_escalation(policy_decision),
        blocking_requesters=_find_blocking_requesters(voters_per_vote),
    )


def parse_query(
    organisation: Organisation, params: Mapping[str, Any], environment: EnvironmentLike | None
) -> PreviewQuery:
    """Build the query from page or API parameters. Raises InvalidInputError naming the field."""
    kind = params.get("kind") or "rollback.start"
    severity = params.get("severity") or "P1"
    if kind not in REQUEST_KINDS:
        raise InvalidInputError(f"kind: must be one of {', '.join(REQUEST_KINDS)}.", field="kind")
    if severity not in SEVERITIES:
        raise InvalidInputError(f"severity: must be one of {', '.join(SEVERITIES)}.", field="severity")
    playbooks_by_slug = {procedure.slug: procedure for procedure in list_procedures(organisation.pk)}
    slug = params.get("playbook") or ""
    if slug and slug not in playbooks_by_slug:
        raise InvalidInputError("playbook: not found.", code="unknown_reference", field="playbook")
    impacts = frozenset(params.get("impacts") or ())
    return PreviewQuery(kind, severity, playbooks_by_slug.get(slug), environment, impacts)


class _CandidatePool:
    """The holders and substitutes of the relevant roles, and whether each may vote in the scope."""

    def __init__(
        self, organisation: Organisation, policy_decision: PolicyDecision, environment: EnvironmentLike | None
    ) -> None:
        """Load the members (holders) and backup approvers (substitutes) of the roles that approve or acknowledge."""
        self.names_by_role = get_role_names(organisation.pk)
        self.permission = policy_decision.required_permission
        self.scope: PermissionTarget = environment or organisation
        unsaved_request = ApprovalRequest(
            organisation=organisation,
            service_id=environment.service_id if environment else None,
            environment_id=environment.pk if environment else None,
            required_permission=self.permission,
        )
        self.eligible = set(get_eligible_assignments(unsaved_request).values_list("person_id", "role__slug"))
        self.unreviewed = set(get_unreviewed_assignments(unsaved_request, ()).values_list("person_id", "role__slug"))

        relevant_roles = set(policy_decision.acknowledgement_roles)
        for roles_for_vote in expand_slots(policy_decision.required_approvers):
            relevant_roles.update(roles_for_vote)

        people = Person.objects.filter(organisation=organisation, active=True).select_related("user").order_by("name")
        holders = people.filter(roles__slug__in=relevant_roles).distinct()
        self.holders = list(holders.prefetch_related("roles"))
        substitutes = people.filter(substitutes_for__role__slug__in=relevant_roles).distinct()
        self.substitutes = list(substitutes.prefetch_related("substitutes_for__role"))
        self._denial_reasons: dict[UUID, str] = {}

    def list_holders(self, roles: Sequence[str]) -> tuple[Candidate, ...]:
        """Return the people who have any of the roles, sorted by name, with those who cannot vote last."""
        candidates = []
        for person in self.holders:
            held_roles = {role.slug for role in person.roles.all() if role.slug in roles}
            if held_roles:
                role_names = self._format_roles(roles, held_roles)
                is_unreviewed = all((person.pk, role) in self.unreviewed for role in held_roles)
                if any((person.pk, role) in self.eligible for role in held_roles):
                    denial_reason = ""
                elif is_unreviewed:
                    denial_reason = UNREVIEWED_MESSAGE
                else:  # a vote needs the permission from the required role itself, not from another of the user's
                    denial_reason = self._get_denial_reason(person) or INELIGIBLE_MESSAGE
                candidates.append(Candidate(person, role_names, denial_reason, is_unreviewed=is_unreviewed))
        return tuple(sorted(candidates, key=lambda candidate: (not candidate.can_vote, candidate.person.name)))

    def list_substitutes(self, roles: Sequence[str]) -> tuple[Candidate, ...]:
        """Return the backup approvers for the roles, in their configured order."""
        rank_by_candidate: dict[Candidate, int] = {}
        for person in self.substitutes:
            substitutions = [row for row in person.substitutes_for.all() if row.role.slug in roles]
            if not substitutions:
                continue
            covered_roles = {substitution.role.slug for substitution in substitutions}
            role_names = self._format_roles(roles, covered_roles)
            candidate = Candidate(person, role_names, self._get_denial_reason(person), is_substitute=True)
            rank_by_candidate[candidate] = min(substitution.position for substitution in substitutions)
        return tuple(
            sorted(rank_by_candidate, key=lambda candidate: (rank_by_candidate[candidate], candidate.person.name))
        )

    def list_eligible(self, roles: Sequence[str]) -> list[Person]:
        """Return the people who could fill a slot for these roles immediately."""
        return [candidate.person for candidate in self.list_holders(roles) if candidate.can_vote]

    def describe_escalation(self, policy_decision: PolicyDecision) -> tuple[str, ...]:
        return tuple(
            f"After {level['minutes']} minutes: {join_role_names(level['roles'], self.names_by_role, 'or')}"
            for level in policy_decision.escalation_policy
        )

    def _get_denial_reason(self, person: Person) -> str:
        if person.pk not in self._denial_reasons:
            self._denial_reasons[person.pk] = may(person, self.permission, self.scope).reason
        return self._denial_reasons[person.pk]

    def _format_roles(self, roles: Sequence[str], held_roles: set[str]) -> str:
        return join_role_names([role for role in roles if role in held_roles], self.names_by_role, "and")


def _find_blocking_requesters(eligible_by_slot: Sequence[Sequence[Person]]) -> tuple[Person, ...]:
    """Return the people whose own request could not get enough approvals, since they cannot approve it themselves.

    A slot is one required vote, and `eligible_by_slot` lists who may cast each.
    """
    if not eligible_by_slot or find_unfillable_slots(eligible_by_slot):
        return ()  # the same for every requester
    approvers = {person.pk: person for person in chain.from_iterable(eligible_by_slot)}
    eligible_ids = [[person.pk for person in people] for people in eligible_by_slot]
    sample_request = ApprovalRequest(requester=eligible_by_slot[0][0])  # its requester only identifies the organisation
    blocked_ids = find_blocked_requesters(sample_request, eligible_ids, approvers)
    return tuple(person for person in approvers.values() if person.pk in blocked_ids)


def _build_slot_preview(
    index: int, roles: Sequence[str], pool: _CandidatePool, decision: PolicyDecision, is_unfillable: bool
) -> SlotPreview:
    """Describe one required vote (slot): who could cast it and, if no one can, why."""
    candidates = pool.list_holders(roles)
    substitutes = pool.list_substitutes(roles)
    role_labels = join_role_names(roles, pool.names_by_role, "or")
    gap = _describe_gap(candidates, substitutes) if is_unfillable else ""
    return SlotPreview(
        position=index + 1,
        roles=role_labels,
        candidates=candidates,
        substitutes=substitutes,
        gap=gap,
        sources=_list_sources(decision, roles),
        accepts_any_approver=accepts_any_approver(decision.required_approvers, roles),
    )


def _list_sources(decision: PolicyDecision, roles: Sequence[str]) -> tuple[RuleSource, ...]:
    """Return the rule that asks for a vote from these roles, or the rules that were narrowed to them."""
    narrowed = []
    for outcome, _ in combine(decision.outcomes).contributions:
        selection = outcome.selection
        for rule in (selection.winner, *selection.retained, *selection.additive_rules):
            source = RuleSource("", outcome.cause)
            if _is_local(outcome, decision):
                source = RuleSource(DEFAULT_APPROVERS_NAME if rule.fallback else rule.name, outcome.cause, rule.rule_id)
            slots = [set(slot) for slot in expand_slots(rule.required_approvers)]
            if set(roles) in slots:
                return (source,)
            if any(slot.issuperset(roles) for slot in slots):
                narrowed.append(source)
    return tuple(dict.fromkeys(narrowed))


def _is_local(outcome: Outcome, decision: PolicyDecision) -> bool:
    """Return False for the rules of another environment that the run reaches, which may be hidden from the reader."""
    own_ids = {scope.environment for scope in decision.situation.scopes}
    return all(scope.environment in own_ids for scope in outcome.situation.scopes)


def _join_voter_names(candidates: Sequence[Candidate]) -> str:
    names = [candidate.person.name for candidate in candidates if candidate.can_vote]
    return join_names(names, "or", limit=MAX_LISTED_NAMES)


def _describe_gap(candidates: Sequence[Candidate], substitutes: Sequence[Candidate]) -> str:
    """Explain why no one can give a required approval. `candidates` are the members of the role that it needs."""
    substitute_note = ""
    if any(substitute.can_vote for substitute in substitutes):
        substitute_note = " Only a backup approver can approve, once the request is overdue."
    if not candidates:
        return f"This role has no members.{substitute_note}"
    if any(candidate.is_unreviewed for candidate in candidates):
        return f"A member of this role cannot approve until their role is reviewed.{substitute_note}"
    if not any(candidate.can_vote for candidate in candidates):
        return f"No member of this role has permission to give this approval.{substitute_note}"
    return f"All eligible users are needed for other required approvals.{substitute_note}"
