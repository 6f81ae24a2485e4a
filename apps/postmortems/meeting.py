"""The postmortem meeting as an iCalendar file (RFC 5545). The user's calendar sends the invitations."""

from __future__ import annotations

from datetime import datetime, timedelta

from django.conf import settings
from django.http import HttpResponse
from django.utils import timezone

from apps.accounts.models import Person
from apps.core import icalendar
from apps.incidents.duplicates import build_incident_filter
from apps.incidents.models import Incident
from apps.timeline.models import Event

MEETING_DURATION = timedelta(hours=1)
MAX_MEETING_DELAY = timedelta(hours=24)  # after resolution, while memories are fresh
AGENDA = (
    "1. Timeline review",
    "2. Root cause: why did it fail, what did testing miss, and how did it pass the CI/CD gates?",
    "3. Follow-ups, owners and due dates",
    "4. Process improvements",
)


def get_default_start(incident: Incident) -> datetime:
    """Return the latest full hour for a meeting to end within a day of the resolution, or else the next full hour."""
    preferred_start = (incident.resolved_at or timezone.now()) + MAX_MEETING_DELAY - MEETING_DURATION
    return max(preferred_start, timezone.now() + MEETING_DURATION).replace(minute=0, second=0, microsecond=0)


def list_participants(incident: Incident) -> list[Person]:
    """Return the active people who acted on the incident."""
    actor_ids = Event.objects.filter(build_incident_filter(incident.pk)).exclude(actor=None).values("actor")
    people = Person.objects.filter(organisation_id=incident.organisation_id, active=True, pk__in=actor_ids)
    return list(people.order_by("name"))


def render_calendar(incident: Incident, starts_at: datetime, people: list[Person], *, by: Person) -> str:
    """Return the iCalendar event with its agenda and attendees."""
    postmortem_url = f"{settings.BASE_URL}{incident.get_absolute_url()}postmortem/"
    event = icalendar.Event(
        uid=f"postmortem-{incident.pk}@rollback-portal",
        modified_at=timezone.now(),
        start=starts_at,
        end=starts_at + MEETING_DURATION,
        summary=f"{incident.reference} post-mortem: {incident.title}",
        description="\n".join([*AGENDA, "", postmortem_url]),
        url=postmortem_url,
        organiser=icalendar.Participant(by.name, by.email),
        attendees=[icalendar.Participant(person.name, person.email) for person in people if person != by],
    )
    return icalendar.render_calendar("Postmortem", [event])


def build_calendar_response(incident: Incident, starts_at: datetime, *, by: Person) -> HttpResponse:
    """Return the iCalendar download, with all of the incident's participants as attendees."""
    text = render_calendar(incident, starts_at, list_participants(incident), by=by)
    headers = {"Content-Disposition": f'attachment; filename="postmortem-{incident.reference}.ics"'}
    return HttpResponse(text, content_type="text/calendar; charset=utf-8", headers=headers)
