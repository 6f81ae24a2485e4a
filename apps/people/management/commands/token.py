"""Creates API tokens from the command line. Only the token goes to stdout; messages go to stderr."""

from typing import Any

from django.core.management.base import BaseCommand, CommandError, CommandParser

from apps.accounts.authentication import SCOPES
from apps.accounts.models import Person
from apps.people.access import tokens
from apps.people.management.errors import as_command_error, get_organisation
from apps.timeline.audit_log import SYSTEM


class Command(BaseCommand):
    """token create --user EMAIL --name NAME [--organisation SLUG] [--scope SCOPE …]"""

    help = "Create a personal API token for a user in one organisation."
    requires_system_checks = []  # slow: the checks load every URL route

    def add_arguments(self, parser: CommandParser) -> None:
        subparsers = parser.add_subparsers(dest="deed", required=True)  # "deed" holds the subcommand name
        create_parser = subparsers.add_parser("create", help="create a personal API token, and print only the token")
        create_parser.add_argument("--user", required=True, metavar="EMAIL", help="the token's owner")
        create_parser.add_argument("--name", required=True, help="name of the token")
        create_parser.add_argument("--organisation", metavar="SLUG", help="required if the user belongs to several")
        scope_help = f"{', '.join(SCOPES)} (default: read); a token with approve expires after 90 days"
        create_parser.add_argument(
            "--scope", action="extend", nargs="+", default=[], dest="scopes", metavar="SCOPE", help=scope_help
        )

    def handle(self, *args: str, **options: Any) -> None:
        """Create the token. The default scope is `read`."""
        person = _get_active_person(options["user"], options["organisation"])
        with as_command_error():
            token, secret = tokens.create_token(
                person.organisation,
                person=person,
                name=options["name"],
                scopes=options["scopes"] or ["read"],
                by=SYSTEM,
            )
        summary = (
            f"Created token {token.name} for {person.email} in {person.organisation.name}. Scopes: "
            f"{', '.join(token.scopes)}."
        )
        expiry_note = f" Expires on {token.expires_at:%Y-%m-%d}." if token.expires_at else ""
        self.stderr.write(f"{summary}{expiry_note} The token will not be shown again.")
        self.stdout.write(secret)


def _get_active_person(email: str, slug: str | None) -> Person:
    people = Person.objects.filter(email=email.strip().lower(), active=True).select_related("organisation")
    if slug:
        people = people.filter(organisation=get_organisation(slug))
    matches = list(people.order_by("organisation__slug"))
    if not matches:
        location = f" in {slug}" if slug else ""
        raise CommandError(f"Active user {email} not found{location}. No token was created.")
    if len(matches) > 1:
        slugs = ", ".join(person.organisation.slug for person in matches)
        raise CommandError(f"{email} belongs to multiple organisations. Specify one with --organisation: {slugs}.")
    return matches[0]
