"""Freezes rollbacks or deployments from the command line. Requires only the database."""

from typing import Any

from django.core.management.base import BaseCommand, CommandError, CommandParser

from apps.core.parsing.text import clean_text
from apps.deployments.freezes import (
    FreezeScheduleForm,
    attach_shared_connections,
    clean_schedule,
    format_scope,
    freeze_all,
    get_lift_warning,
    start_freeze,
)
from apps.deployments.models import REPEAT_INTERVALS, Freeze, ScheduleInput
from apps.people.management import as_command_error
from apps.rollbacks.management.arguments import add_freeze_arguments, get_person_by_email, resolve_freeze_scope


class Command(BaseCommand):
    """freeze --user EMAIL --reason TEXT [--service SLUG [--environment NAME]] [--all] [--stops deployments]"""

    help = "Freeze rollbacks or deployments. A deployment freeze can be scheduled."
    requires_system_checks = []  # they load every URL pattern, which is slow

    def add_arguments(self, parser: CommandParser) -> None:
        add_freeze_arguments(parser)
        parser.add_argument("--starts-at", metavar="TIME", help="such as 2030-01-04T18:00 (default: now)")
        parser.add_argument("--ends-at", metavar="TIME", help="end of the first occurrence (default: until lifted)")
        parser.add_argument("--time-zone", metavar="ZONE", help="such as Europe/Berlin (default: the organisation's)")
        parser.add_argument("--repeat", choices=list(REPEAT_INTERVALS), help="how often a deployment freeze recurs")
        parser.add_argument("--repeat-until", metavar="DATE", help="last date on which an occurrence may start")

    def handle(self, *args: str, **options: Any) -> None:
        """Create the freeze. --all needs no extra permission, because shell access controls the installation."""
        person = get_person_by_email(options["user"], options["organisation"])
        target = resolve_freeze_scope(person, options)
        frozen_activity = options["stops"]  # for example, "deployments"
        schedule = _parse_schedule(options, person.organisation.time_zone)
        with as_command_error():
            reason = clean_text(options["reason"], "reason", limit=2000)
            if target.scope == "all":
                # A freeze of all organisations cannot be scheduled, so this raises if any times were given.
                clean_schedule(person.organisation, schedule, stops=frozen_activity, scope="all")
                freeze = freeze_all(person.organisation, by=person, stops=frozen_activity, reason=reason)
            else:
                freeze = start_freeze(
                    person.organisation,
                    by=person,
                    stops=frozen_activity,
                    scope=target.scope,
                    service=target.service,
                    environment=target.environment,
                    reason=reason,
                    schedule=schedule,
                )
        if warning := get_lift_warning(freeze, person):
            self.stderr.write(f"Warning: {warning}")
        if freeze.starts_at:
            self.stdout.write(f"Scheduled a deployment freeze for {format_scope(freeze)} {freeze.schedule}.")
            self.stdout.write(f"ID: {freeze.pk}")
            return
        self.stdout.write(f"{freeze.stops.capitalize()} for {format_scope(freeze)} are frozen.")
        if freeze.stops == "rollbacks":
            self._report_blocked_runs(freeze)

    def _report_blocked_runs(self, freeze: Freeze) -> None:
        # Imported late, so that the kill switch takes effect without waiting for the planner to load.
        from apps.rollbacks.blocked_runs import filter_blocked_by, list_freezable_runs

        # Load the other connections to the frozen provider accounts, so that runs that use them are listed too.
        attach_shared_connections([freeze])
        for run in filter_blocked_by(freeze, list_freezable_runs(freeze.organisation_id)):
            self.stdout.write(f"Blocked: {run.title}. {run.text}")


def _parse_schedule(options: dict[str, Any], default_zone: str) -> ScheduleInput:
    form = FreezeScheduleForm(options, default_zone=default_zone)
    if not form.is_valid():
        problems = [f"--{name.replace('_', '-')}: {errors[0]}" for name, errors in form.errors.items()]
        raise CommandError(f"{' '.join(problems)} Nothing was changed.")
    return form.get_schedule()
