"""Prints the single-use link for creating the first administrator of an empty installation."""

from django.core.management.base import BaseCommand, CommandParser

from apps.core.exceptions import ApplicationError
from apps.people.sign_in import first_administrator


class Command(BaseCommand):
    """Prints only the link on stdout, and nothing there once an organisation exists."""

    help = "Print a one-time setup link, valid for 30 minutes. No link is printed if an organisation already exists."
    requires_system_checks = []  # slow: the checks load every URL route

    def add_arguments(self, parser: CommandParser) -> None:
        parser.add_argument("--if-empty", action="store_true", help="exit silently if an organisation already exists")

    def handle(self, *args: str, **options: object) -> None:
        """Create and print a setup link."""
        try:
            self.stdout.write(first_administrator.create_link())
        except ApplicationError as error:
            # An organisation already exists. With --if-empty, that is expected and is not reported.
            if not options["if_empty"]:
                self.stderr.write(error.message)
