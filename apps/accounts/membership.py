"""Accepting and declining invitations. Membership, roles and approvals only count after acceptance."""

from __future__ import annotations

from uuid import UUID

from django.db import transaction
from django.db.models import QuerySet

from apps.accounts import grants
from apps.accounts.events import INVITATION_DECLINED, INVITE_LINK_COPIED, PERSON_JOINED
from apps.accounts.models import Membership, Person, User
from apps.core.exceptions import ForbiddenError, NotFoundError
from apps.timeline.audit_log import record_event
from apps.timeline.isolation.row_security import unrestricted
from apps.timeline.models import Event


def list_invitations(user: User) -> list[Person]:
    """Return the user's pending invitations as Person rows with their organisations, oldest first."""
    with unrestricted():
        invitations = Person.objects.filter(user=user, membership=Membership.INVITED).select_related("organisation")
        return list(invitations.order_by("created_at"))


@transaction.atomic
def accept(person_id: UUID, *, by: User) -> Person:
    """Join the organisation and activate the assigned roles.

    Raises NotFoundError if no invitation is pending, and ForbiddenError if the user's email address is unverified.
    """
    with unrestricted():  # lift row-level security, because the invitation is outside the current organisation
        person = _lock_invitation(person_id, by)
        if person.user and person.user.is_email_unverified:
            raise ForbiddenError(
                f"Your email address is not verified. To join {person.organisation.name}, open the link in the "
                "invitation email. Nothing was changed.",
                code="email_unverified",
            )
        person.membership = Membership.ACCEPTED
        person.active = True
        person.save(update_fields=["membership", "active"])
        for role in person.roles.select_related("group"):
            grants.add_to_role_group(person, role)
        record_event(PERSON_JOINED, person, by=person, name=person.name)
    return person


@transaction.atomic
def decline(person_id: UUID, *, by: User) -> Person:
    """Decline an invitation; an administrator can invite again. Raises NotFoundError if none is pending."""
    with unrestricted():  # lift row-level security, because the invitation is outside the current organisation
        person = _lock_invitation(person_id, by)
        person.membership = Membership.CLOSED
        person.save(update_fields=["membership"])
        record_event(INVITATION_DECLINED, person, by=person, name=person.name)
    return person


def accept_sole_invitation(user: User) -> None:
    """Accept a new user's invitation automatically if it is their only membership and their email is verified.

    Call this when the user sets their first password or is first linked to the SSO provider.
    """
    with unrestricted():  # lift row-level security to search all organisations
        people = list(Person.objects.filter(user=user)[:2])  # two rows are enough to detect more than one
    if len(people) != 1:
        return
    (person,) = people
    if person.is_invited and not user.is_email_unverified:
        accept(person.pk, by=user)


def get_events(person: Person, kind: str) -> QuerySet[Event]:
    """Return the person's audit events of one kind, latest first."""
    events = Event.objects.filter(organisation_id=person.organisation_id, subject_kind="person", kind=kind)
    return events.filter(subject_id=str(person.pk)).newest_first()


def describe_copied_link(person: Person) -> str:
    """Return a warning that names who copied the person's invite link, or "" if no one did."""
    names = list(get_events(person, INVITE_LINK_COPIED.name).values_list("actor_name", flat=True))
    if not names:
        return ""
    unique_names = " and ".join(dict.fromkeys(names))
    return f"{unique_names} copied the invite link for this account. Confirm with {person.name} that it is theirs."


def _lock_invitation(person_id: UUID, user: User) -> Person:
    queryset = Person.objects.select_for_update(of=["self"], no_key=True).select_related("organisation", "user")
    person = queryset.filter(pk=person_id, user=user, membership=Membership.INVITED).first()
    if person is None:
        raise NotFoundError("This invitation has already been accepted, declined or revoked. Nothing was changed.")
    return person
