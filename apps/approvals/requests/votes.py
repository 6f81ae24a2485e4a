"""Casts votes on a single request. The last required vote decides it."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Protocol

from django.core.exceptions import ImproperlyConfigured
from django.db import models, transaction

from apps.accounts.models import Person
from apps.approvals import events, permissions
from apps.approvals.models import ApprovalRequest, ApprovalState, Vote
from apps.approvals.requests.audit import record_request_event
from apps.approvals.requests.ballot import Ballot
from apps.approvals.requests.handlers import DECISION_HANDLERS, close_request, may_review
from apps.approvals.requests.lapsed_votes import withdraw_lapsed_votes
from apps.approvals.requests.queries import lock_request
from apps.approvals.requests.typed_names import names_every_service
from apps.approvals.requests.vote_consumption import consume_votes
from apps.approvals.rules.vocabulary import DECISIONS
from apps.approvals.voters.involvement import record_suspected_duplicates
from apps.approvals.voters.voters import SlotAssignment, VoteMove
from apps.core.clock import database_now
from apps.core.exceptions import ApplicationError, ForbiddenError, InvalidInputError
from apps.timeline.audit_log import SYSTEM, System, record_event


class StaleRequestError(ApplicationError):
    """The content that was reviewed no longer matches the approval request."""

    code = "stale_plan"


@transaction.atomic
def vote_on_request(approval_request: ApprovalRequest, ballot: Ballot, *, by: Person) -> Vote:
    """Cast a vote and, if it decides the request, run the handler in the same transaction.

    Repeating an identical vote returns the first one. Raises StaleRequestError (content changed), ForbiddenError,
    ApplicationError (expired or decided) or InvalidInputError (loss not accepted, or name not confirmed).
    """
    approval_request = lock_request(approval_request)
    assert approval_request.joint_id is None, "a joint request is decided through its joint approval"
    withdraw_lapsed_votes(approval_request)
    models.prefetch_related_objects([approval_request], "slots", "votes")
    for earlier_vote in approval_request.votes.all():
        is_same_decision = earlier_vote.decision == ballot.decision and earlier_vote.content_hash == ballot.content_hash
        if earlier_vote.person_id == by.pk and is_same_decision:
            return earlier_vote
    assignment = _assign_slot(approval_request, ballot, by)  # which of the required approvals this vote counts as
    if ballot.is_approval:
        require_acceptance(approval_request, ballot.accepts, ballot.confirm)
    recorded_vote = store_vote(approval_request, assignment, ballot, by=by)
    _close_if_decided(approval_request, by, recorded_vote)
    return recorded_vote


def store_vote(approval_request: ApprovalRequest, assignment: SlotAssignment, ballot: Ballot, *, by: Person) -> Vote:
    """Store a validated vote and its audit event. The caller holds the request's row lock and decides the request."""
    for move in assignment.moves:
        _move_vote(approval_request, move)
    recorded_vote = Vote(
        organisation_id=approval_request.organisation_id,
        slot=assignment.slot,
        person=by,
        requester_id=approval_request.requester_id,
        is_requester_exempt=by.pk == approval_request.requester_id == approval_request.monitor_owner_id,
        content_hash=approval_request.content_hash,
        decision=ballot.decision,
        role=assignment.role,
        note=ballot.note.strip(),
        accepts=list(ballot.accepts),
        expires_at=approval_request.expires_at,
    )
    approval_request.votes.add(recorded_vote, bulk=False)
    _record_vote(approval_request, recorded_vote, by, assignment)
    if ballot.is_approval:  # audit a voter who may be the requester or an earlier approver under a second account
        record_suspected_duplicates(approval_request, recorded_vote)
    return recorded_vote


def _move_vote(approval_request: ApprovalRequest, move: VoteMove) -> None:
    vote, assignment = move
    vote.slot, vote.role = assignment.slot, assignment.role
    vote.save(update_fields=["slot", "role"])
    role_label = _format_role(approval_request, assignment)
    record_request_event(events.VOTE_MOVED, approval_request, by=SYSTEM, name=vote.person.name, role=role_label)


def _format_role(approval_request: ApprovalRequest, assignment: SlotAssignment) -> str:
    role_name = permissions.get_role_names(approval_request.organisation_id).get(assignment.role, assignment.role)
    return f"backup approver for {role_name}" if assignment.is_substitute else role_name


def _assign_slot(approval_request: ApprovalRequest, ballot: Ballot, by: Person) -> SlotAssignment:
    """Return the slot (one required approval) that the vote fills, and the voter's role. Raise if they cannot vote."""
    require_known_decision(ballot.decision)
    is_same_organisation = by.organisation_id == approval_request.organisation_id
    if is_same_organisation:  # this check's error discloses the content hash; other users are denied below
        require_current_content(approval_request, ballot.content_hash)

    now = database_now()
    permission, default_assignment = permissions.resolve_voter_slot(by, approval_request, now=now)
    if default_assignment is None:  # either the person is not eligible, or the request is closed
        if approval_request.is_open_at(now):
            raise ForbiddenError(permission.reason)
        code = "expired" if now >= approval_request.expires_at else "decided"
        raise ApplicationError(permission.reason, code=code, state=approval_request.state)
    may_review(by, approval_request).raise_if_denied()
    if not ballot.role:  # the voter did not choose which of their roles to vote as
        return default_assignment

    requested_assignment = permissions.find_slot(by, approval_request, ballot.role, now=now)
    if requested_assignment is None:
        needed_roles = permissions.format_needed_roles(approval_request)
        raise ForbiddenError(f"You cannot approve or reject as {ballot.role}. Waiting for: {needed_roles}.")
    return requested_assignment


