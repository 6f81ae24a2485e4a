"""`restore`: replace the database with a backup."""

from __future__ import annotations

from argparse import ArgumentParser
from datetime import datetime
from io import StringIO
from pathlib import Path
from typing import Any

from django.conf import settings
from django.core.management import call_command
from django.core.management.base import BaseCommand, CommandError
from django.db import DatabaseError, connection
from psycopg.errors import DeadlockDetected, LockNotAvailable

from apps.accounts.models import Organisation
from apps.core.clock import database_now
from apps.core.database_errors import is_connection_error
from apps.core.parsing import ParseError
from apps.people.management.errors import ask_confirmation
from apps.portal.backup import archive
from apps.portal.backup.replacement import get_owner_alias
from apps.portal.backup.restore_lock import hold_restore_lock
from apps.portal.backup.revocations import skipping
from apps.portal.backup.revocations.preview import format_preview
from apps.portal.backup.revocations.reapply import reapply_revocations
from apps.portal.backup.revocations.report import Report
from apps.portal.database.other_versions import require_other_versions_stopped
from apps.portal.database.version import require_supported_version
from apps.portal.management.commands.prepare import require_direct_connection
from apps.portal.warm_up import warm_up
from apps.rollbacks.engine import known_keys
from apps.rollbacks.engine.restore_guard import halt_as_copy
from apps.timeline.models import Event
from rollback_portal.instance.data_dir import DataDir
from rollback_portal.text import format_count


class Command(BaseCommand):
    """`restore FILE [--yes]`. Asks before overwriting data. The launcher handles `--dry-run` before Django starts."""

    help = "Replace all data with a backup. Use --dry-run to test a backup without changing anything."
    requires_system_checks = []

    def add_arguments(self, parser: ArgumentParser) -> None:
        parser.add_argument("file", type=Path, help="file created by the `backup` command")
        parser.add_argument("--yes", action="store_true", help="skip the confirmation prompt")
        skip_options = parser.add_mutually_exclusive_group()
        skip_options.add_argument(
            "--skip-changes-since",
            metavar="TIME",
            help="do not reapply the deactivations, passwords and other changes from this time on, such as "
            "“2026-08-18 14:02 UTC” or “2h ago”; revoked credentials stay revoked",
        )
        skip_options.add_argument(
            "--skip-later-changes", action="store_true", help="like --skip-changes-since with the time of the backup"
        )
        parser.add_argument(
            "--dry-run", action="store_true", help="restore into a temporary directory, verify the result and delete it"
        )
        parser.add_argument(
            "--check-keys", action="store_true", help="only check that ENCRYPTION_KEYS decrypts the backup's secrets"
        )
        parser.add_argument(
            "--ignore-missing-keys", action="store_true", help="restore even if ENCRYPTION_KEYS lacks a needed key"
        )

    def handle(self, *args: str, **options: Any) -> None:
        """Restore the backup, migrate it, freeze rollbacks, reapply revocations and print the next steps."""
        if options["dry_run"]:
            raise CommandError(
                "--dry-run requires a temporary Postgres server, which this command cannot start. Nothing "
                "was changed. Run `rollback-portal restore --dry-run FILE` on any machine instead."
            )
        path = archive.resolve_path(options["file"])
        if options["check_keys"]:
            key_check = archive.check_restore_keys(path)
            if options["verbosity"]:
                self.stdout.write(
                    key_check.describe() or f"All stored secrets can be decrypted ({key_check.secret_count})."
                )
            return
        warm_up()
        require_supported_version()
        require_direct_connection()
        skip_since = _get_skip_time(path, options["skip_changes_since"], skips_all=options["skip_later_changes"])
        key_check = archive.check_restore_keys(path, ignore_missing_keys=options["ignore_missing_keys"])
        if key_check.unreadable:
            self.stderr.write(
                f"Warning: {key_check.describe()} After the restore, append their key to ENCRYPTION_KEYS or "
                "re-enter them."
            )
            if key_check.fault:
                self.stderr.write("Until then, add --ignore-missing-keys to scheduled backups, or they may be refused.")
        require_other_versions_stopped(get_owner_alias())
        if not options["yes"] and (replaced_data := _describe_replaced_data()):
            self._confirm_overwrite(path, replaced_data, skip_since)
        with hold_restore_lock():
            manifest, report = _restore(path, skip_since)
        organisations = format_count(Organisation.objects.count(), "organisation")
        entries = format_count(Event.objects.count(), "audit log entry", "audit log entries")
        self.stdout.write(
            f"Restored the backup from {manifest.made_at}: {organisations}, {entries}. Provider state may have changed "
            "since then, so rollbacks are frozen pending review. "
            "See “After a restore” in docs/administer/backup-and-restore.md."
        )
        self.stdout.write(
            "After the review, lift the freeze under Rollbacks → Freezes, or run `unfreeze --all --user EMAIL "
            "--approver EMAIL --reason TEXT`. A team of one with break-glass omits --approver."
        )
        for line in report.format_lines():
            self.stdout.write(line)

    def _confirm_overwrite(self, path: Path, replaced_data: str, skip_since: datetime | None) -> None:
        backup_made_at, backup_heads = archive.read_position(path)
        for line in format_preview(backup_made_at, backup_heads, skip_since):
            self.stdout.write(line)
        prompt_text = f"This will replace all data for {replaced_data}. Type yes to continue: "
        if not ask_confirmation(prompt_text):
            self.stdout.write("")  # input that is not from a terminal does not end the prompt's line
            raise CommandError("Nothing was changed. To restore, type yes at the prompt or add --yes.")


