"""The secret link with which the recipient of a page acknowledges it without signing in."""

from __future__ import annotations

import re
from datetime import timedelta
from uuid import UUID

from django.conf import settings
from django.core.signing import BadSignature, Signer
from django.db.models.functions import Now
from django.urls import reverse

from apps.core.exceptions import NotFoundError
from apps.notifications.models import Notification

LINK_SIGNER = Signer(salt="communications.page", sep=".")
LINK_LIFETIME = timedelta(days=7)
INVALID_LINK_MESSAGE = "This link is invalid or has expired."


def get_acknowledgement_url(notification: Notification, view: str = "paging:page_link") -> str:
    """Return the recipient's secret link, or "" unless the notification pages one user."""
    if notification.page_id is None or notification.person_id is None:
        return ""
    token = LINK_SIGNER.sign(notification.pk.hex)
    return settings.BASE_URL + reverse(view, args=[token])


def get_outgoing_text(notification: Notification) -> str:
    """Return the text to send. A page's secret link is not stored, because others can read the notification log."""
    url = get_acknowledgement_url(notification)
    return f"{notification.text}\n\nAcknowledge: {url}" if url else notification.text


def mask_secret_link(notification: Notification, error: str) -> str:
    """Remove the link's token, even if truncated, from a provider's error. A spam filter may quote the link."""
    return re.sub(rf"{notification.pk.hex}\.[\w-]+", "…", error)


def get_linked_notification(token: str) -> Notification:
    """Return the notification that carried a secret link. Raises `NotFoundError`."""
    valid = Notification.objects.filter(page__isnull=False, person__active=True, created_at__gt=Now() - LINK_LIFETIME)
    try:
        return valid.get(pk=UUID(LINK_SIGNER.unsign(token)))
    except BadSignature, Notification.DoesNotExist:
        raise NotFoundError(INVALID_LINK_MESSAGE) from None
