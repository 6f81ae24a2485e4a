"""Re-encrypt all stored credentials with the latest key in ENCRYPTION_KEYS."""

import sys

from django.core.management.base import BaseCommand, CommandError

from apps.providers.connections import key_rotation
from apps.providers.encryption import EncryptionKeysError


class Command(BaseCommand):
    """Rotates stored credentials to the latest encryption key."""

    help = "Re-encrypt all stored credentials with the newest key in ENCRYPTION_KEYS. Safe to interrupt and rerun."
    requires_system_checks = []  # skipped: loading every URL pattern is slow

    def handle(self, *args: object, **options: object) -> None:
        """Re-encrypt and report the result. Exit with 1 if a credential cannot be decrypted with any key."""
        try:
            rotated_count = key_rotation.reencrypt_all()
            key_status = key_rotation.get_key_usage()
        except EncryptionKeysError as error:
            raise CommandError(f"{error} Nothing was changed.") from None
        self.stdout.write(
            f"Re-encrypted {rotated_count} credentials; {key_status.current_count} now use the newest key."
        )
        for name in key_status.lost:
            self.stderr.write(f"Could not decrypt {name} with any key; skipped. Restore its key or re-enter the value.")
        if not (key_status.outdated_count or key_status.lost):
            self.stdout.write("Older keys are no longer in use. Remove them from ENCRYPTION_KEYS and restart.")
        sys.exit(1 if key_status.lost else 0)
