"""Writes iCalendar (RFC 5545) files. The `icalendar` package is slow to import, so it is loaded on first use."""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from dataclasses import dataclass
from datetime import UTC, date, datetime
from typing import TYPE_CHECKING, NamedTuple

if TYPE_CHECKING:
    import icalendar

UTC_COMPONENT = """BEGIN:VTIMEZONE
TZID:UTC
BEGIN:STANDARD
DTSTART:19700101T000000
TZOFFSETFROM:+0000
TZOFFSETTO:+0000
END:STANDARD
END:VTIMEZONE
"""


class Participant(NamedTuple):
    name: str
    email: str


@dataclass(frozen=True)
class Event:
    """A VEVENT. With dates instead of datetimes, it is an all-day event. `end` is exclusive."""

    uid: str
    modified_at: datetime
    start: date
    end: date
    summary: str
    description: str
    url: str
    location: str | None = None
    status: str | None = None
    transparency: str | None = None  # "TRANSPARENT" does not mark subscribers as busy
    sequence: int | None = None
    organiser: Participant | None = None
    attendees: Sequence[Participant] = ()


def render_calendar(product: str, events: Iterable[Event], *, name: str | None = None) -> str:
    """Return a calendar file. `product` names the part of the portal in its PRODID."""
    import icalendar

    calendar = icalendar.Calendar()
    calendar.add("VERSION", "2.0")
    calendar.add("PRODID", f"-//Rollback Portal//{product}//EN")
    if name is not None:
        calendar.add("X-WR-CALNAME", icalendar.vText(name))
    for event in events:
        calendar.add_component(_build_component(event))
    if not calendar.subcomponents:  # RFC 5545, section 3.6, requires at least one
        calendar.add_component(icalendar.Timezone.from_ical(UTC_COMPONENT))
    return calendar.to_ical(sorted=False).decode()


def _build_component(event: Event) -> icalendar.Event:
    import icalendar

    properties = {
        "UID": event.uid,
        "SEQUENCE": event.sequence,
        "DTSTAMP": _to_utc(event.modified_at),
        "DTSTART": _to_utc(event.start),
        "DTEND": _to_utc(event.end),
        "SUMMARY": event.summary,
        "DESCRIPTION": event.description,
        "LOCATION": event.location,
        "URL": event.url,
        "STATUS": event.status,
        "TRANSP": event.transparency,
    }
    component = icalendar.Event()
    for name, value in properties.items():
        if value is not None:
            component.add(name, value)
    if event.organiser:
        component.add("ORGANIZER", f"mailto:{event.organiser.email}", {"CN": event.organiser.name})
    for attendee in event.attendees:
        component.add("ATTENDEE", f"mailto:{attendee.email}", {"CN": attendee.name, "RSVP": "TRUE"})
    return component


def _to_utc(value: date) -> date:
    """Convert a datetime to UTC, so that the file needs no VTIMEZONE."""
    return value.astimezone(UTC) if isinstance(value, datetime) else value
