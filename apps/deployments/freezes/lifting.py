"""Lifts freezes under the two-person rule: one person requests it and another approves."""

from __future__ import annotations

from functools import partial
from uuid import UUID

from django.db import transaction
from django.urls import reverse
from django.utils import timezone

from apps.accounts.models import Person
from apps.accounts.permission_codes import FREEZE
from apps.accounts.permissions import list_roles_with_permission
from apps.approvals.models import ApprovalRequest
from apps.approvals.outdated_requests import lock_rules_shared
from apps.approvals.permissions import may_vote
from apps.approvals.requests import lifecycle as approval_requests
from apps.approvals.requests.vote_consumption import consume_votes
from apps.approvals.rules.evaluation import PolicyDecision, SubjectPolicy, evaluate_situation
from apps.approvals.rules.matching import EnvironmentScope, Situation, get_environment_scopes
from apps.approvals.rules.slots import ApprovalRequirement
from apps.approvals.states import ApprovalState
from apps.approvals.voters.slot_matching import require_other_approver
from apps.approvals.voters.voters import list_open_slots
from apps.core.clock import database_now
from apps.core.exceptions import ApplicationError
from apps.deployments import events, permissions, validation
from apps.deployments.freezes.kill_switch import format_scope, get_switches, lock_organisation, recompute_switches
from apps.deployments.freezes.shared_accounts import sync_blocked_connections
from apps.deployments.models import Environment, Freeze
from apps.deployments.production.account_usage import list_production_uses, match_production_uses
from apps.timeline.audit_log import SYSTEM, EventActor, System, record_event
from apps.timeline.isolation.row_security import unrestricted

LIFT_KIND = "freeze.lift"  # approval request kind
LIFT_EXPIRES_MINUTES = 24 * 60


@transaction.atomic
def request_lift(freeze: Freeze, *, by: Person, reason: str) -> ApprovalRequest:
    """Create and return an approval request to lift the freeze.

    Raises ForbiddenError, InvalidInputError, or ApplicationError if it is already lifted, a request is already open, or
    no other person may approve.
    """
    permissions.may_request_lift(by, freeze).raise_if_denied()
    reason = validation.clean_text(reason, "reason", limit=2000)
    Freeze.objects.select_for_update(no_key=True).get(pk=freeze.pk)
    # Reload the freeze, which may have changed before the lock was acquired.
    freeze = Freeze.objects.select_related("approval_request").get(pk=freeze.pk)
    _require_active(freeze)
    last_request = freeze.approval_request
    if last_request and last_request.state == ApprovalState.OPEN and last_request.expires_at > timezone.now():
        raise ApplicationError("A request to lift this freeze is already awaiting approval.", code="already_asked")

    policy_decision = _get_policy_decision(freeze)
    require_other_approver(
        freeze.organisation_id,
        policy_decision.required_approvers,
        by=by,
        advice="assign a role with the freeze permission to a second user.",
    )

    # Only an installation operator's request lifts a global freeze in other organisations too.
    scope_label = format_scope(freeze) if permissions.is_installation_operator(by) else _format_local_scope(freeze)
    freeze.approval_request = approval_requests.request_approval(
        organisation=by.organisation,
        kind=LIFT_KIND,
        title=f"Lift the freeze on {freeze.stops} for {scope_label}",
        url=reverse("freezes:list"),
        subject=freeze,
        requester=by,
        content={"freeze": str(freeze.pk), "stops": freeze.stops, "scope": freeze.scope, "reason": reason},
        service=freeze.service,
        environment=freeze.environment,
        rule_reason=reason[:300],
        **policy_decision.as_request_kwargs(),
    )
    freeze.save(update_fields=["approval_request"])
    record_event(events.FREEZE_LIFT_REQUESTED, freeze, by=by, reason=reason, stops=freeze.stops, scope=scope_label)
    return freeze.approval_request


@transaction.atomic
def lift(freeze: Freeze, *, by: EventActor) -> Freeze:
    """Lift the freeze in its organisation. Does not check for approval, so call it only after approval.

    Raises ApplicationError if it is already lifted.
    """
    lock_organisation(freeze.organisation_id)
    freeze = (
        Freeze.objects.select_for_update(of=("self",))
        .select_related("environment__service", "service")
        .get(pk=freeze.pk)
    )
    _require_active(freeze)
    freeze.lifted_at = timezone.now()
    freeze.lifted_by_id = by.pk
    freeze.save(update_fields=["lifted_at", "lifted_by"])
    if freeze.stops == "rollbacks":  # as opposed to deployments
        # Update the environments' kill switches, which running rollbacks check before each provider request.
        recompute_switches(get_switches(freeze), freeze.organisation_id)
        sync_blocked_connections(freeze.organisation_id)
    record_event(
        events.FREEZE_LIFTED, freeze, by=by, stops=freeze.stops.capitalize(), scope=_format_local_scope(freeze)
    )
    return freeze


