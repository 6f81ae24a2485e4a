"""Encryption of secrets at rest: a database dump alone is useless, and a ciphertext fits only its row.

The context (such as "connection:42") is part of the plaintext, because Fernet does not support associated data.
"""

from __future__ import annotations

import contextlib
import json
from collections.abc import Sequence
from typing import Any

from cryptography.fernet import Fernet, InvalidToken, MultiFernet
from django.conf import settings
from django.utils.crypto import salted_hmac

NEWEST_KEY, OLDER_KEY, LOST_KEY = "newest", "older", "lost"  # which key decrypts a token; `lost`: none


class DecryptionError(Exception):
    """A token cannot be decrypted or belongs to another row. The message is shown to users."""


class EncryptionKeysError(Exception):
    """ENCRYPTION_KEYS is empty or invalid. The message is shown to users."""


def encrypt(value: object, context: str) -> str:
    """Encrypt a JSON-serializable value with the newest key, bound to `context`. Raises EncryptionKeysError."""
    plaintext = json.dumps({"context": context, "value": value}, separators=(",", ":"), ensure_ascii=False)
    return _get_key_ring().encrypt(plaintext.encode()).decode()


def decrypt(token: str, context: str) -> Any:
    """Decrypt a token that was encrypted for `context`. Raises DecryptionError or EncryptionKeysError."""
    try:
        envelope = json.loads(_get_key_ring().decrypt(token.encode()))
    except InvalidToken, ValueError:
        raise DecryptionError(
            "Could not decrypt the stored credentials with any key in ENCRYPTION_KEYS. Restore the old key "
            "or re-enter the credentials."
        ) from None
    if envelope["context"] != context:
        raise DecryptionError("The stored credentials belong to a different connection. Re-enter the credentials.")
    return envelope["value"]


def rotate(token: str) -> str:
    """Re-encrypt a token with the newest key, keeping its context.

    Raises DecryptionError or EncryptionKeysError.
    """
    try:
        return _get_key_ring().rotate(token.encode()).decode()
    except InvalidToken:
        raise DecryptionError("Could not decrypt the stored credentials with any key in ENCRYPTION_KEYS.") from None


def get_key_status(token: str, context: str = "", *, keys: Sequence[str] | None = None) -> str:
    """Return which key decrypts the token: `newest`, `older` or none (`lost`).

    If `context` is given, a token that was encrypted for another context is also `lost`. `keys` defaults to
    ENCRYPTION_KEYS.
    """
    for index, key in enumerate(_load_keys(keys)):
        with contextlib.suppress(InvalidToken):
            envelope = json.loads(key.decrypt(token.encode()))
            if context and envelope["context"] != context:
                return LOST_KEY
            return NEWEST_KEY if index == 0 else OLDER_KEY
    return LOST_KEY


def list_key_fingerprints(keys: Sequence[str] | None = None) -> list[str]:
    """Return a non-reversible fingerprint of each key, newest first."""
    return [salted_hmac("known keys", "", secret=key, algorithm="sha256").hexdigest() for key in _get_key_strings(keys)]


def looks_encrypted(value: object) -> bool:
    """Return True if the value starts like a Fernet token: the version byte, then zero timestamp bytes."""
    return isinstance(value, str) and value.startswith("gAAAA")


def _get_key_ring() -> MultiFernet:
    return MultiFernet(_load_keys())


def _load_keys(keys: Sequence[str] | None = None) -> list[Fernet]:
    """Return the keys, newest first. Not cached, so a settings change takes effect immediately."""
    keys = _get_key_strings(keys)
    if not keys:
        raise EncryptionKeysError("ENCRYPTION_KEYS is not set. Credentials cannot be stored or used.")
    try:
        return [Fernet(key) for key in keys]
    except ValueError:
        raise EncryptionKeysError(
            "ENCRYPTION_KEYS contains an invalid key. Generate a key with: python -c 'from "
            "cryptography.fernet import Fernet; print(Fernet.generate_key().decode())'"
        ) from None


def _get_key_strings(override: Sequence[str] | None) -> list[str]:
    configured_keys = settings.ENCRYPTION_KEYS if override is None else override
    raw_keys = configured_keys.split(",") if isinstance(configured_keys, str) else configured_keys
    keys = []
    for raw_key in raw_keys:
        key = raw_key.strip().rstrip("=")
        if key:
            # Pad the Base64 to a multiple of four characters. Tools such as `cut -d=` drop the padding.
            padding_length = -len(key) % 4
            keys.append(key + "=" * padding_length)
    return keys
