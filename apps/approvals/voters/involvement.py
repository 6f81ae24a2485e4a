"""Separation of duties: identifies approvers whose approval is not sufficient by itself.

These are people who triggered an automatic rollback, and accounts that may be duplicates of the requester, of such a
person or of another approver. At least one independent approver must approve as well. A request that was made in chat
also needs its requester's confirmation. Postgres enforces the same rules (`require_independent_approver`).
"""

from __future__ import annotations

from dataclasses import dataclass
from typing import NamedTuple
from uuid import UUID

from django.db import connection

from apps.accounts.models import Person
from apps.approvals import events
from apps.approvals.models import ApprovalRequest, ApprovalState, Vote
from apps.approvals.voters.monitor_owner import has_conflict, is_exempt
from apps.approvals.voters.voters import SlotAssignment, list_open_slots
from apps.people.users import DISTINCTION_HINT_MESSAGE, MATCH_LABELS, get_cached_duplicates
from apps.timeline.audit_log import record_event
from rollback_portal.text import join_names

ROLLBACK_START_KIND = "rollback.start"
TAKEOVER_ADVICE = "If they are involved too, one of you can take over the plan for the other to approve."
SUSPECTED_DUPLICATES_SQL = """
SELECT p.one, p.other, p.same FROM approvals_question q, possible_duplicate_accounts(q.organisation_id) p
 WHERE q.organisation_id = %(organisation)s AND q.id = %(request)s AND (
   (p.one = ANY (%(approvers)s) AND (p.other = q.requester_id OR p.other = ANY (%(approvers)s)))
   OR (q.state = 'open' AND p.other = q.requester_id
       AND p.one IN (SELECT r.person_id FROM permitted_role_assignments(q) r)))
"""


@dataclass(frozen=True)
class InvolvedPerson:
    """A person whose approval is not sufficient by itself. `involvement` follows the name: "reported it"."""

    email: str
    name: str
    involvement: str


class SuspectedDuplicate(NamedTuple):
    """A row of `SUSPECTED_DUPLICATES_SQL`: two accounts that may belong to one person."""

    person_id: UUID
    other_id: UUID
    match_reason: str  # a key of MATCH_LABELS


def get_last_slot_denial_reason(person: Person, approval_request: ApprovalRequest) -> str:
    """Return why `person` may not cast the vote that would complete a request's approval, or "".

    At least one approver must be independent: neither involved in causing the request nor a suspected duplicate
    account of another participant.
    """
    is_final_vote = len(list_open_slots(approval_request)) <= 1  # an open slot is a vote that is still required
    if not is_final_vote:
        return ""
    if approval_request.needs_confirmation:  # made in chat or by an assistant, and not yet confirmed by its requester
        return describe_missing_confirmation(approval_request)
    return _explain_dependence(person, approval_request, [person.pk, *_list_approver_ids(approval_request)])


def get_assignment_denial_reason(person: Person, approval_request: ApprovalRequest, assignment: SlotAssignment) -> str:
    """Return why the vote would leave no independent approver in the slots with the request's permission, or ""."""
    slots = approval_request.slots.all()
    if not any(slot.permission for slot in slots):
        return ""
    voter_by_slot = {vote.slot_id: vote.person_id for vote in approval_request.votes.all()}
    voter_by_slot |= {move.assignment.slot.pk: move.vote.person_id for move in assignment.moves}
    voter_by_slot[assignment.slot.pk] = person.pk
    slot_ids = [slot.pk for slot in slots if not slot.permission]
    if not voter_by_slot.keys() >= set(slot_ids):
        return ""
    return _explain_dependence(person, approval_request, [voter_by_slot[slot_id] for slot_id in slot_ids])


