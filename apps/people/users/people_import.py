"""Bulk import of people from a directory, payroll or email client export, or from the access review CSV."""

from __future__ import annotations

import re
from collections.abc import Iterator, Mapping, Sequence
from email.utils import parseaddr

from django import forms
from django.core.exceptions import ValidationError
from django.core.validators import validate_email

from apps.accounts import lifecycle
from apps.accounts.models import Membership, Person, Role
from apps.accounts.new_people import NewPerson
from apps.accounts.permission_codes import ADMINISTER
from apps.accounts.permissions import may
from apps.core.parsing import ParseError
from apps.core.parsing.name_lists import parse_identifiers
from apps.core.parsing.phones import parse_phone
from apps.core.parsing.whitespace import excerpt, is_printable, normalise_whitespace
from apps.people.access_review import listing
from apps.people.users import invitations
from apps.web.bulk_import import (
    ACCOUNT_STATUS_COLUMN,
    Column,
    ImportContext,
    ImportEntry,
    Importer,
    Row,
    RowParser,
    Selection,
    normalise_heading,
    read_account_status,
)

SIGN_IN_HEADINGS = (
    "user principal name", "upn", "user name", "login", "user login", "okta username", "saml name id",
    "github com saml name",
)  # fmt: skip
COLUMNS = (
    Column("email", (
        "work email", "primary email", "email", "email address", "mail", "primary email address", "user email",
        "profile email", "github com verified domain emails", "e-mail-adresse", "adresse e-mail", "courriel", "correo",
        "correo electrónico", "e-mailadres", "indirizzo e-mail", "メールアドレス", *SIGN_IN_HEADINGS,
    ), required=True, accepts=lambda cell: "@" in cell, selection=Selection.FIRST_VALUE),
    Column("name", (
        "full name", "real name", "user full name", "name", "display name", "github com name", "person", "people",
        "employee", "nom complet", "naam", "氏名",
    ), accepts=lambda cell: "@" not in cell and not cell.isdecimal(), selection=Selection.FIRST_VALUE),
    Column("first_name", (
        "given name", "forename", "user first name", "profile first name", "vorname", "prénom", "nombre", "voornaam",
        "nome",
    )),
    Column("last_name", (
        "surname", "family name", "user last name", "profile last name", "nachname", "familienname", "nom",
        "nom de famille", "apellido", "apellidos", "achternaam", "cognome",
    )),
    Column("roles", ("role", "rolle", "rollen", "rôle", "rôles", "rol", "ruolo", "ruoli")),
    Column("phone", (
        "mobile", "mobile phone", "mobile number", "cell", "handy", "mobil", "portable", "móvil", "phone",
        "phone number", "primary phone", "work phone", "telephone", "telephone number", "tel", "telefon",
        "telefonnummer", "téléphone", "teléfono", "telefono", "telefoon", "電話番号",
    ), accepts=lambda cell: sum(map(str.isdecimal, cell)) >= 3, selection=Selection.FIRST_VALUE),
    ACCOUNT_STATUS_COLUMN,
    Column("rights", qualifier=True),
    Column("rights_in_places", qualifier=True),
    Column("sso_roles", qualifier=True),
)  # fmt: skip
# Account types in the role column of directory exports, such as GitHub's.
DIRECTORY_ROLES = frozenset({"member", "owner", "user", "guest", "billing-manager", "outside-collaborator"})
ADDRESS_RE = re.compile(r"\S@\S")  # a name such as “Ann @ Acme” is not an address
Cells = Mapping[str, str]


