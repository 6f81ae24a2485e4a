"""What rollbacks tell the pages of the apps below: the next step of an incident, its outlook, and what a freeze holds.

`apps.py` says which of these functions is called from where.
"""

from __future__ import annotations

import json
from datetime import timedelta
from typing import Any
from uuid import UUID

from django.db import connection
from django.db.models import Q, prefetch_related_objects
from django.urls import reverse
from django.utils import timezone

from apps.accounts.models import Person
from apps.approvals import permissions
from apps.approvals.requests import self_approval
from apps.deployments.freezes.held_runs import Held
from apps.deployments.models import Deployment, Environment, FreezeSwitch, Service
from apps.deployments.production.live_sync import Cause
from apps.deployments.releases.identity import is_release
from apps.incidents.models import Incident
from apps.incidents.next_step import NextStep, Outlook, Promise
from apps.playbooks import library, upkeep
from apps.rollbacks.advice.next_playbook import go_on_with
from apps.rollbacks.engine.worker import workers_alive
from apps.rollbacks.models import Rollback
from apps.rollbacks.permissions import may_propose
from apps.rollbacks.planning.frozen_elsewhere import changes_to_come, held_steps
from apps.rollbacks.planning.title import title_of_run
from apps.rollbacks.progress.forecast import healthy_at, held_by, takes, target_at
from apps.rollbacks.progress.pending_cleanup import what_is_on
from apps.rollbacks.states import ACTIVE, MAY_HAVE_WORKED, RollbackState, StageState
from apps.rollbacks.step_questions import open_about

SETTLES = timedelta(minutes=1)  # what a host says so soon after a run is still the run's doing
BUILDS = timedelta(minutes=30)  # so long may it take until what a run has merged or started is live
GOES_ON = frozenset({RollbackState.QUEUED, RollbackState.RUNNING, RollbackState.CANCELLING})
NAMED = """
SELECT reworded(plan.canonical, words.everywhere || words.alone) <> plan.canonical
  FROM rollbacks_plan plan, accounts_person person, words_for(person, '-', '-') words
 WHERE plan.id = %s AND person.id = %s
"""
HELD = {
    "awaiting_approval": "It can be approved meanwhile, and then waits.",
    "queued": "It is approved and has not begun.",
    "running": "It waits before its next request.",
    "paused": "It is paused. Somebody must resume it.",
    "cancelling": "It is being cancelled, which sends nothing new.",
    "needs_operator": "It has stopped and needs a decision.",
}


def cause_of(environment: Environment, deployment: Deployment) -> Cause:
    """Return the run that has just put a release live there or taken it off again, and the incident it belongs to."""
    lately = Q(finished_at=None) | Q(finished_at__gt=timezone.now() - SETTLES)
    runs = Rollback.objects.filter(lately, environment=environment, first_call_at__isnull=False)
    run = runs.filter(Q(target=deployment) | Q(previous=deployment)).order_by("-proposed_at").first()
    if run:
        return Cause(run, run.incident_id)
    if builder := _builder(environment):
        return Cause(incident=builder.incident_id, builder=builder)
    open_ones = Incident.objects.active().filter(environment=environment).order_by("-started_at")
    return Cause(incident=open_ones.values_list("pk", flat=True).first())


def _builder(environment: Environment) -> Rollback | None:
    """Return the newest run that has lately merged, built or started what may become another release there."""
    lately = Q(finished_at=None) | Q(finished_at__gt=timezone.now() - BUILDS)
    runs = Rollback.objects.filter(lately, environment=environment, first_call_at__isnull=False)
    for run in runs.select_related("plan", "incident").order_by("-proposed_at"):
        steps = json.loads(bytes(run.plan.canonical))["steps"]
        building = [one["position"] for one in steps if one.get("changes_release") and not one.get("serves_traffic")]
        if run.attempts.filter(position__in=building, kind="apply", state__in=sorted(MAY_HAVE_WORKED)).exists():
            return run
    return None


def a_fix_goes_first(service: Service, environment: Environment, version: str, commit: str) -> list[str]:
    """No other release goes out while a fix is brought into production and watched there."""
    runs = Rollback.objects.filter(environment=environment, kind="forward", state__in=ACTIVE)
    runs = runs.select_related("revision__playbook", "target__environment").order_by("pk")
    run = next((run for run in runs if not (run.target and is_release(run.target, version, commit))), None)
    if run is None or run.approved_at is None:
        return []
    return [
        f"{run.reference} brings a fix into {environment} since {run.approved_at:%Y-%m-%d %H:%M} UTC "
        f"({run.revision.playbook.name}). Other releases go out again when it has ended."
    ]