def _explain_dependence(person: Person, approval_request: ApprovalRequest, voter_ids: list[UUID]) -> str:
    """Return why `person` may not vote if none of `voter_ids` is independent, or ""."""
    approver_ids = _list_approver_ids(approval_request)
    duplicate_pairs = get_cached_duplicates(person)  # pairs of account IDs in the person's organisation
    participant_ids = {approval_request.requester_id, person.pk, *approver_ids, *approval_request.involved_ids}

    def is_independent(person_id: UUID) -> bool:
        is_duplicate = any((person_id, other_id) in duplicate_pairs for other_id in participant_ids)
        return not is_duplicate and not has_conflict(person_id, approval_request)

    if any(is_independent(person_id) for person_id in voter_ids):
        return ""

    # No approver is independent, so `person` either caused the request or may be a duplicate of a participant.
    if has_conflict(person.pk, approval_request):
        return describe_conflict(person, approval_request)
    duplicate_id = next((other_id for other_id in participant_ids if (person.pk, other_id) in duplicate_pairs), None)
    if duplicate_id is None:  # their vote would move an earlier one
        return "An earlier approval is not independent, so the remaining one must come from another role."
    return _format_duplicate_account_reason(approval_request, duplicate_id, person)


def describe_conflict(person: Person, approval_request: ApprovalRequest) -> str:
    """Explain why someone else must approve, to an involved person or the user whose permissions the portal used."""
    if involvement := approval_request.involvement_by_person.get(str(person.pk)):  # such as "reported it"
        reason = f"You {involvement}, so another user must approve."
    else:
        reason = "The portal made this request with your permissions, so another user must approve."
    return f"{reason} {TAKEOVER_ADVICE}" if _is_automatic_proposal(approval_request) else reason


def _is_automatic_proposal(approval_request: ApprovalRequest) -> bool:
    return approval_request.is_automatic and approval_request.kind == ROLLBACK_START_KIND


def describe_missing_confirmation(approval_request: ApprovalRequest) -> str:
    """Explain that a request waits for its requester's confirmation."""
    origin = "by an assistant" if approval_request.via_assistant else "in chat"
    return f"This request was made {origin}, so {approval_request.requester.name} must confirm it in the portal first."


def _format_duplicate_account_reason(approval_request: ApprovalRequest, other_id: UUID, person: Person) -> str:
    """Explain that `person` may not approve, because they may be the same person as the participant `other_id`."""
    other_person = Person.objects.get(pk=other_id, organisation_id=approval_request.organisation_id)
    if other_id == approval_request.requester_id and approval_request.is_automatic:
        action_text = "enabled automatic rollback"
    elif other_id == approval_request.requester_id:
        action_text = "submitted this request"
    else:
        action_text = approval_request.involvement_by_person.get(str(other_id), "approved this request")
    shared_trait = get_cached_duplicates(person)[person.pk, other_person.pk]
    return (
        f"{other_person.name} ({other_person.email}) {action_text} and may be a duplicate of your account: "
        f"both have {shared_trait}. Another user must approve. {DISTINCTION_HINT_MESSAGE}"
    )


def list_involved_people(approval_request: ApprovalRequest) -> list[InvolvedPerson]:
    """List the people whose approval is not sufficient by itself, with the reason.

    Those who caused the request come first, followed by suspected duplicate accounts.
    """
    initiators, duplicates = _load_involved_people(approval_request)
    return initiators + duplicates


def _load_involved_people(approval_request: ApprovalRequest) -> tuple[list[InvolvedPerson], list[InvolvedPerson]]:
    """Return those who caused the request (initiators), and the suspected duplicate accounts."""
    duplicates = _list_suspected_duplicates(approval_request)
    initiator_ids = {pk for pk in approval_request.involved_ids if has_conflict(pk, approval_request)}
    person_ids = set(initiator_ids)
    for duplicate in duplicates:
        person_ids |= {duplicate.person_id, duplicate.other_id}
    if not person_ids:
        return [], []
    queryset = Person.objects.filter(
        organisation_id=approval_request.organisation_id, pk__in=person_ids
    ).select_related("user")
    people_by_id = {person.pk: person for person in queryset.order_by("name")}
    initiators = [
        InvolvedPerson(
            email=person.email, name=person.name, involvement=approval_request.involvement_by_person[str(person.pk)]
        )
        for person in people_by_id.values()
        if person.pk in initiator_ids
    ]
    suspects = []
    for duplicate in duplicates:
        person = people_by_id[duplicate.person_id]
        other = people_by_id[duplicate.other_id]
        match_label = MATCH_LABELS[duplicate.match_reason]
        involvement = f"may be a duplicate of {other.name} ({other.email}): both have {match_label}"
        suspects.append(InvolvedPerson(email=person.email, name=person.name, involvement=involvement))
    return initiators, suspects


