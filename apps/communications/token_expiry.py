"""Warns of API tokens that are in use and expire soon."""

from __future__ import annotations

from datetime import timedelta

from django.conf import settings
from django.db import transaction
from django.db.models import Exists, F, OuterRef, Q, QuerySet
from django.db.models.functions import Now
from django.urls import reverse
from django.utils import timezone

from apps.accounts.models import Person, Token
from apps.communications.runner_outages import list_administrators
from apps.core.periodic_tasks import periodic_task
from apps.core.task_isolation import process_each
from apps.detection.pre_approvals.conflict_of_interest import get_token_owner_id
from apps.notifications.channel_health import ChannelHealth
from apps.notifications.kinds import NotificationKind
from apps.notifications.models import PersonalChannel
from apps.notifications.outbox import fit_subject
from apps.notifications.personal_messages import RecipientChannels, notify_people
from rollback_portal.sdk.check_support import EXPIRY_WARNING_PERIOD

MAX_IDLE_PERIOD = timedelta(days=90)  # some teams deploy only every few months
MAX_SINGLE_JOB_LIFETIME = timedelta(hours=12)  # such a token gets no warning
MAX_TEMPORARY_LIFETIME = timedelta(days=7)  # only the gate warns of such a token


def list_gate_warnings(token: Token) -> list[str]:
    """Return a warning if the token that calls the deploy gate expires soon."""
    if token.expires_at is None or token.expires_at - timezone.now() > EXPIRY_WARNING_PERIOD:
        return []
    if token.expires_at - token.created_at <= MAX_SINGLE_JOB_LIFETIME:
        return []
    url = settings.BASE_URL + get_token_url(token)
    return [f"{_describe_expiry(token)} The deploy gate will then reject it, even for a hotfix. Replace it at {url}"]


def get_token_url(token: Token) -> str:
    """Return the path of the page on which to replace the token."""
    return reverse("people:profile", fragment="tokens") if token.person_id else reverse("people:service_tokens")


def get_expiring_tokens() -> QuerySet[Token]:
    """Return the valid tokens that expire soon, except those that are unused, temporary or replaced.

    A replacement has the same name and user, does not expire soon, and was used more recently.
    """
    successors = Token.objects.filter(
        Q(expires_at=None) | Q(expires_at__gt=Now() + EXPIRY_WARNING_PERIOD),
        organisation=OuterRef("organisation"),
        name=OuterRef("name"),
        created_at__gt=OuterRef("created_at"),
        last_used_at__gt=OuterRef("last_used_at"),
        revoked_at=None,
    )
    is_current_service_token = Q(~Exists(successors.filter(person=None)), person=None)
    is_current_personal_token = Q(~Exists(successors.filter(person=OuterRef("person"))), person__active=True)
    return Token.objects.filter(
        is_current_service_token | is_current_personal_token,
        revoked_at=None,
        expires_at__gt=Now(),
        expires_at__lte=Now() + EXPIRY_WARNING_PERIOD,
        created_at__lt=F("expires_at") - MAX_TEMPORARY_LIFETIME,
        last_used_at__gt=Now() - MAX_IDLE_PERIOD,
    )


def is_unrevoked(key_parts: list[str]) -> bool:
    """Return whether the token in a message's deduplication key may still need replacing, even if it has expired."""
    return Token.objects.filter(pk=key_parts[0], revoked_at=None).exists()


def get_unreported_tokens() -> QuerySet[Token]:
    return get_expiring_tokens().filter(expiry_warned_at=None)


@periodic_task("warn of expiring tokens", interval_seconds=60, due=[get_unreported_tokens])
def warn_owners() -> int:
    """Warn each expiring token's owner once, and return the number of tokens."""
    return sum(process_each(get_unreported_tokens(), _warn_owner))


@transaction.atomic
def _warn_owner(token: Token) -> int:
    claimed_count = Token.objects.filter(pk=token.pk, expiry_warned_at=None).update(expiry_warned_at=Now())
    if not claimed_count:  # another worker was first
        return 0
    notify_people(
        RecipientChannels(_list_recipients(token), subject=None, organisation_id=token.organisation_id),
        f"{_describe_expiry(token)} It was last used on {token.last_used_at:%Y-%m-%d}. Pipelines and scripts that "
        "use it will fail after it expires. Create a new token, update its clients, and revoke the old one.",
        deduplication_key=f"token-expiry:{token.pk}",
        kind=NotificationKind.TOKEN_EXPIRY,
        scopes=(),
        subject=fit_subject("API token “{}” expires soon", token.name),
        link_url=get_token_url(token),
    )
    return 1


def _list_recipients(token: Token) -> list[Person]:
    """Return the token's user or creator, or the administrators if the creator cannot replace it or be notified."""
    if token.person:
        return [token.person]
    administrators = list_administrators(token.organisation_id)
    owner_id = get_token_owner_id(token)
    owner = next((person for person in administrators if person.pk == owner_id), None)
    if owner is None:
        return administrators
    channels = RecipientChannels([owner], subject=None, organisation_id=token.organisation_id).list_channels(owner)
    email_and_push = [channel for channel in channels if channel.kind != PersonalChannel.CHAT]
    return [owner] if ChannelHealth(token.organisation_id).has_working(email_and_push) else administrators


def _describe_expiry(token: Token) -> str:
    return f"The API token “{token.name}” expires on {token.expires_at:%Y-%m-%d at %H:%M} UTC."
