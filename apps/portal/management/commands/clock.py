"""`clock`: show whether the database's clock is in doubt, or confirm that it is right."""

from __future__ import annotations

from argparse import ArgumentParser
from typing import Any

from django.core.management.base import BaseCommand

from apps.portal.database.clock_jumps import confirm_clock
from apps.portal.monitoring.doctor.database import check_clock


class Command(BaseCommand):
    help = "Show the database's clock and its latest jump, or confirm that it is right so that retention resumes."
    requires_system_checks = []  # the checks load every URL, which is slow

    def add_arguments(self, parser: ArgumentParser) -> None:
        parser.add_argument("action", choices=["show", "confirm"], help="action to perform")

    def handle(self, *args: str, **options: Any) -> None:
        if options["action"] == "confirm":
            self.stdout.write(f"Confirmed that it is {confirm_clock():%Y-%m-%d %H:%M} UTC. Retention is running.")
        else:
            self.stdout.write("\n".join(finding.text for finding in check_clock()))