def next_step(incident: Incident, person: Person | None) -> NextStep | None:
    """Return what the newest rollback of the incident needs, as `person` sees it; None when it needs nothing."""
    rollback = _newest(incident)
    if rollback is None:
        return None
    url = reverse("rollbacks:detail", args=[rollback.pk])
    if rollback.state == "awaiting_approval":
        return _waiting(rollback, person, url)
    if rollback.state in ACTIVE and (asked := _asked_meanwhile(rollback, person)):
        return asked
    if rollback.state == "needs_operator":
        return NextStep("Action needed", rollback.reason, "needs_operator", "rollback", url, "Review the step")
    if rollback.state in ACTIVE:
        words = rollback.get_state_display()
        return NextStep(
            words,
            f"{rollback.question.title} is under way.",
            rollback.state,
            "rollback",
            url,
            "Watch the rollback",
        )
    if rollback.state == "failed" and not incident.resolved_at:
        return _failed(rollback, person, url)
    gone = rollback.stages.filter(state=StageState.FAILED).last()
    if gone and not (incident.resolved_at and gone.finished_at and incident.resolved_at > gone.finished_at):
        return NextStep("Follow-up checks failed", gone.message, "failed", "rollback", url, "See the checks")
    return None


def _asked_meanwhile(rollback: Rollback, person: Person | None) -> NextStep | None:
    """Lead to the question that the run waits for: the one that `person` can answer, where there is one."""
    questions = list(open_about(rollback.steps.values_list("pk", flat=True)).prefetch_related("seats", "votes"))
    if not questions:
        return None
    now = timezone.now()
    own = next((one for one in questions if person and permissions.may_vote(person, one, now=now)), None)
    question = own or questions[0]
    who = "you have" if own else f"{permissions.needed_roles(question)} has"
    return NextStep(
        "Waiting for your approval" if own else "Waiting for approval",
        f"{question.title}. {rollback.reference} goes on once {who} approved.",
        "awaiting_approval",
        "rollback",
        question.url,
        "Read and decide" if own else "See what is asked",
        until=question.clock_until,
    )


def _failed(rollback: Rollback, person: Person | None, url: str) -> NextStep:
    """Lead to the playbook that the plan names for a failure, where it names one, and else to what was done."""
    found = None
    if person and may_propose(person, rollback.environment):
        found = go_on_with(rollback, json.loads(bytes(rollback.plan.canonical)), rollback.steps.all())
    url, action = (found.url, f"Propose {found.name}") if found else (url, "See what was done")
    return NextStep("The rollback failed", rollback.reason, "failed", "rollback", url, action)


def what_is_still_on(incident: Incident) -> str:
    """Say what the runs of an incident have turned on and not off again; empty where nothing is on."""
    for run in Rollback.objects.active().filter(incident=incident).select_related("plan"):
        steps = list(run.steps.prefetch_related("attempts"))
        if on := what_is_on(run, json.loads(bytes(run.plan.canonical)), steps):
            return (
                f"“{on[0].name}” is still on. Nothing was changed. {run.reference} turns it off in step "
                f"{on[0].off_position}: let it end or cancel it, then resolve."
            )
    return ""


def playbook_reviews(organisation_id: UUID) -> list[Promise]:
    """Return the playbooks that somebody should read again within a week, or should have."""
    soon = timezone.now() + timedelta(days=upkeep.READ_AFTER_USE_DAYS)
    rows = library.read(library.offered(organisation_id).filter(review_due_at__lte=soon))
    return [
        Promise(
            f"Read the playbook “{one.name}” again",
            one.review_due_at,
            said.owner,
            reverse("playbooks:playbook", args=[one.slug]),
        )
        for one, said in rows
        if one.review_due_at
    ]


