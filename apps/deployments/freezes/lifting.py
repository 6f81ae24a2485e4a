"""Lifts freezes on request. A second user approves, unless self-approval or break-glass applies."""

from __future__ import annotations

from datetime import datetime, timedelta
from uuid import UUID

from django.db import connection, transaction
from django.db.models import QuerySet
from django.urls import reverse
from django.utils.text import Truncator

from apps.accounts.models import Person
from apps.approvals.models import ApprovalRequest, ApprovalState
from apps.approvals.outdated_requests import lock_rules_shared
from apps.approvals.permissions import may_vote
from apps.approvals.requests import consume_votes, request_approval, void_request
from apps.approvals.rules import (
    PolicyDecision,
)
from apps.approvals.voters import list_open_slots
from apps.core.clock import database_now
from apps.core.exceptions import ApplicationError, InvalidInputError
from apps.core.parsing.text import clean_text
from apps.deployments import events, permissions
from apps.deployments.freezes.kill_switch import format_scope, get_switches, lock_organisation, recompute_switches
from apps.deployments.freezes.lift_policy import LIFT_KIND, load_lift_options
from apps.deployments.freezes.shared_accounts import sync_blocked_connections
from apps.deployments.models import Freeze, Occurrence
from apps.timeline.audit_log import SYSTEM, EventActor, System, record_event
from apps.timeline.consumers import event_handler
from apps.timeline.isolation.row_security import unrestricted
from apps.timeline.models import Event

MAX_SCOPE_LABEL_LENGTH = 150  # leaves room for a schedule in the request's title


@transaction.atomic
def request_lift(
    freeze: Freeze, *, by: Person, reason: str, series: bool = False, occurrence_start: datetime | None = None
) -> ApprovalRequest:
    """Request to lift a freeze, or one occurrence of a recurring freeze. Under self-approval, lift it immediately.

    Raises ForbiddenError, InvalidInputError, or ApplicationError if it is already lifted, a request is already open, or
    neither another person nor break-glass could grant it.
    """
    permissions.may_request_lift(by, freeze).raise_if_denied()
    reason = clean_text(reason, "reason", limit=2000)
    freeze = _lock_with_requests(freeze)
    _require_active(freeze)
    now = database_now()
    occurrence = select_occurrence(freeze, now, series=series, occurrence_start=occurrence_start)
    lock_rules_shared(freeze.organisation_id)
    [options] = load_lift_options(by, [freeze], now)
    may_act_alone = options.is_immediate or (options.break_glass.ok and occurrence == freeze.get_occurrence(now))
    if open_request := freeze.get_open_lift_request(now):
        if not (may_act_alone and options.replaces_request):
            raise ApplicationError("A request to lift this freeze is already awaiting approval.", code="already_asked")
        void_request(open_request, by=by, reason="A new lift request replaced it.")
    if not (options.approval or may_act_alone):
        raise ApplicationError(options.denial_reason, code="nobody_else")

    approval_request = _create_request(freeze, occurrence, options.policy_decision, by=by, reason=reason, now=now)
    if options.is_immediate:
        on_lift_approved(approval_request, by)
    return approval_request


