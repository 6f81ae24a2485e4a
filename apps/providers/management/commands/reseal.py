"""Seals everything stored with the newest of ENCRYPTION_KEYS."""

import sys
from typing import Any

from django.core.management.base import BaseCommand, CommandError

from apps.providers.connections import key_rotation
from apps.providers.connections.credentials import KeysMissing


class Command(BaseCommand):
    """reseal"""

    help = "Seal every stored credential with the newest key of ENCRYPTION_KEYS. Safe to interrupt and to repeat."
    requires_system_checks = []  # they read every address of the portal, and somebody waits

    def handle(self, *args: Any, **options: Any) -> None:
        """Say what was done and what is left. Exit 1 where something cannot be opened by any key."""
        try:
            done = key_rotation.reseal()
            now = key_rotation.standing()
        except KeysMissing as missing:
            raise CommandError(f"{missing} Nothing was changed.") from None
        self.stdout.write(f"Sealed {done} with the newest key; {now.newest} are sealed with it now.")
        for name in now.lost:
            self.stderr.write(f"No key opens {name}. It was left as it is: put its key back, or enter it again.")
        if not (now.older or now.lost):
            self.stdout.write("Nothing needs an older key. Take the others out of ENCRYPTION_KEYS, and start again.")
        sys.exit(1 if now.lost else 0)
