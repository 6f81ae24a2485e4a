"""Lets people in from the command line, and says that two accounts are two people."""

import sys
from typing import Any

from django.contrib.auth.password_validation import validate_password
from django.core.exceptions import ValidationError
from django.core.management.base import BaseCommand, CommandError, CommandParser

from apps.accounts import lifecycle
from apps.accounts.management.errors import agreed, organisation_called, told_as_sentence
from apps.accounts.models import Organisation, Person, User
from apps.accounts.people import duplicate_accounts, erasure, invitations
from apps.timeline.audit_log import SYSTEM


class Command(BaseCommand):
    """person create EMAIL --organisation SLUG [--role ROLE …] [--name NAME] [--password-stdin]
    person apart EMAIL EMAIL --organisation SLUG
    person erase EMAIL --organisation SLUG [--yes]"""

    help = "Add a person to an organisation, erase one, or say that two accounts there are two people."
    requires_system_checks = []  # they read every address of the portal, and somebody waits

    def add_arguments(self, parser: CommandParser) -> None:
        """Take what `create` needs."""
        deeds = parser.add_subparsers(dest="deed", required=True)
        create = deeds.add_parser("create", help="add a person")
        create.add_argument("email", nargs="?", metavar="EMAIL")
        create.add_argument("--organisation", required=True, metavar="SLUG")
        create.add_argument("--role", action="extend", nargs="+", default=[], dest="roles", metavar="ROLE")
        create.add_argument("--name", default="")
        create.add_argument("--password-stdin", action="store_true", help="read it from standard input")
        apart = deeds.add_parser("apart", help="say that two accounts that look alike belong to two people")
        apart.add_argument("emails", nargs=2, metavar="EMAIL")
        apart.add_argument("--organisation", required=True, metavar="SLUG")

        erase = deeds.add_parser("erase", help="take a person's name and address out of everything, for good")
        erase.add_argument("email", metavar="EMAIL")
        erase.add_argument("--organisation", required=True, metavar="SLUG")
        erase.add_argument("--yes", action="store_true", help="do not ask")

    def handle(self, *args: Any, **options: Any) -> None:
        """Do what was asked for."""
        team = organisation_called(options["organisation"])
        if options["deed"] == "apart":
            self._tell_apart(team, *options["emails"])
        elif options["deed"] == "erase":
            self._erase(_person(team, options["email"]), options["yes"])
        else:
            self._create(team, options)

    def _tell_apart(self, team: Organisation, *emails: str) -> None:
        one, other = (_person(team, email) for email in emails)
        with told_as_sentence():
            duplicate_accounts.tell_apart(one, other, by=SYSTEM)
        self.stdout.write(f"{one.email} and {other.email} count as two people in {team.name} from now on.")

    def _erase(self, person: Person, yes: bool) -> None:
        """Ask first: nobody can bring them back."""
        question = (
            f"This erases {person.name} ({person.email}) from {person.organisation.name} for good. Type yes to go on: "
        )
        if not yes and not agreed(question):
            raise CommandError("Nothing was changed.")
        with told_as_sentence():
            erased = erasure.erase(person, by=SYSTEM)
        self.stdout.write(
            f"Erased. {erased.name} stands where their name was. Backups hold them until you delete those."
        )

    def _create(self, team: Organisation, options: dict[str, Any]) -> None:
        """Add the person; without a password, print the link by which they choose one."""
        email, roles = _address_and_roles(options["email"], options["roles"])
        password = _password(email) if options["password_stdin"] else None
        known = User.objects.filter(email=email.strip().lower()).exists()
        with told_as_sentence():
            person = lifecycle.add_person(
                team,
                email=email,
                name=options["name"],
                roles=roles,
                password=password,
                by=SYSTEM,
            )
        self.stdout.write(f"Added {person.email} to {team.name}.")
        if known and password:
            self.stderr.write("The account was here before; its password was not changed.")
        elif not person.has_password:
            self.stdout.write(f"They choose a password here: {invitations.password_link(person)}")


def _person(team: Organisation, email: str) -> Person:
    found = Person.objects.filter(organisation=team, email=email.strip().lower()).first()
    if found is None:
        raise CommandError(f"Nobody in {team.name} has the address {email}. Nothing was changed.")
    return found


def _address_and_roles(email: str | None, roles: list[str]) -> tuple[str, list[str]]:
    """Return both, also where the address followed `--role founder` and was taken for one more role."""
    email = email or next((word for word in roles if "@" in word), None)
    if email is None:
        raise CommandError("email: say who it is, by their address. Nobody was added.")
    return email, [role for role in roles if role != email]


def _password(email: str) -> str:
    password = sys.stdin.readline().rstrip("\r\n")
    try:
        validate_password(password, User(email=email))
    except ValidationError as weak:
        raise CommandError(f"The password was not accepted: {' '.join(weak.messages)} Nobody was added.") from weak
    return password
