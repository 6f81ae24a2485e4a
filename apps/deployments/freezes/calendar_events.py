"""Deployment freezes as events for a personal calendar feed."""

from __future__ import annotations

from collections.abc import Iterator
from datetime import datetime, timedelta

from django.conf import settings
from django.urls import reverse

from apps.accounts.models import Person
from apps.accounts.permissions import filter_by_visibility
from apps.core import icalendar
from apps.deployments.freezes.kill_switch import format_scope
from apps.deployments.models import Freeze, Occurrence
from apps.deployments.permissions import get_freeze_visibility, may_see_freezes

LOOKBACK = timedelta(days=30)
LOOKAHEAD = timedelta(days=366)


def iter_freeze_events(person: Person, now: datetime) -> Iterator[icalendar.Event]:
    """Yield an event for each occurrence that the person may see, unless it was lifted or cancelled.

    Reasons and authors are omitted, because feed URLs are given to calendar providers and need no sign-in.
    """
    if not may_see_freezes(person):
        return
    freezes = Freeze.objects.visible_to(person).active().filter(stops="deployments")
    freezes = filter_by_visibility(freezes, get_freeze_visibility(person))
    freezes = freezes.filter(service__archived_at=None, environment__archived_at=None)
    for freeze in freezes.select_related("service", "environment__service").order_by("pk"):
        since = max(now - LOOKBACK, freeze.created_at)
        for occurrence in freeze.iter_occurrences(since):
            yield _build_event(freeze, occurrence, now)
            if occurrence.starts_at > now + LOOKAHEAD:  # a series can be infinite; stop after the first one this late
                break


def _build_event(freeze: Freeze, occurrence: Occurrence, now: datetime) -> icalendar.Event:
    url = settings.BASE_URL + reverse("freezes:list")
    summary = f"Deployment freeze: {format_scope(freeze)}"
    ends_at = occurrence.ends_at
    if ends_at is None:  # iCalendar has no open-ended events, so each refresh extends this one
        ends_at = max(now, occurrence.starts_at) + timedelta(days=1)
        summary += " (until lifted)"
    return icalendar.Event(
        uid=f"{freeze.pk}-{occurrence.starts_at:%Y%m%dT%H%M}@rollback-portal",
        modified_at=now,
        start=occurrence.starts_at,
        end=ends_at,
        summary=summary,
        description=f"Rollbacks are not blocked. {url}",
        url=url,
        transparency="TRANSPARENT",
    )
