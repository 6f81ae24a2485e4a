"""Answers to invitations: nobody belongs to an organisation, holds a role or votes there before they have accepted."""

from __future__ import annotations

from uuid import UUID

from django.db import transaction

from apps.accounts import grants
from apps.accounts.events import INVITATION_DECLINED, PERSON_JOINED
from apps.accounts.models import Membership, Person, User
from apps.timeline.audit_log import record
from apps.timeline.exceptions import Missing
from apps.timeline.isolation.row_security import lowered


def invitations_of(user: User) -> list[Person]:
    """Return who this account is asked to be, each with its organisation, the oldest invitation first."""
    with lowered():
        rows = Person.objects.filter(user=user, membership=Membership.INVITED).select_related("organisation")
        return list(rows.order_by("created_at"))


@transaction.atomic
def accept(person_id: UUID, *, by: User) -> Person:
    """Join an organisation, with the roles that are waiting there. Raises Missing for what is nobody's to answer."""
    with lowered():
        person = _lock(person_id, by)
        person.membership, person.active = Membership.ACCEPTED, True
        person.save(update_fields=["membership", "active"])
        for role in person.roles.select_related("group"):
            grants.grant(person, role)
        record(PERSON_JOINED, person, by=person, name=person.name)
    return person


@transaction.atomic
def decline(person_id: UUID, *, by: User) -> Person:
    """Stay out. An administrator there can ask again. Raises Missing for what is nobody's to answer."""
    with lowered():
        person = _lock(person_id, by)
        person.membership = Membership.CLOSED
        person.save(update_fields=["membership"])
        record(INVITATION_DECLINED, person, by=person, name=person.name)
    return person


def accept_first(user: User) -> None:
    """Take it for a yes that a new account is put to use, where it was made for one invitation only.

    Call it where the account gets its first password, or is first tied to the sign-in service.
    """
    with lowered():
        here = list(Person.objects.filter(user=user)[:2])
    if len(here) == 1 and here[0].invited:
        accept(here[0].pk, by=user)


def _lock(person_id: UUID, user: User) -> Person:
    rows = Person.objects.select_for_update(of=["self"], no_key=True).select_related("organisation", "user")
    person = rows.filter(pk=person_id, user=user, membership=Membership.INVITED).first()
    if person is None:
        raise Missing("This invitation is not there any more: it was answered or withdrawn. Nothing was changed.")
    return person