def _create_request(
    freeze: Freeze,
    occurrence: Occurrence | None,
    policy_decision: PolicyDecision,
    *,
    by: Person,
    reason: str,
    now: datetime,
) -> ApprovalRequest:
    scope_label = (
        format_scope(freeze) if permissions.lifts_all_organisations(by, freeze) else format_local_scope(freeze)
    )
    frozen_activity = freeze.stops  # rollbacks or deployments
    content = {"freeze": str(freeze.pk), "stops": frozen_activity, "scope": freeze.scope, "reason": reason}
    freeze.occurrence_to_lift = occurrence.starts_at if occurrence and freeze.repeat else None
    if freeze.starts_at:  # a scheduled freeze, so tell the approver which part of the schedule is lifted
        content["extent"] = format_lift_extent(freeze, freeze.occurrence_to_lift)
        scope_label = Truncator(scope_label).chars(MAX_SCOPE_LABEL_LENGTH)
        scope_label += f" ({content['extent']})"

    request_options = policy_decision.as_request_kwargs()
    if occurrence and occurrence.ends_at:  # expire with the occurrence, since only one request can be open
        remaining_minutes = (occurrence.ends_at - now) / timedelta(minutes=1)
        request_options["expires_minutes"] = min(request_options["expires_minutes"], remaining_minutes)
    freeze.approval_request = request_approval(
        organisation=by.organisation,
        kind=LIFT_KIND,
        title=f"Lift the freeze on {frozen_activity} for {scope_label}",
        url=reverse("freezes:list"),
        subject=freeze,
        requester=by,
        content=content,
        service=freeze.service,
        environment=freeze.environment,
        rule_reason=reason[:300],
        **request_options,
    )
    freeze.save(update_fields=["approval_request", "occurrence_to_lift"])
    record_event(events.FREEZE_LIFT_REQUESTED, freeze, by=by, reason=reason, stops=frozen_activity, scope=scope_label)
    return freeze.approval_request


def select_occurrence(
    freeze: Freeze, now: datetime, *, series: bool, occurrence_start: datetime | None = None
) -> Occurrence | None:
    """Return the occurrence to lift: the one that begins at `occurrence_start`, or else the current or next one.

    Returns None if `series` selects all occurrences of a recurring freeze.
    Raises InvalidInputError, or ApplicationError if the freeze has ended.
    """
    upcoming = freeze.get_occurrence(now)
    if upcoming is None:
        raise ApplicationError(
            "This freeze has already ended. Nothing was changed.", code="already_ended", state="ended"
        )
    if occurrence_start is None:
        return None if series and freeze.repeat else upcoming
    if series:
        raise InvalidInputError("Lift either one occurrence or the series, not both.", field="occurrence")
    search_from = max(now, occurrence_start)  # so that an occurrence that has already ended is not found
    occurrence = freeze.get_occurrence(search_from)
    if occurrence is None or occurrence.starts_at != occurrence_start:
        raise InvalidInputError(
            "No occurrence starts at that time, or it has ended or been lifted. Nothing was changed.",
            field="occurrence",
        )
    return occurrence


def format_lift_extent(freeze: Freeze, occurrence_start: datetime | None) -> str:
    """Describe how much of a scheduled freeze a lift removes."""
    if occurrence_start:
        return f"only the occurrence starting {freeze.schedule.format_time(occurrence_start)}"
    if freeze.repeat:
        return f"the whole {freeze.repeat} series"
    return str(freeze.schedule)


@transaction.atomic
def cancel_own_freeze(freeze: Freeze, *, by: Person, reason: str) -> Freeze:
    """Cancel one's own freeze before its first start, and void its lift request.

    Raises ForbiddenError, InvalidInputError, or ApplicationError if it is already lifted or cancelled.
    """
    freeze = _lock_with_requests(freeze)
    now = database_now()
    permissions.may_cancel_freeze(by, freeze, now).raise_if_denied()
    reason = clean_text(reason, "reason", limit=2000)
    _require_active(freeze)
    freeze.lifted_at = now
    freeze.lifted_by = by
    freeze.save(update_fields=["lifted_at", "lifted_by"])
    for lift_request in _get_open_requests(freeze):  # queried again, in case one was opened between the two locks
        void_request(lift_request, by=by, reason="The freeze was cancelled.")
    period = str(freeze.schedule)
    record_event(events.FREEZE_CANCELLED, freeze, by=by, scope=format_scope(freeze), period=period, reason=reason)
    return freeze


def _get_open_requests(freeze: Freeze) -> QuerySet[ApprovalRequest]:
    return ApprovalRequest.objects.filter(
        organisation_id=freeze.organisation_id, kind=LIFT_KIND, subject_id=str(freeze.pk), state=ApprovalState.OPEN
    )


