"""What runs have told people by their playbooks, and what follows: a clock for the next update, an entry to resolve."""

from __future__ import annotations

import re
from collections.abc import Iterable
from dataclasses import dataclass
from datetime import datetime, timedelta
from typing import Any
from uuid import UUID

from django.db import transaction
from django.db.models import QuerySet
from django.db.models.functions import Now

from apps.communications import events
from apps.communications.time_words import clock
from apps.communications.updates.posting import hold
from apps.incidents.commitments import Pledge
from apps.incidents.models import Incident
from apps.incidents.states import IncidentState
from apps.rollbacks.models import Step
from apps.rollbacks.planning.approved_plan import steps_of
from apps.rollbacks.states import AttemptState, StepState
from apps.timeline.audit_log import SYSTEM, record
from apps.timeline.models import Event, Visibility

MISSED = timedelta(hours=1)
PROMISE = re.compile(r"\b(?:next update (?:in|within)|updates? every) (\d{1,4}) ?min", re.IGNORECASE)

_heard: set[UUID] = set()  # steps whose words this process has taken: a plan is long, and read every two seconds


@dataclass(frozen=True)
class Entry:
    """An incident that a playbook opened at a public status page, by the name that it has there."""

    connection_id: Any
    reference: str


def entries_opened(incident: Incident) -> list[Entry]:
    """Return what runs about an incident have opened at public status pages."""
    steps = _said("status").filter(rollback__incident=incident, action="create")
    return [_entry(step) for step in steps.select_related("rollback__plan")]


def opened_entries() -> QuerySet[Step]:
    """Return every step that has opened an entry at a public status page."""
    return _said("status").filter(action="create")


def hear_promises() -> int:
    """Start the clock of the next update that a playbook's chat message has promised; returns how many are new."""
    steps = _said("chat").filter(finished_at__gt=Now() - MISSED, rollback__incident__in=Incident.objects.active())
    said = set(steps.values_list("pk", flat=True))
    new = steps.filter(pk__in=said - _heard).select_related("rollback__plan").order_by("finished_at")
    made = sum(_hear(step) for step in new)
    _heard.clear()
    _heard.update(said)
    return made


def pledges(incident: Incident) -> Iterable[Pledge]:
    """Yield each update that a playbook's message has promised, kept by the next words to those outside."""
    told = incident.updates.exclude(audience=Visibility.INTERNAL).order_by("created_at")
    for event in Event.objects.filter(incident=incident, kind=events.PROMISED.name).order_by("seq"):
        after = told.filter(created_at__gt=event.occurred_at).first()
        due, url = datetime.fromisoformat(event.details["due_at"]), f"{incident.get_absolute_url()}#update"
        kept_at, proof = (after.created_at, after.text) if after else (incident.resolved_at, "")
        if kept_at and not after:
            proof = "The incident was resolved"
        yield Pledge(f"Another update by {event.details['promised']}", "", due, kept_at, proof, url)


@transaction.atomic
def _hear(step: Step) -> int:
    """Take one message at its word, once; words to those outside since then have kept it already."""
    found = PROMISE.search(str(steps_of(step.rollback)[step.position].call("").parameters.get("text", "")))
    if found is None or step.finished_at is None or step.rollback.incident_id is None:
        return 0
    incident = hold(step.rollback.incident_id, step.organisation_id)
    known = Event.objects.filter(
        organisation_id=step.organisation_id, subject_kind="step", subject_id=str(step.pk), kind=events.PROMISED.name
    )
    told = incident.updates.exclude(audience=Visibility.INTERNAL).filter(created_at__gt=step.finished_at)
    if incident.state == IncidentState.RESOLVED or known.exists() or told.exists():
        return 0
    due = step.finished_at + timedelta(minutes=int(found[1]))
    incident.next_update_at = due
    incident.save(update_fields=["next_update_at"])
    when = clock(incident.organisation, due)
    record(events.PROMISED, step, by=SYSTEM, incident=incident, name=step.name, promised=when, due_at=due)
    return 1


def _entry(step: Step) -> Entry:
    """Return an entry by the name that the provider gave it, or else by its title."""
    planned = steps_of(step.rollback)[step.position]
    done = step.attempts.filter(state__in=(AttemptState.SUCCEEDED, AttemptState.RECONCILED_APPLIED))
    evidence = done.values_list("evidence", flat=True).first() or {}
    name = evidence.get("incident") or evidence.get("id") or planned.call("").parameters.get("name", "")
    return Entry(planned.said["connection"]["id"], str(name)[:120])


def _said(role: str) -> QuerySet[Step]:
    """Return the steps that have told something by a connection of this role."""
    return Step.objects.filter(role=role, kind="action", state=StepState.SUCCEEDED)
