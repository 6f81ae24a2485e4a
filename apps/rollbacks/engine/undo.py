"""Checks whether a step that goes back is really undone: a provider's yes to the inverse request proves nothing yet."""

from __future__ import annotations

from collections.abc import Mapping
from datetime import timedelta

from apps.deployments.models import Deployment
from apps.rollbacks import events
from apps.rollbacks.engine import run_end, served_release
from apps.rollbacks.engine.verifier import LOOK_AGAIN_SECONDS, at_public_address, together
from apps.rollbacks.lease.call_log import Journal
from apps.rollbacks.lease.leased_run import HeldRun
from apps.rollbacks.models import Rollback, Step
from apps.rollbacks.planning.approved_plan import PlannedStep, sending
from apps.rollbacks.planning.wording import by_whom, sentence
from apps.rollbacks.states import EFFECTIVE
from apps.timeline.audit_log import SYSTEM, record
from apps.timeline.clock import database_now
from rollback_portal.sdk.contract import Call, Proof, Verification

LEAST_SECONDS = 60.0  # what takes effect at once gets so long as well


def prove(held: HeldRun, position: int) -> float:
    """Look once whether a step is undone. Returns in how many seconds to go on, 0 for at once.

    What does not show in time is a question for a person. Where the run is being cancelled nobody is asked again: its
    end names the step.
    """
    planned, journal = held.planned[position], Journal()
    calls = _accepted(held, planned)
    found = _look(held, planned, calls, journal)
    with held.as_decided() as run:
        step, now = held.steps[position], database_now()
        held.write_lines(journal, position)
        if found.proof is Proof.SATISFIED:
            _mark(run, step, found)
            if again := next((one for call in calls.values() if (one := _served_again(run, planned, call))), None):
                served_release.tell_moved_back(run, again)
            return 0.0
        if step.undo_until is None:
            longest = max(planned.provider.action(call.action).gives_up_seconds for call in calls.values())
            step.undo_until = now + timedelta(seconds=max(longest, LEAST_SECONDS))
            record(events.UNDO_ACCEPTED, run, by=SYSTEM, incident=run.incident_id, position=position, name=step.name)
        left = (step.undo_until - now).total_seconds()
        if found.proof is Proof.VIOLATED or left <= 0:
            step.undo_until = now
            if not run.cancel_requested:
                run_end.put_question(run, step, _unseen(planned, found))
            left = 0.0
        step.save(update_fields=["undo_until"])
        return min(left, LOOK_AGAIN_SECONDS)


def _accepted(held: HeldRun, planned: PlannedStep) -> dict[str, Call]:
    """Return the calls that put the step back, by the part whose effect they undo."""
    calls = {part: planned.inverse(part) for part in planned.parts}
    return {
        part: call
        for part, call in calls.items()
        if call and any(one.state in EFFECTIVE for one in held.tries(planned.position, "compensate", part))
    }


def _look(held: HeldRun, planned: PlannedStep, calls: Mapping[str, Call], journal: Journal) -> Verification:
    """Ask the provider about each part and, where traffic moves back, the public address itself."""
    access, found = held.access(planned), []
    for part, call in calls.items():
        tries = held.tries(planned.position, "compensate", part)
        who = sending(held.rollback, planned, part, "compensate", "verification", tries=tries)
        with journal.listening():
            found.append(planned.provider.verify(access, call, who))
        journal.note(f"{planned.provider.name}: {found[-1].message}")
        served = _served_again(held.rollback, planned, call)
        if served and held.rollback.environment.has_version_check:
            found.append(at_public_address(held.rollback, served, journal))
    return together(found)


def _served_again(run: Rollback, planned: PlannedStep, call: Call) -> Deployment | None:
    """Return the release that visitors get again, where the step had moved them and the portal knows it."""
    if not planned.provider.action(call.action).serves_traffic:
        return None
    return run.environment.deployments.filter(reference=str(call.parameters.get("deployment", ""))).first()


def _mark(run: Rollback, step: Step, found: Verification) -> None:
    step.compensated = True
    step.save(update_fields=["compensated"])
    record(
        events.COMPENSATED, run, by=SYSTEM, incident=run.incident_id, position=step.position, name=step.name,
        message=found.message,
    )  # fmt: skip


def _unseen(planned: PlannedStep, found: Verification) -> str:
    """Say what is known: it was accepted, and production is still as the step had left it, or cannot be read."""
    return (
        f"{by_whom(planned.said)} accepted to undo step {planned.position}, but the change back is not seen. "
        f"{sentence(found.message)} Undo it by hand, then let the portal look again; or cancel, and it stays."
    )