def format_involvement(approval_request: ApprovalRequest) -> str:
    """Return a notice about the people who may not be independent of the request or its requester, or ""."""
    initiators, duplicates = _load_involved_people(approval_request)
    if not approval_request.is_automatic:  # it is plain that a requester cannot approve
        initiators = [entry for entry in initiators if entry.email != approval_request.requester.email]

    sentences = []
    if initiators:
        names_text = join_names([f"{entry.name} {entry.involvement}" for entry in initiators], "and")
        is_open_proposal = _is_automatic_proposal(approval_request) and approval_request.state == ApprovalState.OPEN
        takeover_hint = ", unless someone takes over the plan" if is_open_proposal else ""
        sentences.append(f"{names_text}. Another user must also approve{takeover_hint}.")
    if is_exempt(approval_request.monitor_owner_id, approval_request):
        sentences.append(
            "The user who enabled the monitor may approve, because a second user pre-approved this playbook revision "
            "and these settings."
        )

    sentences += [f"{entry.name} ({entry.email}) {entry.involvement}." for entry in duplicates]
    if duplicates and approval_request.state == ApprovalState.OPEN:
        sentences.append("An additional approval is required.")
    sentences += _describe_copied_links(approval_request)
    return " ".join(sentences).strip()


def _describe_copied_links(approval_request: ApprovalRequest) -> list[str]:
    """Name each requester or approver whose invite link another of them copied, and so could have used themselves."""
    approvers = [vote.person for vote in approval_request.votes.all() if vote.decision == "approve"]
    participants = {person.pk: person for person in (approval_request.requester, *approvers)}
    return [
        f"{person.name} joined with an invite link that {participants[person.invite_link_copied_by].name} copied."
        for person in participants.values()
        if person.invite_link_copied_by in participants
    ]


def record_suspected_duplicates(approval_request: ApprovalRequest, vote: Vote) -> None:
    """Write an audit event if the voter may be the same person as the requester or an earlier approver."""
    duplicate_pairs = get_cached_duplicates(vote.person)
    voter_duplicate_ids = {other_id for person_id, other_id in duplicate_pairs if person_id == vote.person_id}
    if not voter_duplicate_ids:
        return

    participant_ids = {approval_request.requester_id, *_list_approver_ids(approval_request)}
    duplicates = Person.objects.filter(
        organisation_id=approval_request.organisation_id, pk__in=voter_duplicate_ids & participant_ids
    )
    for duplicate in duplicates.order_by("email"):
        shared_trait = duplicate_pairs[vote.person_id, duplicate.pk]
        record_event(
            events.DUPLICATE_ACCOUNT_SUSPECTED,
            approval_request,
            by=vote.person,
            incident=approval_request.incident_id,
            title=approval_request.title,
            email=vote.person.email,
            other=duplicate.name,
            other_email=duplicate.email,
            same=shared_trait,
        )


def _list_approver_ids(approval_request: ApprovalRequest) -> list[UUID]:
    return [vote.person_id for vote in approval_request.votes.all() if vote.decision == "approve"]


def _list_suspected_duplicates(approval_request: ApprovalRequest) -> list[SuspectedDuplicate]:
    with connection.cursor() as cursor:
        params: dict[str, UUID | list[UUID]] = {
            "organisation": approval_request.organisation_id,
            "request": approval_request.pk,
            "approvers": _list_approver_ids(approval_request),
        }
        cursor.execute(SUSPECTED_DUPLICATES_SQL, params)
        return sorted(SuspectedDuplicate(*row) for row in cursor.fetchall())
