"""Adds, recovers and erases people, and marks apparent duplicate accounts as distinct, from the command line."""

import sys
from typing import Any

from django.contrib.auth.hashers import make_password
from django.contrib.auth.password_validation import validate_password
from django.core.exceptions import ValidationError
from django.core.management.base import BaseCommand, CommandError, CommandParser

from apps.accounts import lifecycle
from apps.accounts.models import Organisation, Person, User
from apps.people.management.errors import as_command_error, ask_confirmation, get_organisation
from apps.people.sign_in import mfa
from apps.people.users import duplicate_accounts, erasure, invitations
from apps.timeline.audit_log import SYSTEM


class Command(BaseCommand):
    """person create EMAIL --organisation SLUG [--role ROLE …] [--name NAME] [--password-stdin]
    person mark-distinct EMAIL EMAIL --organisation SLUG
    person reset-2fa EMAIL --organisation SLUG
    person reactivate EMAIL --organisation SLUG
    person erase EMAIL --organisation SLUG [--yes]"""

    help = "Add, recover or erase a user, or mark two similar accounts as belonging to different people."
    requires_system_checks = []  # slow: the checks load every URL route

    def add_arguments(self, parser: CommandParser) -> None:
        subparsers = parser.add_subparsers(dest="deed", required=True)  # "deed" holds the subcommand name
        create_parser = subparsers.add_parser("create", help="add a user; without a password, print a link to set one")
        create_parser.add_argument("email", nargs="?", metavar="EMAIL", help="email address")
        create_parser.add_argument("--organisation", required=True, metavar="SLUG", help="the organisation")
        create_parser.add_argument(
            "--role", action="extend", nargs="+", default=[], dest="roles", metavar="ROLE", help="roles to assign"
        )
        create_parser.add_argument("--name", default="", help="display name")
        create_parser.add_argument(
            "--password-stdin", action="store_true", help="read the password from standard input"
        )
        help_text = "confirm that two similar accounts belong to different users"
        distinct_parser = subparsers.add_parser("mark-distinct", help=help_text, description=help_text)
        distinct_parser.add_argument("emails", nargs=2, metavar="EMAIL", help="the two accounts")
        distinct_parser.add_argument("--organisation", required=True, metavar="SLUG", help="the organisation")

        for name, help_text in (
            ("reset-2fa", "remove a user's lost second factors, and notify them and the administrators"),
            ("reactivate", "reactivate a user with their previous roles"),
        ):
            recovery_parser = subparsers.add_parser(name, help=help_text, description=help_text)
            recovery_parser.add_argument("email", metavar="EMAIL", help="email address")
            recovery_parser.add_argument("--organisation", required=True, metavar="SLUG", help="the organisation")

        erase_parser = subparsers.add_parser("erase", help="permanently erase a user's name and email address")
        erase_parser.add_argument("email", metavar="EMAIL", help="email address")
        erase_parser.add_argument("--organisation", required=True, metavar="SLUG", help="the organisation")
        erase_parser.add_argument("--yes", action="store_true", help="skip the confirmation prompt")

    def handle(self, *args: str, **options: Any) -> None:
        """Dispatch to the subcommand."""
        organisation = get_organisation(options["organisation"])
        subcommand = options["deed"]
        if subcommand == "mark-distinct":
            self._mark_distinct(organisation, *options["emails"])
        elif subcommand == "reset-2fa":
            person = _get_person(organisation, options["email"])
            with as_command_error():
                mfa.reset_factors(person, by=SYSTEM)
            self.stdout.write(f"Reset 2FA for {person.email} and ended their sessions. Their password is unchanged.")
        elif subcommand == "reactivate":
            with as_command_error():
                person = lifecycle.reactivate_person(_get_person(organisation, options["email"]), by=SYSTEM)
            self.stdout.write(f"Reactivated {person.email}." if person.active else f"Invited {person.email} again.")
        elif subcommand == "erase":
            person = _get_person(organisation, options["email"])
            self._erase(person, skip_confirmation=options["yes"])
        else:
            self._create(organisation, options)

    def _mark_distinct(self, organisation: Organisation, *emails: str) -> None:
        person, other_person = (_get_person(organisation, email) for email in emails)
        with as_command_error():
            duplicate_accounts.mark_distinct(person, other_person, by=SYSTEM)
        self.stdout.write(f"Marked {person.email} and {other_person.email} as different people in {organisation.name}.")

    def _erase(self, person: Person, skip_confirmation: bool) -> None:
        """Erase the person after confirmation, since erasure is irreversible."""
        leaver = Person.objects.filter(organisation_id=person.organisation_id, former_email=person.email).first()
        if leaver and skip_confirmation:
            raise CommandError(
                f"{person.email} belongs to {person.name} and used to belong to {leaver.name}. Nothing was changed. "
                f"Omit --yes to erase {person.name}, or erase either user on the Users page."
            )
        prompt = (
            f"This will permanently erase {person.name} ({person.email}) from {person.organisation.name}. "
            "Type yes to continue: "
        )
        if not skip_confirmation and not ask_confirmation(prompt):
            raise CommandError("Nothing was changed.")
        with as_command_error():
            erased_person = erasure.erase(person, by=SYSTEM)
        self.stdout.write(
            f"User erased. They now appear as {erased_person.name}. Existing backups still contain their data "
            "until you delete those backups."
        )

    def _create(self, organisation: Organisation, options: dict[str, Any]) -> None:
        """Add the person. Print the password setup link if they were invited or have no password."""
        # `--role` takes several values, so argparse reads an email that follows it as another role.
        email = options["email"] or _find_email_among_roles(options["roles"])
        roles = [role for role in options["roles"] if role != email]
        password = _read_password(email) if options["password_stdin"] else None
        user_existed = User.objects.filter(email=email.strip().lower()).exists()
        with as_command_error():
            person = lifecycle.add_person(
                organisation,
                email=email,
                name=options["name"],
                roles=roles,
                password_hash=make_password(password),
                by=SYSTEM,
            )
        self.stdout.write(f"Added {person.email} to {organisation.name}.")
        if user_existed and password:
            self.stderr.write("The account already exists, so its password was not changed.")
        if person.is_invited or not (person.has_password or password):
            self.stdout.write(f"Password setup link: {invitations.build_password_link(person)}")


def _get_person(organisation: Organisation, email: str) -> Person:
    person = Person.objects.filter(organisation=organisation, email=email.strip().lower()).first()
    if person is None:
        raise CommandError(f"User {email} not found in {organisation.name}. Nothing was changed.")
    return person


def _find_email_among_roles(roles: list[str]) -> str:
    """Return the email that argparse consumed as a role, as in `--role founder ada@example.com`."""
    for argument in roles:
        if "@" in argument:
            return argument
    raise CommandError("email: an email address is required. No user was added.")


def _read_password(email: str) -> str:
    password = sys.stdin.readline().rstrip("\r\n")
    try:
        validate_password(password, User(email=email))
    except ValidationError as error:
        raise CommandError(f"Invalid password: {' '.join(error.messages)} No user was added.") from error
    return password
