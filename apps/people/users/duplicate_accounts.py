"""Detects accounts that may belong to the same person, and lets an administrator mark them as distinct.

The Postgres function `possible_duplicate_accounts` compares the mailbox (ignoring its suffix and dots), the name and
the name from the SSO provider. It also pairs an unverified account with whoever copied its invite link, and with that
user's other such accounts. A pair outlasts a change of name or address. Approval counting uses the same function.
"""

from __future__ import annotations

from collections.abc import Mapping
from typing import NamedTuple
from uuid import UUID

from django.conf import settings
from django.db import connection, transaction
from django.db.models import F, Q

from apps.accounts.dual_control import PendingChange, SensitiveChange, request_second_approval
from apps.accounts.events import MARKED_NOT_DUPLICATE
from apps.accounts.models import Organisation, Person
from apps.accounts.permission_codes import ADMINISTER, APPROVE
from apps.accounts.permissions import may
from apps.core.exceptions import ApplicationError, InvalidInputError
from apps.timeline.audit_log import System, record_event

MATCH_LABELS = {
    "mailbox": "the same mailbox",
    "name": "the same name",
    "link": "had access to the same invite link",
    "copier": "invite links that the same user copied",
    "former": "had the same name or mailbox",
}
DISTINCTION_HINT_MESSAGE = "If you are different people, an administrator can confirm that on the Users page."
COMMAND_HINT_MESSAGE = (
    f"A server operator can mark accounts as different people with {settings.CALLED('portal person mark-distinct')}."
)
LINK_PAIR_ADVICE = "An invite link was copied. Ask both users, outside the portal, whether they set their own password."
DuplicatePairs = Mapping[tuple[UUID, UUID], str]  # (person ID, other ID) in both orders: what matches


class DuplicatePair(NamedTuple):
    person: Person
    other: Person
    match_label: str


def find_duplicates(organisation_id: UUID) -> DuplicatePairs:
    """Map each pair of accounts that may belong to one person, in both orders, to a reason such as "the same name"."""
    with connection.cursor() as cursor:
        cursor.execute("SELECT one, other, same FROM possible_duplicate_accounts(%s)", [organisation_id])
        return {
            (person_id, other_id): MATCH_LABELS[match_type] for person_id, other_id, match_type in cursor.fetchall()
        }


def find_link_duplicates(person: Person) -> set[UUID]:
    """Return the IDs of the accounts suspected of belonging to `person` only because an invite link was copied.

    An administrator who copies an invite link could use it to set up that account themselves.
    """
    # Each row pairs the accounts `one` and `other`. `same` gives the reason: 'link' if one user copied the other's
    # link, 'copier' if a third user copied both.
    with connection.cursor() as cursor:
        cursor.execute(
            "SELECT other FROM possible_duplicate_accounts(%s) WHERE one = %s AND same IN ('link', 'copier')",
            [person.organisation_id, person.pk],
        )
        return {other_id for (other_id,) in cursor.fetchall()}


def unconfirmed_link_filter() -> Q:
    """Return a filter for accounts that may still belong to the administrator who copied their invite link."""
    is_copied = Q(user__is_email_unverified=True, invite_link_copied_by__isnull=False)
    return is_copied & ~Q(distinct_from__contains=[F("invite_link_copied_by")])


def get_cached_duplicates(person: Person) -> DuplicatePairs:
    """Return the pairs of account IDs in the person's organisation that may be one human. Cached on the instance."""
    if "_duplicates_cache" not in person.__dict__:
        person.__dict__["_duplicates_cache"] = find_duplicates(person.organisation_id)
    duplicates: DuplicatePairs = person.__dict__["_duplicates_cache"]
    return duplicates


