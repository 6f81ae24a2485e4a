"""Seals everything that is stored with the newest key, so that an older one can be taken out of ENCRYPTION_KEYS.

Credentials of connections and the secrets of authenticator apps and recovery codes are all that is sealed. Each
organisation's connections, and each account's secret, are one transaction: what was done stays done, and a repetition
goes on with the rest.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from dataclasses import dataclass, field
from typing import Any

from allauth.mfa.models import Authenticator
from django.db import transaction

from apps.accounts.models import Organisation
from apps.providers.connections import credentials
from apps.providers.connections.credentials import LOST, NEWEST, OLDER
from apps.providers.events import CREDENTIALS_RESEALED
from apps.providers.models import Connection
from apps.timeline.audit_log import SYSTEM, record

SEALED = Authenticator.objects.exclude(type=Authenticator.Type.WEBAUTHN)  # a passkey has nothing secret here


@dataclass
class Standing:
    """How many sealed things there are by the key that opens them; `lost` names those that none opens."""

    newest: int = 0
    older: int = 0
    lost: list[str] = field(default_factory=list)

    def add(self, key: str, name: str) -> None:
        """Count one thing."""
        if key == LOST:
            self.lost.append(name)
        elif key == OLDER:
            self.older += 1
        else:
            self.newest += 1


def standing() -> Standing:
    """Open everything that is sealed once, and return what still needs an older key. Reads only. Raises KeysMissing."""
    found = Standing()
    for connection in _connections():
        sealed, context = connection.sealed_credentials, credentials.context_of(connection)
        found.add(credentials.key_of(sealed, context), _named(connection))
    for factor in SEALED.select_related("user").order_by("pk"):
        found.add(_key_of_all(_sealed_in(factor.data)), _named_factor(factor))
    return found


def reseal() -> int:
    """Seal with the newest key whatever an older one had sealed, and return how much that was.

    What no key opens is left as it is; `standing` names it. Raises KeysMissing.
    """
    organisations = Organisation.objects.order_by("slug")
    factors = SEALED.order_by("pk").values_list("pk", flat=True)
    return sum(_reseal_connections(each) for each in organisations) + sum(_reseal_factor(pk) for pk in list(factors))


@transaction.atomic
def _reseal_connections(organisation: Organisation) -> int:
    """Leave `Connection.version` alone: what was approved with these credentials stays approved."""
    rows = _connections().filter(organisation=organisation).select_for_update(of=["self"], no_key=True)
    older = [row for row in rows if credentials.key_of(row.sealed_credentials) == OLDER]
    for connection in older:
        connection.sealed_credentials = credentials.rotate(connection.sealed_credentials)
        connection.save(update_fields=["sealed_credentials"])
    if older:
        record(CREDENTIALS_RESEALED, organisation, by=SYSTEM, count=len(older))
    return len(older)


@transaction.atomic
def _reseal_factor(key: Any) -> int:
    factor = SEALED.select_for_update().filter(pk=key).first()
    if factor is None or _key_of_all(_sealed_in(factor.data)) != OLDER:
        return 0
    factor.data = _resealed(factor.data)
    factor.save(update_fields=["data"])
    return 1


def _connections() -> Any:
    return Connection.objects.exclude(sealed_credentials="").select_related("organisation").order_by("pk")


def _sealed_in(value: Any) -> Iterator[str]:
    """Yield every sealed text within the data of an authenticator."""
    if isinstance(value, dict | list):
        for part in value.values() if isinstance(value, dict) else value:
            yield from _sealed_in(part)
    elif credentials.looks_sealed(value):
        yield value


def _resealed(value: Any) -> Any:
    if isinstance(value, dict):
        return {name: _resealed(part) for name, part in value.items()}
    if isinstance(value, list):
        return [_resealed(part) for part in value]
    return credentials.rotate(value) if credentials.looks_sealed(value) else value


def _key_of_all(tokens: Iterable[str]) -> str:
    keys = {credentials.key_of(token) for token in tokens}
    return next((key for key in (LOST, OLDER) if key in keys), NEWEST)


def _named(connection: Connection) -> str:
    return f"the connection “{connection.name}” of {connection.organisation.name}"


def _named_factor(factor: Authenticator) -> str:
    return f"the {factor.get_type_display().lower()} of {factor.user}"
