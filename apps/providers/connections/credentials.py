"""Seal credentials so that a copy of the database alone is useless, and a sealed text fits only the row it
was made for.

The context (for example "connection:42") lies inside what is encrypted, because Fernet knows no associated
data.
"""

from __future__ import annotations

import contextlib
import json
from typing import Any

from cryptography.fernet import Fernet, InvalidToken, MultiFernet
from django.conf import settings
from django.utils.crypto import salted_hmac

from apps.providers.models import Connection
from rollback_portal.sdk.contract import Access

NEWEST, OLDER, LOST = "newest", "older", "lost"  # which key opens a sealed text; `lost`: none that there is


class SealBroken(Exception):
    """A sealed text cannot be opened, or belongs to another row; the text is a sentence for people."""


class KeysMissing(Exception):
    """ENCRYPTION_KEYS is empty or wrong; the text is a sentence for people."""


def seal(value: Any, context: str) -> str:
    """Return `value` (anything JSON can hold) sealed with the newest key, bound to `context`. Raises
    KeysMissing.
    """
    plain = json.dumps({"context": context, "value": value}, separators=(",", ":"), ensure_ascii=False)
    return _ring().encrypt(plain.encode()).decode()


def open_sealed(token: str, context: str) -> Any:
    """Return what was sealed for `context`. Raises SealBroken or KeysMissing."""
    try:
        opened = json.loads(_ring().decrypt(token.encode()))
    except (InvalidToken, ValueError):
        raise SealBroken(
            "The stored credentials cannot be opened: none of the keys in ENCRYPTION_KEYS fits. "
            "Put the old key back, or enter the credentials again."
        ) from None
    if opened["context"] != context:
        raise SealBroken("The stored credentials belong to another connection. Enter the credentials again.")
    return opened["value"]


def rotate(token: str) -> str:
    """Return the sealed text sealed again with the newest key; its context stays. Raises SealBroken or
    KeysMissing.
    """
    try:
        return _ring().rotate(token.encode()).decode()
    except InvalidToken:
        raise SealBroken("The stored credentials cannot be opened: none of the keys in ENCRYPTION_KEYS fits.") from None


def key_of(token: str, context: str = "") -> str:
    """Return whether the `newest` key opens a sealed text, an `older` one, or none that there is (`lost`).

    With a `context`, a text that was sealed for another one is lost as well.
    """
    for number, key in enumerate(_keys()):
        with contextlib.suppress(InvalidToken):
            opened = json.loads(key.decrypt(token.encode()))
            if context and opened["context"] != context:
                return LOST
            return OLDER if number else NEWEST
    return LOST


def fingerprints() -> list[str]:
    """Return by what each key is known again, the newest first. Nobody finds a key by it."""
    return [salted_hmac("known keys", "", secret=key, algorithm="sha256").hexdigest() for key in _texts()]


def looks_sealed(value: Any) -> bool:
    """Return whether a value is a text as `seal` makes them: the version, and four bytes of time that are 0."""
    return isinstance(value, str) and value.startswith("gAAAA")


def _ring() -> MultiFernet:
    return MultiFernet(_keys())


def _keys() -> list[Fernet]:
    """Return the keys, the newest first; read each time, so that new keys need no more than a new setting."""
    keys = _texts()
    if not keys:
        raise KeysMissing("ENCRYPTION_KEYS is not set, so credentials can be neither stored nor used.")
    try:
        return [Fernet(key) for key in keys]
    except ValueError:
        raise KeysMissing(
            "ENCRYPTION_KEYS holds a text that is not a key. Make one with: "
            "python -c 'from cryptography.fernet import Fernet; print(Fernet.generate_key().decode())'"
        ) from None


def _texts() -> list[str]:
    given = settings.ENCRYPTION_KEYS
    keys = [key.strip().rstrip("=") for key in (given.split(",") if isinstance(given, str) else given)]
    return [key + "=" * (-len(key) % 4) for key in keys if key]  # `cut -d=` and the like lose the end of a key


def context_of(connection: Connection) -> str:
    """Return what the seal of this connection is bound to, so that a sealed text fits no other row."""
    return f"connection:{connection.pk}"


def names_of_credentials(connection: Connection) -> frozenset[str]:
    """Return which credentials are stored; none where they cannot be opened, so that all have to be entered again."""
    try:
        return frozenset(access(connection).credentials)
    except (SealBroken, KeysMissing):
        return frozenset()


def access(connection: Connection) -> Access:
    """Return how to reach the account: its address, settings and opened credentials.

    Raises sealing.SealBroken or sealing.KeysMissing, both with a sentence for people.
    """
    sealed = connection.sealed_credentials
    opened = open_sealed(sealed, context_of(connection)) if sealed else {}
    return Access(connection.base_url, connection.settings, opened, connection.name)
