"""Finds the linked accounts at which people are notified in a chat."""

from __future__ import annotations

from collections.abc import Iterable
from uuid import UUID

from django.db.models import QuerySet
from django.utils.crypto import salted_hmac

from apps.accounts.models import Person
from apps.core.clock import database_now
from apps.notifications.formats import get_chat_provider
from apps.notifications.models import ChatAccount
from apps.providers.connections import DecryptionError, EncryptionKeysError, load_offline_config
from apps.providers.models import Connection
from rollback_portal.sdk.capabilities.chat import SupportsMentionByEmail

SALT = "communications.chat-account"


def get_secret_fingerprint(connection: Connection) -> str:
    """Return the fingerprint of the chat's signing secret, or an empty string if it has none."""
    provider = get_chat_provider(connection)
    if not provider:
        return ""
    try:
        config = load_offline_config(connection)
        secret = provider.get_signing_secret(config)
    except DecryptionError, EncryptionKeysError:
        return ""
    if not secret:
        return ""
    return salted_hmac(SALT, f"{connection.provider}:{secret}", algorithm="sha256").hexdigest()


def get_active_accounts(connection: Connection) -> QuerySet[ChatAccount]:
    """Return the valid account links of this chat, which is identified by its signing secret's fingerprint."""
    chat_accounts = ChatAccount.objects.filter(
        organisation_id=connection.organisation_id, secret_fingerprint=get_secret_fingerprint(connection)
    )
    return chat_accounts.exclude(secret_fingerprint="").filter(ended_at=None, expires_at__gt=database_now())


def get_linked_accounts(connection: Connection, people: Iterable[UUID]) -> dict[UUID, str]:
    """Map person ids to their linked accounts in this chat, omitting people without one. One query."""
    person_ids = list(people)
    if not person_ids or get_chat_provider(connection) is None:
        return {}
    return dict(
        get_active_accounts(connection)
        .filter(person__in=person_ids, person__active=True)
        .values_list("person_id", "account")
    )


def get_mention_handles(connection: Connection, people: Iterable[UUID]) -> dict[UUID, str]:
    """Map person IDs to chat mentions: by email address if the chat supports that, otherwise by linked account."""
    provider = get_chat_provider(connection)
    if not isinstance(provider, SupportsMentionByEmail):
        return get_linked_accounts(connection, people)
    active_people = Person.objects.filter(pk__in=list(people), organisation_id=connection.organisation_id, active=True)
    return {
        person.pk: provider.build_mention(person.name, person.email)
        for person in active_people.select_related("user")
        if person.email
    }
