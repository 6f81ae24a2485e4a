"""Bulk import of people from a directory, payroll or email client export, or from the access review CSV."""

from __future__ import annotations

import re
from collections.abc import Iterator, Mapping, Sequence
from email.utils import parseaddr
from typing import Any

from django import forms
from django.core.exceptions import ValidationError
from django.core.validators import validate_email

from apps.accounts import lifecycle
from apps.accounts.bulk_import.importer import Cells, ImportContext, ImportEntry, Importer, RowParser
from apps.accounts.bulk_import.table import Column
from apps.accounts.dual_control import list_pending_changes
from apps.accounts.models import Membership, Person, Role
from apps.accounts.parsing import ParseError
from apps.accounts.parsing.phones import parse_phone
from apps.accounts.parsing.whitespace import excerpt, normalise_whitespace
from apps.accounts.people import invitations
from apps.accounts.permission_codes import ADMINISTER
from apps.accounts.permissions import may

COLUMNS = (
    Column("email", (
        "email address", "mail", "work email", "primary email", "user principal name", "user name", "login",
        "e-mail-adresse", "adresse e-mail", "courriel", "correo", "correo electrónico", "e-mailadres",
        "indirizzo e-mail", "メールアドレス",
    ), required=True),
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


def build_people_parser(context: ImportContext) -> RowParser:
    """Load the existing people and roles, and return the row parser."""
    people_by_email = {person.email: person for person in Person.objects.filter(organisation=context.organisation)}
    roles = list(Role.objects.filter(organisation=context.organisation).order_by("name"))
    roles_by_name = {_normalise_role_name(role_name): role for role in roles for role_name in (role.slug, role.name)}

    def parse_row(cells: Cells) -> ImportEntry:
        email, name = _extract_email(cells), _extract_name(cells)
        row_roles = _parse_roles(cells.get("roles", ""), roles_by_name)
        role_names = ", ".join(role.name for role in row_roles) or "no role"
        person_fields = {"email": email, "name": name, "phone": parse_phone(cells.get("phone", "")), "roles": row_roles}
        skip_reason = _get_skip_reason(people_by_email[email]) if email in people_by_email else ""
        return ImportEntry(
            email, f"{name or email.partition('@')[0]} ({email}): {role_names}", person_fields, skip_reason
        )

    return parse_row


def add_people(context: ImportContext, entries: Sequence[Mapping[str, Any]]) -> str:
    """Add the people and, if the `invite` option is set, queue their invitation emails."""
    people = []
    for entry in entries:
        role_slugs = [role.slug for role in entry["roles"]]
        person = lifecycle.add_person(
            context.organisation, email=entry["email"], name=entry["name"], roles=role_slugs, by=context.by
        )
        if entry["phone"]:
            lifecycle.change_contact(person, phone=entry["phone"], by=context.by)
        people.append(person)
    invitation_note = "No invitations were sent. You can send them from each user's page."
    if context.options.get("invite"):
        invitations.enqueue(people)
        invitation_note = "Invitation emails have been queued."
    approval_note = (
        "Some role assignments are pending approval from another user." if list_pending_changes(*people) else ""
    )
    return f"{invitation_note} {approval_note}".strip()


def export_people(context: ImportContext) -> Iterator[Mapping[str, str]]:
    """Yield the organisation's people in the import format."""
    people = Person.objects.filter(organisation=context.organisation).exclude(membership=Membership.CLOSED)
    for person in people.order_by("name", "pk").prefetch_related("roles"):
        role_names = "; ".join(sorted(role.name for role in person.roles.all()))
        yield {"email": person.email, "name": person.name, "roles": role_names, "phone": person.phone}


def _extract_email(cells: Cells) -> str:
    """Return the row's email, also if it is in the name column or in angle brackets."""
    candidates = [cell for column in ("email", "name") if "@" in (cell := cells.get(column, ""))]
    if len(candidates) > 1 and candidates[0] != candidates[1]:
        raise ParseError("This row has two email addresses. Enter one user per line.")
    email = parseaddr(candidates[0])[1].lower() if candidates else ""
    try:
        validate_email(email)
    except ValidationError:
        raise ParseError(f"“{excerpt(cells.get('email', ''))}” is not a valid email address.") from None
    return email


def _extract_name(cells: Cells) -> str:
    """Return the full name, joining the first and last name columns if needed."""
    full_name = next((cell for name in ("name", "email") if (cell := cells.get(name, "")) and "@" not in cell), "")
    full_name = full_name or parseaddr(cells.get("email", ""))[0]
    first_name, last_name = cells.get("first_name", ""), cells.get("last_name", "") or full_name
    name = normalise_whitespace(
        last_name if first_name.casefold() in last_name.casefold() else f"{first_name} {last_name}"
    )
    if len(name) > 200 or not name.isprintable():
        raise ParseError("The name must be at most 200 characters and contain only printable characters.")
    return name


def _parse_roles(text: str, roles_by_name: Mapping[str, Role]) -> list[Role]:
    """Return the distinct roles in a cell. The whole cell is tried first, since a role name may contain a comma."""
    if _normalise_role_name(text) in roles_by_name:
        return [roles_by_name[_normalise_role_name(text)]]
    names = [name for name in re.split(r"[;,|\n]", text) if name.strip()]
    for name in names:
        if _normalise_role_name(name) not in roles_by_name:
            valid_names = ", ".join(sorted({role.name for role in roles_by_name.values()}))
            raise ParseError(f"Role “{excerpt(name)}” not found. Available roles: {valid_names}.")
    roles = [roles_by_name[_normalise_role_name(name)] for name in names]
    return list(dict.fromkeys(roles))


def _normalise_role_name(name: str) -> str:
    return re.sub(r"[\s_-]+", "-", normalise_whitespace(name).casefold())


def _get_skip_reason(person: Person) -> str:
    if person.is_invited:
        return "Already invited."
    return "Already a member." if person.active else "Inactive user. Reactivate them from their user page."


def _build_option_fields(person: Person) -> dict[str, forms.Field]:
    return {
        "invite": forms.BooleanField(
            label="Send invitation emails",
            required=False,
            help_text="If unchecked, you can send invitations later.",
        )
    }


PEOPLE_IMPORTER = Importer(
    slug="people",
    singular="user",
    plural="users",
    intro="Upload an export from your user directory or paste spreadsheet cells. Specify roles by name.",
    list_title="Users and roles",
    list_url_name="accounts:people",
    columns=COLUMNS,
    may=lambda by: may(by, ADMINISTER),
    build_row_parser=build_people_parser,
    save_rows=add_people,
    export_rows=export_people,
    max_rows=200,
    batch_size=10,
    default_columns=("email", "name"),
    get_option_fields=_build_option_fields,
    needs_recent_sign_in=True,
)
