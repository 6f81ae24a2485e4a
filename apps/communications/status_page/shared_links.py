"""Links for people without an account: signed, so that nobody can guess one; in a row, so that one can be revoked."""

from __future__ import annotations

import threading
import time
from datetime import datetime
from typing import Any
from uuid import UUID

from django.conf import settings
from django.db import transaction
from django.db.models import Q
from django.urls import reverse
from django.utils import timezone

from apps.accounts import signed_links
from apps.communications import events, status_words
from apps.communications.models import Link
from apps.communications.permissions import may_tell
from apps.communications.updates.posting import WHOM
from apps.incidents.models import Incident
from apps.timeline.audit_log import record
from apps.timeline.exceptions import Missing, Refused, Unacceptable
from apps.timeline.models import Visibility

AUDIENCES = (Visibility.STAKEHOLDER, Visibility.PUBLIC)
MOST_OPEN = 100  # links to one incident that lead somewhere at the same time
KEPT_SECONDS = 2.0
MOST_KEPT = 1000
_lately: dict[str, tuple[float, Link]] = {}
_one_looks = threading.Lock()  # while the others of the crowd wait for the answer
SALT = "communications.link"


@transaction.atomic
def share(incident: Incident, *, by: Any, audience: str, expires_at: datetime | None = None) -> Link:
    """Make a link to the status timeline as stakeholders or the public read it. Raises Forbidden or Unacceptable."""
    may_tell(by, incident).or_refuse()
    if audience not in AUDIENCES:
        raise Unacceptable("A link is for stakeholder or for public; the inside needs an account.", field="audience")
    if expires_at is not None and expires_at <= timezone.now():
        raise Unacceptable("This time is over already, so the link would lead nowhere.", field="expires_at")
    Incident.objects.select_for_update(no_key=True).get(pk=incident.pk)
    if living(Link.objects.filter(incident=incident)).count() >= MOST_OPEN:
        raise Refused(
            f"{incident.reference} has {MOST_OPEN} open links. Nothing was made; revoke one that is not used."
        )
    link = Link.objects.create(
        organisation_id=incident.organisation_id, incident=incident, author_id=by.pk, audience=audience,
        expires_at=expires_at,
    )  # fmt: skip
    record(events.SHARED, link, by=by, incident=incident, whom=WHOM[Visibility(audience)], expires_at=expires_at)
    return link


@transaction.atomic
def revoke(link: Link, *, by: Any) -> Link:
    """Make a link lead nowhere: pages at once, open streams within seconds. Doing it twice changes nothing."""
    link = Link.objects.select_for_update(of=("self",)).select_related("incident").get(pk=link.pk)
    may_tell(by, link.incident).or_refuse()
    if link.revoked_at is None:
        link.revoked_at = timezone.now()
        link.save(update_fields=["revoked_at"])
        record(events.UNSHARED, link, by=by, incident=link.incident_id, whom=WHOM[Visibility(link.audience)])
    return link


def living(links: Any) -> Any:
    """Return those links of a queryset that lead somewhere now."""
    return links.filter(Q(expires_at=None) | Q(expires_at__gt=timezone.now()), revoked_at=None)


def living_keys(keys: set[str]) -> set[str]:
    """Return which of these links (by their ids as text) still hold a stream open. One query."""
    rows = living(Link.objects.filter(pk__in=[UUID(key) for key in keys]))
    return {str(key) for key in rows.values_list("pk", flat=True)}


def address_of(link: Link) -> str:
    """Return the whole address that is given to people."""
    return settings.BASE_URL + reverse("communications:link", args=[word_of(link)])


def word_of(link: Link) -> str:
    """Return the part of the address that names and proves the link."""
    return signed_links.word_of(link.pk, SALT)


def followed(word: str) -> Link:
    """Return the link that an address names, with its incident. Raises Missing, saying whether it was good once."""
    pk = signed_links.key_in(word, SALT)
    link = Link.objects.select_related("organisation", "incident").filter(pk=pk).first() if pk else None
    if link is None:
        raise _leads_nowhere(status_words.LINK_BROKEN.format(source="message"))
    if link.over:
        ended = status_words.EXPIRED if link.over == "expired" else status_words.WITHDRAWN
        raise _leads_nowhere(status_words.LINK_OVER.format(ended=ended))
    return link


def followed_lately(word: str) -> Link:
    """Return what `followed` does, as it was at most KEPT_SECONDS ago: a crowd that comes at once is one query.

    Only for streams, which end within seconds of their link anyway.
    """
    with _one_looks:
        kept = _lately.get(word)
        if kept is None or time.monotonic() - kept[0] > KEPT_SECONDS:
            if len(_lately) > MOST_KEPT:
                _lately.clear()
            kept = _lately[word] = (time.monotonic(), followed(word))
        return kept[1]


def _leads_nowhere(why: str) -> Missing:
    """Say why on the page itself: whoever holds a link has no account to look it up with."""
    return Missing(why, says=why)
