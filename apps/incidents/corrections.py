"""Corrects the details given when an incident was declared. The audit log keeps the previous values."""

from __future__ import annotations

from collections.abc import Callable, Mapping
from datetime import UTC, datetime
from typing import Any

from django.db import transaction

from apps.accounts.actors import Actor
from apps.core.exceptions import ApplicationError, InvalidInputError
from apps.incidents import events, incident_fields, scope
from apps.incidents.models import Incident
from apps.incidents.permissions import RULE_FIELDS, may_lead, may_reassess
from apps.timeline.audit_log import record_event
from apps.timeline.models import Event

FIELD_CLEANERS: Mapping[str, Callable[[Any], Any]] = {
    "title": incident_fields.clean_title,
    "summary": incident_fields.clean_summary,
    "started_at": incident_fields.clean_started_at,
    "resolved_at": incident_fields.clean_resolved_at,
    "affected_users_percent": incident_fields.clean_affected_percent,
    "externally_visible": bool,
}
FIELD_LABELS = {
    "summary": "summary",
    "started_at": "start time",
    "resolved_at": "end time",
    "affected_users_percent": "affected users",
    "externally_visible": "customer visibility",
}


@transaction.atomic
def correct(incident: Incident, *, by: Actor, **fields: Any) -> Incident:
    """Update the given fields (keys of `FIELD_CLEANERS`), even after the incident is resolved.

    Idempotent, and sends no email. Raises `ForbiddenError`, `InvalidInputError`, or `ApplicationError` for an end time
    on an open incident.
    """
    incident = scope.lock(incident)
    may_lead(by, incident).raise_if_denied()
    if "resolved_at" in fields:
        _validate_end_time_change(incident, fields["resolved_at"])
    new_values = {name: FIELD_CLEANERS[name](value) for name, value in fields.items()}
    old_values = {
        name: getattr(incident, name) for name, value in new_values.items() if getattr(incident, name) != value
    }
    if not old_values:
        return incident
    if not RULE_FIELDS.isdisjoint(old_values):
        may_reassess(by, incident).raise_if_denied()
    for name in old_values:
        setattr(incident, name, new_values[name])
    if "started_at" in old_values and incident.started_at > incident.declared_at:
        raise InvalidInputError(
            "The start time must not be later than the time the incident was declared. Nothing was changed.",
            field="started_at",
        )
    if changed_time := next((name for name in ("resolved_at", "started_at") if name in old_values), None):
        incident_fields.validate_period(incident.started_at, incident.resolved_at, field=changed_time)
    incident.save(update_fields=list(old_values))
    if old_values.pop("title", None):
        declared_event = Event.objects.for_incident(incident.pk).filter(kind=events.DECLARED.name).first()
        record_event(
            events.TITLE_CORRECTED, incident, by=by, incident=incident, revises=declared_event, title=incident.title
        )
    if old_values:
        changes = [
            f"{FIELD_LABELS[name]} from {format_value(old_value)} to {format_value(new_values[name])}"
            for name, old_value in old_values.items()
        ]
        record_event(events.FACTS_CORRECTED, incident, by=by, incident=incident, changes="; ".join(changes))
    return incident


def _validate_end_time_change(incident: Incident, resolved_at: datetime | None) -> None:
    """A correction never resolves or reopens an incident, because those actions have checks of their own."""
    if incident.resolved_at is None:
        raise ApplicationError(
            f"{incident.reference} is still open. Nothing was changed. Enter the end time when you resolve it.",
            state=incident.state,
        )
    if resolved_at is None:
        raise InvalidInputError("Enter an end time, or reopen the incident. Nothing was changed.", field="resolved_at")


def format_value(value: object) -> str:
    """Format a field value for the audit log. The only float field is a percentage."""
    if isinstance(value, datetime):
        return f"{value.astimezone(UTC):%Y-%m-%d %H:%M} UTC"
    if isinstance(value, bool):
        return "yes" if value else "no"
    if isinstance(value, float):
        return f"{value:g}%"
    return f"“{value}”" if value else "(empty)"
