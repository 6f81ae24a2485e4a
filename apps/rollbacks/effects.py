"""Sums up the effects of a run: which steps took effect, which did not, which are unknown or still under way."""

from __future__ import annotations

import json
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass
from datetime import datetime
from typing import Any

from apps.providers import registry
from apps.rollbacks.models import Attempt, Rollback, Step
from apps.rollbacks.states import EFFECTIVE, MAY_HAVE_WORKED, OPEN, UNDER_WAY, AttemptState, StepState


@dataclass(frozen=True)
class Flight:
    """A request whose end is not known yet. `until` is when it must have ended; None: it is being cleared up."""

    position: int
    until: datetime | None


@dataclass(frozen=True)
class Standing:
    """The positions of a plan's steps, by what has become of them. Every step is in exactly one of the lists.

    `unproven` names some of the applied ones again: they were accepted, but their effect has not been verified.
    """

    applied: Sequence[int]
    partly: Sequence[int]
    unclear: Sequence[int]
    in_flight: Sequence[Flight]
    skipped: Sequence[int]
    undo_unseen: Sequence[int]
    put_back: Sequence[int]
    not_applied: Sequence[int]
    unproven: Sequence[int] = ()

    @property
    def facts(self) -> list[tuple[str, str, datetime | None]]:
        """Return (what, which steps, until when), the parts of the one line that pages and words are made of."""
        flights = [
            ("still running", _steps([flight.position]), flight.until) for flight in self.in_flight if flight.until
        ]
        cleared = [flight.position for flight in self.in_flight if not flight.until]
        named = (
            ("sent, but not yet seen to work", self.unproven),
            ("partly done", self.partly),
            ("unclear", self.unclear),
            ("being checked", cleared),
            ("skipped", self.skipped),
            ("asked to undo, but not seen to be undone", self.undo_unseen),
            ("undone", self.put_back),
            ("not done", self.not_applied),
        )
        rest = [(what, _steps(positions), None) for what, positions in named if positions]
        done = [position for position in self.applied if position not in self.unproven]
        return [("done", _steps(done) if done else "nothing", None), *rest, *flights]


GROUPS = ("applied", "partly", "unclear", "skipped", "undo_unseen", "put_back", "not_applied")


def standing_of(steps: Iterable[Step]) -> Standing:
    """Sort the steps of a run, which come with their attempts, by what has become of them. Reads nothing more."""
    sorted_out: dict[str, list[int]] = {name: [] for name in GROUPS}
    flights, unverified = [], set()
    for step in steps:
        if step.state != StepState.SUCCEEDED:
            unverified.add(step.position)
        attempts = [attempt for attempt in step.attempts.all() if attempt.kind == "apply"]
        if under_way := next((attempt for attempt in attempts if attempt.state in OPEN), None):
            flights.append(Flight(step.position, _until(under_way)))
        else:
            sorted_out[_became(step, attempts)].append(step.position)
    unproven = [position for position in sorted_out["applied"] if position in unverified]
    return Standing(in_flight=flights, unproven=unproven, **sorted_out)


def as_json(standing: Standing) -> dict[str, Any]:
    """Return the positions the way programs read them."""
    return {
        "applied": standing.applied,
        "partly_applied": standing.partly,
        "unclear": standing.unclear,
        "in_flight": [{"position": one.position, "until": one.until} for one in standing.in_flight],
        "skipped": standing.skipped,
        "undo_unseen": standing.undo_unseen,
        "put_back": standing.put_back,
        "not_applied": standing.not_applied,
    }


def ranges(positions: Sequence[int]) -> str:
    """Write positions shortly, three or more in a row as a range: "1, 3–5"."""
    runs: list[list[int]] = []
    for position in positions:
        if runs and runs[-1][-1] == position - 1:
            runs[-1].append(position)
        else:
            runs.append([position])
    return ", ".join(f"{run[0]}–{run[-1]}" if len(run) > 2 else ", ".join(map(str, run)) for run in runs)


def _steps(positions: Sequence[int]) -> str:
    return f"step{'' if len(positions) == 1 else 's'} {ranges(positions)}"


def _until(attempt: Attempt) -> datetime | None:
    return attempt.send_before if attempt.state == AttemptState.IN_FLIGHT else None


def _became(step: Step, attempts: Sequence[Attempt]) -> str:
    if step.state == "skipped":
        return "skipped"
    if step.compensated:
        return "put_back"
    if any(one.kind == "compensate" and one.state in MAY_HAVE_WORKED for one in step.attempts.all()):
        return "undo_unseen"
    if step.state == "succeeded" or step.applied_at:
        return "applied"
    done = {attempt.part for attempt in attempts if attempt.state in EFFECTIVE}
    if any(attempt.state == AttemptState.CONFLICT and attempt.part not in done for attempt in attempts):
        return "unclear"
    return "partly" if done else "not_applied"


UNSENT = frozenset({AttemptState.NOT_SENT, AttemptState.REJECTED, AttemptState.RECONCILED_NOT_APPLIED})


def said_of(step: Step, said: Mapping[str, Any]) -> str:
    """Say that a step runs at its provider and cannot be stopped, or an empty text. The attempts come with the step."""
    if said.get("interruptible", True) or step.state not in UNDER_WAY:
        return ""
    sent = any(attempt.state not in UNSENT for attempt in step.attempts.all())
    if step.state != StepState.VERIFYING and not sent:
        return ""
    name = registry.provider(said["provider"]).name
    return f"It runs at {name} and cannot be stopped; pausing or cancelling waits for its end."


def waits_for(steps: Iterable[Step], plan: Mapping[str, Any]) -> str:
    """Return which step of a run cannot be stopped now, as a sentence, or an empty text."""
    said = {one["position"]: one for one in plan["steps"]}
    for step in steps:
        if text := said_of(step, said[step.position]):
            return f"Step {step.position}: {text}"
    return ""


def of_run(rollback: Rollback) -> str:
    """Return the same for a run whose plan and steps have not been read. Three queries."""
    return waits_for(rollback.steps.prefetch_related("attempts"), json.loads(bytes(rollback.plan.canonical)))


MARKS = {AttemptState.REJECTED: "failed", AttemptState.NOT_SENT: "failed", AttemptState.IN_FLIGHT: "running"}


def results_of(step: Step, said: Mapping[str, Any]) -> list[dict[str, str]]:
    """Return a line for each named part; none where there is one part, or nothing was tried yet.

    The names are those of the proofs in `parts/_step_row.html`. The step's attempts are prefetched.
    """
    parts = [part for part in said.get("parts", []) if part]
    newest = _newest(step)
    if len(parts) < 2 or not newest:
        return []
    return [_line(part, newest.get(part)) for part in parts]


def _newest(step: Step) -> dict[str, Attempt]:
    applied = [attempt for attempt in step.attempts.all() if attempt.kind == "apply"]
    return {attempt.part: attempt for attempt in sorted(applied, key=lambda one: (one.intended_at, one.number))}


def _line(part: str, attempt: Attempt | None) -> dict[str, str]:
    if attempt is None:
        return {"state": "pending", "fact": part, "text": "nothing was sent for it"}
    state = "passed" if attempt.state in EFFECTIVE else MARKS.get(AttemptState(attempt.state), "unknown")
    return {"state": state, "fact": part, "text": attempt.message}
