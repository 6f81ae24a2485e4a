"""Decides how a user can lift a freeze. The freezes page, the warning for a new freeze and the lift all ask here."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, replace
from datetime import datetime
from uuid import UUID

from apps.accounts.models import Person
from apps.accounts.permission_codes import ADMINISTER, FREEZE
from apps.accounts.permissions import RolePermissions, get_scope, load_roles, role_has_permission
from apps.approvals.break_glass.rule import load_rule, may_use
from apps.approvals.models import ApprovalRequest
from apps.approvals.requests import list_approval_blockers, list_eligible_ids
from apps.approvals.rules import (
    OTHER_REQUESTER_ID,
    EnvironmentScope,
    PolicyDecision,
    Situation,
    SubjectPolicy,
    build_any_of,
    evaluate_situations,
    expand_slots,
    explain_self_approval_cooldown,
    get_environment_scopes,
    get_people_with_login,
    suggest_self_approval,
)
from apps.core.array_lookups import match_ids
from apps.core.clock import database_now
from apps.core.exceptions import ALLOWED, PermissionResult, deny
from apps.deployments import permissions
from apps.deployments.freezes.emergency import describe_lift
from apps.deployments.models import Environment, EnvironmentConnection, Freeze
from apps.deployments.production.account_usage import find_production_use, list_production_uses
from apps.providers.models import Connection

LIFT_KIND = "freeze.lift"  # approval request kind
LIFT_EXPIRES_MINUTES = 24 * 60
NO_APPROVER_MESSAGE = (
    "No other user can approve lifting this freeze. An administrator can give a second user a role with the freeze "
    "permission."
)


@dataclass(frozen=True)
class LiftOptions:
    """The ways in which one user can lift a freeze."""

    policy_decision: PolicyDecision
    approval: PermissionResult  # whether their request could be approved, or needs no approval
    break_glass: PermissionResult  # for the current occurrence; without a reason if the rule is irrelevant
    replaces_request: bool  # whether an open lift request gives way, because it would only delay them

    @property
    def is_immediate(self) -> bool:
        return self.policy_decision.is_self_approval

    @property
    def denial_reason(self) -> str:
        return f"{self.approval.reason} {self.break_glass.reason}".strip()


def load_lift_options(person: Person, freezes: Sequence[Freeze], now: datetime) -> list[LiftOptions]:
    """Return the person's options for each freeze. The caller checks `may_request_lift`."""
    if not freezes:
        return []
    scopes = _load_rule_scopes(person.organisation_id, freezes)
    roles = load_roles(person.organisation_id)
    cases = [(_build_situation(freeze, person, scopes), _build_minimum(freeze, roles)) for freeze in freezes]
    rule = load_rule(person.organisation_id)
    options = []
    for freeze, decision in zip(freezes, evaluate_situations(person.organisation_id, cases), strict=True):
        occurrence = freeze.get_occurrence(now) if freeze.repeat else None
        occurrence_start = occurrence.starts_at if occurrence else None
        break_glass = deny("")
        if rule.enabled and not decision.is_self_approval:
            break_glass = may_use(person, describe_lift(freeze, person, occurrence_start, now), rule)
        replaces_request = decision.is_self_approval or (
            break_glass.ok and freeze.occurrence_to_lift != occurrence_start
        )
        options.append(
            LiftOptions(decision, _check_approvable(freeze, person, decision), break_glass, replaces_request)
        )
    return options


def get_lift_warning(freeze: Freeze, author: Person) -> str:
    """Return why the author could not have the freeze lifted, or "". The freeze need not be saved."""
    [options] = load_lift_options(author, [freeze], database_now())
    return "" if options.approval else options.denial_reason


