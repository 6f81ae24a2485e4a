"""Follow-ups to messages sent by playbook steps: next-update deadlines and status page entries to resolve."""

from __future__ import annotations

import re
from collections.abc import Iterable, Mapping
from dataclasses import dataclass
from datetime import datetime, timedelta
from typing import Any
from uuid import UUID

from django.db import transaction
from django.db.models import QuerySet
from django.db.models.functions import Now

from apps.core.task_isolation import process_each
from apps.incidents.commitments import FollowUp
from apps.incidents.duplicates import build_incident_filter
from apps.incidents.models import Incident
from apps.incidents.states import IncidentState
from apps.notifications.time_format import format_local_time
from apps.rollbacks.models import Step
from apps.rollbacks.planning.approved_plan import PlannedStep, load_planned_steps
from apps.rollbacks.states import AttemptState, StepState
from apps.status_pages import events
from apps.status_pages.updates.posting import lock_incident
from apps.timeline.audit_log import SYSTEM, get_events_about, record_event
from apps.timeline.models import Event, Visibility

SWEEP_WINDOW = timedelta(hours=1)
NEXT_UPDATE_RE = re.compile(r"\b(?:next update (?:in|within)|updates? every) (\d{1,4}) ?min", re.IGNORECASE)

_handled_step_ids: set[UUID] = set()  # per-process cache: plans are large and this runs every two seconds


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


def get_entry_creation_steps() -> QuerySet[Step]:
    """Return all steps that opened an entry on an external status page."""
    return _get_succeeded_steps("status").filter(action="create")


def get_recent_chat_steps() -> QuerySet[Step]:
    """Return the steps that recently posted a chat message for an active incident."""
    return _get_succeeded_steps("chat").filter(
        finished_at__gt=Now() - SWEEP_WINDOW, rollback__incident__in=Incident.objects.active()
    )


def apply_update_deadlines() -> int:
    """Set incident deadlines from playbook chat messages that promise a next update. Return how many were set."""
    steps = get_recent_chat_steps()
    step_ids = set(steps.values_list("pk", flat=True))
    unhandled_ids = step_ids - _handled_step_ids  # a per-process cache, which avoids reloading large plans
    unhandled_steps = steps.filter(pk__in=unhandled_ids).select_related("rollback__plan").order_by("finished_at")
    _handled_step_ids.intersection_update(step_ids)  # evict steps that are no longer recent from the cache
    return sum(process_each(unhandled_steps, _handle_chat_step))


def _handle_chat_step(step: Step) -> int:
    applied_count = _apply_update_deadline(step)
    _handled_step_ids.add(step.pk)
    return applied_count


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


@transaction.atomic
def _apply_update_deadline(step: Step) -> int:
    """Set the next-update deadline announced in a step's message. Return 1 if it was set, otherwise 0.

    Does nothing if it was set before, an external update has been posted since, or the incident is resolved.
    """
    planned_step = load_planned_steps(step.rollback)[step.position]
    message = _render_parameters(planned_step).get("text", "")
    match = NEXT_UPDATE_RE.search(str(message))
    if match is None or step.finished_at is None or step.rollback.incident_id is None:
        return 0
    incident = lock_incident(step.rollback.incident_id, step.organisation_id)
    deadline_events = get_events_about(step).filter(kind=events.UPDATE_DEADLINE_SET.name)
    later_updates = incident.updates.exclude(audience=Visibility.INTERNAL).filter(created_at__gt=step.finished_at)
    if incident.state == IncidentState.RESOLVED or deadline_events.exists() or later_updates.exists():
        return 0

    announced_minutes = int(match[1])
    due_at = step.finished_at + timedelta(minutes=announced_minutes)
    incident.next_update_at = due_at
    incident.save(update_fields=["next_update_at"])
    due_text = format_local_time(incident.organisation, due_at)
    record_event(
        events.UPDATE_DEADLINE_SET, step, by=SYSTEM, incident=incident, name=step.name, promised=due_text, due_at=due_at
    )
    return 1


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
