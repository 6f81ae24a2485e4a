"""Checks whether a change has taken effect: asks the provider, the public address, or what the step's check names."""

from __future__ import annotations

from collections.abc import Sequence
from datetime import datetime, timedelta
from typing import Any

from apps.checks.served_version import serves
from apps.deployments.models import Deployment
from apps.rollbacks import events
from apps.rollbacks.engine import served_release
from apps.rollbacks.engine.step_start import begin_next
from apps.rollbacks.lease.call_log import Journal
from apps.rollbacks.lease.failpoints import failpoint
from apps.rollbacks.lease.leased_run import HeldRun
from apps.rollbacks.models import Rollback, Step
from apps.rollbacks.planning.approved_plan import PlannedStep, sending
from apps.rollbacks.planning.wording import in_words
from apps.rollbacks.states import StepState
from apps.rollbacks.transitions import move_step
from apps.rollbacks.verification import earlier_errors, hold_time, measured_window, provider_checks, row_counts
from apps.timeline.audit.batch import update
from apps.timeline.audit_log import SYSTEM, record
from apps.timeline.clock import database_now
from rollback_portal.sdk.contract import Proof, Verification

LOOK_AGAIN_SECONDS = 1.5
HOLDS = {Proof.SATISFIED: True, Proof.NOT_YET: None, Proof.VIOLATED: False}
EXAMINE_SECONDS = 120  # a provider may have to be asked several times for one figure


def prove(held: HeldRun, position: int) -> float:
    """Look once; the step succeeds, fails, waits or becomes a question. Returns in how many seconds to look again."""
    planned, step = held.planned[position], held.steps[position]
    if step.kind == "action" and step.state == StepState.RUNNING:
        _accept(held, position)
    journal = Journal()
    found = _check(held, planned, journal) if step.kind == "check" else _effect(held, planned, journal)
    if found.proof is Proof.SATISFIED and planned.said.get("serves_traffic"):
        with held.fenced() as run:
            served_release.tell_moved(run)
            return _write_down(held, run, position, found, journal)
    return held.write(lambda run: _write_down(held, run, position, found, journal), later=True)


def _write_down(held: HeldRun, run: Rollback, position: int, found: Verification, journal: Journal) -> float:
    """Write what was seen, and with it what follows at once. Returns in how many seconds to look again."""
    step = held.steps[position]
    news = _show(step, found, held.planned[position])
    held.write_lines(journal, position)
    if needed := held.planned[position].said.get("holds_seconds"):
        again = _hold(held, run, step, found, needed)
        if again is not None:
            return again
    if found.proof is Proof.SATISFIED:
        move_step(step, StepState.SUCCEEDED, message=found.message)
        _tell(events.STEP_SUCCEEDED, run, step)
        begin_next(held)
        failpoint("verified")
        return 0.0
    if found.proof is Proof.VIOLATED and (step.kind == "action" or found.counts):  # lost rows do not come back
        _fail(run, step, found.message)
        return 0.0
    left = _seconds_left(step, _begins_at(held, position))
    if left <= 0:
        _give_up(run, step, found.message)
        return 0.0
    update(step, ("lamps", "proof"))
    if news:
        record(events.SERVING, run, by=SYSTEM, incident=run.incident_id, position=position, message=found.message)
    return min(_again_seconds(held, position), left)  # the last look is at the end of its time, not after it


def _again_seconds(held: HeldRun, position: int) -> float:
    planned = held.planned[position]
    if provider_checks.is_by_provider(planned):
        return provider_checks.again_seconds(planned)
    makes_many = "failing_percent" in planned.said.get("check", {})  # and a site in trouble needs no more load
    return provider_checks.EXAMINE_AGAIN_SECONDS if makes_many else LOOK_AGAIN_SECONDS


def _hold(held: HeldRun, run: Rollback, step: Step, found: Verification, needed: float) -> float | None:
    """Count how long a check has held in a row. Returns in how many seconds to look again; None once it was enough."""
    before = hold_time.read(step.holding)
    now = hold_time.look(before, HOLDS[found.proof], database_now(), timedelta(seconds=needed))
    step.holding = now.as_row()
    update(step, ("proof", "holding"))
    if now.is_over:
        return None
    began = _begins_at(held, step.position) or step.started_at or now.looked_at
    if now.cannot_be_reached(began, timedelta(seconds=step.gives_up_seconds)):
        _fail(run, step, f"It did not hold for {in_words(now.needed)} without a break. {found.message}")
        return 0.0
    if now.since and not (before and before.since):
        _say(events.HOLDS, run, step, needed=in_words(now.needed), message=found.message)
    if before and before.since and not now.since:
        _say(events.HOLDS_NO_LONGER, run, step, held=in_words(before.held), message=found.message)
    return now.again_seconds if now.since else _again_seconds(held, step.position)


def fail(held: HeldRun, position: int, message: str) -> None:
    """Write that a step has failed for good."""
    with held.fenced() as run:
        _fail(run, held.steps[position], message)


def _accept(held: HeldRun, position: int) -> None:
    with held.fenced() as run:
        step = held.steps[position]
        move_step(step, StepState.VERIFYING)
        record(events.VERIFYING, run, by=SYSTEM, incident=run.incident_id, position=step.position)


