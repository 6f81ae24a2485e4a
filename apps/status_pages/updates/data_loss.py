"""Finds the data loss that stakeholders have not been told about, and drafts the update that tells them."""

from __future__ import annotations

from dataclasses import dataclass
from datetime import datetime

from apps.accounts.time_zones import get_organisation_time_zone
from apps.incidents import scope
from apps.incidents.models import Incident
from apps.playbooks.definition.effects import EffectKind, Operation
from apps.rollbacks.data_loss import get_loss_window_start, list_loss_statuses
from apps.rollbacks.effects import get_effects, get_planned_effects
from apps.rollbacks.models import Rollback
from apps.rollbacks.planning.effect_types import EffectOutcome
from apps.rollbacks.planning.effects import format_moment
from apps.rollbacks.planning.formatting import list_step_losses
from apps.rollbacks.planning.plan_types import load_plan
from apps.status_pages.updates.posting import get_updates
from apps.status_pages.updates.run_status import with_plans
from apps.timeline.models import Visibility

TEMPLATE_NAME = "Data loss in this incident"
SUBJECT = "Some recent changes may be missing"


@dataclass(frozen=True)
class DataLoss:
    """Changes up to `until` that a run discarded, or may have. `since` is None if it is unknown."""

    since: datetime | None
    until: datetime
    is_verified_restore: bool


def draft_data_loss_update(incident: Incident) -> str:
    """Return a draft about the losses that no one has posted an external update since, or "" if there are none."""
    runs = with_plans(scope.get_runs_with_duplicates(incident)).select_related("environment").exclude(approved_at=None)
    losses = [loss for run in runs if run.environment.is_production and (loss := _find_loss(run))]
    if not losses:
        return ""
    updates = get_updates(incident).exclude(audience=Visibility.INTERNAL).filter(is_automatic=False)
    updated_at = updates.values_list("created_at", flat=True).first()
    unannounced = [loss for loss in losses if updated_at is None or updated_at < loss.until]
    return " ".join(dict.fromkeys(_describe(loss, incident) for loss in unannounced))


def _find_loss(run: Rollback) -> DataLoss | None:
    plan = load_plan(run)
    if not plan["losses"] and not get_planned_effects(run).find(EffectKind.DATA):
        return None
    steps = list(run.steps.prefetch_related("attempts"))
    effects = get_effects(run, steps)
    specs = {spec["position"]: spec for spec in plan["steps"]}
    data_effect = effects.find(EffectKind.DATA)
    if data_effect and data_effect.may_have_happened:
        positions = set(data_effect.positions)
        previews = [preview for position in positions for preview in specs[position].get("airlock", {}).values()]
        starts = [datetime.fromisoformat(preview["lost_from"]) for preview in previews if preview["lost_from"]]
        since = min(starts, default=None)
    else:
        builds = [
            specs[position] for effect in effects if effect.kind == EffectKind.BUILD for position in effect.positions
        ]
        lost_commits = {loss for spec in builds for loss in list_step_losses(spec)}  # not users' data
        if not any(loss.is_possible and loss.text not in lost_commits for loss in list_loss_statuses(steps, plan)):
            return None
        positions = {position for effect in effects for position in effect.positions} or set(specs)
        since = get_loss_window_start(run) if effects.release else None
    times = [time for step in steps if step.position in positions and (time := step.finished_at or step.started_at)]
    is_verified_restore = any(
        effect.operation == Operation.RESTORE_DATA and effect.outcome == EffectOutcome.DONE for effect in effects
    )
    return DataLoss(since, max(times), is_verified_restore) if times else None


def _describe(loss: DataLoss, incident: Incident) -> str:
    zone = get_organisation_time_zone(incident.organisation)
    until = format_moment(loss.until, zone)
    period = f"between {format_moment(loss.since, zone)} and {until}" if loss.since else f"before {until}"
    if not loss.is_verified_restore:
        return f"Some changes made {period} may be missing."
    if loss.since:
        return f"We restored data from a backup. Changes made {period} are missing."
    return f"We restored data from a backup. Changes made after that backup and {period} are missing."
