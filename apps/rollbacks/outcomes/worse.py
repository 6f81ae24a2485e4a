"""What responders are told about a rollback that made things worse: its accepted risks, and what an undo does."""

from __future__ import annotations

from dataclasses import dataclass

from django.urls import reverse

from apps.rollbacks.models import Rollback
from apps.rollbacks.outcomes.changes import Outcome, get_changes
from apps.rollbacks.outcomes.data_loss import list_loss_statuses, list_planned_risks
from apps.rollbacks.planning.plan_types import load_plan
from apps.rollbacks.planning.schema_changes import format_names
from apps.rollbacks.planning.undo import can_undo
from rollback_portal.sdk.aliases import get_standard_name
from rollback_portal.sdk.shared.hosting.actions import DRAIN_RELEASE


@dataclass(frozen=True)
class WorseOutcome:
    """`undo_refusal` is empty if an undo can be proposed. `undo_run` is one that has been, and has not ended.

    `accepted_risks` are the plan's warnings. That one was accepted is no evidence that it explains the failure.
    `schema_url` is the target's schema page, or "" if the plan did not warn about the schema.
    """

    accepted_risks: list[str]
    schema_url: str
    undo_description: str
    undo_refusal: str
    undo_run: Rollback | None


def find_worse_outcome(run: Rollback) -> WorseOutcome | None:
    """Return the advice for a run that is still making things worse. For any other, return None without a query."""
    if run.outcome is None or not run.is_still_worse:
        return None
    permission = can_undo(run)
    plan = load_plan(run)
    schema_url = ""
    if "schema_risk" in plan:
        path_arguments = [run.environment.service.slug, run.environment.name]
        schema_url = reverse("schema:detail", args=path_arguments, query={"target": str(run.target_id)})
    return WorseOutcome(
        accepted_risks=[f"{risk.rstrip('.')}." for risk in list_planned_risks(plan)],
        schema_url=schema_url,
        undo_description=describe_undo(run),
        undo_refusal="" if permission else permission.reason,
        undo_run=find_open_undo(run),
    )


def find_open_undo(run: Rollback) -> Rollback | None:
    return Rollback.objects.filter(environment=run.environment_id, undoes_id=run.pk).first_open()


def describe_undo(run: Rollback) -> str:
    """Say what failed on the release that an undo restores, and which of the run's changes stay."""
    assert run.outcome is not None
    assert run.previous is not None
    failing = run.outcome.failing_before
    fault = f", where {format_names(failing)} failed before the {run.purpose.noun}" if failing else ""
    sentences = [f"Undoing returns to {run.previous.version}{fault}."]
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
