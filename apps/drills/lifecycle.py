"""Drill lifecycle: plan, start as a non-production incident, then close with lessons learned or cancel."""

from __future__ import annotations

from datetime import date
from typing import Any

from django.db import transaction
from django.utils import timezone

from apps.accounts.models import Person, get_organisation_time_zone
from apps.accounts.permissions import get_visibility
from apps.approvals.rules import is_production
from apps.core.exceptions import ApplicationError, InvalidInputError
from apps.core.parsing.text import clean_multiline_text
from apps.deployments.models import Environment
from apps.deployments.production import get_roles_reaching_production
from apps.drills import events
from apps.drills.models import Drill, Outcome
from apps.drills.states import OPEN_STATES, DrillState, transition
from apps.incidents import lifecycle
from apps.incidents.models import Incident, Severity
from apps.incidents.permissions import may_declare
from apps.playbooks import lifecycle as playbook_lifecycle
from apps.playbooks.definition import ActionStep
from apps.playbooks.library import get_definition
from apps.playbooks.models import Playbook
from apps.timeline.audit_log import System, record_event
from apps.timeline.event_kinds import EventKind

MAX_TEXT_LENGTH = 4000  # for lessons and reasons
MAX_DATE = date(2100, 1, 1)


@transaction.atomic
def plan(playbook: Playbook, *, by: Person, day: date, leader: Person | None = None) -> Drill:
    """Schedule a playbook's drill, or reschedule its planned one.

    Raises `ApplicationError` or `InvalidInputError`.
    """
    may_declare(by).raise_if_denied()
    playbook = lock_playbook(playbook)
    if playbook.published_id is None or playbook.retired_at:
        raise ApplicationError(f"“{playbook.name}” is unpublished or retired. No drill was scheduled.")
    if not timezone.localdate(timezone=get_organisation_time_zone(by.organisation)) <= day <= MAX_DATE:
        raise InvalidInputError("Select today or a future date.", field="day")
    if leader is not None and not leader.active:
        raise InvalidInputError(f"{leader.name} is deactivated. Select an active user.", field="leader")
    # Drills with a `schedule` are unattended ones, which are managed separately.
    drill = Drill.objects.filter(playbook=playbook, schedule=None, state__in=sorted(OPEN_STATES)).first()
    if drill and drill.state != DrillState.PLANNED:
        raise ApplicationError(
            "This drill is in progress. Close it before scheduling another. Nothing was changed.", state=drill.state
        )
    event_kind = events.RESCHEDULED if drill else events.PLANNED
    drill = drill or Drill(organisation_id=playbook.organisation_id, playbook=playbook)
    drill.day = day
    drill.leader = leader
    drill.save()
    leader_note = f", led by {leader.name}" if leader else ""
    record_event(event_kind, drill, by=by, playbook=playbook.name, day=f"{day:%d %B %Y}", leader=leader_note)
    return drill


@transaction.atomic
def start(playbook: Playbook, *, by: Person, environment: Environment) -> Drill:
    """Start a drill by declaring an incident outside production. From there it proceeds like a real incident.

    Raises `ForbiddenError`, or `ApplicationError` if the environment is production, shares an account with production
    that the playbook changes, or the drill is already in progress.
    """
    may_declare(by, environment).raise_if_denied()
    if is_production(environment.kind):
        raise ApplicationError(
            f"{environment} is a production environment. The drill was not started. Select a non-production "
            "environment."
        )
    playbook = lock_playbook(playbook)
    if playbook.retired_at:
        raise ApplicationError(f"“{playbook.name}” is retired. The drill was not started.", code="retired")
    _require_isolated_from_production(playbook, environment, by)
    # Reuse the playbook's open drill, if any. Those with a `schedule` are unattended and start by themselves.
    drill = Drill.objects.filter(playbook=playbook, schedule=None, state__in=sorted(OPEN_STATES)).first()
    today = timezone.localdate(timezone=get_organisation_time_zone(by.organisation))
    drill = drill or Drill(organisation_id=playbook.organisation_id, playbook=playbook, day=today)
    if drill.leader is None or not drill.leader.active:
        drill.leader = by
    return begin(drill, by=by, environment=environment)


def begin(drill: Drill, *, by: Person | System, environment: Environment) -> Drill:
    """Declare the drill's incident. The caller has checked the environment, and holds a transaction."""
    playbook = drill.playbook
    transition(drill, DrillState.UNDER_WAY)
    drill.incident = lifecycle.declare(
        environment.organisation,
        by=by,
        title=f"Drill: {playbook.name}"[:200],
        severity=Severity.P3,
        service=environment.service,
        environment=environment,
        summary="This is a drill. No customers are affected.",
        is_drill=True,
    )
    drill.environment = environment
    drill.started_at = timezone.now()
    drill.save()
    record_event(
        events.STARTED, drill, by=by, incident=drill.incident, playbook=playbook.name, environment=str(environment)
    )
    return drill