def list_active_pairs(organisation_id: UUID) -> list[DuplicatePair]:
    """Return each suspected duplicate pair of active people once, with what matches."""
    duplicates = find_duplicates(organisation_id)
    person_ids = {person_id for person_id, _other_id in duplicates}
    active_by_id = {person.pk: person for person in Person.objects.filter(pk__in=person_ids, active=True)}
    pairs = []
    for (person_id, other_id), match_label in duplicates.items():
        person = active_by_id.get(person_id)
        other = active_by_id.get(other_id)
        if person is None or other is None:
            continue
        if person.email < other.email:  # `duplicates` has each pair in both orders
            pairs.append(DuplicatePair(person, other, match_label))
    return sorted(pairs, key=lambda pair: (pair.person.name, pair.person.email))


@transaction.atomic
def mark_distinct(person: Person, other_person: Person, *, by: Person | System) -> PendingChange | None:
    """Record that two suspected duplicate accounts are different people, so that both of their approvals count.

    Return the pending change if another user must approve it, or None if it was applied immediately.
    Raises ForbiddenError, ApplicationError or InvalidInputError.
    """
    may(by, ADMINISTER, person).raise_if_denied()
    if person.organisation_id != other_person.organisation_id:
        raise InvalidInputError("person: not found.", code="unknown_reference", field="person")
    if (person.pk, other_person.pk) not in find_duplicates(person.organisation_id):
        raise ApplicationError(
            f"{person.email} and {other_person.email} are already treated as different people. Nothing was changed."
        )

    # An administrator who copied an invite link could have used it, so that alone makes two accounts suspect.
    is_invite_link_match = other_person.pk in find_link_duplicates(person)
    change = _build_distinction_change(person, other_person, is_invite_link_match=is_invite_link_match)
    pending_change = request_second_approval(change, by=by)
    if pending_change:
        return pending_change

    # No one else was asked to approve. A user acting alone may not dismiss a matching name or mailbox.
    if isinstance(by, Person) and not is_invite_link_match:
        raise ApplicationError(
            "This change requires approval from another user, but no one is eligible. Nothing was changed. "
            f"{COMMAND_HINT_MESSAGE}"
        )
    _save_distinction(person, other_person, by)
    return None


def _build_distinction_change(person: Person, other_person: Person, *, is_invite_link_match: bool) -> SensitiveChange:
    """Build the approval request for marking two suspected duplicate accounts as different people.

    `is_invite_link_match` means that they are suspected only because an administrator copied an invite link, and so
    could have set up the invited account themselves.
    """
    title = f"Mark {person.name} ({person.email}) and {other_person.name} ({other_person.email}) as different people"
    involvement = "used one of the two accounts"
    return SensitiveChange(
        action="person.apart",  # the key of the handler that applies the change once it is approved
        subject=person,
        title=title,
        arguments={"one": str(person.pk), "other": str(other_person.pk)},
        affected_permissions=frozenset({APPROVE}),
        detail=LINK_PAIR_ADVICE if is_invite_link_match else "",
        # The approver must be neither of the two.
        involved_people={str(person.pk): involvement, str(other_person.pk): involvement},
        # Skip the approval if every other approver could be the requester's own account, for the same reason.
        ignores_link_duplicates=is_invite_link_match,
    )


def apply_approved_distinction(by: Person, arguments: Mapping[str, str]) -> None:
    """Mark the two accounts as distinct after a second person has approved it."""
    people = Person.objects.filter(organisation_id=by.organisation_id)
    person = people.get(pk=arguments["one"])
    other_person = people.get(pk=arguments["other"])
    may(by, ADMINISTER, person).raise_if_denied()
    _save_distinction(person, other_person, by)


def _save_distinction(person: Person, other_person: Person, by: Person | System) -> None:
    """Add each account to the other's `distinct_from`, under the organisation's row lock."""
    Organisation.objects.select_for_update(no_key=True).get(pk=person.organisation_id)
    for account, counterpart in ((person, other_person), (other_person, person)):
        account.refresh_from_db(fields=["distinct_from"])
        account.distinct_from = sorted({*account.distinct_from, counterpart.pk})
        account.save(update_fields=["distinct_from"])
    record_event(
        MARKED_NOT_DUPLICATE,
        person,
        by=by,
        name=person.name,
        email=person.email,
        other=other_person.name,
        other_email=other_person.email,
    )
