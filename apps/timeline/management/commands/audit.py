"""`audit`: verify the audit log's hash chains, export the log, or print the anchors' public key."""

from __future__ import annotations

import os
from argparse import ArgumentParser
from collections.abc import Iterator
from datetime import date, datetime, time, timedelta
from pathlib import Path
from typing import Any, NamedTuple
from zoneinfo import ZoneInfo

from django.conf import settings
from django.core.management.base import BaseCommand, CommandError
from django.db import transaction
from django.db.models import Model

from apps.core.exceptions import ApplicationError
from apps.timeline.anchors import signatures
from apps.timeline.audit import daily_check, export
from apps.timeline.audit.export import ExportedOrganisation
from apps.timeline.audit_log import SYSTEM, record_event
from apps.timeline.events import AUDIT_LOG_EXPORTED
from rollback_portal.console import use_utf8_output
from rollback_portal.text import format_count


class DateRange(NamedTuple):
    """An inclusive range of days. None means unbounded."""

    first: date | None
    last: date | None


class Command(BaseCommand):
    """Exit 0 if every chain is intact and matches its anchors; otherwise exit 1 with the first bad entry."""

    help = "Verify the audit log against its anchors, export it, or print the public key for anchors."
    requires_system_checks = []  # the checks load every URL, which is slow

    def add_arguments(self, parser: ArgumentParser) -> None:
        parser.add_argument("action", choices=["verify", "export", "key"], help="action to perform")
        parser.add_argument("--organisation", metavar="SLUG", help="export only this organisation (default: all)")
        for name, boundary in (("--since", "first"), ("--until", "last")):
            parser.add_argument(
                name, metavar="DAY", type=date.fromisoformat, help=f"{boundary} day to export, as YYYY-MM-DD"
            )
        parser.add_argument("--output", metavar="FILE", type=Path, help="file to export to (default: standard output)")

    def handle(self, *args: str, **options: Any) -> None:
        if options["action"] == "verify":
            self._verify()
        elif options["action"] == "export":
            self._export(options["organisation"], options["output"], DateRange(options["since"], options["until"]))
        else:
            self._print_public_key()

    def _verify(self) -> None:
        try:
            report = daily_check.verify_all()
        except signatures.SigningKeyError as error:
            raise CommandError(f"{error} The audit log was not verified.") from None
        if report.faults:
            raise CommandError("\n".join(report.faults))
        erased_note = f" ({report.erased} with an erased name)" if report.erased else ""
        self.stdout.write(
            f"The audit log is intact: {report.records} entries verified{erased_note}. "
            f"{_describe_anchors(report.anchors)}"
        )

    def _export(self, slug: str | None, output: Path | None, days: DateRange) -> None:
        if days.first and days.last and days.first > days.last:
            raise CommandError("--since must not be later than --until. Nothing was exported.")
        organisations = daily_check.OrganisationModel.objects.order_by("slug")
        organisations = list(organisations.filter(slug=slug) if slug else organisations)
        if slug and not organisations:
            raise CommandError(f"Organisation “{slug}” not found. Nothing was exported.")
        for organisation in organisations:
            _record_export(organisation, days)
        try:
            self._write_export(organisations, output, days)
        except ApplicationError as error:
            raise CommandError(error.message) from None

    def _write_export(self, organisations: list[ExportedOrganisation], output: Path | None, days: DateRange) -> None:
        if output is None:
            use_utf8_output()  # a replaced character would break the hash chain
            for organisation in organisations:
                for line in _iter_lines(organisation, days):
                    self.stdout.write(line, ending="")
            return
        caller_directory = Path(os.environ.get("PORTAL_CALLED_FROM", "."))  # where the user ran the `portal` command
        path = (caller_directory / output.expanduser()).resolve()
        try:
            entry_count = _write_file(path, organisations, days)
        except OSError as error:
            raise CommandError(f"Could not write {path} ({error.strerror}).") from None
        entries = format_count(entry_count, "entry", "entries")
        self.stderr.write(f"Exported {entries} from {format_count(len(organisations), 'organisation')} to {path}.")

    def _print_public_key(self) -> None:
        try:
            self.stdout.write(signatures.get_active_key().public)
        except signatures.SigningKeyError as error:
            raise CommandError(str(error)) from None


def _describe_anchors(anchor_count: int) -> str:
    if anchor_count:
        return f"All {anchor_count} anchors in {settings.ANCHOR_FILE} match."
    return f"No anchors found in {settings.ANCHOR_FILE}, so only the hash chains were verified."


@transaction.atomic
def _record_export(organisation: Model, days: DateRange) -> None:
    """Record the export in the audit log first, so that the export includes this event."""
    period = f", from {days.first}" if days.first else ""
    if days.last:
        period += f", until {days.last}"
    record_event(AUDIT_LOG_EXPORTED, organisation, by=SYSTEM, period=period)


def _iter_lines(organisation: ExportedOrganisation, days: DateRange) -> Iterator[str]:
    """Export whole days in the organisation's time zone."""
    zone = ZoneInfo(organisation.time_zone)
    since = datetime.combine(days.first, time(), zone) if days.first else None
    until = datetime.combine(days.last + timedelta(days=1), time(), zone) if days.last else None
    return export.iter_export_lines(organisation, since, until)


def _write_file(path: Path, organisations: list[ExportedOrganisation], days: DateRange) -> int:
    """Write the export atomically with mode 0600 and return the number of entries."""
    temp_path = path.with_name(path.name + ".part")
    temp_path.unlink(missing_ok=True)
    entry_count = 0
    descriptor = os.open(temp_path, os.O_WRONLY | os.O_CREAT | os.O_EXCL, 0o600)
    with os.fdopen(descriptor, "w", encoding="utf-8") as file:
        for organisation in organisations:
            lines = _iter_lines(organisation, days)
            header = next(lines)
            file.write(header)
            for line in lines:
                file.write(line)
                entry_count += 1
        file.flush()
        os.fsync(file.fileno())
    temp_path.replace(path)
    return entry_count
