"""Describes follow-up stages for pages and the API: the latest results and the time of the next check."""

from __future__ import annotations

from datetime import datetime

from apps.rollbacks.models import FollowUpStage, Rollback, StoredCheckStatus
from apps.rollbacks.states import RollbackState, StageState

PENDING_STAGE_STATES = frozenset({StageState.WAITING, StageState.ASKING})
STAGE_MARKS = {
    StageState.WAITING: "running",
    StageState.ASKING: "running",
    StageState.PASSED: "passed",
    StageState.FAILED: "failed",
    StageState.UNKNOWN: "unknown",
    StageState.SUPERSEDED: "unknown",
}


def list_stage_rows(rollback: Rollback) -> list[dict[str, object]]:
    """Return a row for each stage. One query, none before the run has succeeded."""
    if rollback.state != RollbackState.SUCCEEDED:
        return []
    return [build_stage_row(stage) for stage in rollback.stages.all()]


def build_stage_row(stage: FollowUpStage) -> dict[str, object]:
    """Return the template context for a stage of post-rollback checks. `mark` is its icon."""
    return {
        "title": stage.title,
        "state": stage.state,
        "mark": STAGE_MARKS[StageState(stage.state)],
        "status_label": stage.get_state_display(),
        "begins_at": stage.begins_at,
        "ends_at": stage.ends_at,
        "message": stage.message,
        "next_at": stage.wake_at if stage.state in PENDING_STAGE_STATES else None,
        "checks": [_build_check_row(spec["name"], stage.results.get(spec["name"])) for spec in stage.checks],
    }


def _build_check_row(name: str, result: StoredCheckStatus | None) -> dict[str, object]:
    if result is None:
        return {"name": name, "mark": "running", "text": "not checked yet", "at": None}
    return {"name": name, "mark": result["mark"], "text": result["text"], "at": datetime.fromisoformat(result["at"])}
