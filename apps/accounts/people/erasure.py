"""Erases a person: their name and address leave every table and page, and the record's chain still verifies.

Postgres does it by one function, `erase_person`, which takes nothing but who it is. Here is who may, what stands
against it, and what belongs to the person alone and is deleted.
"""

from __future__ import annotations

from collections.abc import Callable
from typing import Any
from uuid import UUID

from django.db import connection, transaction

from apps.accounts import lifecycle, sessions
from apps.accounts.events import PERSON_ERASED
from apps.accounts.models import FailedSignIn, Person, User
from apps.accounts.permission_codes import ADMINISTER
from apps.accounts.permissions import may
from apps.timeline.audit_log import record
from apps.timeline.exceptions import Refused
from apps.timeline.isolation.row_security import lowered

Hindrance = Callable[[Person], str]
_hindrances: list[Hindrance] = []
_forgetting: list[Callable[[Person], None]] = []


def hinder_erasure(hindrance: Hindrance) -> None:
    """Register what says in a sentence why somebody is still needed by name, or ""; called from an app's ready()."""
    _hindrances.append(hindrance)


def forget_with_person(forget: Callable[[Person], None]) -> None:
    """Register what deletes an app's own things of somebody who was erased; called from that app's ready().

    They have the made-up address already, and so has everything that had theirs.
    """
    _forgetting.append(forget)


def hindrance_to(person: Person, *, by: Any) -> str:
    """Return why a person cannot be erased now, and what to do about it; "" when they can be."""
    if person.erased_at:
        return f"{person.name} is erased already. Nothing was changed."
    if person.pk == by.pk:
        return "Nobody erases themselves. Nothing was changed. Ask another administrator."
    return next(filter(None, (hindrance(person) for hindrance in _hindrances)), "")


def erased_here() -> list[UUID]:
    """Return everybody who was erased from this installation; a new database has no such column yet."""
    table = Person._meta.db_table
    with connection.cursor() as cursor:
        if table not in connection.introspection.table_names(cursor):
            return []
        if "erased_at" not in {column.name for column in connection.introspection.get_table_description(cursor, table)}:
            return []
    return list(Person.objects.exclude(erased_at=None).values_list("pk", flat=True))


@transaction.atomic
def erase(person: Person, *, by: Any) -> Person:
    """Take a person's name and address out of everything that their organisation has here, for good.

    Returns them under the name that stands in its place. Their access ends; their account goes too, unless it belongs
    to somebody in another organisation. Raises Refused while they are needed by name.
    """
    person = lifecycle.lock(person)
    may(by, ADMINISTER, person).or_refuse()
    if hindrance := hindrance_to(person, by=by):
        raise Refused(hindrance)
    if person.active:
        lifecycle.end_access(person)
    account = person.user
    with connection.cursor() as cursor:
        cursor.execute("SET LOCAL statement_timeout = '15min'")  # it reads every table of a team, perhaps of years
        cursor.execute("SELECT changed, entries, digest FROM erase_person(%s)", [person.pk])
        changed, entries, digest = cursor.fetchone()
    person.refresh_from_db()
    for theirs in (person.holdings, person.substitutes_for, person.tokens):
        theirs.all().delete()
    for forget in _forgetting:
        forget(person)
    if account:
        _forget_account(account)
    record(PERSON_ERASED, person, by=by, name=person.name, changed=changed, entries=entries, digest=digest)
    return person


def _forget_account(account: User) -> None:
    """Delete an account that opens nothing any more, with its sessions, passkeys and ties to a sign-in service."""
    with lowered():
        if account.is_staff or Person.objects.filter(user=account).exists():
            return
        sessions.end(account)
        FailedSignIn.objects.filter(email=account.email).delete()
        account.delete()
