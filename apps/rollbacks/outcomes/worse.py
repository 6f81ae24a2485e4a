"""What responders are told about a restore or a rollback that made things worse, and what its undo does."""

from __future__ import annotations

from dataclasses import dataclass
from datetime import datetime

from django.urls import reverse

from apps.rollbacks.models import Rollback
from apps.rollbacks.outcomes.changes import Outcome, get_changes
from apps.rollbacks.outcomes.data_loss import list_loss_statuses, list_planned_risks
from apps.rollbacks.planning.database_steps import find_restore_step
from apps.rollbacks.planning.plan_types import load_plan
from apps.rollbacks.planning.schema_changes import format_names
from apps.rollbacks.planning.undo import can_undo, find_safety_copy, find_undo_target
from rollback_portal.sdk.aliases import get_standard_name
from rollback_portal.sdk.shared.hosting.actions import DRAIN_RELEASE
from rollback_portal.sdk.shared.restore_points import get_point_time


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


@dataclass(frozen=True)
class RestoreOutcome:
    """The database that a restore replaced. The other fields are as in `WorseOutcome`."""

    safety_copy_name: str
    replaced_at: datetime
    undo_refusal: str
    undo_run: Rollback | None


def find_restore_outcome(run: Rollback) -> RestoreOutcome | None:
    """Return it while the safety copy exists. For a run without a restore, return None without a query."""
    safety_copy = find_safety_copy(run)
    if safety_copy is None:
        return None
    permission = can_undo(run)
    refusal = "" if permission else permission.reason
    return RestoreOutcome(safety_copy.safety_copy_name, get_point_time(safety_copy), refusal, find_open_undo(run))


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
    target = find_undo_target(run)
    assert target is not None
    failing = run.outcome.failing_before if run.outcome else ()
    fault = f", where {format_names(failing)} failed before the {run.purpose.noun}" if failing else ""
    sentences = [f"Undoing returns to {target.version}{fault}."]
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
    is_restore = find_restore_step(plan["steps"]) is not None
    if is_restore:
        sentences.append(f"It swaps back the database that {run.reference} replaced.")
    if other_changes:
        sentences.append(f"Not undone: {'; '.join(other_changes)}.")
    elif not is_restore:
        sentences.append("It changes only the release.")
    if not is_restore and any(loss.is_possible for loss in list_loss_statuses(steps, plan)):
        sentences.append("Lost data stays lost.")
    if run.finished_at is None:
        sentences.append(f"Starting it cancels the rest of {run.reference}.")
    if run.group_id:
        sentences.append("Other environments are not switched back.")
    return " ".join(sentences)
