"""`backup`: write the whole installation to one file."""

from __future__ import annotations

import os
from argparse import ArgumentParser
from pathlib import Path

from django.core.management.base import BaseCommand

from apps.portal.backup import archive
from rollback_portal.distribution import format_command


class Command(BaseCommand):
    """`backup FILE`. Works while the portal is running."""

    help = "Back up the installation, including its secrets, to a single file. Safe to run while the portal is running."
    requires_system_checks = []  # the checks load every URL, which is slow

    def add_arguments(self, parser: ArgumentParser) -> None:
        parser.add_argument("file", type=Path, help="backup file to create (store it encrypted)")

    def handle(self, *args: str, file: Path, **options: object) -> None:
        """Write the backup and print how to test restoring it."""
        caller_dir = Path(os.environ.get("PORTAL_CALLED_FROM", "."))  # where the user ran the launcher
        path = (caller_dir / file.expanduser()).resolve()
        archive.create(path)
        size_megabytes = path.stat().st_size / 1e6
        self.stderr.write(
            f"Backup written to {path} ({size_megabytes:.1f} MB). The file contains the encryption "
            f"keys, so store it encrypted. To test a restore, run: {format_command('portal restore')} --dry-run "
            f"{file}"
        )