def _lock_with_requests(freeze: Freeze) -> Freeze:
    """Lock the open lift requests before the freeze, as a vote does, to avoid a deadlock."""
    list(_get_open_requests(freeze).select_for_update().order_by("pk"))
    return _lock_freeze(freeze)


def _lock_freeze(freeze: Freeze) -> Freeze:
    """Lock the organisation and then the freeze, and return the freeze reloaded."""
    lock_organisation(freeze.organisation_id)
    freezes = Freeze.objects.select_for_update(of=("self",)).select_related("environment__service", "service")
    return freezes.get(pk=freeze.pk)


def _apply_lift_request(freeze: Freeze, approval_request: ApprovalRequest, *, by: EventActor) -> None:
    """Lift what the approved request names: one occurrence of a recurring freeze, or the whole freeze."""
    freeze = _lock_freeze(freeze)
    is_latest_request = freeze.approval_request_id == approval_request.pk
    if freeze.repeat and not is_latest_request:  # the newer request has overwritten `occurrence_to_lift`
        raise ApplicationError(
            "A newer lift request has replaced this one. Nothing was changed.", code="request_replaced"
        )
    if freeze.occurrence_to_lift is None:
        lift(freeze, by=by)
        return
    _require_active(freeze)
    freeze.lifted_occurrences.append(freeze.occurrence_to_lift)
    freeze.save(update_fields=["lifted_occurrences"])
    extent = format_lift_extent(freeze, freeze.occurrence_to_lift)
    record_event(events.FREEZE_SCHEDULE_LIFTED, freeze, by=by, scope=format_scope(freeze), extent=extent)


@transaction.atomic
def lift(freeze: Freeze, *, by: EventActor) -> Freeze:
    """Lift the freeze in its organisation. Does not check for approval, so call it only after approval.

    Raises ApplicationError if it is already lifted.
    """
    freeze = _lock_freeze(freeze)
    _require_active(freeze)
    freeze.lifted_at = database_now()
    freeze.lifted_by_id = by.pk
    freeze.save(update_fields=["lifted_at", "lifted_by"])
    if freeze.stops == "rollbacks":  # as opposed to deployments
        # Update the environments' kill switches, which running rollbacks check before each provider request.
        recompute_switches(get_switches(freeze), freeze.organisation_id)
        sync_blocked_connections(freeze.organisation_id)
    scope_label = format_local_scope(freeze)
    if freeze.starts_at:
        extent = format_lift_extent(freeze, occurrence_start=None)
        record_event(events.FREEZE_SCHEDULE_LIFTED, freeze, by=by, scope=scope_label, extent=extent)
    else:
        record_event(events.FREEZE_LIFTED, freeze, by=by, stops=freeze.stops.capitalize(), scope=scope_label)
    return freeze


class CommandLineOperator:
    """The actor for command-line lifts. The audit log credits the operator, not the approver whom they name."""

    pk = None

    def __init__(self, *, requester: Person, approver: Person) -> None:
        self.name = f"the command-line operator (requester: {requester.name}, named approver: {approver.name})"


@transaction.atomic
def lift_as_operator(freeze: Freeze, approval_request: ApprovalRequest, *, requester: Person, approver: Person) -> None:
    """Lift a freeze from the command line, in place of the last vote that its lift request needs.

    `requester` and `approver` are only named in the command, so the request is cancelled and no vote is recorded.
    Raises ForbiddenError if `approver` may not vote, and ApplicationError if more approvals are required.
    """
    may_vote(approver, approval_request, now=database_now()).raise_if_denied()
    missing_approvals = list_open_slots(approval_request)
    if len(missing_approvals) > 1:
        raise ApplicationError(
            "This request needs more than one approval. Omit --approver and have the approvers respond in the browser."
        )
    operator = CommandLineOperator(requester=requester, approver=approver)
    void_request(approval_request, by=operator, reason="The freeze was lifted from the command line.")
    _apply_lift_request(freeze, approval_request, by=operator)
    if freeze.group_id:  # a global freeze, which has a row in every organisation
        approve_global_lift(freeze, by=operator)


