"""Compares a plan with its alternatives: an older target, flags only, rolling forward, or doing nothing.

Every number comes from the plan, the playbook or a measurement. Unknown values are shown as unknown.
"""

from __future__ import annotations

from dataclasses import dataclass
from datetime import datetime, timedelta

from apps.deployments.models import Deployment, RunPurpose
from apps.incidents.impact import focus_on_environment
from apps.playbooks.definition import EffectKind, Operation
from apps.rollbacks.models import Rollback
from apps.rollbacks.outcomes.data_loss import list_planned_losses
from apps.rollbacks.outcomes.effects import get_planned_effects
from apps.rollbacks.planning.flag_states import list_flag_changes
from apps.rollbacks.planning.formatting import is_irreversible
from apps.rollbacks.planning.plan_types import PlanDocument
from apps.rollbacks.planning.target_choice import choose_target, get_candidate_page
from apps.rollbacks.planning.title import build_run_title
from apps.rollbacks.progress.chart import ChartData
from rollback_portal.text import format_count

UNKNOWN_LABEL = "unknown"


@dataclass(frozen=True)
class Alternative:
    """One row of the comparison.

    `healthy_at` is the expected recovery time if started now. If it is None, `recovery_note` explains why.
    """

    name: str
    data_loss: str
    undo: str
    remaining_impact: str
    recovery_note: str = ""
    healthy_at: datetime | None = None
    duration: timedelta | None = None
    is_current_plan: bool = False


def list_alternatives(
    rollback: Rollback,
    plan: PlanDocument,
    snapshot: ChartData,
    duration: timedelta,
    healthy_at: datetime | None,
) -> list[Alternative]:
    """Return the options that approvers can compare with this plan, the plan itself first. One query.

    `snapshot` has the current error rate. `duration` and `healthy_at` are the plan's expected run time and recovery
    time. The plan must switch the release.
    """
    if not rollback.purpose.is_backward or rollback.approved_at is not None:
        return []  # only a rollback that still awaits approval is compared
    alternatives = [_describe_current_plan(rollback, plan, duration, healthy_at)]
    if flags_only := _describe_flags_only(rollback, plan):
        alternatives.append(flags_only)
    # An undo follows a rollback that did harm, so an even older release is no way to recover.
    if rollback.purpose.is_remedy and (older_target := _find_older_target(rollback)):
        alternatives.append(_describe_older_target(rollback, older_target, plan, duration))
    return [*alternatives, _describe_roll_forward(rollback, snapshot), _describe_no_action(snapshot)]


def _describe_current_plan(
    rollback: Rollback,
    plan: PlanDocument,
    duration: timedelta,
    healthy_at: datetime | None,
) -> Alternative:
    return Alternative(
        name=build_run_title(rollback, plan).full,
        data_loss=_format_losses(plan),
        undo=_format_undo(rollback, plan),
        remaining_impact="Current impact continues until the run ends",
        recovery_note=UNKNOWN_LABEL,
        healthy_at=healthy_at,
        duration=duration,
        is_current_plan=True,
    )


def _describe_flags_only(rollback: Rollback, plan: PlanDocument) -> Alternative | None:
    """Return the option of only turning off the flags that the plan leaves off, if it can do so without data loss."""
    effect = get_planned_effects(rollback).find(EffectKind.FLAGS)
    if effect is None or effect.operation != Operation.TURN_OFF_FLAGS or not effect.items:
        return None
    flag_steps = [step for step in plan["steps"] if step["position"] in effect.positions]
    flag_count = sum(not change.is_redundant for step in flag_steps for change in list_flag_changes(step))
    if not flag_count or any(map(is_irreversible, flag_steps)):
        return None
    return Alternative(
        name=f"Only disable {format_count(flag_count, 'feature flag')} from this release",
        data_loss="None",
        undo="Re-enable the flags",
        remaining_impact="Changes that are not behind a flag remain live",
        recovery_note="not checked",
        duration=timedelta(seconds=sum(step["usual_seconds"] for step in flag_steps)),
    )


def _describe_older_target(
    rollback: Rollback, older_target: Deployment, plan: PlanDocument, duration: timedelta
) -> Alternative:
    return Alternative(
        name=f"Roll back further, to {older_target.version}",
        data_loss=f"Same as this plan, plus the changes in {rollback.target.version}",
        undo=_format_undo(rollback, plan),
        remaining_impact="Current impact continues until that run ends",
        recovery_note="later (requires a separate plan and approval)",
        duration=duration,
    )


def _describe_roll_forward(rollback: Rollback, snapshot: ChartData) -> Alternative:
    # An undo returns to the newer release, which is the one that needs the fix.
    faulty = rollback.target if rollback.purpose is RunPurpose.UNDO else rollback.previous
    return Alternative(
        name=f"Fix {faulty.version if faulty else 'the live release'} and roll forward",
        data_loss="None",
        undo="Same as any release",
        remaining_impact=_format_ongoing_impact(snapshot),
        recovery_note=UNKNOWN_LABEL,
    )


def _describe_no_action(snapshot: ChartData) -> Alternative:
    return Alternative(
        name="Do nothing",
        data_loss="None",
        undo="Nothing to undo",
        remaining_impact=_format_ongoing_impact(snapshot),
        recovery_note=UNKNOWN_LABEL,
    )


def _format_ongoing_impact(snapshot: ChartData) -> str:
    return "Requests continue to fail at the current rate" if snapshot.is_failing else "Current impact continues"


def _format_losses(plan: PlanDocument) -> str:
    losses = list_planned_losses(plan)
    if not losses:
        return "None"
    if len(losses) == 1:
        return losses[0]
    first_loss = losses[0].rstrip(".")
    return f"{first_loss}, and {len(losses) - 1} more"


def _format_undo(rollback: Rollback, plan: PlanDocument) -> str:
    irreversible_position = next((step["position"] for step in plan["steps"] if is_irreversible(step)), None)
    live_version = rollback.previous.version if rollback.previous else "the newer version"
    if rollback.purpose is RunPurpose.UNDO:
        return f"Roll back to {live_version} again"
    if irreversible_position is None:
        return f"Roll forward to {live_version}"
    return (
        f"Cancel before step {irreversible_position}. After that, roll forward to {live_version}; lost data is "
        "not restored"
    )


def _find_older_target(rollback: Rollback) -> Deployment | None:
    """Return the latest eligible deployment before the target, unless it is known not to fit the database."""
    incident = focus_on_environment(rollback.incident, rollback.environment)
    candidates = get_candidate_page(incident, query_host=False).targets
    older = [row for row in candidates if row.is_eligible and row.deployment.deployed_at < rollback.target.deployed_at]
    choice = choose_target(rollback.environment, candidates=older)
    return None if choice.schema_conflict else choice.deployment
