"""Orders data losses, most serious first. Pages and messages that name only one show the first."""

from __future__ import annotations

from collections.abc import Collection, Iterable, Sequence

from apps.playbooks.linter import NO_USER_DATA_ROLES
from apps.rollbacks.planning.formatting import list_step_losses
from apps.rollbacks.planning.plan_types import StepSpec
from rollback_portal.sdk.contract import Risk


def sort_plan_losses(losses: Iterable[str], steps: Sequence[StepSpec], schema_loss: str) -> list[str]:
    """Order a plan's losses: those of destructive steps and the schema first, those of caches and branches last."""
    severe = {schema_loss}
    minor: set[str] = set()
    for step in steps:
        if step.get("role") in NO_USER_DATA_ROLES:
            minor.update(step.get("losses", []))
        if _destroys_user_data(step):
            severe.update(list_step_losses(step))
    return _sort_losses(losses, severe, minor)


def _destroys_user_data(step: StepSpec) -> bool:
    role = step.get("role")
    return role == "database" or (step.get("risk") == Risk.DESTRUCTIVE and role not in NO_USER_DATA_ROLES)


def _sort_losses(losses: Iterable[str], severe: Collection[str], minor: Collection[str]) -> list[str]:
    """The sort is stable, so equally serious losses keep the order in which they were declared."""
    return sorted(losses, key=lambda loss: (loss not in severe, loss in minor))