def _effect(held: HeldRun, planned: PlannedStep, journal: Journal) -> Verification:
    """Ask the provider about every part and, where traffic moves, the public address itself."""
    found = [_part(held, planned, part, journal) for part in planned.parts]
    if planned.action.serves_traffic and held.rollback.environment.has_version_check:
        found.append(at_public_address(held.rollback, held.rollback.target, journal))
    return together(found)


def at_public_address(rollback: Rollback, deployment: Deployment, journal: Journal) -> Verification:
    """Ask the public address itself whether a deployment answers there."""
    with journal.listening():
        seen = serves(rollback.environment, deployment)
    journal.note(f"public address: {seen.text}")
    proof = Proof.SATISFIED if seen.proof == "satisfied" else Proof.NOT_YET
    mark = "done" if proof is Proof.SATISFIED else "running"
    return Verification(proof, seen.text, ((mark, f"{rollback.environment.public_url} {seen.text}"),))


def _part(held: HeldRun, planned: PlannedStep, part: str, journal: Journal) -> Verification:
    tries = held.tries(planned.position, "apply", part)
    who = sending(held.rollback, planned, part, "apply", "verification", tries=tries)
    with journal.listening():
        return planned.provider.verify(held.access(planned), planned.call(part), who)


def together(found: Sequence[Verification]) -> Verification:
    """Return what several looks prove together: no more than the worst of them."""
    if not found:
        return Verification(Proof.SATISFIED, "There was nothing to change.")
    order = [Proof.VIOLATED, Proof.NOT_YET, Proof.SATISFIED]
    worst = min(found, key=lambda one: order.index(one.proof))
    readings = tuple(reading for one in found for reading in (one.readings or (_reading(one),)))
    said = dict.fromkeys(one.message for one in found if one.proof is worst.proof)
    return Verification(worst.proof, " ".join(said), readings)


def _reading(one: Verification) -> tuple[str, str]:
    marks = {Proof.SATISFIED: "done", Proof.NOT_YET: "running", Proof.VIOLATED: "failed"}
    return marks[one.proof], one.message


def _check(held: HeldRun, planned: PlannedStep, journal: Journal) -> Verification:
    if provider_checks.is_by_provider(planned):
        access = held.access(planned)
        held.heart.phase(EXAMINE_SECONDS)
        with journal.listening():
            since = measured_window.changed_at(held.planned, held.steps.values())
            told = provider_checks.examine(planned, access, held.steps[planned.position].baseline, since)
        journal.note(f"{planned.provider.name}: {told.message}")
        return provider_checks.as_proof(told)
    with journal.listening():
        result = earlier_errors.look(held.rollback, planned.said["check"])
    journal.note(result.message)
    proof = Proof.SATISFIED if result.ok else Proof.VIOLATED
    return Verification(proof, result.message, result.readings)


def _show(step: Step, found: Verification, planned: PlannedStep) -> bool:
    """Put the proof on the step; True when it says something new."""
    proof: list[dict[str, Any]] = [{"mark": mark, "text": text} for mark, text in found.readings]
    states = {Proof.SATISFIED: "done", Proof.NOT_YET: "running", Proof.VIOLATED: "failed"}
    before = [line["text"] for line in step.proof if line["mark"] == "done"]
    after = [line["text"] for line in proof if line["mark"] == "done"]
    step.proof = proof
    if found.counts:
        step.baseline = row_counts.kept(step.baseline, found.counts, planned.said["check"]["parameters"])
    if step.kind == "action":
        seen = {"state": states[found.proof], "text": found.message, "at": database_now().isoformat()}
        step.lamps = {**step.lamps, "serving": seen}
    return len(after) > len(before)


def _begins_at(held: HeldRun, position: int) -> datetime | None:
    """Return from when on a check's time counts, where its number can be told only some minutes after the change."""
    planned = held.planned[position]
    if not provider_checks.is_by_provider(planned) or not measured_window.measures(planned):
        return None
    changed_at = measured_window.changed_at(held.planned, held.steps.values())
    return measured_window.tells_from(planned, changed_at) if changed_at else None


def _seconds_left(step: Step, begins_at: datetime | None) -> float:
    """Return how long the effect may still take to show; not more than 0 when the time is over."""
    since = begins_at or step.applied_at or step.started_at or database_now()
    return (since + timedelta(seconds=step.gives_up_seconds) - database_now()).total_seconds()


def _give_up(run: Rollback, step: Step, message: str) -> None:
    """A check that never held has failed; an accepted call that never showed its effect is a question for a person."""
    if step.kind == "check" or step.on_failure == "continue":
        _fail(run, step, message)
        return
    move_step(step, StepState.UNKNOWN, message=f"It was accepted, but its effect was not seen in time. {message}")
    _tell(events.SERVING, run, step)


def _fail(run: Rollback, step: Step, message: str) -> None:
    move_step(step, StepState.FAILED, message=message)
    _tell(events.STEP_CONTINUED if step.on_failure == "continue" else events.STEP_FAILED, run, step)


def _tell(what: Any, run: Rollback, step: Step) -> None:
    compared = step.baseline.get("compared")
    _say(what, run, step, message=step.message, state=step.state, **({"counts": compared} if compared else {}))


def _say(what: Any, run: Rollback, step: Step, **more: Any) -> None:
    record(what, run, by=SYSTEM, incident=run.incident_id, position=step.position, name=step.name, **more)
