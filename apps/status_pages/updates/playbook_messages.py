"""Follow-ups to messages sent by playbook steps: next-update deadlines and status page entries to resolve."""

from __future__ import annotations

import re
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass
from datetime import datetime, timedelta
from typing import Any

from django.db.models import QuerySet

from apps.incidents.duplicates import build_incident_filter
from apps.incidents.follow_ups import FollowUp
from apps.incidents.models import Incident
from apps.incidents.states import IncidentState
from apps.notifications.time_format import format_local_time
from apps.rollbacks.events import STEP_SUCCEEDED
from apps.rollbacks.models import Step
from apps.rollbacks.planning import PlannedStep, load_planned_steps
from apps.rollbacks.states import AttemptState, StepState
from apps.status_pages import events
from apps.status_pages.updates.posting import lock_incident
from apps.timeline.audit_log import SYSTEM, get_events_about, record_event
from apps.timeline.consumers import event_batch_handler
from apps.timeline.models import Event, Visibility

NEXT_UPDATE_RE = re.compile(r"\b(?:next update (?:in|within)|updates? every) (\d{1,4}) ?min", re.IGNORECASE)


@dataclass(frozen=True)
class StatusPageEntry:
    """An incident that a playbook opened on an external status page, identified by its reference there."""

    connection_id: str
    reference: str


def list_status_page_entries(incident: Incident) -> list[StatusPageEntry]:
    """Return the entries that the runs of the incident and its duplicates opened on external status pages."""
    steps = _get_succeeded_steps("status").filter(
        build_incident_filter(incident.pk, "rollback__incident"), action="create"
    )
    return [_build_entry(step) for step in steps.select_related("rollback__plan")]


@event_batch_handler("apply update deadlines", STEP_SUCCEEDED)
def apply_update_deadlines(step_events: Sequence[Event]) -> None:
    """Set incident deadlines from playbook chat messages that promise a next update."""
    steps = _get_succeeded_steps("chat").filter(rollback__in={event.subject_id for event in step_events})
    for step in steps.select_related("rollback__plan").order_by("finished_at"):
        _apply_update_deadline(step)


def iter_commitments(incident: Incident) -> Iterable[FollowUp]:
    """Yield a follow-up for each next update that a playbook message promised.

    It is completed by the next external update, or else by resolving the incident.
    """
    external_updates = incident.updates.exclude(audience=Visibility.INTERNAL).order_by("created_at")
    for event in Event.objects.filter(incident=incident, kind=events.UPDATE_DEADLINE_SET.name).order_by("seq"):
        next_update = external_updates.filter(created_at__gt=event.occurred_at).first()
        deadline = events.UpdateDeadlineDetails.parse(event.details)
        due_at = datetime.fromisoformat(deadline.due_at)
        url = f"{incident.get_absolute_url()}#update"
        fulfilled_at: datetime | None
        if next_update:
            fulfilled_at = next_update.created_at
            evidence = next_update.text
        else:
            fulfilled_at = incident.resolved_at
            evidence = "Incident resolved" if fulfilled_at else ""
        title = "Post the next update"
        yield FollowUp(title, owner="", due_at=due_at, completed_at=fulfilled_at, evidence=evidence, url=url)


def _apply_update_deadline(step: Step) -> None:
    """Set the next-update deadline announced in a step's message.

    Does nothing if it was set before, an external update has been posted since, or the incident is resolved.
    """
    planned_step = load_planned_steps(step.rollback)[step.position]
    message = _render_parameters(planned_step).get("text", "")
    match = NEXT_UPDATE_RE.search(str(message))
    if match is None or step.finished_at is None or step.rollback.incident_id is None:
        return
    incident = lock_incident(step.rollback.incident_id, step.organisation_id)
    deadline_events = get_events_about(step).filter(kind=events.UPDATE_DEADLINE_SET.name)
    later_updates = incident.updates.exclude(audience=Visibility.INTERNAL).filter(created_at__gt=step.finished_at)
    if incident.state == IncidentState.RESOLVED or deadline_events.exists() or later_updates.exists():
        return

    announced_minutes = int(match[1])
    due_at = step.finished_at + timedelta(minutes=announced_minutes)
    incident.next_update_at = due_at
    incident.save(update_fields=["next_update_at"])
    due_text = format_local_time(incident.organisation, due_at)
    record_event(
        events.UPDATE_DEADLINE_SET, step, by=SYSTEM, incident=incident, name=step.name, promised=due_text, due_at=due_at
    )


def _build_entry(step: Step) -> StatusPageEntry:
    """Return the external status page incident that a step created, identified by its ID there or else its title."""
    planned_step = load_planned_steps(step.rollback)[step.position]
    successful_attempts = step.attempts.filter(state__in=(AttemptState.SUCCEEDED, AttemptState.RECONCILED_APPLIED))
    provider_result = successful_attempts.values_list("evidence", flat=True).first() or {}
    external_id = provider_result.get("incident") or provider_result.get("id")  # the key depends on the provider
    reference = external_id or _render_parameters(planned_step).get("name", "")
    return StatusPageEntry(connection_id=planned_step.spec["connection"]["id"], reference=str(reference)[:120])


def _render_parameters(planned_step: PlannedStep) -> Mapping[str, Any]:
    """Return the step's parameters with its message templates filled in."""
    return planned_step.build_call(part="").parameters  # `part` selects one of several resources, such as a flag


def _get_succeeded_steps(role: str) -> QuerySet[Step]:
    """Return the successful action steps that used a connection with this role."""
    return Step.objects.filter(role=role, kind="action", state=StepState.SUCCEEDED)
