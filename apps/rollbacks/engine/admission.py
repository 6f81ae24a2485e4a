"""Lets an approved run begin when it is its turn: it ends a run that only watches, and waits for any other.

What has waited begins only if production is as it was planned for, and while its agreement lasts.
"""

from __future__ import annotations

from apps.incidents import lifecycle as incidents
from apps.rollbacks import events, lifecycle
from apps.rollbacks.engine import run_end
from apps.rollbacks.engine.run_end import title
from apps.rollbacks.environment_queue import ahead_of, left_to_do, only_watches
from apps.rollbacks.lease.lease import take_away
from apps.rollbacks.lease.leased_run import HeldRun
from apps.rollbacks.models import Rollback, Step
from apps.rollbacks.planning.wording import in_words, sentence
from apps.rollbacks.states import RollbackState, StepState
from apps.rollbacks.transitions import move, move_step
from apps.rollbacks.verification import hold_time
from apps.timeline.audit_log import SYSTEM, record
from apps.timeline.clock import database_now
from apps.timeline.models import Event

WAITING = (events.WAITS_FOR_TURN.name, events.TURN_HAS_COME.name)


def take(held: HeldRun) -> bool:
    """Say whether the run may begin now. A run that waited in vain is ended."""
    run = held.rollback
    ahead = ahead_of(run)
    if not all(map(only_watches, ahead)):
        return False
    for other in ahead:
        with held.fenced():
            if not _supersede(other, run):
                return False
    return not _has_waited(run) or _begin_late(held)


def _has_waited(run: Rollback) -> bool:
    told = Event.objects.filter(
        organisation_id=run.organisation_id, subject_kind="rollback", subject_id=str(run.pk), kind__in=WAITING
    )
    return told.order_by("-pk").values_list("kind", flat=True).first() == events.WAITS_FOR_TURN.name


def _begin_late(held: HeldRun) -> bool:
    with held.as_decided() as run:
        if why := _why_in_vain(run):
            move(run, RollbackState.CANCELLED, reason=why)
            record(events.CANCELLED, run, by=SYSTEM, incident=run.incident_id, title=title(run), summary=why)
            return False
        record(events.TURN_HAS_COME, run, by=SYSTEM, incident=run.incident_id, title=title(run))
        lifecycle.begin(run, SYSTEM)
    return True


def _why_in_vain(run: Rollback) -> str:
    if lifecycle.is_stale(run):
        return "Production has changed while it waited. Nothing was changed by this run. Propose it again."
    if database_now() >= run.question.expires_at:
        return "What was approved ran out while it waited. Nothing was changed. Propose it again."
    return ""


def _supersede(other: Rollback, run: Rollback) -> bool:
    """End a run that only watches, with what it has seen so far; False where it has gone on meanwhile.

    Its fence moves on, so a worker that advances it at this moment writes nothing more.
    """
    other = lifecycle.lock(other)
    if not only_watches(other):
        return False
    take_away(other)
    left = left_to_do(other)
    seen = _seen(left[0])
    for step in left:
        move_step(
            step, StepState.SKIPPED, message=f"{run.reference} began first. {seen if step is left[0] else ''}".strip()
        )
    move(
        other, RollbackState.SUPERSEDED, reason=f"Its changes were made. {run.reference} began while it watched. {seen}"
    )
    record(
        events.SUPERSEDED, other, by=SYSTEM, incident=other.incident_id, title=title(other), next=run.reference,
        seen=seen,
    )  # fmt: skip
    run_end.follow_up(other)
    if other.kind == "rollback" and other.incident_id != run.incident_id:
        incidents.monitor(other.incident, by=SYSTEM)
    return True


def _seen(watch: Step) -> str:
    """Say for how long it was seen to hold, and what was read last."""
    holding = hold_time.read(watch.holding)
    assert holding
    held = f"“{watch.name}” had held for {in_words(holding.held)} of {in_words(holding.needed)}."
    newest = " ".join(str(line["text"]) for line in watch.proof)
    return f"{held} {sentence(newest)}".strip()
