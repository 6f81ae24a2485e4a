"""Freezes rollbacks or deployments from the command line. Requires only the database."""

from typing import Any

from django.core.management.base import BaseCommand, CommandParser

from apps.accounts.management.errors import as_command_error
from apps.deployments import lifecycle, validation
from apps.deployments.freezes.kill_switch import format_scope
from apps.deployments.freezes.lifecycle import freeze_all
from apps.deployments.freezes.shared_accounts import attach_shared_connections
from apps.rollbacks.blocked_runs import filter_blocked_by, list_freezable_runs
from apps.rollbacks.management.arguments import add_freeze_arguments, get_person_by_email, resolve_freeze_scope


class Command(BaseCommand):
    """freeze --user EMAIL --reason TEXT [--service SLUG [--environment NAME]] [--all] [--stops deployments]"""

    help = "Freeze rollbacks (the kill switch) or deployments, effective immediately."
    requires_system_checks = []  # they load every URL pattern, which is slow

    def add_arguments(self, parser: CommandParser) -> None:
        add_freeze_arguments(parser)

    def handle(self, *args: str, **options: Any) -> None:
        """Create the freeze. --all needs no extra permission, because shell access controls the installation."""
        person = get_person_by_email(options["user"], options["organisation"])
        target = resolve_freeze_scope(person, options)
        frozen_activity = options["stops"]  # for example, "deployments"
        with as_command_error():
            reason = validation.clean_text(options["reason"], "reason", limit=2000)
            if target.scope == "all":
                freeze = freeze_all(person.organisation, by=person, stops=frozen_activity, reason=reason)
            else:
                freeze = lifecycle.freeze(
                    person.organisation,
                    by=person,
                    stops=frozen_activity,
                    scope=target.scope,
                    service=target.service,
                    environment=target.environment,
                    reason=reason,
                )
        self.stdout.write(f"{freeze.stops.capitalize()} for {format_scope(freeze)} are frozen.")
        attach_shared_connections([freeze])  # a freeze also blocks runs that use the same provider account
        for run in filter_blocked_by(freeze, list_freezable_runs(freeze.organisation_id)):
            self.stdout.write(f"Blocked: {run.title}. {run.text}")