def require_known_decision(decision: str) -> None:
    if decision not in DECISIONS:
        raise InvalidInputError("Invalid decision: expected approve or reject.", field="decision")


def require_current_content(approval_request: ApprovalRequest, content_hash: str) -> None:
    """Raise StaleRequestError unless `content_hash` is the hash that a decision on the request must name."""
    if content_hash != approval_request.decision_hash:
        raise StaleRequestError(
            "The plan changed while you were reviewing it. Nothing was approved. Review the changes and "
            "submit your decision again.",
            plan_hash=approval_request.decision_hash,
            state=approval_request.state,
        )


class AcceptanceTerms(Protocol):
    """What an approver must accept: each data loss and risk, and the text to type, if any."""

    @property
    def losses(self) -> Sequence[str]: ...

    @property
    def risks(self) -> Sequence[str]: ...

    @property
    def confirmation_text(self) -> str: ...

    @property
    def confirmation_name(self) -> str: ...

    @property
    def accepted_names(self) -> Sequence[Sequence[str]]: ...


def list_statements(terms: AcceptanceTerms) -> list[str]:
    """Return everything that an approval must include in `accepts`: data loss first, then risks."""
    return list(dict.fromkeys([*terms.losses, *terms.risks]))


def _is_confirmed(terms: AcceptanceTerms, typed_text: str) -> bool:
    # The slugs are compared first. One can be another service's name, which `names_every_service` would then use up.
    is_exact = typed_text.strip().casefold() == terms.confirmation_text.casefold()
    return is_exact or names_every_service(typed_text, terms.accepted_names)


def require_acceptance(terms: AcceptanceTerms, accepts: Sequence[str], typed_name: str) -> None:
    """Raise InvalidInputError unless the approver accepted every data loss and risk, and confirmed the service name.

    They must type the service's name or slug, unless `terms.confirmation_text` is empty.
    """
    unaccepted = [statement for statement in list_statements(terms) if statement not in accepts]
    if unaccepted:
        raise InvalidInputError(
            f"Accept this first: {unaccepted[0]}",
            field="accepts",
            required=unaccepted,
            risks=[statement for statement in unaccepted if statement not in terms.losses],
            confirm=terms.confirmation_text,
            service_name=terms.confirmation_name,
        )
    if terms.confirmation_text and not _is_confirmed(terms, typed_name):
        raise InvalidInputError(
            f"Type the service name, {terms.confirmation_name}, to approve.",
            field="confirm",
            confirm=terms.confirmation_text,
            service_name=terms.confirmation_name,
        )


def _record_vote(
    approval_request: ApprovalRequest, recorded_vote: Vote, by: Person, assignment: SlotAssignment
) -> None:
    # The event's message ends with `note`, so the value includes its own punctuation.
    sentence_ending = f": “{recorded_vote.note}”" if recorded_vote.note else "."
    record_event(
        events.APPROVED if recorded_vote.decision == "approve" else events.REJECTED,
        approval_request,
        by=by,
        incident=approval_request.incident_id,
        role=_format_role(approval_request, assignment),
        note=sentence_ending,
        content_hash=approval_request.content_hash,
    )


def _close_if_decided(approval_request: ApprovalRequest, by: Person, recorded_vote: Vote) -> None:
    if recorded_vote.decision == "reject":
        mark_rejected(approval_request, by)
        return
    approval_count = approval_request.votes.filter(decision="approve").count()
    if approval_count >= approval_request.slots.count():
        mark_granted(approval_request, by)
        run_granted_handler(approval_request, by)


def mark_rejected(approval_request: ApprovalRequest, by: Person) -> None:
    """Close the request as rejected and run its handler."""
    close_request(approval_request, ApprovalState.REJECTED)
    handlers = DECISION_HANDLERS.get(approval_request.kind)
    if handlers and handlers.rejected:
        handlers.rejected(approval_request, by)


def mark_granted(approval_request: ApprovalRequest, by: Person) -> None:
    """Close the request as granted and record that in the audit log."""
    close_request(approval_request, ApprovalState.GRANTED)
    record_request_event(events.GRANTED, approval_request, by=by)


def run_granted_handler(approval_request: ApprovalRequest, by: Person | System) -> None:
    """Consume the granted request's votes and perform its action.

    Raises ImproperlyConfigured if its kind has no handlers, which rolls back the grant.
    """
    handlers = DECISION_HANDLERS.get(approval_request.kind)
    if handlers is None:
        raise ImproperlyConfigured(f"No handlers are registered for approval requests of kind {approval_request.kind}.")
    if handlers.consumes_votes:  # otherwise the action itself marks the votes as used
        consume_votes(approval_request)
    handlers.granted(approval_request, by)
