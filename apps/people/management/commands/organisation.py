"""Creates organisations from the command line."""

from typing import Any

from django.core.management.base import BaseCommand, CommandParser
from django.db import transaction

from apps.accounts import lifecycle
from apps.accounts.standard_roles import ADMINISTRATOR
from apps.people.management.errors import as_command_error
from apps.people.users import invitations
from apps.timeline.audit_log import SYSTEM


class Command(BaseCommand):
    """organisation create SLUG --name NAME --admin EMAIL"""

    help = "Create an organisation with its standard roles and its first administrator."
    requires_system_checks = []  # slow: the checks load every URL route

    def add_arguments(self, parser: CommandParser) -> None:
        subparsers = parser.add_subparsers(dest="deed", required=True)
        create_parser = subparsers.add_parser("create", help="create an organisation and its first administrator")
        create_parser.add_argument("slug", help="identifier of the organisation")
        create_parser.add_argument("--name", required=True, help="display name")
        create_parser.add_argument("--admin", required=True, metavar="EMAIL", help="the first administrator")
        create_parser.add_argument("--time-zone", default="UTC", help="such as Europe/Berlin (default: UTC)")

    def handle(self, *args: str, **options: Any) -> None:
        """Create the organisation and its administrator atomically."""
        with as_command_error(), transaction.atomic():
            organisation = lifecycle.create_organisation(
                options["slug"], name=options["name"], time_zone=options["time_zone"], by=SYSTEM
            )
            person = lifecycle.add_person(organisation, email=options["admin"], roles=[ADMINISTRATOR], by=SYSTEM)
        self.stdout.write(f"Created {organisation.name} ({organisation.slug}) with administrator {person.email}.")
        if person.is_invited or not person.has_password:
            self.stdout.write(f"Password setup link: {invitations.build_password_link(person)}")
