"""Lists and approves an organisation's unreviewed changes, as the server's operator."""

from typing import Any

from django.core.management.base import BaseCommand, CommandParser

from apps.approvals.baseline import review
from apps.people.management import as_command_error, get_organisation


class Command(BaseCommand):
    """baseline --organisation SLUG [--approve HASH]"""

    help = "List the changes since an organisation's approval baseline, or approve them without a second user."
    requires_system_checks = []  # slow: the checks load every URL route

    def add_arguments(self, parser: CommandParser) -> None:
        parser.add_argument("--organisation", required=True, metavar="SLUG", help="the organisation")
        parser.add_argument("--approve", metavar="HASH", help="approve the changes that were listed with this hash")

    def handle(self, *args: str, **options: Any) -> None:
        organisation = get_organisation(options["organisation"])
        if options["approve"] is not None:
            with as_command_error():
                changes = review.approve_as_operator(organisation, options["approve"])
            self.stdout.write("Approved the changes." if changes else "No unreviewed changes.")
            return
        summary = review.build_summary(organisation)
        for item in summary.items:
            line = f"- {item.group} {item.effect}".strip()
            self.stdout.write("".join(char if char.isprintable() else ascii(char)[1:-1] for char in line))
        hint = f"To approve these changes, add --approve {summary.changes_hash}"
        self.stdout.write(hint if summary.items else "No unreviewed changes.")
