"""Runs a hosting adapter's contract checks against a test project."""

from typing import Any

from django.core.management.base import BaseCommand, CommandError, CommandParser

from apps.people.management import as_command_error, ask_confirmation
from apps.providers.models import Connection
from apps.rollbacks.contract_checks.checks import Releases, get_label
from apps.rollbacks.contract_checks.session import ContractSession
from apps.rollbacks.management.arguments import get_person_by_email
from rollback_portal.sdk.contract import Finding


class Command(BaseCommand):
    """check-contract CONNECTION --user EMAIL [--organisation SLUG] [--target RELEASE] [--roll-back] [--yes]"""

    help = "Check a hosting adapter against your own test project. Read-only unless you pass --roll-back."
    requires_system_checks = []  # they load every URL pattern, which is slow

    def add_arguments(self, parser: CommandParser) -> None:
        parser.add_argument("connection", metavar="CONNECTION", help="name of a saved connection to a test project")
        parser.add_argument("--user", required=True, metavar="EMAIL", help="acting user, recorded in the audit log")
        parser.add_argument("--organisation", metavar="SLUG", help="required if the user belongs to several")
        parser.add_argument("--target", default="", metavar="RELEASE", help="default: the release before the live one")
        parser.add_argument("--roll-back", action="store_true", help="also roll back, and then forward again")
        parser.add_argument("--yes", action="store_true", help="do not ask for confirmation")

    def handle(self, *args: Any, **options: Any) -> None:
        """Test a connection against the provider contract. Exit with 1 if a check fails or is not allowed."""
        person = get_person_by_email(options["user"], options["organisation"])
        connection = Connection.objects.active_in(person.organisation).filter(name=options["connection"]).first()
        if connection is None:
            raise CommandError(f"Connection “{options['connection']}” not found in {person.organisation.slug}.")

        def confirm(releases: Releases) -> bool:
            if options["yes"]:
                return True
            return ask_confirmation(
                f"Roll “{options['connection']}” back to {get_label(releases.target)}, and then forward to "
                f"{get_label(releases.live)}? Type yes to continue: "
            )

        with as_command_error():
            # Without a `confirm` callback, the session runs only the read-only checks.
            session = ContractSession(connection, by=person, confirm=confirm if options["roll_back"] else None)
            has_passed = session.run(options["target"], self._print_finding)
            if not has_passed:
                raise CommandError("The contract checks did not pass.")
        if options["roll_back"]:
            self.stdout.write("All contract checks passed.")
        else:
            self.stdout.write("The read-only checks passed. To test a rollback too, add --roll-back.")

    def _print_finding(self, finding: Finding) -> None:
        self.stdout.write(f"{finding.level:<8} {finding.message}")
        self.stdout.flush()