@transaction.atomic
def lift_remainder_as_operator(freeze: Freeze, *, requester: Person, approver: Person | None, reason: str) -> None:
    """From the command line, extend the lift of a global freeze to the organisations that are still frozen.

    `freeze` is the requester's row, which is already lifted. Raises ForbiddenError, InvalidInputError, or
    ApplicationError if a second user is required.
    """
    permissions.may_request_lift(requester, freeze).raise_if_denied()
    reason = clean_text(reason, "reason", limit=2000)
    actor: EventActor = requester
    if approver and approver != requester:
        permissions.may_freeze(approver, "organisation").raise_if_denied()
        actor = CommandLineOperator(requester=requester, approver=approver)
    else:
        [options] = load_lift_options(requester, [freeze], database_now())
        if freeze.is_from_restore or not options.is_immediate:
            raise ApplicationError(
                "Your organisation has already lifted this freeze. Nothing was changed. The others can lift it under "
                "Rollbacks → Freezes, or you can name a second user with --approver EMAIL.",
                code="already_lifted",
            )
    record_event(events.GLOBAL_LIFT_APPROVED, freeze, by=actor, stops=freeze.stops, reason=reason)


def approve_global_lift(freeze: Freeze, *, by: EventActor) -> None:
    """Record that an operator's lift covers the other organisations too. Call it in the lift's transaction."""
    record_event(events.GLOBAL_LIFT_APPROVED, freeze, by=by, stops=freeze.stops)


@event_handler("lift global freezes", events.GLOBAL_LIFT_APPROVED, eager=True)
def lift_in_other_organisations(event: Event) -> None:
    """Lift the rest of the event's freeze. A newer global freeze has another group ID, so it stays."""
    if group_id := Freeze.objects.get(pk=event.subject_id).group_id:
        with unrestricted():
            lift_global_freeze(group_id)
            # Run the deferred audit triggers now. At commit, a request's tenant filter would hide these events.
            connection.check_constraints()


def lift_global_freeze(group_id: UUID) -> None:
    """Lift the remaining rows of a global freeze on behalf of an installation operator. Idempotent."""
    with unrestricted():  # spans all tenants
        freezes = list(Freeze.objects.active().filter(group_id=group_id).order_by("organisation_id"))
        for freeze in freezes:
            with transaction.atomic():
                lock_organisation(freeze.organisation_id)
                if Freeze.objects.active().filter(pk=freeze.pk).exists():  # may have been lifted concurrently
                    lift(freeze, by=SYSTEM)


def on_lift_approved(approval_request: ApprovalRequest, by: Person | System) -> None:
    """Lift the freeze once its lift request is approved, in the same transaction as the last vote."""
    # Deactivating a voter locks the organisation and then their row. Use the same order to avoid a deadlock.
    lock_organisation(approval_request.organisation_id)
    consume_votes(approval_request)
    freeze = Freeze.objects.get(pk=approval_request.subject_id, organisation_id=approval_request.organisation_id)
    if freeze.lifted_at is None:
        _apply_lift_request(freeze, approval_request, by=by)
        if permissions.lifts_all_organisations(approval_request.requester, freeze):
            approve_global_lift(freeze, by=by)


def format_local_scope(freeze: Freeze) -> str:
    """Describe the scope that one organisation lifts. For a global freeze, that is only its own services."""
    return "all services" if freeze.scope == "all" else format_scope(freeze)


def _require_active(freeze: Freeze) -> None:
    if freeze.lifted_at:
        state = "cancelled" if freeze.is_cancelled else "lifted"
        raise ApplicationError(
            f"This freeze has already been {state}. Nothing was changed.", code="already_lifted", state=state
        )
