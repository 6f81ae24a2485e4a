"""Finds accounts that may belong to one person, and lets an administrator say that they are two people.

Postgres compares them (`perhaps_one_person`): by the mailbox without its suffix and dots, by the name, and by what the
sign-in service calls them. So votes are counted by the same answer that people read.
"""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any
from uuid import UUID

from django.conf import settings
from django.db import connection, transaction

from apps.accounts.dual_control import Loosening, Waiting, agreement_needed
from apps.accounts.events import TOLD_APART
from apps.accounts.models import Organisation, Person
from apps.accounts.permission_codes import ADMINISTER, APPROVE
from apps.accounts.permissions import may
from apps.timeline.audit_log import record
from apps.timeline.exceptions import Refused, Unacceptable

SAME = {"mailbox": "the same mailbox", "name": "the same name"}
COMMAND = f"The operator of the portal can say it there: {settings.CALLED('portal person apart')}."
Alike = Mapping[tuple[UUID, UUID], str]  # (one, other), in both orders: what is the same


def alike_in(organisation_id: Any) -> Alike:
    """Return every pair of accounts that may be one person, in both orders, with what is the same. One query."""
    with connection.cursor() as cursor:
        cursor.execute("SELECT one, other, same FROM perhaps_one_person(%s)", [organisation_id])
        return {(one, other): SAME[same] for one, other, same in cursor.fetchall()}


def alike_around(person: Person) -> Alike:
    """Return the same for a person's organisation, read once for each person object."""
    if "_alike" not in person.__dict__:
        person.__dict__["_alike"] = alike_in(person.organisation_id)
    found: Alike = person.__dict__["_alike"]
    return found


def pairs(organisation_id: Any) -> list[tuple[Person, Person, str]]:
    """Return the active people who may be one person, each pair once, with what is the same."""
    found = alike_in(organisation_id)
    here = {one.pk: one for one in Person.objects.filter(pk__in={one for one, _ in found}, active=True)}
    told = [(here[one], here[other], same) for (one, other), same in found.items() if one in here and other in here]
    return sorted(
        (each for each in told if each[0].email < each[1].email), key=lambda each: (each[0].name, each[0].email)
    )


@transaction.atomic
def tell_apart(one: Person, other: Person, *, by: Any) -> Waiting | None:
    """Say that two accounts belong to two people, so that each of them counts; returns who has to agree to that first.

    It takes a second person who is neither of the two. Raises Forbidden, Refused or Unacceptable.
    """
    may(by, ADMINISTER, one).or_refuse()
    if one.organisation_id != other.organisation_id:
        raise Unacceptable("person: there is no such thing here.", code="unknown_reference", field="person")
    if (one.pk, other.pk) not in alike_in(one.organisation_id):
        raise Refused(f"{one.email} and {other.email} count as two people already. Nothing was changed.")
    title = f"Count {one.name} ({one.email}) and {other.name} ({other.email}) as two people"
    said = {"one": str(one.pk), "other": str(other.pk)}
    because = "used one of the two accounts"
    apart = Loosening(
        "person.apart", one, title, said, frozenset({APPROVE}), involved={str(one.pk): because, str(other.pk): because}
    )
    if waiting := agreement_needed(apart, by=by):
        return waiting
    if isinstance(by, Person):
        raise Refused(f"Somebody else has to confirm that, and nobody else here may. Nothing was changed. {COMMAND}")
    _tell_apart(one, other, by)
    return None


def apart_agreed(by: Any, said: Mapping[str, Any]) -> None:
    """Count them as two people, as somebody else has agreed."""
    here = Person.objects.filter(organisation_id=by.organisation_id)
    one, other = here.get(pk=said["one"]), here.get(pk=said["other"])
    may(by, ADMINISTER, one).or_refuse()
    _tell_apart(one, other, by)


def _tell_apart(one: Person, other: Person, by: Any) -> None:
    Organisation.objects.select_for_update(no_key=True).get(pk=one.organisation_id)
    for each, its in ((one, other), (other, one)):
        each.refresh_from_db(fields=["apart_from"])
        each.apart_from = sorted({*each.apart_from, its.pk})
        each.save(update_fields=["apart_from"])
    record(
        TOLD_APART, one, by=by, name=one.name, email=one.email, other=other.name, other_email=other.email,
    )  # fmt: skip