class CommandLineOperator:
    """The actor for command-line lifts. The audit log credits the operator, not the approver whom they name."""

    pk = None

    def __init__(self, *, requester: Person, approver: Person) -> None:
        self.name = f"the command-line operator (requester: {requester.name}, named approver: {approver.name})"


@transaction.atomic
def lift_as_operator(freeze: Freeze, approval_request: ApprovalRequest, *, requester: Person, approver: Person) -> None:
    """Lift a freeze from the command line, provided that `approver`'s vote is the only one still needed.

    No vote is recorded: the approval request is cancelled instead.

    Raises ForbiddenError if `approver` may not vote, and ApplicationError if more approvals are required.
    """
    may_vote(approver, approval_request, now=database_now()).raise_if_denied()
    if len(list_open_slots(approval_request)) > 1:
        raise ApplicationError(
            "This request needs more than one approval. Omit --approver and have the approvers respond in the browser."
        )
    operator = CommandLineOperator(requester=requester, approver=approver)
    approval_requests.void(approval_request, by=operator, reason="The freeze was lifted from the command line.")
    lift(freeze, by=operator)
    if freeze.group_id:  # a global freeze, which has a row in every organisation
        transaction.on_commit(partial(lift_global_freeze, freeze.group_id, by=operator))


def lift_global_freeze(group_id: UUID, *, by: EventActor = SYSTEM) -> None:
    """Lift the remaining rows of a global freeze on behalf of an installation operator. Idempotent."""
    with unrestricted():  # spans all tenants
        freezes = list(Freeze.objects.active().filter(group_id=group_id).order_by("organisation_id"))
        for freeze in freezes:
            with transaction.atomic():
                lock_organisation(freeze.organisation_id)
                if Freeze.objects.active().filter(pk=freeze.pk).exists():  # may have been lifted concurrently
                    lift(freeze, by=by)


def on_lift_approved(approval_request: ApprovalRequest, by: Person | System) -> None:
    """Lift the freeze once its lift request is approved, in the same transaction as the last vote.

    A global freeze has one row per organisation, linked by `group_id`. Normally each organisation reviews its own runs
    and lifts its own row. If a superuser made the request, the other rows are lifted too, after the commit.

    Lock order: the organisation is locked before the voters, as it is when a role is revoked.
    """
    lock_organisation(approval_request.organisation_id)
    consume_votes(approval_request)
    freeze = Freeze.objects.get(pk=approval_request.subject_id, organisation_id=approval_request.organisation_id)
    if freeze.lifted_at is None:
        lift(freeze, by=by)
        if freeze.group_id and permissions.is_installation_operator(approval_request.requester):
            transaction.on_commit(partial(lift_global_freeze, freeze.group_id))


def _format_local_scope(freeze: Freeze) -> str:
    """Describe the scope that one organisation lifts. For a global freeze, that is only its own services."""
    return "all services" if freeze.scope == "all" else format_scope(freeze)


def _require_active(freeze: Freeze) -> None:
    if freeze.lifted_at:
        raise ApplicationError(
            "This freeze has already been lifted. Nothing was changed.", code="already_lifted", state="lifted"
        )


def _get_policy_decision(freeze: Freeze) -> PolicyDecision:
    """Return who must approve lifting the freeze: a second user who may freeze, unless a stricter rule applies."""
    roles = [role.slug for role in list_roles_with_permission(freeze.organisation_id, FREEZE, freeze)]
    requirement = ApprovalRequirement(any_of=sorted(roles), needed=1)
    # The requester counts as the first of the two users. `floor=True` makes this a minimum that other rules can raise.
    minimum_rule = SubjectPolicy(
        "Two users with the freeze permission", requirement, expires_minutes=LIFT_EXPIRES_MINUTES, floor=True
    )
    lock_rules_shared(freeze.organisation_id)
    return evaluate_situation(
        freeze.organisation_id,
        Situation(LIFT_KIND, scopes=_list_scopes(freeze), required_permission=FREEZE),
        minimum_rule,
    )


def _list_scopes(freeze: Freeze) -> tuple[EnvironmentScope, ...]:
    """Return the distinct approval rule scopes of all environments that the freeze covers."""
    production_uses = list_production_uses(freeze.organisation_id)
    scopes: list[EnvironmentScope] = []
    for environment in _list_frozen_environments(freeze):
        scopes.extend(get_environment_scopes(environment))
        # An environment that shares a provider account with production is also subject to production's rules.
        if match_production_uses(production_uses, environment.connections.all()):
            scopes.extend(get_environment_scopes(environment, reaches_production=True))
    return tuple(dict.fromkeys(scopes))  # deduplicate, preserving order


def _list_frozen_environments(freeze: Freeze) -> list[Environment]:
    environments = Environment.objects.filter(organisation_id=freeze.organisation_id)
    if freeze.environment_id:
        environments = environments.filter(pk=freeze.environment_id)
    elif freeze.service_id:
        environments = environments.filter(service_id=freeze.service_id)
    return list(environments.prefetch_related("connections__connection"))
