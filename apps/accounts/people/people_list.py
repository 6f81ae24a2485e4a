"""People as a list: out of a directory, a payroll or a mail program, or as the access review gives them."""

from __future__ import annotations

import re
from collections.abc import Iterator, Mapping, Sequence
from email.utils import parseaddr
from typing import Any

from django import forms
from django.core.exceptions import ValidationError
from django.core.validators import validate_email

from apps.accounts import lifecycle
from apps.accounts.bulk_import.kinds import Asked, Cells, Entry, Judge, Kind
from apps.accounts.bulk_import.table import Column
from apps.accounts.dual_control import waiting_about
from apps.accounts.models import Membership, Person, Role
from apps.accounts.parsing import Unreadable
from apps.accounts.parsing.phones import phone_of
from apps.accounts.parsing.whitespace import one_line, shown
from apps.accounts.people import invitations
from apps.accounts.permission_codes import ADMINISTER
from apps.accounts.permissions import may

COLUMNS = (
    Column("email", (
        "email address", "mail", "work email", "primary email", "user principal name", "user name", "login",
        "e-mail-adresse", "adresse e-mail", "courriel", "correo", "correo electrónico", "e-mailadres",
        "indirizzo e-mail", "メールアドレス",
    ), needed=True),
    Column("name", ("full name", "display name", "person", "people", "employee", "nom complet", "naam", "氏名")),
    Column("first_name", ("given name", "forename", "vorname", "prénom", "nombre", "voornaam", "nome")),
    Column("last_name", (
        "surname", "family name", "nachname", "familienname", "nom", "nom de famille", "apellido", "apellidos",
        "achternaam", "cognome",
    )),
    Column("roles", ("role", "rolle", "rollen", "rôle", "rôles", "rol", "ruolo", "ruoli")),
    Column("phone", (
        "phone number", "mobile", "mobile phone", "mobile number", "cell", "telephone", "tel", "telefon",
        "telefonnummer", "handy", "mobil", "téléphone", "portable", "teléfono", "móvil", "telefono", "telefoon",
        "電話番号",
    )),
)  # fmt: skip


def people_judged(asked: Asked) -> Judge:
    """Read who is here and which roles there are; return what a row of the list means."""
    here = {person.email: person for person in Person.objects.filter(organisation=asked.organisation)}
    roles = list(Role.objects.filter(organisation=asked.organisation).order_by("name"))
    called = {_compared(word): role for role in roles for word in (role.slug, role.name)}

    def judge(cells: Cells) -> Entry:
        address, name = _address(cells), _name(cells)
        held = _roles(cells.get("roles", ""), called)
        said = ", ".join(role.name for role in held) or "no role"
        given = {"email": address, "name": name, "phone": phone_of(cells.get("phone", "")), "roles": held}
        known = _why_known(here[address]) if address in here else ""
        return Entry(address, f"{name or address.partition('@')[0]} ({address}): {said}", given, known)

    return judge


def add_people(asked: Asked, found: Sequence[Mapping[str, Any]]) -> str:
    """Add everybody; they are mailed only where that was chosen, and then one after the other by the workers."""
    people = []
    for one in found:
        slugs = [role.slug for role in one["roles"]]
        person = lifecycle.add_person(
            asked.organisation, email=one["email"], name=one["name"], roles=slugs, by=asked.by
        )
        if one["phone"]:
            lifecycle.change_contact(person, phone=one["phone"], by=asked.by)
        people.append(person)
    told = "Nobody was mailed: invite them on their pages when it is time."
    if asked.chosen.get("invite"):
        invitations.invite_soon(people)
        told = "Their invitations are on the way."
    waits = "Some of their roles count only once one more person has approved." if waiting_about(*people) else ""
    return f"{told} {waits}".strip()


def people_kept(asked: Asked) -> Iterator[Mapping[str, str]]:
    """Yield who is here, as the same list."""
    rows = Person.objects.filter(organisation=asked.organisation).exclude(membership=Membership.CLOSED)
    for person in rows.order_by("name", "pk").prefetch_related("roles"):
        roles = "; ".join(sorted(role.name for role in person.roles.all()))
        yield {"email": person.email, "name": person.name, "roles": roles, "phone": person.phone}


def _address(cells: Cells) -> str:
    """Return the mail address, also where it stands in the column of names or between < and >."""
    given = [cell for name in ("email", "name") if "@" in (cell := cells.get(name, ""))]
    if len(given) > 1 and given[0] != given[1]:
        raise Unreadable("Two mail addresses stand in this row. Write one person on each line.")
    address = parseaddr(given[0])[1].lower() if given else ""
    try:
        validate_email(address)
    except ValidationError:
        raise Unreadable(f"“{shown(cells.get('email', ''))}” is not a mail address.") from None
    return address


def _name(cells: Cells) -> str:
    """Return the whole name, put together where it stands in parts."""
    whole = next((cell for name in ("name", "email") if (cell := cells.get(name, "")) and "@" not in cell), "")
    whole = whole or parseaddr(cells.get("email", ""))[0]
    first, last = cells.get("first_name", ""), cells.get("last_name", "") or whole
    name = one_line(last if first.casefold() in last.casefold() else f"{first} {last}")
    if len(name) > 200 or not name.isprintable():
        raise Unreadable("The name is longer than 200 characters, or holds some that cannot be shown.")
    return name


def _roles(text: str, called: Mapping[str, Role]) -> list[Role]:
    if _compared(text) in called:
        return [called[_compared(text)]]
    names = [name for name in re.split(r"[;,|\n]", text) if name.strip()]
    for name in names:
        if _compared(name) not in called:
            known = ", ".join(sorted({role.name for role in called.values()}))
            raise Unreadable(f"There is no role “{shown(name)}” here. There are: {known}.")
    return list({called[_compared(name)].pk: called[_compared(name)] for name in names}.values())


def _compared(name: str) -> str:
    return re.sub(r"[\s_-]+", "-", one_line(name).casefold())


def _why_known(person: Person) -> str:
    if person.invited:
        return "Is invited already."
    return "Is here already." if person.active else "Was here before. Let them in again on their page."


def _choices(person: Any) -> dict[str, forms.Field]:
    return {
        "invite": forms.BooleanField(
            label="Mail them their invitations",
            required=False,
            help_text="Else nobody is mailed until you invite them.",
        )
    }


PEOPLE = Kind(
    slug="people",
    one="person",
    many="people",
    lead="A file of your directory, or cells that you copy. Roles are given by their names here.",
    place="People",
    back="accounts:people",
    columns=COLUMNS,
    may=lambda by: may(by, ADMINISTER),
    judging=people_judged,
    keep=add_people,
    kept=people_kept,
    most=200,
    at_once=10,
    alone=("email", "name"),
    choices=_choices,
    asks_who=True,
)
