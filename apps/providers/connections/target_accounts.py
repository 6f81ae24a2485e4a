"""What a connection acts on, out of its settings, its credentials where only they say it, and what a check was told."""

from __future__ import annotations

import json
import logging
from contextlib import suppress

from apps.accounts.models import Person
from apps.providers import registry
from apps.providers.connections import credentials
from apps.providers.models import Connection
from rollback_portal.sdk.account_identity.account import ANYTHING, Account
from rollback_portal.sdk.contract import Access

logger = logging.getLogger(__name__)


def accounts_of(connection: Connection) -> tuple[Account, ...]:
    """Return the accounts, projects or databases that a connection acts on. Asks nobody outside.

    Where only the service can tell (a project by its id, or by its name), the last check has told.
    """
    provider = registry.provider(connection.provider)
    access = Access(connection.base_url, connection.settings, {}, connection.name)
    if provider.account_in_credentials:
        with suppress(credentials.SealBroken, credentials.KeysMissing):  # nobody can act with them either
            access = credentials.access(connection)
    try:
        first, *others = provider.accounts(access) or (None,)
    except Exception:  # a freeze asks this, and must hold whatever somebody has entered
        logger.exception("What the connection %s acts on cannot be told: all under its address counts.", connection.pk)
        return (Account.of(ANYTHING, connection.base_url or provider.default_base_url),)
    if first is None:
        return ()
    told = {sort: name for finding in connection.findings for sort, name in finding.get("names", {}).items()}
    return (first.also_called(told), *others)


def signed_in_as(person: Person) -> str:
    """Say which connection acts under somebody's address, and what to do about it; empty where none does."""
    for connection in Connection.objects.kept(person.organisation_id):
        if person.email.lower() in json.dumps(connection.settings, ensure_ascii=False).lower():
            return (
                f"The connection “{connection.name}” works with the address {person.email}. Nothing was changed. Give "
                "it another address first."
            )
    return ""
