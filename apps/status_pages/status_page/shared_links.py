"""Share links for people without an account: signed so they cannot be guessed, stored so they can be revoked."""

from __future__ import annotations

import threading
import time
from datetime import datetime
from typing import NamedTuple
from uuid import UUID

from django.conf import settings
from django.db import transaction
from django.db.models import Q, QuerySet
from django.urls import reverse
from django.utils import timezone

from apps.accounts.permissions import Principal, get_internal_visibility
from apps.core import signed_links
from apps.core.exceptions import ApplicationError, InvalidInputError, NotFoundError
from apps.incidents.duplicates import list_duplicates
from apps.incidents.impact import lock_incident
from apps.incidents.models import Incident
from apps.status_pages import events, status_labels
from apps.status_pages.models import Link
from apps.status_pages.permissions import may_post_update
from apps.status_pages.status_page.live import LINK_ADMISSION
from apps.status_pages.updates.posting import AUDIENCE_LABELS
from apps.timeline.audit_log import record_event
from apps.timeline.live import credential_validator
from apps.timeline.models import Visibility

AUDIENCES = (Visibility.STAKEHOLDER, Visibility.PUBLIC)
MAX_ACTIVE_LINKS = 100  # per incident
CACHE_TTL_SECONDS = 2.0
MAX_CACHE_SIZE = 1000


class _CachedLink(NamedTuple):
    loaded_at: float  # monotonic time
    link: Link


_link_cache: dict[str, _CachedLink] = {}
_cache_lock = threading.Lock()  # one thread queries while the others wait
SALT = "communications.link"


@transaction.atomic
def create_link(incident: Incident, *, by: Principal, audience: str, expires_at: datetime | None = None) -> Link:
    """Create a stakeholder or public link to the incident's status timeline.

    Raises ForbiddenError, InvalidInputError, or ApplicationError at MAX_ACTIVE_LINKS.
    """
    may_post_update(by, incident).raise_if_denied()
    if audience not in AUDIENCES:
        raise InvalidInputError(
            "Audience must be stakeholder or public. Team updates require an account.", field="audience"
        )
    if expires_at is not None and expires_at <= timezone.now():
        raise InvalidInputError("The expiry time must be in the future.", field="expires_at")
    lock_incident(incident)
    if filter_active(Link.objects.filter(incident=incident)).count() >= MAX_ACTIVE_LINKS:
        raise ApplicationError(
            f"{incident.reference} has reached the limit of {MAX_ACTIVE_LINKS} active share links. Nothing "
            "was changed. Revoke a link and try again."
        )
    link = Link.objects.create(
        organisation_id=incident.organisation_id,
        incident=incident,
        author_id=by.pk,
        audience=audience,
        expires_at=expires_at,
    )
    audience_label = AUDIENCE_LABELS[Visibility(audience)]
    record_event(events.LINK_SHARED, link, by=by, incident=incident, whom=audience_label, expires_at=expires_at)
    return link


@transaction.atomic
def revoke(link: Link, *, by: Principal) -> Link:
    """Revoke a link. Its page stops working immediately and open streams close within seconds. Idempotent."""
    link = Link.objects.select_for_update(of=("self",)).select_related("incident").get(pk=link.pk)
    may_post_update(by, link.incident).raise_if_denied()
    if link.revoked_at is None:
        link.revoked_at = timezone.now()
        link.save(update_fields=["revoked_at"])
        record_event(
            events.LINK_REVOKED, link, by=by, incident=link.incident_id, whom=AUDIENCE_LABELS[Visibility(link.audience)]
        )
    return link


def list_links(incident: Incident, viewer: Principal) -> QuerySet[Link]:
    """Return the incident's links, and those of each of its duplicates that the viewer may share."""
    duplicates = list_duplicates(incident.pk, get_internal_visibility(viewer))
    shareable = [duplicate for duplicate in duplicates if may_post_update(viewer, duplicate)]
    return Link.objects.filter(incident__in=[incident, *shareable])


def filter_active(links: QuerySet[Link]) -> QuerySet[Link]:
    """Filter a queryset to links that are neither expired nor revoked."""
    return links.filter(Q(expires_at=None) | Q(expires_at__gt=timezone.now()), revoked_at=None)


@credential_validator(LINK_ADMISSION)  # a stream opened through a share link stays open only while the link is active
def filter_active_ids(link_ids: set[str]) -> set[str]:
    """Return the link ids (as strings) whose streams may stay open. One query."""
    active_links = filter_active(Link.objects.filter(pk__in=[UUID(link_id) for link_id in link_ids]))
    return {str(link_id) for link_id in active_links.values_list("pk", flat=True)}


def get_url(link: Link) -> str:
    return settings.BASE_URL + reverse("status_pages:link", args=[get_token(link)])


def get_token(link: Link) -> str:
    """Return the signed token that identifies the link in its URL."""
    return signed_links.sign_id(link.pk, SALT)


def resolve_token(token: str) -> Link:
    """Return the link for a token, with its incident loaded.

    Raises NotFoundError with a message that distinguishes malformed, expired and revoked links.
    """
    pk = signed_links.unsign_id(token, SALT)
    link = Link.objects.select_related("organisation", "incident").filter(pk=pk).first() if pk else None
    if link is None:
        raise _build_invalid_link_error(status_labels.LINK_INVALID.format(source="message"))
    if link.inactive_reason:
        reason_text = status_labels.EXPIRED if link.inactive_reason == "expired" else status_labels.REVOKED
        raise _build_invalid_link_error(status_labels.LINK_INACTIVE.format(ended=reason_text))
    return link


def resolve_token_cached(token: str) -> Link:
    """Like `resolve_token`, but cached for CACHE_TTL_SECONDS, so that a burst of viewers costs one query.

    The link may have been revoked meanwhile. Use this only for live event streams, which close within seconds of that.
    """
    with _cache_lock:
        cached = _link_cache.get(token)
        if cached is None or time.monotonic() - cached.loaded_at > CACHE_TTL_SECONDS:
            if len(_link_cache) > MAX_CACHE_SIZE:
                _link_cache.clear()
            cached = _CachedLink(time.monotonic(), resolve_token(token))
            _link_cache[token] = cached
        return cached.link


def _build_invalid_link_error(message: str) -> NotFoundError:
    """Build an error whose message appears on the 404 page, since a link holder has no account to check with."""
    return NotFoundError(message, says=message)
