"""Refuses to work with other keys than those that this database is used with.

Each machine can make keys of its own, and everything then looks well. But people are signed out from page to page, and
credentials that were entered at one machine cannot be opened at the other. So the database keeps fingerprints of the
keys, never the keys, and whoever comes with others is told what to bring.
"""

from __future__ import annotations

from dataclasses import asdict, dataclass

from django.conf import settings
from django.db import connection
from django.utils.crypto import salted_hmac

from apps.providers.connections import credentials
from apps.rollbacks.models import KnownKeys


class OtherKeys(Exception):
    """This process has other keys than the database is used with; the text is for people."""


@dataclass(frozen=True)
class Keys:
    """What must be equal in every process: two secrets by their fingerprints, and the name that cookies carry."""

    secret_key: str
    encryption_keys: list[str]  # the newest first
    instance: str


def make_known(*, cookies: bool = False) -> str:
    """Compare our keys with the known ones, and return the name that cookies carry. Raises OtherKeys.

    Who comes first decides. A new key that was put before a known one becomes known. `cookies`: that name as well.
    """
    ours = _ours()
    known, _ = KnownKeys.objects.get_or_create(pk=1, defaults=asdict(ours))
    _compare(ours, known, cookies=cookies)
    newest = ours.encryption_keys[:1]
    if newest and newest[0] not in known.encryption_keys:
        before = KnownKeys.objects.filter(pk=1, encryption_keys=known.encryption_keys)
        before.update(encryption_keys=[*newest, *known.encryption_keys])
    return str(known.instance)


def demand(*, cookies: bool = False, using: str = "default") -> None:
    """Compare our keys with the known ones, where there are any, and write nothing. Raises OtherKeys."""
    if known := KnownKeys.objects.using(using).filter(pk=1).first():
        _compare(_ours(), known, cookies=cookies)


def _compare(ours: Keys, known: KnownKeys, *, cookies: bool) -> None:
    if other := differing(ours, Keys(known.secret_key, known.encryption_keys, known.instance)):
        raise OtherKeys(_sentence(other))
    if cookies and ours.instance != known.instance:
        raise OtherKeys(
            f"PORTAL_INSTANCE is {ours.instance} here and {known.instance} at the others that use this database, so "
            f"people would be signed out from page to page. Start with PORTAL_INSTANCE={known.instance}."
        )


def renew() -> None:
    """Let the keys of this process be the known ones, because somebody has changed them on purpose."""
    try:
        make_known()
    except OtherKeys:
        KnownKeys.objects.filter(pk=1).update(**asdict(_ours()))


def known_name() -> str:
    """Return the name that the cookies of this database carry; ours where it knows none yet."""
    has_table = KnownKeys._meta.db_table in connection.introspection.table_names()
    known = KnownKeys.objects.first() if has_table else None
    return str(known.instance if known else settings.INSTANCE)


def rename(instance: str) -> None:
    """Let cookies carry another name, because the database has come from elsewhere."""
    KnownKeys.objects.update(instance=instance)


def differing(ours: Keys, known: Keys) -> list[str]:
    """Return the variables that keep a process from working beside those that the database knows. Pure.

    Whoever has the key that seals today can open what the others seal, whatever older ones they have.
    """
    sealing = known.encryption_keys[:1]
    return [
        *(["SECRET_KEY"] if ours.secret_key != known.secret_key else []),
        *(["ENCRYPTION_KEYS"] if not set(sealing) <= set(ours.encryption_keys) else []),
    ]


def _ours() -> Keys:
    secret = salted_hmac("known keys", "", secret=settings.SECRET_KEY, algorithm="sha256").hexdigest()
    return Keys(secret, credentials.fingerprints(), settings.INSTANCE)


def _sentence(other: list[str]) -> str:
    harm = {
        "SECRET_KEY": "people would be signed out from page to page",
        "ENCRYPTION_KEYS": "stored credentials could not be opened",
    }
    follows = " and ".join(harm[name] for name in other)
    return (
        f"This database is used with another {' and other '.join(other)}: {follows}. "
        "Bring them over from the machine that was there first: copy `keys` in its data directory to "
        f"{settings.DATA_DIR / 'keys'}, or set the same variables. If they were changed on purpose, run "
        f"`{settings.CALLED('portal prepare --new-keys')}` once, and bring them to every other machine."
    )
