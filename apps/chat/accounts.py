"""Links chat accounts to people: the chat user receives a link token and confirms it while signed in.

The account's button presses are then attributed to that person until it is unlinked, the link expires, or the chat's
signing secret changes.
"""

from __future__ import annotations

import secrets
from dataclasses import dataclass
from datetime import datetime, timedelta
from uuid import UUID

from django.conf import settings
from django.core import signing
from django.db import IntegrityError, transaction
from django.urls import reverse

from apps.accounts.authentication import CredentialRevocation
from apps.accounts.models import Person
from apps.accounts.permission_codes import ADMINISTER
from apps.accounts.permissions import may
from apps.chat import events
from apps.chat.models import IncidentChannel
from apps.core.clock import database_now
from apps.core.exceptions import ApplicationError, ForbiddenError, InvalidInputError
from apps.notifications.formats import get_chat_provider
from apps.notifications.models import ChatAccount, Notification
from apps.notifications.outbox import enqueue
from apps.notifications.people import SALT, get_active_accounts, get_secret_fingerprint
from apps.providers.connections import DecryptionError, EncryptionKeysError, load_config
from apps.providers.models import Connection
from apps.timeline.audit_log import System, record_event
from rollback_portal.sdk.capabilities.chat import ChatInteraction, Profile
from rollback_portal.sdk.contract import ProviderError

SIGNER = signing.TimestampSigner(salt=SALT, sep=".")
TOKEN_TTL = timedelta(minutes=15)
LINK_TTL = timedelta(days=90)
TOKEN_EXPIRED_MESSAGE = "This link is invalid or has expired. Type /rollback link in the chat to get a new link."  # noqa: S105
ALREADY_LINKED_MESSAGE = "This chat account is already linked to another user. They can unlink it from their profile."
TOKEN_USED_MESSAGE = "This link has already been used. Type /rollback link in the chat to get a new link."  # noqa: S105


@dataclass(frozen=True)
class LinkToken:
    """The payload of a single-use link token: the chat account that pressed a button, and its connection."""

    connection: Connection
    team: str
    account: str
    name: str
    nonce: str


def build_link_url(connection: Connection, interaction: ChatInteraction) -> str:
    """Return the signed URL at which the chat user can link their account."""
    payload = [str(connection.pk), interaction.team, interaction.user, interaction.name, secrets.token_hex(16)]
    return settings.BASE_URL + reverse("chat:link_chat", args=[SIGNER.sign_object(payload, compress=True)])


def parse_link_token(signed_token: str, organisation_id: UUID) -> LinkToken:
    """Verify and decode a signed link token. Raises InvalidInputError with advice for the user."""
    try:
        connection_id, team, account, name, nonce = SIGNER.unsign_object(signed_token, max_age=TOKEN_TTL)
    except signing.BadSignature, ValueError:
        raise InvalidInputError(TOKEN_EXPIRED_MESSAGE, field="ticket") from None
    connection = Connection.objects.filter(pk=connection_id, organisation_id=organisation_id).first()
    if connection is None:
        message = "This chat workspace belongs to a different organisation. Switch to that organisation and try again."
        raise InvalidInputError(message, field="ticket")
    return LinkToken(connection, team, account, name, nonce)


def fetch_profile(token: LinkToken) -> Profile | None:
    """Fetch the account's profile from the chat provider. Return None if it is unavailable."""
    provider = get_chat_provider(token.connection)
    if not provider:
        return None
    try:
        config = load_config(token.connection)
        return provider.get_profile(config, token.account)
    except ProviderError, DecryptionError, EncryptionKeysError:
        return None


