"""iCalendar (RFC 5545) feed of on-call shifts, drills and deployment freezes, served at a revocable signed URL."""

from __future__ import annotations

from collections.abc import Iterator
from datetime import datetime, timedelta

from django.conf import settings
from django.db import transaction
from django.urls import reverse
from django.utils import timezone

from apps.accounts.models import Person
from apps.accounts.permission_codes import ADMINISTER
from apps.accounts.permissions import may
from apps.core import icalendar, signed_links
from apps.core.exceptions import ApplicationError, NotFoundError
from apps.core.parsing.text import clean_multiline_text
from apps.deployments.freezes import iter_freeze_events
from apps.drills import events
from apps.drills.models import Calendar
from apps.drills.upcoming import UpcomingDrill, list_upcoming
from apps.people.on_call import iter_shift_events
from apps.playbooks.permissions import may_read
from apps.timeline.audit_log import record_event

SALT = "drills.calendar"
MAX_FEEDS_PER_PERSON = 10
MAX_NAME_LENGTH = 120
NOT_FOUND_MESSAGE = "This calendar feed is no longer available. Create a new feed URL on the Drills page."


@transaction.atomic
def create(*, by: Person, name: str) -> Calendar:
    """Create a personal feed URL. `name` describes where it is used.

    Raises `ForbiddenError`, `InvalidInputError`, or `ApplicationError` if the person has too many feeds.
    """
    may_read(by).raise_if_denied()
    name = clean_multiline_text(name, "name", limit=MAX_NAME_LENGTH)
    # Lock the user's row so that concurrent requests cannot exceed the limit.
    Person.objects.select_for_update(no_key=True).get(pk=by.pk)
    if Calendar.objects.filter(author=by, revoked_at=None).count() >= MAX_FEEDS_PER_PERSON:
        raise ApplicationError(
            f"You have reached the limit of {MAX_FEEDS_PER_PERSON} feed URLs. Revoke an unused one first."
        )
    calendar = Calendar.objects.create(organisation_id=by.organisation_id, author=by, name=name)
    record_event(events.CALENDAR_SHARED, calendar, by=by)
    return calendar


@transaction.atomic
def revoke(calendar: Calendar, *, by: Person) -> Calendar:
    """Revoke a feed URL. Only its author or an administrator may do so. Idempotent."""
    calendar = Calendar.objects.select_for_update(of=("self",)).get(pk=calendar.pk)
    if calendar.author_id != by.pk:
        may(by, ADMINISTER).raise_if_denied()
    if calendar.revoked_at is None:
        calendar.revoked_at = timezone.now()
        calendar.save(update_fields=["revoked_at"])
        record_event(events.CALENDAR_REVOKED, calendar, by=by)
    return calendar


def build_url(calendar: Calendar) -> str:
    """Return the absolute URL that a calendar client subscribes to."""
    return settings.BASE_URL + reverse("drills:feed", args=[signed_links.sign_id(calendar.pk, SALT)])


def get_by_token(token: str) -> Calendar:
    """Return the calendar for a signed token, if its author still has read access. Raises `NotFoundError`."""
    calendar_id = signed_links.unsign_id(token, SALT)
    calendars = Calendar.objects.select_related("organisation", "author__user")
    calendar = calendars.filter(pk=calendar_id, revoked_at=None).first() if calendar_id else None
    if calendar is None or not may_read(calendar.author):
        raise NotFoundError(NOT_FOUND_MESSAGE, says=NOT_FOUND_MESSAGE)
    return calendar


def render_ics(calendar: Calendar, now: datetime) -> str:
    """Render the next year's drills, the author's on-call shifts, and the deployment freezes that they may see."""
    drills = list_upcoming(calendar.organisation)
    occurrences = [event for upcoming in drills for event in _iter_events(upcoming, now)]
    occurrences.extend(iter_freeze_events(calendar.author, now))
    occurrences.extend(iter_shift_events(calendar.author, now))
    name = f"{calendar.organisation.name} shifts, drills and freezes"
    return icalendar.render_calendar("Drills", occurrences, name=name)


def _iter_events(upcoming: UpcomingDrill, now: datetime) -> Iterator[icalendar.Event]:
    """Yield an all-day event for each date of a recurring drill. Only the first event names the leader."""
    url = settings.BASE_URL + reverse("drills:drills")
    leader_note = f"Led by {upcoming.leader.name}. " if upcoming.leader else "No leader assigned. "
    for index, day in enumerate(upcoming.iter_dates()):
        yield icalendar.Event(
            uid=f"{upcoming.playbook.pk}-{day:%Y%m%d}@rollback-portal",
            modified_at=now,
            start=day,
            end=day + timedelta(days=1),
            summary=f"Drill: {upcoming.playbook.name}",
            description=f"{leader_note}{url}" if index == 0 else url,
            url=url,
        )
