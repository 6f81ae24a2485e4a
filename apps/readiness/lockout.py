"""Finds what a change to users, roles or rules would make impossible, by trying it in a transaction."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from typing import NamedTuple
from uuid import UUID

from django.db import transaction

from apps.accounts.models import Grant, Person, RoleAssignment, Substitute
from apps.accounts.permission_codes import ADMINISTER
from apps.accounts.permissions import clear_permission_cache, may
from apps.approvals.break_glass.rule import load_rule
from apps.approvals.models import Rule
from apps.approvals.rules import (
    APPROVER_REMOVAL_COOLDOWN,
    expand_slots,
    explain_self_approval_cooldown,
    find_recent_removal,
    find_unfillable_slots,
    get_approvers,
    list_approver_roles,
    list_procedures,
)
from apps.core.clock import database_now
from apps.deployments.freezes import can_anyone_lift
from apps.deployments.models import Environment, Freeze
from apps.detection import pre_approvals
from apps.readiness.authorisation import Authorisation
from apps.readiness.checks.emergency_notes import explain_fix_refusal
from apps.readiness.context import build_offline_context
from apps.readiness.results import NoteCode
from apps.web.lockout import Change, LockoutWarning

MAX_CHECKED_ENVIRONMENTS = 10  # the trial holds the organisation's lock; readiness checks the rest afterwards
MAX_CHECKED_FREEZES = 10  # likewise; those on rollbacks come first
FREEZE_REMEDY = "Lift the freeze first, under Freezes."
APPROVER_REMEDY = (
    "Give the required role to another user, or name a role that has members in the approval rule. To let one "
    "responder act alone, enable or widen break-glass under Approval rules."
)
RENEWAL_REMEDY = "Arrange to renew the pre-approval after this change, under More features → Automatic rollbacks."
REPLACEMENT_REMEDY = (
    "Invite the replacement first, and wait until their role is approved and they have signed in. If access must end "
    "now, continue: the portal operator can add an approver afterwards with “rollback-portal person create”."
)


class Lockout(NamedTuple):
    """A warning, with what identifies it across a change: its environment, freeze or rule, and the incident."""

    subject_id: UUID
    condition: str
    warning: LockoutWarning

    @property
    def key(self) -> tuple[UUID, str, str]:
        return self.subject_id, self.condition, self.warning.code


def list_warnings(by: Person, change: Change) -> list[LockoutWarning]:
    """Try the change, roll it back, and return the lockouts that it would add. Calls no provider."""
    may(by, ADMINISTER).raise_if_denied()
    scope_ids = _list_configured_scope_ids(by.organisation_id)
    covered_watch_ids = pre_approvals.list_covered_watch_ids(by.organisation)
    with transaction.atomic():
        change()
        suspended = list(pre_approvals.list_suspended(covered_watch_ids, by))
        scope_ids |= _list_configured_scope_ids(by.organisation_id)
        environments = _select_environments(by.organisation_id, scope_ids)
        lockouts = list(_iter_lockouts(by, environments))
        transaction.set_rollback(True)
    clear_permission_cache(by)

    affected_ids = {lockout.subject_id for lockout in lockouts}
    affected = [environment for environment in environments if environment.pk in affected_ids]
    existing_keys = {lockout.key for lockout in _iter_lockouts(by, affected)} if lockouts else set()
    warnings: dict[UUID, LockoutWarning] = {}
    for lockout in lockouts:
        if lockout.key not in existing_keys:
            warnings.setdefault(lockout.subject_id, lockout.warning)  # the most serious comes first
    if not suspended:
        return list(warnings.values())
    message = f"The pre-approval for automatic rollback in {pre_approvals.format_environments(suspended)} is suspended."
    return [*warnings.values(), LockoutWarning("pre_approval_suspended", message, RENEWAL_REMEDY)]


def _list_configured_scope_ids(organisation_id: UUID) -> set[UUID | None]:
    """Return the services and environments that have a rule or a grant of their own."""
    rules = Rule.objects.filter(organisation_id=organisation_id, active=True).values_list("service", "environment")
    grants = Grant.objects.filter(organisation_id=organisation_id).values_list("service", "environment")
    return {scope_id for scope in (*rules, *grants) for scope_id in scope}


def _select_environments(organisation_id: UUID, scope_ids: set[UUID | None]) -> list[Environment]:
    """Return one environment for each combination of rules, grants and playbooks, production first."""
    playbook_services = {slug for procedure in list_procedures(organisation_id) for slug in procedure.service_slugs}
    environments = Environment.objects.active().filter(organisation_id=organisation_id).order_by("pk")
    distinct: dict[object, Environment] = {}
    for environment in environments.select_related("organisation", "service", "live").prefetch_related(
        "connections__connection"
    ):
        key = (
            environment.kind,
            frozenset(scope_ids & {environment.pk, environment.service_id}),
            frozenset(playbook_services.intersection(environment.service.known_slugs)),
            frozenset(environment.connected_roles),
            environment.live.playbook if environment.live else "",
        )
        distinct.setdefault(key, environment)
    return sorted(distinct.values(), key=lambda environment: not environment.is_production)[:MAX_CHECKED_ENVIRONMENTS]


def _iter_lockouts(by: Person, environments: Sequence[Environment]) -> Iterator[Lockout]:
    if warning := _check_waiting_period(by):
        yield Lockout(by.organisation_id, "", warning)
    for environment in environments:
        yield from _iter_environment_lockouts(environment)
    yield from _iter_freeze_lockouts(by.organisation_id)
    for rule in _list_unsatisfiable_rules(by.organisation_id):
        message = f"Too few users would have the roles that the rule “{rule.name}” requires."
        yield Lockout(rule.pk, "", LockoutWarning("unsatisfiable_rule", message, APPROVER_REMEDY))


def _check_waiting_period(by: Person) -> LockoutWarning | None:
    organisation_id = by.organisation_id
    has_other_approver = get_approvers(organisation_id).exclude(pk=by.pk).exists()
    if not has_other_approver and find_recent_removal(by):
        effect = "you cannot invite a replacement, assign an approver role, weaken a rule or extend break-glass"
    elif explain_self_approval_cooldown(organisation_id):
        effect = "the remaining user cannot use self-approval, waive approval or extend break-glass"
    else:
        return None
    rule = load_rule(organisation_id)
    coverage = f"With break-glass, one responder can still {rule.scope}." if rule.enabled else "Break-glass is off."
    message = f"A waiting period of {APPROVER_REMOVAL_COOLDOWN.days} days begins, during which {effect}. {coverage}"
    return LockoutWarning(NoteCode.WAITING_PERIOD, message, REPLACEMENT_REMEDY)


def _iter_environment_lockouts(environment: Environment) -> Iterator[Lockout]:
    context = build_offline_context(environment)
    if context.definition is None:
        return
    authorisation = Authorisation(context)
    if not authorisation.responder_ids:
        message = f"No one could propose a rollback of {environment}."
        remedy = "Give another user a role that can propose rollbacks."
        yield Lockout(environment.pk, "", LockoutWarning("no_proposer", message, remedy))
    for case in (*authorisation.cases.values(), *authorisation.impact_cases):
        if authorisation.is_refused(case):
            message = f"No one could approve a rollback of {environment} {case.condition}."
            yield Lockout(environment.pk, case.condition, LockoutWarning(case.refusal_code, message, APPROVER_REMEDY))
    if explain_fix_refusal(authorisation):
        message = f"No one could approve deploying a fix to {environment} after a rollback."
        yield Lockout(environment.pk, "", LockoutWarning(NoteCode.NO_FIX_APPROVER, message, APPROVER_REMEDY))


def _iter_freeze_lockouts(organisation_id: UUID) -> Iterator[Lockout]:
    now = database_now()
    freezes = Freeze.objects.active().filter(organisation_id=organisation_id).order_by("-stops", "created_at")
    unfinished = [freeze for freeze in freezes if freeze.get_occurrence(now)]
    for freeze in unfinished[:MAX_CHECKED_FREEZES]:
        if not can_anyone_lift(freeze, now):
            # An administrator may not be allowed to see the freeze's scope or reason.
            message = f"No one could lift the freeze on {freeze.stops} from {freeze.created_at:%-d %b %Y, %H:%M} UTC."
            yield Lockout(freeze.pk, "", LockoutWarning("unliftable_freeze", message, FREEZE_REMEDY))


def _list_unsatisfiable_rules(organisation_id: UUID) -> list[Rule]:
    """Return the rules whose roles have too few members and backups, including rules for other playbooks."""
    approver_ids = get_approvers(organisation_id).values("pk")
    assignments = RoleAssignment.objects.filter(
        person__in=approver_ids, role__slug__in=list_approver_roles(organisation_id)
    )
    backups = Substitute.objects.filter(person__in=approver_ids)
    holders = [*assignments.values_list("role__slug", "person"), *backups.values_list("role__slug", "person")]
    rules = []
    for rule in Rule.objects.filter(organisation_id=organisation_id, active=True):
        slots = expand_slots(rule.required_approvers)
        if find_unfillable_slots([[person_id for role, person_id in holders if role in roles] for roles in slots]):
            rules.append(rule)
    return rules