@transaction.atomic
def link_account(token: LinkToken, *, by: Person) -> ChatAccount:
    """Link a chat account to `by` and queue a confirmation message to it.

    Raises ApplicationError if the token was already used or the account is linked to another person.
    """
    now = database_now()
    _end_replaced_links(token, by, now)
    chat_account = ChatAccount(
        organisation_id=by.organisation_id,
        person=by,
        secret_fingerprint=get_secret_fingerprint(token.connection),
        team=token.team,  # the workspace ID
        account=token.account,
        name=token.name or token.account,
        connection_name=token.connection.name,
        token_nonce=token.nonce,
        expires_at=now + LINK_TTL,
    )
    try:
        with transaction.atomic():
            chat_account.save(force_insert=True)
    except IntegrityError as error:
        is_token_used = "a_ticket_links_once" in str(error)  # the unique constraint on the token's nonce
        reason = TOKEN_USED_MESSAGE if is_token_used else ALREADY_LINKED_MESSAGE
        raise ApplicationError(f"{reason} Nothing was changed.") from None

    record_event(events.CHAT_LINKED, chat_account, by=by, account=chat_account.name, place=chat_account.connection_name)
    text = f"This account is now linked to {by.name} in Rollback Portal. Your button clicks will be attributed to them."
    enqueue(
        token.connection,
        f"{text} If this is not you, contact them.",
        deduplication_key=f"linked:{chat_account.pk}",
        scopes=(),
        channel=chat_account.account,
    )
    return chat_account


def _end_replaced_links(token: LinkToken, by: Person, now: datetime) -> None:
    """End the chat account's links that have expired or belong to `by`, so that `by` can link it again.

    Raises ApplicationError if another person has linked it under a different ID of the same workspace.
    """
    existing_links = ChatAccount.objects.filter(
        organisation_id=by.organisation_id,
        secret_fingerprint=get_secret_fingerprint(token.connection),
        account=token.account,
        ended_at=None,
    )
    for existing in existing_links.select_for_update():
        if existing.person_id == by.pk or existing.expires_at <= now:
            existing.ended_at = now
            existing.save(update_fields=["ended_at"])
        elif existing.team != token.team:  # with the same workspace ID, a unique constraint rejects the new link
            raise ApplicationError(f"{ALREADY_LINKED_MESSAGE} Nothing was changed.")


@transaction.atomic
def unlink_account(account: ChatAccount, *, by: Person | System) -> ChatAccount:
    """Unlink a chat account. Only its owner or an administrator may do so. Idempotent."""
    account = ChatAccount.objects.select_for_update(of=["self"]).get(pk=account.pk)
    if account.person_id != by.pk and not may(by, ADMINISTER):
        raise ForbiddenError("Only the account owner or an administrator can unlink this account.")
    if account.ended_at is None:
        account.ended_at = database_now()
        account.save(update_fields=["ended_at"])
        record_event(events.CHAT_UNLINKED, account, by=by, account=account.name, place=account.connection_name)
    return account


def unlink_all_accounts(revocation: CredentialRevocation) -> None:
    """Unlink every chat account of the person whose credentials are revoked."""
    for account in ChatAccount.objects.filter(person=revocation.person, ended_at=None):
        unlink_account(account, by=revocation.by)


def find_linked_person(connection: Connection, interaction: ChatInteraction) -> Person | None:
    """Return the person linked to the interaction's chat account, or None if it is not linked."""
    workspace_ids = (interaction.team, *interaction.teams)  # a provider may have several IDs for one workspace
    links = get_active_accounts(connection).filter(team__in=workspace_ids, account=interaction.user)
    latest_link = links.select_related("person__user").order_by("-linked_at").first()
    return latest_link.person if latest_link else None


def get_recipient_label(notification: Notification) -> str:
    """Return the name of the notification's channel, or of the recipient if it is a direct message."""
    if notification.person is not None:
        return notification.person.name
    if notification.connection is None:
        return ""
    channel = notification.channel
    default_channel = notification.connection.settings.get("channel")
    if not channel or channel == default_channel:
        return channel

    # Any other value may be the provider's ID of an incident channel or of a linked chat account.
    if notification.incident_id:
        incident_channel = IncidentChannel.objects.filter(incident=notification.incident_id, reference=channel).first()
        if incident_channel:
            return f"#{incident_channel.name}"
    chat_accounts = ChatAccount.objects.filter(organisation_id=notification.organisation_id, account=channel)
    person_name = chat_accounts.order_by("-linked_at").values_list("person__name", flat=True).first()
    return person_name or channel


def get_profile_context(person: Person) -> dict[str, list[ChatAccount]]:
    """Return the person's active chat accounts as context for the profile page."""
    active_accounts = ChatAccount.objects.filter(person=person, ended_at=None, expires_at__gt=database_now())
    return {"accounts": list(active_accounts)}
