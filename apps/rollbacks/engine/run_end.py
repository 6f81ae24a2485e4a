"""Ends or halts a run: finished, held by a freeze, putting back what it changed, or with a question for a person."""

from __future__ import annotations

import json

from apps.deployments.models import FreezeSwitch
from apps.deployments.production.host import host_of
from apps.incidents import lifecycle as incidents
from apps.rollbacks import checklists, events
from apps.rollbacks.changes import describe_failure, get_changes, summarize
from apps.rollbacks.effects import standing_of
from apps.rollbacks.engine import served_release
from apps.rollbacks.lease.failpoints import failpoint
from apps.rollbacks.lease.leased_run import HeldRun
from apps.rollbacks.models import Rollback, Step
from apps.rollbacks.planning.frozen_elsewhere import held_steps
from apps.rollbacks.states import EFFECTIVE, FINAL, RollbackState, StepState
from apps.rollbacks.transitions import move, move_step
from apps.rollbacks.verification import follow_up_checks
from apps.timeline.audit_log import SYSTEM, record
from apps.timeline.models import Event


def title(rollback: Rollback) -> str:
    """Return what a run does, as people were asked about it: "Roll back portal to v2.30.4"."""
    return rollback.question.title


def ask_person(held: HeldRun, position: int, reason: str) -> None:
    """Stop with a question that only a person can answer. Nothing more is sent meanwhile."""
    with held.as_decided() as run:
        put_question(run, held.steps[position], reason)


def put_question(run: Rollback, step: Step, reason: str) -> None:
    """Write that only a person can say how a step goes on. The caller holds the fenced transaction."""
    if step.state in {StepState.RUNNING, StepState.VERIFYING} and step.kind != "human":
        move_step(step, StepState.UNKNOWN, message=reason)
    move(run, RollbackState.NEEDS_OPERATOR, reason=reason)
    record(
        events.NEEDS_OPERATOR, run, by=SYSTEM, incident=run.incident_id, title=title(run), reason=reason,
        position=step.position,
    )  # fmt: skip


def step_to_ask_about(run: Rollback) -> Step:
    """Return the step at which a run stops that cannot go on by itself: the first that is not over, else the last."""
    steps = list(run.steps.all())
    return next((step for step in steps if not step.is_over), steps[-1])


def hold_for_freeze(held: HeldRun) -> None:
    """Say once that a freeze holds the run; it goes on by itself when the freeze is lifted."""
    with held.fenced() as run:
        newest = Event.objects.filter(
            organisation_id=run.organisation_id, subject_kind="rollback", subject_id=str(run.pk)
        ).order_by("-id")
        said = {events.WAITS_FROZEN.name, events.WAITS_FROZEN_ELSEWHERE.name}
        if (last := newest.first()) is not None and last.kind in said:
            return
        switch = FreezeSwitch.objects.get(environment_id=run.environment_id)
        if not switch.frozen and (elsewhere := held_steps(run, held.steps.values(), switch)):
            reason = " ".join(one.because for one in elsewhere)
            record(
                events.WAITS_FROZEN_ELSEWHERE, run, by=SYSTEM, incident=run.incident_id, title=title(run), reason=reason
            )
        else:
            record(events.WAITS_FROZEN, run, by=SYSTEM, incident=run.incident_id, title=title(run))


def start_compensation(held: HeldRun) -> None:
    """From here on the run only undoes what it changed, last step first."""
    with held.fenced() as run:
        run.compensating = True
        run.save(update_fields=["compensating"])
        record(events.COMPENSATING, run, by=SYSTEM, incident=run.incident_id, title=title(run))


def finish(held: HeldRun, state: str, reason: str) -> None:
    """Give the run its final or resting state, and say so to everything that follows from it."""
    with held.as_decided() as run:
        done = ""
        if state in {RollbackState.CANCELLED, RollbackState.FAILED}:
            steps = list(run.steps.prefetch_related("attempts"))
            changes = get_changes(steps, json.loads(bytes(run.plan.canonical)))
            done = f"{summarize(changes)} {what_was_done(steps)}".strip()
            if state == RollbackState.FAILED:
                reason = describe_failure(steps, changes) or reason
        if state == RollbackState.CANCELLED:
            reason = reason or _why(run)
            if run.state != RollbackState.CANCELLING:
                move(run, RollbackState.CANCELLING)
        reason = f"{reason} {done}".strip()
        if state in FINAL:
            _close_steps(held)
        move(run, state, reason=reason)
        if state in {RollbackState.SUCCEEDED, RollbackState.FAILED}:
            checklists.keep_use(run)
        if state == RollbackState.PAUSED:
            record(events.PAUSED, run, by=SYSTEM, incident=run.incident_id, title=title(run), reason="")
        elif state == RollbackState.SUCCEEDED:
            _succeeded(run)
        elif state == RollbackState.CANCELLED:
            record(events.CANCELLED, run, by=SYSTEM, incident=run.incident_id, title=title(run), summary=done)
            _halted(run, reason)
        else:
            record(events.FAILED, run, by=SYSTEM, incident=run.incident_id, title=title(run), reason=reason)
            _halted(run, reason)
    failpoint("finished")


def _close_steps(held: HeldRun) -> None:
    """Let no step of a run that is over look as if it still ran: what had no effect waits as before it began."""
    for step in held.steps.values():
        if step.state != StepState.RUNNING:
            continue
        if any(one.position == step.position and one.state in EFFECTIVE for one in held.attempts):
            move_step(step, StepState.FAILED, message="The run ended before all of it was done.")
        else:
            move_step(step, StepState.PENDING, message="The run ended before it was done.")


def _succeeded(run: Rollback) -> None:
    record(events.SUCCEEDED, run, by=SYSTEM, incident=run.incident_id, title=title(run))
    follow_up(run)
    follow_up_checks.open_stages(run, json.loads(bytes(run.plan.canonical)).get("verification", []))
    if run.kind == "rollback":
        incidents.monitor(run.incident, by=SYSTEM)


def follow_up(run: Rollback) -> None:
    """Write what follows from a run whose changes are made: what is live now, and what people have to do."""
    if puts_its_target_live(run):
        served_release.tell_moved(run)
    checklists.open_checklists(run, "after")
    checklists.ask_to_write_down(run)


def puts_its_target_live(run: Rollback) -> bool:
    """Whether the target serves once the run has succeeded: flags, caches and databases leave the release as it was.

    Where the host tells what it serves, only what was proven at the public address counts: a new build, an older
    backend and a person's look put no target live. Elsewhere whatever could have done it counts.
    """
    steps = json.loads(bytes(run.plan.canonical))["steps"]
    if run.kind != "rollback" or any(step.get("serves_traffic") for step in steps):
        return True
    if host_of(run.environment):
        return False
    return any(step["kind"] == "human" or step.get("changes_release", step["kind"] == "action") for step in steps)


def _halted(run: Rollback, reason: str) -> None:
    if run.steps.filter(started_at__isnull=False).exists():
        checklists.ask_to_write_down(run)
    if run.kind == "rollback":
        incidents.halt_recovery(run.incident, reason=reason, by=SYSTEM)


def what_was_done(steps: list[Step]) -> str:
    """Say what has become of the plan: "Done: steps 1, 2. Unclear: step 4. Not done: steps 5–7."."""
    return " ".join(f"{what.capitalize()}: {which}." for what, which, _ in standing_of(steps).facts)


def _why(run: Rollback) -> str:
    """What the person who cancelled gave as the reason, as a sentence."""
    said = Rollback.objects.values_list("reason", flat=True).get(pk=run.pk)
    return said if not said or said.endswith((".", "!", "?")) else f"{said}."
