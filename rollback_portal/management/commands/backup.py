"""`backup`: write one file with everything."""

from __future__ import annotations

import os
from argparse import ArgumentParser
from pathlib import Path
from typing import Any

from django.core.management.base import BaseCommand

from rollback_portal import backup
from rollback_portal.distribution import called


class Command(BaseCommand):
    """`backup FILE`: works while the portal runs."""

    help = "Write a backup of everything, secrets included, into one file. The portal can go on running."
    requires_system_checks = []  # they read every address of the portal, and somebody waits

    def add_arguments(self, parser: ArgumentParser) -> None:
        """Take the file."""
        parser.add_argument("file", type=Path, help="a new file; keep it encrypted")

    def handle(self, *args: Any, **options: Any) -> None:
        """Write it, and say how it is proven."""
        path = (Path(os.environ.get("PORTAL_CALLED_FROM", ".")) / options["file"].expanduser()).resolve()
        backup.write(path)
        self.stderr.write(
            f"Everything is in {path} ({path.stat().st_size / 1e6:.1f} MB). It holds the keys beside the data: keep it "
            f"encrypted. To prove that it can be restored: {called('portal restore')} --aside {options['file']}"
        )
