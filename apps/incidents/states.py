"""The incident state machine."""

from __future__ import annotations

from copy import copy
from datetime import datetime
from typing import TYPE_CHECKING

from django.db.models import TextChoices

from apps.core.exceptions import ApplicationError

if TYPE_CHECKING:
    from apps.incidents.models import Incident


class IncidentState(TextChoices):
    """The lifecycle state of an incident. Values are used by the API; labels are for display."""

    INVESTIGATING = "investigating", "Investigating"
    IDENTIFIED = "identified", "Identified"
    ROLLING_BACK = "rolling_back", "Mitigating"
    MONITORING = "monitoring", "Monitoring"
    RESOLVED = "resolved", "Resolved"


S = IncidentState

TRANSITIONS: dict[str, frozenset[str]] = {
    S.INVESTIGATING: frozenset({S.IDENTIFIED, S.ROLLING_BACK, S.RESOLVED}),
    S.IDENTIFIED: frozenset({S.INVESTIGATING, S.ROLLING_BACK, S.RESOLVED}),
    S.ROLLING_BACK: frozenset({S.INVESTIGATING, S.IDENTIFIED, S.MONITORING}),
    S.MONITORING: frozenset({S.INVESTIGATING, S.IDENTIFIED, S.ROLLING_BACK, S.RESOLVED}),
    S.RESOLVED: frozenset({S.INVESTIGATING}),  # reopened
}


def transition(incident: Incident, new_state: str) -> None:
    """Set the incident's state; the caller saves it. Raises `ApplicationError` for an invalid transition."""
    if new_state in TRANSITIONS[incident.state]:
        incident.state = new_state
        return
    current = IncidentState(incident.state)
    if current == IncidentState.RESOLVED:
        raise ApplicationError("This incident is already resolved. Nothing was changed.", state=current.value)
    if current == IncidentState.ROLLING_BACK:
        raise ApplicationError(
            "A rollback is in progress for this incident. Nothing was changed. Wait for it to finish or cancel it.",
            state=current.value,
        )
    target = IncidentState(new_state)
    raise ApplicationError(
        f"Cannot change the incident state from {current.label.lower()} to {target.label.lower()}.",
        state=current.value,
    )


def close_as_duplicate(incident: Incident, survivor: Incident, now: datetime) -> None:
    """Put the incident in its final, merged state; the caller saves it. This is not a resolution."""
    incident.state = IncidentState.RESOLVED
    incident.next_update_at = None
    incident.resolved_at = incident.resolved_at or now
    incident.closed_at = incident.closed_at or now
    incident.merged_into = survivor
    incident.merged_at = now


def advance_after_merge(survivor: Incident, state: IncidentState) -> None:
    """Give the survivor its duplicate's progress, which can skip ROLLING_BACK; the caller saves it."""
    survivor.state = state


def with_survivor_state(duplicate: Incident, survivor: Incident) -> Incident:
    """Return a copy of a duplicate that shows its survivor's progress. For display only; never save it."""
    displayed = copy(duplicate)
    displayed.state = survivor.state
    displayed.resolved_at = survivor.resolved_at
    displayed.next_update_at = survivor.next_update_at
    displayed.new_failures = survivor.new_failures
    return displayed