def can_anyone_lift(freeze: Freeze, now: datetime) -> bool:
    """Return whether some user could have the freeze lifted during an incident, with approval or alone."""
    slugs = [
        role.slug
        for role in load_roles(freeze.organisation_id)
        if role_has_permission(role, FREEZE, get_scope(freeze)) or ADMINISTER in role.permissions
    ]
    for person in get_people_with_login(freeze.organisation_id).filter(roles__slug__in=slugs).distinct():
        [options] = load_lift_options(person, [freeze], now)
        if options.approval:
            return True
        in_incident = replace(describe_lift(freeze, person, None, now), refusal="")
        if permissions.may_lift_alone(person, freeze) and may_use(person, in_incident):
            return True
    return False


def _load_rule_scopes(organisation_id: UUID, freezes: Sequence[Freeze]) -> dict[Environment, list[EnvironmentScope]]:
    """Return the approval rule scopes of each environment that one of the freezes covers."""
    production_uses = list_production_uses(organisation_id)
    environments = Environment.objects.filter(organisation_id=organisation_id).only("organisation", "service", "kind")
    frozen = [environment for environment in environments if any(freeze.covers(environment) for freeze in freezes)]
    # Hundreds of environments share a few connections, so each connection is compared with production only once.
    links = EnvironmentConnection.objects.filter(match_ids("environment", [environment.pk for environment in frozen]))
    connections = Connection.objects.filter(pk__in=links.values("connection")).select_related("runner")
    shared = [connection for connection in connections if find_production_use(production_uses, connection)]
    reaching_ids = set(links.filter(connection__in=shared).values_list("environment", flat=True))
    scopes = {}
    for environment in frozen:
        scopes[environment] = list(get_environment_scopes(environment))
        # An environment that shares a provider account with production is also subject to production's rules.
        if environment.pk in reaching_ids:
            scopes[environment] += get_environment_scopes(environment, reaches_production=True)
    return scopes


def _build_situation(
    freeze: Freeze, person: Person, scopes: Mapping[Environment, Sequence[EnvironmentScope]]
) -> Situation:
    frozen_scopes = (scope for environment in scopes if freeze.covers(environment) for scope in scopes[environment])
    return Situation(
        LIFT_KIND,
        scopes=tuple(dict.fromkeys(frozen_scopes)),
        required_permission=FREEZE,
        requester_id=str(person.pk) if permissions.may_lift_alone(person, freeze) else OTHER_REQUESTER_ID,
    )


def _build_minimum(freeze: Freeze, roles: Sequence[RolePermissions]) -> SubjectPolicy:
    """Require a second user who may freeze. The organisation's rules can require more, but not less."""
    slugs = sorted(role.slug for role in roles if role_has_permission(role, FREEZE, get_scope(freeze)))
    return SubjectPolicy(
        "Two users with the freeze permission",
        build_any_of(slugs),
        expires_minutes=LIFT_EXPIRES_MINUTES,
        floor=True,
    )


def _check_approvable(freeze: Freeze, person: Person, decision: PolicyDecision) -> PermissionResult:
    if decision.is_self_approval:
        return ALLOWED
    unsaved_request = ApprovalRequest(
        organisation_id=freeze.organisation_id,
        service_id=get_scope(freeze).service,
        environment=freeze.environment,
        requester=person,
        rule=decision.as_plan(),
        required_permission=decision.required_permission,
    )
    slot_roles = expand_slots(decision.required_approvers)
    if slot_roles and decision.required_permission != FREEZE:  # one of the organisation's rules names the approvers
        [blocker] = list_approval_blockers([unsaved_request], FREEZE, "request")
    else:
        blocker = "" if any(list_eligible_ids(unsaved_request, slot_roles)) else NO_APPROVER_MESSAGE
    if not blocker:
        return ALLOWED
    if notice := explain_self_approval_cooldown(freeze.organisation_id):  # no role can be assigned until it ends
        return deny(f"No other user can approve lifting this freeze. {notice}")
    advice = suggest_self_approval(person) if permissions.may_lift_alone(person, freeze) else ""
    return deny(f"{blocker} {advice}".strip())
