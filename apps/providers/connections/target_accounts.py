"""Identifies the accounts a connection acts on, from its settings, credentials and latest check."""

from __future__ import annotations

import json
import logging
from contextlib import suppress

from apps.accounts.models import Person
from apps.providers import registry
from apps.providers.connections import credentials
from apps.providers.connections.findings import list_names
from apps.providers.encryption import DecryptionError, EncryptionKeysError
from apps.providers.models import Connection
from rollback_portal.sdk.account_identity.account import WILDCARD_KIND, Account

logger = logging.getLogger(__name__)


def get_target_accounts(connection: Connection) -> tuple[Account, ...]:
    """Return the accounts, projects or databases that a connection acts on. Makes no network calls.

    Names that only the provider knows, such as a project's ID or name, come from the latest check.
    """
    provider = registry.get_provider(connection.provider)
    access = credentials.build_config(connection, {})  # most providers name the account without credentials
    if provider.account_in_credentials:
        # Ignoring a decryption error is safe: without its credentials, the connection cannot act on any account.
        with suppress(DecryptionError, EncryptionKeysError):
            access = credentials.load_offline_config(connection)
    try:
        accounts = list(provider.accounts(access) or ())
    except Exception:  # deployment freezes need a conservative answer even if user input breaks the adapter
        logger.exception(
            "Could not determine the target accounts of connection %s; assuming all under its URL.", connection.pk
        )
        return (Account.from_names(WILDCARD_KIND, connection.base_url or provider.default_base_url),)
    if not accounts:
        return ()
    return _add_discovered_names(accounts, connection)


def _add_discovered_names(accounts: list[Account], connection: Connection) -> tuple[Account, ...]:
    """Add the identifiers that the provider reported in the last connection test, such as a project ID.

    They describe the first account. They also apply to its aliases, whose kind extends its own: "x app" extends "x".
    """
    primary, *others = accounts
    alias_prefix = f"{primary.kind} "
    for reported_ids in list_names(connection.findings):
        primary = primary.with_names(reported_ids)
        others = [other.with_names(reported_ids) if other.kind.startswith(alias_prefix) else other for other in others]
    return (primary, *others)


def get_email_in_use_message(person: Person) -> str:
    """Return an error message if a connection uses the person's email, otherwise an empty string."""
    for connection in Connection.objects.active_in(person.organisation_id):
        settings_text = json.dumps(connection.settings, ensure_ascii=False)
        if person.email.lower() in settings_text.lower():
            return (
                f"The connection “{connection.name}” uses the email address {person.email}. Update the "
                "connection first. Nothing was changed."
            )
    return ""
