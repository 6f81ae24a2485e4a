"""The calendar of drills for calendar programs (RFC 5545), at an address that can be revoked."""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from datetime import datetime, timedelta

from django.conf import settings
from django.db import transaction
from django.urls import reverse
from django.utils import timezone

from apps.accounts import signed_links
from apps.accounts.models import Person
from apps.accounts.permission_codes import ADMINISTER
from apps.accounts.permissions import may
from apps.drills import events
from apps.drills.models import Calendar
from apps.drills.upcoming import Coming
from apps.incidents.plain_text import plain
from apps.playbooks.permissions import may_read
from apps.timeline import icalendar
from apps.timeline.audit_log import record
from apps.timeline.exceptions import Missing, Refused

SALT = "drills.calendar"
MOST = 10  # addresses of one person
LONGEST_NAME = 120
GONE = "This calendar is not here any more. Make a new address on the page of drills."


@transaction.atomic
def share(*, by: Person, name: str) -> Calendar:
    """Make an address for one's own calendar program; `name` says where it is used.

    Raises Forbidden, Unacceptable, or Refused where one has too many.
    """
    may_read(by).or_refuse()
    name = plain(name, "name", limit=LONGEST_NAME)
    Person.objects.select_for_update(no_key=True).get(pk=by.pk)
    if Calendar.objects.filter(author=by, revoked_at=None).count() >= MOST:
        raise Refused(f"You have {MOST} addresses already. Nothing was made. Revoke one that is not used.")
    made = Calendar.objects.create(organisation_id=by.organisation_id, author=by, name=name)
    record(events.CALENDAR_SHARED, made, by=by)
    return made


@transaction.atomic
def revoke(calendar: Calendar, *, by: Person) -> Calendar:
    """Make an address lead nowhere: one's own, or as an administrator anybody's. Twice changes nothing."""
    calendar = Calendar.objects.select_for_update(of=("self",)).get(pk=calendar.pk)
    if calendar.author_id != by.pk:
        may(by, ADMINISTER).or_refuse()
    if calendar.revoked_at is None:
        calendar.revoked_at = timezone.now()
        calendar.save(update_fields=["revoked_at"])
        record(events.CALENDAR_REVOKED, calendar, by=by)
    return calendar


def address_of(calendar: Calendar) -> str:
    """Return the whole address that a calendar program takes."""
    return settings.BASE_URL + reverse("drills:feed", args=[signed_links.word_of(calendar.pk, SALT)])


def followed(word: str) -> Calendar:
    """Return the calendar that an address names, as long as its author may read it themselves. Raises Missing."""
    key = signed_links.key_in(word, SALT)
    rows = Calendar.objects.select_related("organisation", "author__user")
    found = rows.filter(pk=key, revoked_at=None).first() if key else None
    if found is None or not may_read(found.author):
        raise Missing(GONE, says=GONE)
    return found


def as_ics(name: str, drills: Iterable[Coming], now: datetime) -> str:
    """Return the calendar's text: every drill of the coming year as a whole day."""
    days = (line for one in drills for line in _events(one, icalendar.moment(now)))
    return icalendar.calendar("Drills", [f"X-WR-CALNAME:{icalendar.text(name)}", *days])


def _events(one: Coming, stamp: str) -> Iterator[str]:
    address = settings.BASE_URL + reverse("drills:drills")
    who = f"Led by {one.leader.name}. " if one.leader else "Nobody leads it yet. "
    for place, day in enumerate(one.days()):
        yield "BEGIN:VEVENT"
        yield f"UID:{one.playbook.pk}-{day:%Y%m%d}@rollback-portal"
        yield f"DTSTAMP:{stamp}"
        yield f"DTSTART;VALUE=DATE:{day:%Y%m%d}"
        yield f"DTEND;VALUE=DATE:{day + timedelta(days=1):%Y%m%d}"
        yield f"SUMMARY:{icalendar.text(f'Drill: {one.playbook.name}')}"
        yield f"DESCRIPTION:{icalendar.text('' if place else who)}{icalendar.text(address)}"
        yield f"URL:{address}"
        yield "END:VEVENT"