def build_people_parser(context: ImportContext) -> RowParser:
    """Load the existing people and roles, and return the row parser."""
    people_by_email = {person.email: person for person in Person.objects.filter(organisation=context.organisation)}
    roles = listing.list_roles_with_grants(context.organisation)
    roles_by_name = {}
    for role in roles:
        roles_by_name[_normalise_role_name(role.slug)] = role
        roles_by_name[_normalise_role_name(role.name)] = role

    def parse_row(row: Row) -> ImportEntry:
        status = read_account_status(row)
        if status.skip_reason:
            return ImportEntry.for_skipped_row(row, status.skip_reason)
        email = _extract_email(row.cells)
        name = _extract_name(row.cells)
        phone = parse_phone(row.cells.get("phone", ""))
        warnings = [*status.warnings, *_iter_email_warnings(row)]

        # Directory exports put account types such as “member” in the role column.
        role_text = row.cells.get("roles", "")
        role_name = _normalise_role_name(role_text)
        if role_name in DIRECTORY_ROLES and role_name not in roles_by_name:
            warnings.append(f"“{role_text}” is not a role in this organisation. No role is assigned.")
            role_text = ""
        row_roles = []
        for role in _parse_roles(role_text, roles_by_name):
            if reason := _get_withholding_reason(role, row.cells, roles_by_name):
                warnings.append(
                    f"“{role.name}” is not assigned, because {reason}. You can assign it on the user's page."
                )
            else:
                row_roles.append(role)
        role_names = ", ".join(role.name for role in row_roles) or "no role"

        local_part, _, _domain = email.partition("@")
        display_name = name or local_part
        existing_person = people_by_email.get(email)
        return ImportEntry(
            key=email,
            summary=f"{display_name} ({email}): {role_names}",
            value=NewPerson(email, name, [role.slug for role in row_roles], phone),
            skip_reason=_get_skip_reason(existing_person) if existing_person else "",
            details={"phone": phone, "status": status.label or "unknown"},
            warnings=warnings,
        )

    return parse_row


def add_people(context: ImportContext, entries: Sequence[NewPerson]) -> str:
    """Add the people and, if the `invite` option is set, queue their invitation emails."""
    people, has_pending_roles = lifecycle.add_people(context.organisation, entries, by=context.by)
    invitation_note = "No invitations were sent. You can send them from each user's page."
    if context.options.get("invite"):
        invitations.enqueue(people)
        invitation_note = "Invitation emails have been queued."
    if has_pending_roles:
        return f"{invitation_note} Some role assignments are pending approval from another user."
    return invitation_note


def export_people(context: ImportContext) -> Iterator[Mapping[str, str]]:
    """Yield the organisation's people in the import format."""
    people = Person.objects.filter(organisation=context.organisation, former_email="")
    people = people.exclude(membership=Membership.CLOSED)
    roles = listing.list_roles_with_grants(context.organisation)
    sso_roles = listing.group_sso_roles_by_person(list(people.values_list("pk", flat=True)))
    for person in people.order_by("name", "pk").prefetch_related("roles"):
        access = listing.summarise_roles([role for role in roles if role in person.roles.all()])
        status = "active" if person.active else "deactivated"
        yield {
            "email": person.email,
            "name": person.name,
            "phone": person.phone,
            "status": "invited" if person.is_invited else status,
            **listing.format_access(access, sso_roles.get(person.pk, ())),
        }


def _get_withholding_reason(role: Role, cells: Cells, roles_by_name: Mapping[str, Role]) -> str:
    """Return why assigning the role would give more access than the exported user had, or ""."""
    sso_names = _split_role_names(cells.get("sso_roles", ""), roles_by_name)
    if any(roles_by_name.get(_normalise_role_name(name)) == role for name in sso_names):
        return "the user had it only while an identity provider assigned it"
    # Only the portal's exports have both columns. Other files name the roles to assign, as an administrator would.
    if "rights" not in cells or "rights_in_places" not in cells:
        return ""

    held = {*parse_identifiers(cells["rights"]), *parse_identifiers(cells["rights_in_places"])}
    access = listing.summarise_roles([role])
    extra = sorted(access.permissions - held)
    for scope, permission in access.scoped_permissions:
        service, _, _environment = scope.partition(" ")
        if held.isdisjoint({permission, f"{permission} in {service}", f"{permission} in {scope}"}):
            extra.append(f"{permission} in {scope}")
    return f"here it has permissions that the file does not list for this user: {', '.join(extra)}" if extra else ""


