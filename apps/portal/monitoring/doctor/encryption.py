"""Checks of the encryption keys and the stored secrets."""

from __future__ import annotations

from collections.abc import Iterator

from django.conf import settings

from apps.portal.monitoring.doctor.findings import ERROR, OK, WARNING, Finding
from apps.providers.connections import key_rotation
from apps.providers.encryption import EncryptionKeysError, encrypt
from apps.rollbacks.engine import known_keys
from rollback_portal.distribution import format_command

MAX_LISTED_SECRETS = 10  # of those that cannot be decrypted


def check_encryption_keys() -> Iterator[Finding]:
    """Check that this machine has the shared keys and can decrypt all stored secrets. Prints no secret."""
    try:
        known_keys.require_matching_keys()
    except known_keys.KeyMismatchError as mismatch_error:
        yield Finding(ERROR, str(mismatch_error))
    try:
        encrypt("", "doctor")  # a trial encryption detects a missing key even if no secret is stored yet
        key_usage = key_rotation.get_key_usage()
    except EncryptionKeysError as missing_error:
        yield Finding(ERROR, str(missing_error))
        return
    yield from _report_key_usage(key_usage)


def _report_key_usage(key_usage: key_rotation.KeyUsage) -> Iterator[Finding]:
    """Report the stored secrets that no key decrypts, and whether the old keys are still needed."""
    decryptable_count = key_usage.current_count + key_usage.outdated_count
    undecryptable_names = key_usage.lost
    if undecryptable_names:
        total_count = decryptable_count + len(undecryptable_names)
        names = ", ".join(undecryptable_names[:MAX_LISTED_SECRETS])
        if len(undecryptable_names) > MAX_LISTED_SECRETS:
            names += " and others"
        yield Finding(
            ERROR,
            f"{len(undecryptable_names)} of {total_count} stored secrets cannot be "
            f"decrypted with ENCRYPTION_KEYS: {names}. Restore the missing key or re-enter the secrets.",
        )
    else:
        yield Finding(OK, f"All stored secrets can be decrypted ({decryptable_count}).")

    if key_usage.outdated_count:
        yield Finding(
            WARNING,
            f"{key_usage.outdated_count} stored secrets are still encrypted with an old key. Run "
            f"`{format_command('portal reencrypt')}`, then remove the old key from ENCRYPTION_KEYS.",
        )
    elif len(settings.ENCRYPTION_KEYS) > 1 and not undecryptable_names:
        yield Finding(OK, "The old keys in ENCRYPTION_KEYS are no longer used and can be removed.")
