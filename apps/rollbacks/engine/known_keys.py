"""Rejects a process whose keys differ from those that this database is used with.

Each machine can generate separate keys and appear healthy, but users would be signed out between requests, and
credentials entered on one machine could not be decrypted on another. The database therefore stores key fingerprints,
never the keys, and a mismatch raises an error that explains what to copy.
"""

from __future__ import annotations

from dataclasses import asdict, dataclass

from django.conf import settings
from django.db import connection
from django.utils.crypto import salted_hmac

from apps.providers.connections import list_key_fingerprints
from apps.rollbacks.models import KnownKeys


class KeyMismatchError(Exception):
    """This process's keys differ from the database's. The message is shown to the operator."""


@dataclass(frozen=True)
class KeyFingerprints:
    """What every process must share: the fingerprints of two secrets, and the instance name used in cookies."""

    secret_key: str
    encryption_keys: list[str]  # latest first
    instance: str


def register_keys(*, check_instance: bool = False, is_portal_config: bool = True) -> str:
    """Check this process's key fingerprints against the database's, storing them if there are none yet.

    Returns the stored instance name, which is also compared if `check_instance` is set. Raises `KeyMismatchError`.
    Unset `is_portal_config` in a command, whose shell may lack some of the keys that the portal runs with.
    """
    local = _get_local_fingerprints()
    stored, is_new = KnownKeys.objects.get_or_create(pk=1, defaults=asdict(local))
    _require_match(local, stored, check_instance=check_instance)
    active_key = next(iter(local.encryption_keys), None)  # both key lists start with the active key
    is_rotated = active_key is not None and active_key not in stored.encryption_keys
    if is_rotated:
        # Compare-and-swap, so that a concurrent change by another process is not overwritten.
        unchanged_row = KnownKeys.objects.filter(pk=1, encryption_keys=stored.encryption_keys)
        unchanged_row.update(encryption_keys=[active_key, *stored.encryption_keys])
    if (is_portal_config or is_new or is_rotated) and stored.configured_keys != local.encryption_keys:
        KnownKeys.objects.filter(pk=1).update(configured_keys=local.encryption_keys)
    return str(stored.instance)


def require_matching_keys(*, check_instance: bool = False, using: str = "default") -> None:
    """Check the local keys against the stored ones, if any, without writing. Raises `KeyMismatchError`."""
    # This also runs before migrations, when the deferred column may not exist.
    if stored := KnownKeys.objects.using(using).defer("configured_keys").filter(pk=1).first():
        _require_match(_get_local_fingerprints(), stored, check_instance=check_instance)


def _require_match(local: KeyFingerprints, stored: KnownKeys, *, check_instance: bool) -> None:
    stored_fingerprints = KeyFingerprints(stored.secret_key, stored.encryption_keys, stored.instance)
    mismatches = list_mismatches(local, stored_fingerprints)
    if mismatches:
        raise KeyMismatchError(_format_mismatch(mismatches))
    if check_instance and local.instance != stored.instance:
        raise KeyMismatchError(
            f"PORTAL_INSTANCE is {local.instance} on this machine but {stored.instance} on the other machines "
            "that use this database. Users would be signed out between requests. Set "
            f"PORTAL_INSTANCE={stored.instance}."
        )


def accept_new_keys() -> None:
    """Replace the stored fingerprints with this process's, after a deliberate key change."""
    try:
        register_keys(is_portal_config=False)  # enough if no keys are stored yet, or if they still match
    except KeyMismatchError:
        KnownKeys.objects.filter(pk=1).update(**asdict(_get_local_fingerprints()))


def get_instance_name() -> str:
    """Return the stored instance name used in cookies, or the configured one if none is stored."""
    has_table = KnownKeys._meta.db_table in connection.introspection.table_names()
    stored = KnownKeys.objects.only("instance").first() if has_table else None  # the schema may be older
    return str(stored.instance if stored else settings.INSTANCE)


def set_instance_name(instance: str) -> None:
    """Change the instance name used in cookies, for a database copied from another instance."""
    KnownKeys.objects.update(instance=instance)


def list_mismatches(local: KeyFingerprints, stored: KeyFingerprints) -> list[str]:
    """Return the names of the settings in which this process's keys conflict with those stored in the database.

    Only the active (first) stored encryption key must be present locally, because it encrypts all new data.
    """
    mismatches = []
    if local.secret_key != stored.secret_key:
        mismatches.append("SECRET_KEY")
    active_key = next(iter(stored.encryption_keys), None)
    if active_key and active_key not in local.encryption_keys:
        mismatches.append("ENCRYPTION_KEYS")
    return mismatches


def get_secret_key_fingerprint() -> str:
    """Return a non-reversible fingerprint of this process's SECRET_KEY."""
    return salted_hmac("known keys", "", secret=settings.SECRET_KEY, algorithm="sha256").hexdigest()


def _get_local_fingerprints() -> KeyFingerprints:
    return KeyFingerprints(get_secret_key_fingerprint(), list_key_fingerprints(), settings.INSTANCE)


def _format_mismatch(mismatches: list[str]) -> str:
    consequences = {
        "SECRET_KEY": "users would be signed out between requests",
        "ENCRYPTION_KEYS": "stored credentials could not be decrypted",
    }
    consequence_text = " and ".join(consequences[name] for name in mismatches)
    return (
        f"This database was set up with different values for {' and '.join(mismatches)}, so "
        f"{consequence_text}. Copy `keys` from the original machine's data directory to "
        f"{settings.DATA_DIR / 'keys'}, or set the same environment variables. If you changed the keys "
        f"intentionally, run `{settings.CALLED('portal prepare --new-keys')}` once and copy them to every "
        "other machine."
    )
