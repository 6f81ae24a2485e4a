"""Re-encrypt all stored credentials with the latest key in ENCRYPTION_KEYS."""

import sys
from typing import Any

from django.core.management.base import BaseCommand, CommandError

from apps.providers.connections import key_rotation
from apps.providers.connections.credentials import EncryptionKeysError


class Command(BaseCommand):
    """Rotates stored credentials to the latest encryption key."""

    help = "Seal every stored credential with the newest key of ENCRYPTION_KEYS. Safe to interrupt and to repeat."
    requires_system_checks = []  # skipped: loading every URL pattern is slow

    def handle(self, *args: Any, **options: Any) -> None:
        """Re-encrypt and report the result. Exit with 1 if a credential cannot be decrypted with any key."""
        try:
            rotated_count = key_rotation.reencrypt_all()
            key_status = key_rotation.get_key_usage()
        except EncryptionKeysError as error:
            raise CommandError(f"{error} Nothing was changed.") from None
        self.stdout.write(
            f"Sealed {rotated_count} with the newest key; {key_status.current_count} are sealed with it now."
        )
        for name in key_status.lost:
            self.stderr.write(f"No key opens {name}. It was left as it is: put its key back, or enter it again.")
        if not (key_status.outdated_count or key_status.lost):
            self.stdout.write("Nothing needs an older key. Take the others out of ENCRYPTION_KEYS, and start again.")
        sys.exit(1 if key_status.lost else 0)
