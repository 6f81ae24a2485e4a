"""Runs an adapter's contract checks against a test project."""

import os
from pathlib import Path
from typing import Any

from django.core.management.base import BaseCommand, CommandError, CommandParser

from apps.people.management import as_command_error, ask_confirmation
from apps.providers.models import Connection
from apps.rollbacks.contract_checks.report import ContractReport
from apps.rollbacks.contract_checks.round_trips import RoundTrip, toggles_flags
from apps.rollbacks.contract_checks.session import ContractSession
from apps.rollbacks.management.arguments import get_person_by_email
from rollback_portal.sdk.contract import Finding, Provider


class Command(BaseCommand):
    """check-contract CONNECTION --user EMAIL [--target RELEASE | --flag KEY] [--roll-back] [--report FILE]"""

    help = "Check a hosting or flag adapter against your own test project. Read-only unless you pass --roll-back."
    requires_system_checks = []  # they load every URL pattern, which is slow

    def add_arguments(self, parser: CommandParser) -> None:
        parser.add_argument("connection", metavar="CONNECTION", help="name of a saved connection to a test project")
        parser.add_argument("--user", required=True, metavar="EMAIL", help="acting user, recorded in the audit log")
        parser.add_argument("--organisation", metavar="SLUG", help="required if the user belongs to several")
        parser.add_argument("--target", default="", metavar="RELEASE", help="default: the release before the live one")
        parser.add_argument("--flag", default="", metavar="KEY", help="the flag to check, for a feature flag provider")
        parser.add_argument("--report", type=Path, metavar="FILE", help="write a JSON report without values or secrets")
        parser.add_argument("--roll-back", action="store_true", help="also roll back or toggle, and then undo that")
        parser.add_argument("--yes", action="store_true", help="do not ask for confirmation")

    def handle(self, *args: Any, **options: Any) -> None:
        """Test a connection against the provider contract. Exit with 1 if a check fails or is not allowed."""
        person = get_person_by_email(options["user"], options["organisation"])
        connection = Connection.objects.active_in(person.organisation).filter(name=options["connection"]).first()
        if connection is None:
            raise CommandError(f"Connection “{options['connection']}” not found in {person.organisation.slug}.")

        def confirm(trip: RoundTrip) -> bool:
            if options["yes"]:
                return True
            for name, value in connection.settings.items():  # the connection's name can hide a production project
                self.stdout.write(f"{name}: {value}")
            return ask_confirmation(
                f"Switch “{options['connection']}” to {trip.away.label}, and then back to "
                f"{trip.back.label}? Type yes to continue: "
            )

        with as_command_error():
            # Without a `confirm` callback, the session runs only the read-only checks.
            session = ContractSession(connection, by=person, confirm=confirm if options["roll_back"] else None)
            target_name = _get_target_name(session.provider, options["target"], options["flag"])
            if options["report"]:
                path = Path(os.environ.get("PORTAL_CALLED_FROM", "."), options["report"])  # from the user's directory
                has_passed = self._run_with_report(session, target_name, path)
            else:
                has_passed = session.run(target_name, self._print_finding)
            if not has_passed:
                raise CommandError("The contract checks did not pass.")
        if options["roll_back"]:
            self.stdout.write("All contract checks passed.")
        else:
            self.stdout.write("The read-only checks passed. To test a rollback too, add --roll-back.")

    def _run_with_report(self, session: ContractSession, target_name: str, path: Path) -> bool:
        """Run the checks, and write the report however they end."""
        report = ContractReport(session.provider, session.connection, target_name)

        def add_finding(finding: Finding) -> None:
            report.findings.append(finding)
            self._print_finding(finding)

        _write_report(path, "")  # an unwritable path must fail before any request
        try:
            with report.capture():
                return session.run(target_name, add_finding)
        finally:
            _write_report(path, report.serialize(mode=session.mode, result=session.result))
            self.stdout.write(f"Wrote the report to {path.absolute()}.")

    def _print_finding(self, finding: Finding) -> None:
        self.stdout.write(f"{finding.level:<8} {finding.message}")
        self.stdout.flush()


def _get_target_name(provider: Provider, release: str, flag: str) -> str:
    if toggles_flags(provider):
        if release or not flag:
            raise CommandError(f"For {provider.name}, name a test flag with --flag KEY, and leave out --target.")
    elif flag:
        raise CommandError(f"The checks for {provider.name} switch releases. Leave out --flag.")
    return flag or release


def _write_report(path: Path, content: str) -> None:
    try:
        path.write_text(content, encoding="utf-8")
    except OSError as error:
        raise CommandError(f"Could not write {path}: {error.strerror}. Pass another file to --report.") from error