@transaction.atomic
def close(drill: Drill, *, by: Person, outcome: str, lessons: str) -> Drill:
    """Record the outcome and the lessons learned, and resolve the drill's incident.

    A tabletop exercise without a run also counts. Raises `ApplicationError` while one of its runs is in progress.
    """
    drill = lock_drill(drill)
    may_declare(by, drill.environment).raise_if_denied()
    _require_attended(drill)
    if outcome not in Outcome.values:
        raise InvalidInputError(f"The outcome must be one of: {', '.join(Outcome.values)}.", field="outcome")
    lessons = clean_multiline_text(lessons, "lessons", limit=MAX_TEXT_LENGTH)
    transition(drill, DrillState.HELD)  # completed
    if drill.incident and drill.incident.resolved_at is None:
        lifecycle.resolve(drill.incident, by=by, anyway=True)  # even if an alert is still firing
    drill.outcome = outcome
    drill.lessons = lessons
    drill.ended_at = timezone.now()
    drill.save()
    playbook_lifecycle.record_use(drill.playbook_id, ended_at=drill.ended_at, in_production=False)
    outcome_label = Outcome(outcome).label.lower()
    _record_drill_event(events.COMPLETED, drill, by, outcome=outcome_label, lessons=lessons)
    return drill


@transaction.atomic
def cancel(drill: Drill, *, by: Person, reason: str) -> Drill:
    """Cancel a drill and resolve its incident. The next drill follows from the playbook's drill interval."""
    drill = lock_drill(drill)
    may_declare(by, drill.environment).raise_if_denied()
    _require_attended(drill)
    reason = clean_multiline_text(reason, "reason", limit=MAX_TEXT_LENGTH)
    transition(drill, DrillState.CALLED_OFF)
    if drill.incident and drill.incident.resolved_at is None:
        lifecycle.resolve(drill.incident, by=by, anyway=True)  # even if an alert is still firing
    drill.ended_at = timezone.now()
    drill.save()
    _record_drill_event(events.CANCELLED, drill, by, reason=reason)
    return drill


def _require_attended(drill: Drill) -> None:
    if drill.schedule_id:
        raise ApplicationError(
            "An unattended drill records its own result. Nothing was changed. To stop it, cancel its run.",
            state=drill.state,
        )


def _require_isolated_from_production(playbook: Playbook, environment: Environment, by: Person) -> None:
    """Raise `ApplicationError` if a playbook step would use a provider account or credential that production uses."""
    steps = get_definition(playbook.published).steps if playbook.published else ()
    # Each action uses the environment's connection for a role, such as "hosting" or "database".
    action_roles = {step.role for step in steps if isinstance(step, ActionStep)}
    production_use_by_role = get_roles_reaching_production(environment)
    production_use = next((use for role, use in production_use_by_role.items() if role in action_roles), None)
    if production_use is None:
        return
    production_name = production_use.production_name.render(get_visibility(by))
    if production_use.shared_credential:
        raise ApplicationError(
            f"{environment} shares a credential with {production_name}, so a drill could change production. "
            "The drill was not started. Give its connection other credentials, or mark it as separate on the "
            "service page."
        )
    verb = "previously used" if production_use.is_past else "uses"
    raise ApplicationError(
        f"{environment} shares resources that {production_name} {verb} through "
        f"“{production_use.connection.name}”, so a drill would change production. The drill was not "
        "started. Connect a separate account or project first."
    )


def _record_drill_event(event_kind: EventKind, drill: Drill, by: Person, **details: Any) -> None:
    record_event(event_kind, drill, by=by, incident=drill.incident_id, playbook=drill.playbook.name, **details)


def lock_playbook(playbook: Playbook) -> Playbook:
    """Lock the playbook until the transaction ends, and return a fresh instance."""
    return Playbook.objects.select_for_update(no_key=True).get(pk=playbook.pk)


def lock_drill(drill: Drill) -> Drill:
    """Lock the drill until the transaction ends, and return a fresh instance."""
    queryset = Drill.objects.select_for_update(of=("self",))
    return queryset.select_related("playbook", "incident", "environment__service").get(pk=drill.pk)


def get_merge_blocker(duplicate: Incident, survivor: Incident) -> str:
    """Return why the incidents cannot be merged, or "". A drill keeps its own incident, to resolve it when it ends."""
    drill = Drill.objects.filter(incident__in=[duplicate, survivor]).select_related("incident").first()
    if drill is None or drill.incident is None:
        return ""
    return f"{drill.incident.reference} belongs to a drill and cannot be merged. Nothing was changed."