def _restore(path: Path, skip_since: datetime | None) -> tuple[archive.Manifest, Report]:
    """Load, migrate and freeze the backup and reapply revocations, all in one transaction. Raises CommandError."""
    instance_name = _get_instance_name()  # the restore overwrites it
    # The next start must run `prepare`, for the demo data and this machine's keys.
    if (fingerprint_file := DataDir(settings.DATA_DIR).prepared).exists():
        fingerprint_file.write_text("")  # not deleted, because it also marks the data directory as used
    try:
        with archive.restore(path, skip_since=skip_since) as manifest:
            # Migrate, and accept the current keys, which may have changed since the backup.
            call_command("prepare", new_keys=True, stdout=StringIO())
            known_keys.set_instance_name(instance_name)  # web processes here would not start under another name
            halt_as_copy(f"a backup from {manifest.made_at}")  # freezes rollbacks
            return manifest, reapply_revocations()
    except DatabaseError as error:
        reason = str(error).partition("\n")[0]  # the other lines can quote a row, with its secrets
        if is_connection_error(error):  # possibly during the commit
            raise CommandError(f"The connection to Postgres was lost ({reason}). Run this command again.") from error
        if isinstance(error.__cause__, LockNotAvailable | DeadlockDetected):
            remedy = "End the other sessions that use the database, such as a running backup, and try again."
        else:
            remedy = "Fix the cause, or restore another backup."
        raise CommandError(f"Could not restore {path} ({reason}). Nothing was changed. {remedy}") from error
    except Exception as error:
        error.add_note("The restore was rolled back. Nothing was changed.")
        raise


def _get_skip_time(path: Path, text: str | None, *, skips_all: bool) -> datetime | None:
    """Return the time from which changes are not reapplied, or None to reapply all. Raises CommandError."""
    if text is None and not skips_all:
        return None
    backup_made_at, _ = archive.read_position(path)
    if text is None:
        return backup_made_at
    try:
        return skipping.parse_skip_time(text, backup_made_at, database_now())
    except ParseError as error:
        raise CommandError(f"--skip-changes-since: {error} Nothing was changed.") from None


def _describe_replaced_data() -> str:
    """Name up to three organisations that a restore would replace, or return "". A new database has no tables yet."""
    if Organisation._meta.db_table not in connection.introspection.table_names():
        return ""
    try:
        return ", ".join(Organisation.objects.values_list("name", flat=True)[:3])
    except DatabaseError:  # a damaged database is a reason to restore, so it must not prevent that
        return "all organisations in the unreadable database"


def _get_instance_name() -> str:
    try:
        return known_keys.get_instance_name()
    except DatabaseError:  # the database is damaged, so use the name that this machine runs under
        return str(settings.INSTANCE)
