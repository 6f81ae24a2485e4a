"""What responders are told about a rollback that made things worse: its likely cause, and what an undo does."""

from __future__ import annotations

from dataclasses import dataclass
from http import HTTPStatus

from apps.health.run_outcome import PathOutcome
from apps.rollbacks.models import Rollback
from apps.rollbacks.outcomes.accepted_risks import AcceptedRisk, list_accepted_risks
from apps.rollbacks.outcomes.changes import Outcome, get_changes
from apps.rollbacks.outcomes.data_loss import list_loss_statuses
from apps.rollbacks.planning.plan_types import load_plan
from apps.rollbacks.planning.schema_changes import format_names
from apps.rollbacks.planning.undo import can_undo
from rollback_portal.sdk.aliases import get_standard_name
from rollback_portal.sdk.shared.hosting.actions import DRAIN_RELEASE


@dataclass(frozen=True)
class WorseOutcome:
    """`undo_refusal` is empty if an undo can be proposed. `undo_run` is one that has been, and has not ended."""

    cause: AcceptedRisk | None
    undo_description: str
    undo_refusal: str
    undo_run: Rollback | None


def find_worse_outcome(run: Rollback) -> WorseOutcome | None:
    """Return the advice for a run that is still making things worse. For any other, return None without a query."""
    if run.outcome is None or not run.is_still_worse:
        return None
    permission = can_undo(run)
    cause = select_cause(list_accepted_risks(run), run.outcome.worse_paths)
    return WorseOutcome(cause, describe_undo(run), "" if permission else permission.reason, find_open_undo(run))


def find_open_undo(run: Rollback) -> Rollback | None:
    return Rollback.objects.filter(environment=run.environment_id, undoes_id=run.pk).first_open()


def select_cause(risks: list[AcceptedRisk], paths: list[PathOutcome]) -> AcceptedRisk | None:
    """Return the first accepted risk that predicted the way in which these paths fail."""
    if not paths:
        return None
    readings = [row.after for row in paths]
    is_down = all(reading.is_unavailable for reading in readings)
    has_server_error = any(row.status is None or row.status >= HTTPStatus.INTERNAL_SERVER_ERROR for row in readings)
    for risk in risks:
        if risk.predicts_failure and (is_down if risk.prevents_start else has_server_error):
            return risk
    return None


def describe_undo(run: Rollback) -> str:
    """Say what still fails after an undo of the run, and which of the run's changes stay."""
    assert run.outcome is not None
    assert run.previous is not None
    failing = run.outcome.failing_before
    fault = f"where {format_names(failing)} will probably still fail" if failing else "which still has its fault"
    sentences = [f"Undoing returns to {run.previous.version}, {fault}."]
    plan = load_plan(run)
    steps = list(run.steps.prefetch_related("attempts"))
    traffic_positions = {
        spec["position"]
        for spec in plan["steps"]
        if spec.get("serves_traffic") or get_standard_name(spec.get("action", "")) == DRAIN_RELEASE.name
    }
    other_changes = [
        str(change)
        for change in get_changes(steps, plan)
        if change.position not in traffic_positions and change.effect not in (Outcome.UNDONE, Outcome.UNCHANGED)
    ]
    sentences.append(f"Not undone: {'; '.join(other_changes)}." if other_changes else "It changes only the release.")
    if any(loss.is_possible for loss in list_loss_statuses(steps, plan)):
        sentences.append("Lost data stays lost.")
    if run.finished_at is None:
        sentences.append(f"Starting it cancels the rest of {run.reference}.")
    if run.group_id:
        sentences.append("Other environments are not switched back.")
    return " ".join(sentences)
