"""Validates and inserts the rows of new people and their accounts. `lifecycle.add_people` is the entry point."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import NamedTuple

from django.contrib.auth.hashers import make_password
from django.core.exceptions import ValidationError
from django.db import IntegrityError
from django.db.models import Model

from apps.accounts.models import Membership, Organisation, Person, Role, User
from apps.accounts.permissions import Actor
from apps.core.exceptions import InvalidInputError
from apps.core.parsing import ParseError
from apps.core.parsing.phones import parse_phone
from apps.timeline.audit import atomic_batch, insert
from apps.timeline.audit_log import SYSTEM


class NewPerson(NamedTuple):
    """A person to add. They are linked to `user`, or else to the user with this email, who may be new.

    `password_hash` applies only to a new user; hashing is too slow for a transaction.
    """

    email: str
    name: str
    role_slugs: Sequence[str]
    phone: str = ""
    password_hash: str | None = None
    user: User | None = None


class AddedPeople(NamedTuple):
    people: list[Person]
    has_pending_roles: bool  # some assignments wait for a second approval


class Addition(NamedTuple):
    person: Person
    requested_roles: list[Role]


def create_people(organisation: Organisation, entries: Sequence[NewPerson], by: Actor) -> list[Addition]:
    """Store the people without roles or audit events. Raises InvalidInputError."""
    people = [_build_person(organisation, entry) for entry in entries]
    emails = [person.email for person in people]
    people_by_email = _load_people(organisation, emails)
    users_by_email = {user.email: user for user in User.objects.filter(email__in=emails)}
    roles_by_slug = _load_roles(organisation, {slug for entry in entries for slug in entry.role_slugs})
    additions, new_users = [], []
    for entry, person in zip(entries, people, strict=True):
        email = person.email
        user = users_by_email.get(email)
        # Only SYSTEM, as on the command line, adds people directly, and not if their account's email is unverified.
        if by is not SYSTEM or (user and user.is_email_unverified):
            person.membership = Membership.INVITED
            person.active = False
        _require_unused(email, people_by_email)
        if not roles_by_slug.keys() >= set(entry.role_slugs):
            raise InvalidInputError("roles: not found.", code="unknown_reference", field="roles")
        person.user = entry.user or user
        if person.user is None:
            person.user = User(
                email=email, name=entry.name.strip(), password=entry.password_hash or make_password(None)
            )
            new_users.append(person.user)
        people_by_email[email] = person
        additions.append(Addition(person, [roles_by_slug[slug] for slug in dict.fromkeys(entry.role_slugs)]))

    try:
        with atomic_batch():
            for row in (*new_users, *people):
                insert(row)
    except IntegrityError:
        concurrent_people = _load_people(organisation, emails)
        for email in emails:
            _require_unused(email, concurrent_people)
        raise
    return additions


def _build_person(organisation: Organisation, entry: NewPerson) -> Person:
    email = entry.email.strip().lower()
    # Never fall back to User.name, which another organisation may have set.
    name = entry.name.strip() or email.partition("@")[0]
    person = Person(organisation=organisation, email=email, name=name, phone=clean_phone(entry.phone))
    validate_fields(person)
    return person


def _load_people(organisation: Organisation, emails: Sequence[str]) -> dict[str, Person]:
    return {person.email: person for person in Person.objects.filter(organisation=organisation, email__in=emails)}


def _load_roles(organisation: Organisation, slugs: set[str]) -> dict[str, Role]:
    roles = Role.objects.filter(organisation=organisation, slug__in=slugs).prefetch_related("grants")
    return {role.slug: role for role in roles}


def _require_unused(email: str, people_by_email: Mapping[str, Person]) -> None:
    existing = people_by_email.get(email)
    if existing is None:
        return
    message = f"email: the address {email} has already been added to this organisation."
    if not existing.active and not existing.is_invited:
        action = "Reinvite user" if existing.membership == Membership.CLOSED else "Reactivate user"
        message += f" Select “{action}” on that user's page."
    raise InvalidInputError(message, field="email")


def clean_phone(raw_phone: str) -> str:
    try:
        return parse_phone(raw_phone)
    except ParseError as error:
        raise InvalidInputError(str(error), field="phone") from None


def validate_fields(instance: Model) -> None:
    """Run model field validation and raise InvalidInputError for the first invalid field."""
    try:
        instance.clean_fields(exclude={"organisation", "user", "group"})
    except ValidationError as error:
        field, error_messages = next(iter(error.message_dict.items()))
        raise InvalidInputError(f"{field}: {error_messages[0]}", field=field) from error