def _waiting(rollback: Rollback, person: Person | None, url: str) -> NextStep:
    question = rollback.question
    prefetch_related_objects([question], "seats", "votes")
    until = question.clock_until
    if question.state == "open" and self_approval.asks_nobody(question):
        return NextStep(
            "Ready to start", f"Nobody else has to approve. {question.requester.name} made the plan.",
            "awaiting_approval", "rollback", url, "Read it and start", "undo-2", until=until,
        )  # fmt: skip
    agreed = sum(vote.decision == "approve" for vote in question.votes.all())
    said = f"{agreed} of {len(question.seats.all())} approvals. {question.requester.name} asked."
    said += " The vote is overdue, and still counts." if question.late else ""
    what = title_of_run(rollback, json.loads(bytes(rollback.plan.canonical))).short
    answer = permissions.may_vote(person, question, now=timezone.now()) if person else None
    if answer:
        return NextStep(
            "Waiting for your approval", said, "awaiting_approval", "rollback", url,
            f"Review {what}", "undo-2", until=until,
        )  # fmt: skip
    return NextStep(
        "Waiting for approval",
        said,
        "awaiting_approval",
        "rollback",
        url,
        f"See the {what}",
        until=until,
    )


def outlook(incident: Incident) -> Outlook | None:
    """Return when the newest rollback is likely to have the service healthy."""
    rollback = _newest(incident)
    if rollback is None or rollback.state in {"rejected", "expired", "cancelled", "failed", "superseded"}:
        return None
    steps = list(rollback.steps.all())
    switch = FreezeSwitch.objects.get(environment_id=rollback.environment_id)
    frozen = switch.frozen or bool(held_steps(rollback, steps, switch))
    held = held_by(steps, frozen=frozen, workers=workers_alive())
    healthy = healthy_at(rollback, steps, timezone.now(), held=held)
    if rollback.approved_at:
        marks = ({"at": rollback.approved_at, "label": "approved"},)
    else:
        marks = ({"at": rollback.proposed_at, "label": "asked"},)
    sentence = ""
    if rollback.state == "awaiting_approval":
        sentence = f"If approved now, it usually takes {max(1, round(takes(steps).total_seconds() / 60))} min."
    return Outlook(healthy, target_at(rollback), marks, sentence)


def held_runs(organisation_id: Any) -> list[Held]:
    """Return every rollback of the organisation that a stop can hold, the newest first. Two queries."""
    rows = Rollback.objects.filter(
        organisation_id=organisation_id, state__in=[*ACTIVE, RollbackState.AWAITING_APPROVAL]
    ).select_related("question", "environment__service", "plan")
    return [
        Held(
            title=f"{rollback.reference} {rollback.question.title}",
            text=HELD[rollback.state],
            url=reverse("rollbacks:detail", args=[rollback.pk]),
            environment=rollback.environment,
            goes_on=rollback.state in GOES_ON,
            through=changes_to_come(rollback, rollback.steps.all()),
        )
        for rollback in rows.order_by("-proposed_at").prefetch_related("steps")
    ]


def run_that_names(person: Person) -> str:
    """Say which rollback that is not over needs somebody by name, and what to do about it; empty where none does."""
    rows = Rollback.objects.filter(
        organisation_id=person.organisation_id, state__in=[*ACTIVE, RollbackState.AWAITING_APPROVAL]
    )
    for run in rows.select_related("question").order_by("-proposed_at"):
        if run.requester_id == person.pk:
            why = "proposed it"
        elif run.question.votes.filter(person=person, withdrawn_at=None).exists():
            why = "voted on it"
        elif _names(run, person):
            why = "is named in its plan"
        else:
            continue
        return (
            f"{run.reference} is not over, and {person.name} {why}. Nothing was changed. Let it end or cancel it "
            "first. To end their access at once, deactivate them."
        )
    return ""


def _names(run: Rollback, person: Person) -> bool:
    """Say whether erasing somebody would change the plan of a run."""
    with connection.cursor() as cursor:
        cursor.execute(NAMED, [run.plan_id, person.pk])
        return bool(cursor.fetchone()[0])


def _newest(incident: Incident) -> Rollback | None:
    """Return the newest rollback, or what goes forward just now."""
    under_way = Q(state__in=[*ACTIVE, RollbackState.AWAITING_APPROVAL])
    rows = Rollback.objects.filter(Q(kind="rollback") | under_way, incident=incident)
    return (
        rows.select_related(
            "question__requester", "target", "service", "revision__playbook", "incident", "plan", "organisation"
        )
        .order_by("-proposed_at")
        .first()
    )
