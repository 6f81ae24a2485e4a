"""Decides whether a list of encryption keys fits a dump, and tells a missing key from a damaged secret."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass, replace
from enum import Enum

from django.core.management.base import CommandError

from apps.portal.backup.dump import DumpSecrets
from apps.providers.encryption import LOST_KEY, EncryptionKeysError, get_key_status, list_key_fingerprints
from rollback_portal.text import join_names

MAX_LISTED_SECRETS = 10


class MissingKeyError(CommandError):
    """A backup or restore was refused because of its encryption keys."""


class KeyFault(Enum):
    """Why a list of keys does not fit. The value completes a sentence about the list."""

    INVALID = "is empty or has an invalid key"
    MISSING = "lacks a key that the portal was using"
    PROBABLY_MISSING = "does not decrypt every stored secret"


@dataclass(frozen=True)
class KeyCheck:
    """The result of a check. Secrets can be unreadable without a fault in the keys."""

    fault: KeyFault | None
    unreadable: list[str]
    secret_count: int

    def describe(self, subject: str = "ENCRYPTION_KEYS") -> str:
        """Return the fault and the names of the unreadable secrets, or "" if there are none."""
        sentences = [f"{subject} {self.fault.value}."] if self.fault else []
        if self.unreadable:
            # Users choose these names, so remove terminal controls.
            names = "".join(filter(str.isprintable, join_names(self.unreadable, limit=MAX_LISTED_SECRETS)))
            sentences.append(
                f"{len(self.unreadable)} of {self.secret_count} stored secrets cannot be decrypted: {names}."
            )
        return " ".join(sentences)


def check_keys(dump: DumpSecrets, keys: Sequence[str]) -> KeyCheck:
    """Try `keys` on every secret, and compare them with the keys that the portal was using."""
    try:
        unreadable = [
            secret.label
            for secret in dump.secrets
            if any(get_key_status(token, secret.context, keys=keys) == LOST_KEY for token in secret.tokens)
        ]
    except EncryptionKeysError:
        return KeyCheck(KeyFault.INVALID, [secret.label for secret in dump.secrets], len(dump.secrets))
    fault = _find_fault(dump, set(list_key_fingerprints(keys)), len(unreadable))
    return KeyCheck(fault, unreadable, len(dump.secrets))


def check_existing_backup(dump: DumpSecrets, keys: Sequence[str], *, other_keys: Sequence[str] = ()) -> KeyCheck:
    """Decide whether `keys` restore a backup whole. They do not if `other_keys` decrypt one more secret."""
    key_check = check_keys(dump, keys)
    if dump.secrets and not key_check.unreadable:
        return replace(key_check, fault=None)
    if len(check_keys(dump, [*keys, *other_keys]).unreadable) < len(key_check.unreadable):
        return replace(key_check, fault=KeyFault.MISSING)
    return key_check


def _find_fault(dump: DumpSecrets, fingerprints: set[str], unreadable_count: int) -> KeyFault | None:
    if dump.secrets and not unreadable_count and fingerprints.isdisjoint(dump.configured_keys):
        return None  # these keys are right, so the portal was last started with the wrong ones
    if dump.configured_keys:
        # The older keys of a rotation are needed only while some secret may depend on them.
        if not fingerprints.issuperset(dump.configured_keys if unreadable_count else dump.configured_keys[:1]):
            return KeyFault.MISSING
        # The portal itself can have been started with the wrong key. Its backups must not displace the good ones.
        return KeyFault.PROBABLY_MISSING if unreadable_count > max(1, len(dump.secrets) // 2) else None

    # Up to version 0.8, `backup` could register its own wrong keys, so matching fingerprints prove nothing.
    if not unreadable_count:
        return None
    if unreadable_count == 1 and len(dump.secrets) > 1 and fingerprints.issuperset(dump.registered_keys[:1]):
        return None
    return KeyFault.PROBABLY_MISSING
