"""Plain-text subscriber emails, and the signed URLs for managing a subscription."""

from __future__ import annotations

from base64 import urlsafe_b64decode, urlsafe_b64encode
from collections.abc import Collection
from typing import NamedTuple
from uuid import UUID

from django.conf import settings
from django.core.signing import BadSignature, Signer
from django.urls import reverse

from apps.accounts.models import Organisation
from apps.core.exceptions import NotFoundError
from apps.notifications.time_format import format_local_time
from apps.status_pages import status_labels
from apps.status_pages.models import Subscription, Update
from apps.status_pages.public_urls import get_public_origin
from apps.status_pages.status_labels import MessageText
from apps.status_pages.status_page.incident_entries import PublicEntry
from apps.status_pages.updates.instructions import format_message_text


def build_confirmation_email(subscription: Subscription) -> MessageText:
    """Return the subject and body of the opt-in email, which explains that it can safely be ignored.

    An already confirmed subscriber only gets a link to their subscription page.
    """
    incident = subscription.incident
    topic = status_labels.ABOUT_INCIDENT.format(title=incident.title) if incident else status_labels.ABOUT_ALL
    placeholders = {"name": subscription.organisation.name, "about": topic, "page": get_subscription_url(subscription)}
    if subscription.confirmed_at:
        subject, body = status_labels.ALREADY_SUBSCRIBED_SUBJECT, status_labels.ALREADY_SUBSCRIBED_BODY
    else:
        subject, body = status_labels.CONFIRMATION_SUBJECT, status_labels.CONFIRMATION_BODY
    return MessageText(subject.format(**placeholders), body.format(**placeholders))


def build_update_email(update: Update, page_url: str, restricted: Collection[Update] = ()) -> MessageText:
    """Return the subject and body for an update. The sender adds each recipient's unsubscribe link.

    `restricted` is as in `format_message_text`.
    """
    incident = update.incident
    organisation = incident.organisation
    posted_time = format_local_time(organisation, update.created_at)
    paragraphs = [f"{organisation.name}, {posted_time}", format_message_text(update, restricted)]
    if update.next_update_at:
        next_update_time = format_local_time(organisation, update.next_update_at)
        paragraphs.append(status_labels.EMAIL_NEXT_UPDATE.format(time=next_update_time))
    if page_url:
        paragraphs.append(status_labels.EMAIL_STATUS_PAGE.format(page=page_url))
    body = "\n\n".join(filter(None, paragraphs))
    return MessageText(update.headline, body)


def build_start_email(organisation: Organisation, title: str, entry: PublicEntry, page_url: str) -> MessageText:
    """Return the subject and body for an incident's generic title and entry on the status page."""
    paragraphs = [f"{organisation.name}, {format_local_time(organisation, entry.created_at)}", entry.text]
    if page_url:
        paragraphs.append(status_labels.EMAIL_STATUS_PAGE.format(page=page_url))
    return MessageText(f"{entry.label}: {title}", "\n\n".join(paragraphs))


class TokenSubject(NamedTuple):
    """A link's subscription and, if the link was in an email about an incident, that incident."""

    subscription_id: UUID
    incident_id: UUID | None = None


SIGNER = Signer(salt="communications.subscription", sep=".")


INVALID_LINK_MESSAGE = status_labels.LINK_INVALID.format(source="email")


def get_subscription_url(subscription: Subscription, incident_id: UUID | None = None) -> str:
    # Users and holders of a share link subscribed on the portal's own host, where they also read the updates.
    origin = settings.BASE_URL if subscription.person_id or subscription.link_id else get_public_origin()
    return origin + reverse("status_pages:subscription", args=[get_subscription_token(subscription, incident_id)])


def get_subscription_token(subscription: Subscription, incident_id: UUID | None = None) -> str:
    """Return the signed token that identifies the subscription, and the incident that an email is about."""
    return SIGNER.sign(".".join(encode_id(pk) for pk in (subscription.pk, incident_id) if pk))


def encode_id(pk: UUID) -> str:
    """Return an ID as it appears in a token."""
    return urlsafe_b64encode(pk.bytes).rstrip(b"=").decode()


def find_subscription(token: str) -> Subscription | None:
    """Return the token's subscription, or None if it was deleted. Raises NotFoundError for an invalid token."""
    queryset = Subscription.objects.select_related("organisation", "incident")
    return queryset.filter(pk=parse_subscription_token(token).subscription_id).first()


def parse_subscription_token(token: str) -> TokenSubject:
    """Verify the token and return its IDs. The subscription may no longer exist. Raises NotFoundError."""
    try:
        return TokenSubject(*(UUID(bytes=urlsafe_b64decode(part + "==")) for part in SIGNER.unsign(token).split(".")))
    except BadSignature, ValueError:
        raise NotFoundError(INVALID_LINK_MESSAGE, says=INVALID_LINK_MESSAGE) from None
