"""The deadline for the next stakeholder update. While an incident is open, only this module writes it."""

from __future__ import annotations

from datetime import datetime, timedelta

from apps.core.clock import database_now
from apps.core.exceptions import InvalidInputError
from apps.incidents.duplicates import build_incident_filter
from apps.incidents.models import Incident, Severity
from apps.incidents.states import IncidentState
from apps.status_pages import events
from apps.status_pages.models import Update
from apps.timeline.models import Visibility

DEFAULT_CADENCE_MINUTES: dict[str, int] = {Severity.P0: 15, Severity.P1: 30, Severity.P2: 60, Severity.P3: 24 * 60}
MAX_NEXT_UPDATE_MINUTES = 7 * 24 * 60
NOT_SCHEDULED = 0  # the interval that removes the deadline


def get_default_interval(incident: Incident) -> int:
    """Return the minutes until the next update if the author does not choose, or NOT_SCHEDULED."""
    is_open = incident.state != IncidentState.RESOLVED and not incident.merged_into_id
    if is_open and (incident.next_update_at or incident.environment.is_production):
        return DEFAULT_CADENCE_MINUTES[incident.severity]
    return NOT_SCHEDULED


def get_next_update_at(incident: Incident, audience: str, minutes: int | None) -> datetime | None:
    """Return the deadline that an update posted now announces. If `minutes` is None, the default interval applies.

    Raises InvalidInputError if `minutes` is out of range or the incident is resolved.
    """
    if minutes is None:
        minutes = NOT_SCHEDULED if audience == Visibility.INTERNAL else get_default_interval(incident)
    if minutes == NOT_SCHEDULED:
        return None
    if not 1 <= minutes <= MAX_NEXT_UPDATE_MINUTES:
        raise InvalidInputError(
            f"The next update must be due in 1 to {MAX_NEXT_UPDATE_MINUTES} minutes.", field="next_update_minutes"
        )
    if incident.state == IncidentState.RESOLVED:
        raise InvalidInputError(
            "A next update cannot be scheduled for a resolved incident.", field="next_update_minutes"
        )
    return database_now() + timedelta(minutes=minutes)


def apply_update_deadline(incident: Incident, update: Update) -> None:
    """Give the locked incident the deadline of a published update, if stakeholders receive it."""
    if update.audience != Visibility.INTERNAL:
        _set_deadline(incident, update.next_update_at)


def bring_deadline_forward(incident: Incident, due_at: datetime) -> None:
    """Set the locked incident's deadline, unless it has an earlier one."""
    if incident.next_update_at is None or due_at < incident.next_update_at:
        _set_deadline(incident, due_at)


def transfer_update_deadline(duplicate: Incident, survivor: Incident) -> None:
    """Give the survivor the earlier deadline, because the duplicate's readers still expect their next update.

    The default deadline for a first update was promised to no one, and is dropped if the survivor has had an update.
    """
    if duplicate.next_update_at is None:
        return
    updates = Update.objects.filter(build_incident_filter(survivor.pk) | build_incident_filter(duplicate.pk))
    external_updates = updates.exclude(audience=Visibility.INTERNAL)
    is_promised = (
        external_updates.filter(next_update_at=duplicate.next_update_at).exists()
        or duplicate.events.filter(kind=events.UPDATE_DEADLINE_SET.name).exists()
    )
    if not is_promised and external_updates.filter(incident=survivor).exists():
        return
    survivor.refresh_from_db(fields=["next_update_at"])
    bring_deadline_forward(survivor, duplicate.next_update_at)


def _set_deadline(incident: Incident, due_at: datetime | None) -> None:
    incident.next_update_at = due_at
    incident.save(update_fields=["next_update_at"])
