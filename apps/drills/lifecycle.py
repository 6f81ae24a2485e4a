"""The life of a drill: planned, begun as an incident outside production, closed with its lessons, or called off."""

from __future__ import annotations

from datetime import date
from typing import Any

from django.db import transaction
from django.utils import timezone

from apps.accounts.models import Person
from apps.approvals.rules.matching import is_production
from apps.deployments.models import Environment
from apps.deployments.production.reach import reached_by
from apps.drills import events
from apps.drills.models import Drill, Outcome
from apps.drills.states import OPEN, DrillState, move
from apps.incidents import lifecycle
from apps.incidents.models import Severity
from apps.incidents.permissions import may_declare
from apps.incidents.plain_text import plain
from apps.playbooks import upkeep
from apps.playbooks.definition.playbook import ActionStep
from apps.playbooks.library import definition_of
from apps.playbooks.models import Playbook
from apps.timeline.audit_log import record
from apps.timeline.exceptions import Refused, Unacceptable

LONGEST = 4000  # characters of what was learned
LATEST = date(2100, 1, 1)


@transaction.atomic
def plan(playbook: Playbook, *, by: Person, day: date, leader: Person | None = None) -> Drill:
    """Say on which day a playbook is practised and who leads; said again it moves. Raises Refused or Unacceptable."""
    may_declare(by).or_refuse()
    playbook = _lock(playbook)
    if playbook.published_id is None or playbook.retired_at:
        raise Refused(f"“{playbook.name}” is not published, so nobody can practise it. Nothing was planned.")
    if not timezone.localdate() <= day <= LATEST:
        raise Unacceptable("Choose today or a day that is still to come.", field="day")
    if leader is not None and not leader.active:
        raise Unacceptable(f"{leader.name} has left. Choose somebody who is here.", field="leader")
    drill = Drill.objects.filter(playbook=playbook, state__in=sorted(OPEN)).first()
    if drill and drill.state != DrillState.PLANNED:
        raise Refused("This drill is under way. Nothing was changed. Close it first.", state=drill.state)
    said = events.MOVED if drill else events.PLANNED
    drill = drill or Drill(organisation_id=playbook.organisation_id, playbook=playbook)
    drill.day, drill.leader = day, leader
    drill.save()
    who = f", led by {leader.name}" if leader else ""
    record(said, drill, by=by, playbook=playbook.name, day=f"{day:%d %B %Y}", leader=who)
    return drill


@transaction.atomic
def start(playbook: Playbook, *, by: Person, environment: Environment) -> Drill:
    """Begin to practise: an incident is declared outside production, and everything after is as in earnest.

    Raises Forbidden, or Refused for production, for a place that shares with it what the playbook changes, and for a
    drill that is under way already.
    """
    may_declare(by, environment).or_refuse()
    if is_production(environment.kind):
        raise Refused(f"{environment} is in production. Nothing was begun. Choose another environment.")
    playbook = _lock(playbook)
    _refuse_to_reach_production(playbook, environment)
    drill = Drill.objects.filter(playbook=playbook, state__in=sorted(OPEN)).first()
    drill = drill or Drill(organisation_id=playbook.organisation_id, playbook=playbook, day=timezone.localdate())
    move(drill, DrillState.UNDER_WAY)
    drill.incident = lifecycle.declare(
        by.organisation, by=by, title=f"Drill: {playbook.name}"[:200], severity=Severity.P3,
        service=environment.service, environment=environment, summary="This is practice. Nobody outside is affected.",
    )  # fmt: skip
    drill.environment, drill.started_at, drill.leader = environment, timezone.now(), drill.leader or by
    drill.save()
    record(events.STARTED, drill, by=by, incident=drill.incident, playbook=playbook.name, environment=str(environment))
    return drill


@transaction.atomic
def close(drill: Drill, *, by: Person, outcome: str, lessons: str) -> Drill:
    """Write down what came of it and what was learned. The practised incident is resolved with it.

    What was talked through without a run counts too. Raises Refused while a run of it is under way.
    """
    drill = _locked(drill)
    may_declare(by, drill.environment).or_refuse()
    if outcome not in Outcome.values:
        raise Unacceptable(f"The outcome is one of {', '.join(Outcome.values)}.", field="outcome")
    lessons = plain(lessons, "lessons", limit=LONGEST)
    move(drill, DrillState.HELD)
    if drill.incident and drill.incident.resolved_at is None:
        lifecycle.resolve(drill.incident, by=by, anyway=True)
    drill.outcome, drill.lessons, drill.ended_at = outcome, lessons, timezone.now()
    drill.save()
    upkeep.used(drill.playbook_id, at=drill.ended_at, in_production=False)
    said = Outcome(outcome).label.lower()
    _tell(events.HELD, drill, by, outcome=said, lessons=lessons)
    return drill


@transaction.atomic
def call_off(drill: Drill, *, by: Person, reason: str) -> Drill:
    """Do without it, and say why. Its playbook's own rhythm says when the next one is."""
    drill = _locked(drill)
    may_declare(by, drill.environment).or_refuse()
    reason = plain(reason, "reason", limit=LONGEST)
    move(drill, DrillState.CALLED_OFF)
    if drill.incident and drill.incident.resolved_at is None:
        lifecycle.resolve(drill.incident, by=by, anyway=True)
    drill.ended_at = timezone.now()
    drill.save()
    _tell(events.CALLED_OFF, drill, by, reason=reason)
    return drill


def _refuse_to_reach_production(playbook: Playbook, environment: Environment) -> None:
    """An account is the same by whatever connection it is used: what production has as well is not for practice."""
    steps = definition_of(playbook.published).steps if playbook.published else ()
    used = {step.role for step in steps if isinstance(step, ActionStep)}
    shared = next((found for role, found in reached_by(environment).items() if role in used), None)
    if shared:
        how = "used once" if shared.once else "uses"
        raise Refused(
            f"{environment} acts on what {shared.environment} {how} by “{shared.connection.name}”: a drill here would "
            "change production. Nothing was begun. Connect an account or project of its own first."
        )


def _tell(what: Any, drill: Drill, by: Person, **said: Any) -> None:
    record(what, drill, by=by, incident=drill.incident_id, playbook=drill.playbook.name, **said)


def _lock(playbook: Playbook) -> Playbook:
    return Playbook.objects.select_for_update(no_key=True).get(pk=playbook.pk)


def _locked(drill: Drill) -> Drill:
    rows = Drill.objects.select_for_update(of=("self",))
    return rows.select_related("playbook", "incident", "environment__service").get(pk=drill.pk)
