"""The next step if a run, or its outcome, comes before any new rollback. Pure functions."""

from __future__ import annotations

from collections.abc import Sequence

from apps.rollbacks.diagnosis.recommendation import Advice, Recommendation
from apps.rollbacks.diagnosis.runs import Run, RunPhase
from apps.rollbacks.outcomes import RunResult

OPEN_RUN_TEXTS = {
    RunPhase.STOPPED: "{run.reference} has stopped, and blocks other rollbacks. Continue or cancel it.",
    RunPhase.RUNNING: "{run.reference} is in progress: {run.title}.",
    RunPhase.PROPOSED: "{run.reference} is waiting for a person: {run.title}. Review it, or cancel it.",
}


def follow_runs(runs: Sequence[Run], *, failed_version: str, is_dependency_failing: bool) -> Recommendation | None:
    """`runs` are newest first. `failed_version` is that of the live release, if it has failed verification."""
    if worse := _find_result(runs, RunResult.WORSE):
        # The rollback itself may have stopped at a failing check, and only an undo or a later run takes over from it.
        later_runs = [run for run in runs if run.id != worse.id and (run.is_undo or run.approved_at)]
        if recommendation := follow_open_run(later_runs):
            return recommendation
        if worse.undo_refusal:
            return Recommendation(Advice.REVIEW_WORSE_OUTCOME, worse.undo_refusal, worse.id)
        return Recommendation(Advice.UNDO, f"Undo {worse.reference}.", worse.id)
    if recommendation := follow_open_run(runs):
        return recommendation
    if run := _find_result(runs, RunResult.MEASURING):
        explanation = f"The portal is measuring the outcome of {run.reference}, and proposes nothing until then."
        return Recommendation(Advice.AWAIT_OUTCOME, explanation, run.id)
    run = _find_result(runs, RunResult.STILL_FAILING)
    if run is None or is_dependency_failing:
        return None
    explanation = f"The service was still failing after {run.reference}. Find the cause, or deploy a fix."
    if run.is_undo and failed_version:
        explanation = f"{run.reference} restored {failed_version}, which failed verification. Deploy a fix."
    return Recommendation(Advice.REVIEW_OUTCOME, explanation, run.id)


def follow_open_run(runs: Sequence[Run]) -> Recommendation | None:
    for phase, text in OPEN_RUN_TEXTS.items():
        if run := next((run for run in runs if run.phase is phase), None):
            return Recommendation(Advice.FOLLOW_RUN, text.format(run=run), run.id)
    return None


def _find_result(runs: Sequence[Run], result: RunResult) -> Run | None:
    return next((run for run in runs if run.result is result), None)
