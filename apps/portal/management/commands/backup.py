"""`backup`: write the whole installation to one file."""

from __future__ import annotations

from argparse import ArgumentParser
from pathlib import Path

from django.core.management.base import BaseCommand

from apps.portal.backup import archive
from rollback_portal.distribution import format_command


class Command(BaseCommand):
    """`backup FILE [--ignore-missing-keys]`. Works while the portal is running."""

    help = "Back up the installation, including its secrets, to a single file. Safe to run while the portal is running."
    requires_system_checks = []  # the checks load every URL, which is slow

    def add_arguments(self, parser: ArgumentParser) -> None:
        parser.add_argument("file", type=Path, help="backup file to create (store it encrypted)")
        parser.add_argument(
            "--ignore-missing-keys", action="store_true", help="back up even if ENCRYPTION_KEYS lacks a needed key"
        )

    def handle(self, *args: str, file: Path, ignore_missing_keys: bool, **options: object) -> None:
        """Write the backup and print how to test restoring it."""
        path = archive.resolve_path(file)
        warnings = archive.create(path, ignore_missing_keys=ignore_missing_keys)
        for warning in warnings:
            self.stderr.write(f"Warning: {warning}")
        size_megabytes = path.stat().st_size / 1e6
        self.stderr.write(
            f"Backup written to {path} ({size_megabytes:.1f} MB). The file contains the encryption "
            f"keys, so store it encrypted. To test a restore, run: {format_command('portal restore')} --dry-run "
            f"{file}"
        )
