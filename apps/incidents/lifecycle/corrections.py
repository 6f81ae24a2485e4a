"""Corrects the details given when an incident was declared. The audit log keeps the previous values."""

from __future__ import annotations

from collections.abc import Callable, Mapping
from copy import copy
from datetime import UTC, datetime
from typing import Any

from django.db import transaction

from apps.accounts.permissions import Actor
from apps.core.exceptions import ApplicationError, InvalidInputError
from apps.deployments import validation
from apps.incidents import events
from apps.incidents.impact import impact_history, scope
from apps.incidents.impact.local_rollbacks import link_local_rollbacks
from apps.incidents.impact.reassessments import retain_assessment
from apps.incidents.lifecycle.fields import (
    clean_affected_percent,
    clean_resolved_at,
    clean_started_at,
    clean_summary,
    clean_title,
    validate_period,
)
from apps.incidents.models import Incident, StartSource
from apps.incidents.permissions import RULE_FIELDS, may_lead, may_reassess
from apps.timeline.audit_log import record_event
from apps.timeline.models import Event

FIELD_CLEANERS: Mapping[str, Callable[[Any], Any]] = {
    "title": clean_title,
    "summary": clean_summary,
    "started_at": clean_started_at,
    "resolved_at": clean_resolved_at,
    "affected_users_percent": clean_affected_percent,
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
def correct(incident: Incident, *, by: Actor, impact_started_at: datetime | None = None, **fields: Any) -> Incident:
    """Update the given fields (keys of `FIELD_CLEANERS`), even after the incident is resolved.

    `impact_started_at` backdates the latest change of severity, visibility or affected environments to that time.

    Idempotent, and sends no email. Raises `ForbiddenError`, `InvalidInputError`, or `ApplicationError` for an end time
    on an open incident.
    """
    incident = scope.lock_incident(incident)
    may_lead(by, incident).raise_if_denied()
    _correct_fields(incident, fields, by)
    if impact_started_at:
        _correct_impact_start(incident, impact_started_at, by)
    return incident


def _correct_impact_start(incident: Incident, new_start: datetime, by: Actor) -> None:
    """Backdate the latest change of the incident's severity, visibility or environments, and log the correction."""
    new_start = validation.clean_timestamp(new_start, "impact_started_at")
    start_minute = incident.started_at.replace(second=0, microsecond=0)
    # Forms omit seconds, so a user who enters the incident's start time submits a slightly earlier one.
    if start_minute <= new_start < incident.started_at:
        new_start = incident.started_at
    recorded_start = incident.impact_changed_at or incident.started_at
    if new_start == recorded_start:
        return
    if not incident.started_at <= new_start < recorded_start:
        raise InvalidInputError(
            f"Enter a time between the incident's start ({format_value(incident.started_at)}) and the last change of "
            f"its impact ({format_value(recorded_start)}). Nothing was changed.",
            field="impact_started_at",
        )
    impact_history.backdate(incident, new_start)
    changes = f"the start of the current impact to {format_value(new_start)}"
    record_event(events.FACTS_CORRECTED, incident, by=by, incident=incident, changes=changes)


def _correct_fields(incident: Incident, fields: Mapping[str, Any], by: Actor) -> None:
    if "resolved_at" in fields:
        _validate_end_time_change(incident, fields["resolved_at"])
    new_values = {name: FIELD_CLEANERS[name](value) for name, value in fields.items()}
    changed_fields = [name for name, value in new_values.items() if getattr(incident, name) != value]
    if not changed_fields:
        return
    affects_approval_rules = any(name in RULE_FIELDS for name in changed_fields)
    if affects_approval_rules:
        may_reassess(by, incident).raise_if_denied()

    becomes_visible = new_values.get("externally_visible") and not incident.externally_visible
    if becomes_visible and not incident.resolved_at:
        # Store the impact so far as internal, so that the status page shows the incident only from now on.
        impact_history.checkpoint(incident, becomes_visible=True)
    old_values = {name: getattr(incident, name) for name in changed_fields}
    previous = copy(incident)
    for name in changed_fields:
        setattr(incident, name, new_values[name])
    if previous.impacts - incident.impacts:
        retain_assessment(previous, by=by)
    _validate_changed_times(incident, changed_fields)
    incident.save(update_fields=changed_fields)
    if "started_at" in changed_fields:
        incident.start_source = StartSource.STATED
        incident.save(update_fields=["start_source"])
        impact_history.correct_start(incident)
    _record_corrections(incident, old_values, by)
    if "started_at" in changed_fields or "resolved_at" in changed_fields:
        link_local_rollbacks(incident, scope.get_environments(incident))


def _validate_changed_times(incident: Incident, changed_fields: list[str]) -> None:
    if "started_at" in changed_fields and incident.started_at > incident.declared_at:
        raise InvalidInputError(
            "The start time must not be later than the time the incident was declared. Nothing was changed.",
            field="started_at",
        )
    if "resolved_at" in changed_fields:
        validate_period(incident.started_at, incident.resolved_at, field="resolved_at")
    elif "started_at" in changed_fields:
        validate_period(incident.started_at, incident.resolved_at, field="started_at")


def _record_corrections(incident: Incident, old_values: Mapping[str, object], by: Actor) -> None:
    """Record one event for a changed title, and one for all other changed fields."""
    if old_values.get("title"):
        # The declaration event shows the old title, so the correction is recorded as a revision of it.
        declared_event = Event.objects.for_incident(incident.pk).filter(kind=events.DECLARED.name).first()
        record_event(
            events.TITLE_CORRECTED, incident, by=by, incident=incident, revises=declared_event, title=incident.title
        )
    changes = []
    for name, old_value in old_values.items():
        if name != "title":
            new_value = getattr(incident, name)
            changes.append(f"{FIELD_LABELS[name]} from {format_value(old_value)} to {format_value(new_value)}")
    if changes:
        record_event(events.FACTS_CORRECTED, incident, by=by, incident=incident, changes="; ".join(changes))


def _validate_end_time_change(incident: Incident, resolved_at: datetime | None) -> None:
    """Raise if the change would resolve or reopen the incident, because those actions have checks of their own."""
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