def _extract_email(cells: Cells) -> str:
    """Return the row's email, also if it is in the name column or in angle brackets."""
    email_cell = cells.get("email", "")
    candidates = [email_cell] if "@" in email_cell else []
    if ADDRESS_RE.search(cells.get("name", "")):
        candidates.append(cells["name"])
    distinct_candidates = {cell.lower() for cell in candidates}
    if len(distinct_candidates) > 1:
        raise ParseError("This row has two email addresses. Enter one user per line.")
    if not candidates and not email_cell:
        raise ParseError("This row has no email address.")

    email = ""  # fails validation below
    if candidates:
        _display_name, address = parseaddr(candidates[0])
        email = address.lower()
    if "#ext#" in email:  # Entra ID's marker for guest accounts
        raise ParseError(f"“{excerpt(email)}” is a guest's sign-in name. Enter their email address.")
    try:
        validate_email(email)
    except ValidationError:
        raise ParseError(f"“{excerpt(email_cell)}” is not a valid email address.") from None
    return email


def _iter_email_warnings(row: Row) -> Iterator[str]:
    """Warn if the address came from a sign-in column, such as “User name”, because the email column is empty."""
    preferred_cell = row.sources["email"][0]  # `sources` lists the candidate cells in order of preference
    used_cell = row.get_cell("email")  # the first candidate that is not empty
    sign_in_headings = {normalise_heading(heading) for heading in SIGN_IN_HEADINGS}
    is_sign_in_name = normalise_heading(used_cell.heading) in sign_in_headings
    if is_sign_in_name and used_cell != preferred_cell:
        yield f"“{preferred_cell.heading}” is empty. Using “{used_cell.heading}”, which may not receive email."


def _extract_name(cells: Cells) -> str:
    """Return the full name, joining the first and last name columns if needed."""
    first_name = cells.get("first_name", "")
    last_name = cells.get("last_name", "")
    if first_name:
        # The other name may be a last name or a full name: "Ada" with "King" or with "Ada King" gives "Ada King".
        other_name = last_name or _find_display_name(cells)
        is_full_name = f" {first_name.casefold()} " in f" {other_name.casefold()} "  # padded to match whole words
        name = other_name if is_full_name else f"{first_name} {other_name}"
    else:
        name = _find_display_name(cells) or last_name

    name = normalise_whitespace(name)
    if len(name) > 200 or not is_printable(name):
        raise ParseError("The name must be at most 200 characters and contain only printable characters.")
    return name


def _find_display_name(cells: Cells) -> str:
    """Return the person's name from an imported row, or "".

    The name and email may be in each other's column, or share the email cell, as in “Ada <ada@example.com>”.
    """
    for cell in (cells.get("name"), cells.get("email")):
        if cell and not ADDRESS_RE.search(cell):
            return cell
    display_name, _address = parseaddr(cells.get("email", ""))
    return display_name


def _split_role_names(text: str, roles_by_name: Mapping[str, Role]) -> list[str]:
    """Return the names in a cell. The whole cell is tried first, since a role name may contain a comma."""
    if _normalise_role_name(text) in roles_by_name:
        return [text]
    names = []
    for part in re.split(r"[;\n]", text):
        names += [part] if _normalise_role_name(part) in roles_by_name else re.split(r"[,|]", part)
    return [name for name in names if name.strip()]


def _parse_roles(text: str, roles_by_name: Mapping[str, Role]) -> list[Role]:
    """Return the distinct roles in a cell. Raises ParseError for an unknown one."""
    names = _split_role_names(text, roles_by_name)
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
    list_title="Users",
    list_url_name="people:people",
    columns=COLUMNS,
    may=lambda by: may(by, ADMINISTER),
    build_row_parser=build_people_parser,
    save_rows=add_people,
    export_rows=export_people,
    max_rows=200,
    batch_size=10,
    default_columns=("email", "name"),
    exported_qualifiers=("status", "rights", "rights_in_places", "sso_roles"),
    get_option_fields=_build_option_fields,
    needs_recent_sign_in=True,
)
