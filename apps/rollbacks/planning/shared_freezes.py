"""Finds steps that are blocked because they change an account that is frozen through another environment."""

from __future__ import annotations

from collections.abc import Iterable
from dataclasses import dataclass

from apps.accounts.permissions import Visibility
from apps.deployments.freezes import find_blocks_in_environment
from apps.deployments.models import FreezeSwitch
from apps.rollbacks.models import Rollback, Step
from apps.rollbacks.planning.approved_plan import load_planned_steps


@dataclass(frozen=True)
class FrozenStep:
    """Why a step is not sent, as one reader may see it. `quote` is empty if the freeze is hidden from them."""

    reason: str
    quote: str


def list_frozen_steps(
    rollback: Rollback, steps: Iterable[Step], freeze_switch: FreezeSwitch, visibility: Visibility
) -> list[FrozenStep]:
    """Find the run's first unfinished step that is blocked by another environment's freeze. Return an entry per freeze.

    Such a freeze blocks every connection that shares a provider account with the frozen environment.
    """
    frozen_connection_ids = set(freeze_switch.frozen_connections)
    if not frozen_connection_ids:
        return []
    planned_steps = load_planned_steps(rollback)
    remaining_positions = sorted(step.position for step in steps if not step.is_finished)
    frozen_positions = (
        position
        for position in remaining_positions
        if planned_steps[position].mutating_connection_id in frozen_connection_ids
    )
    first_position = next(frozen_positions, None)
    if first_position is None:
        return []
    connection_id = planned_steps[first_position].mutating_connection_id
    blocks = find_blocks_in_environment(rollback.environment, [connection_id])
    return [
        FrozenStep(
            f"Step {first_position} is blocked: {block.reason.render(visibility)}", block.quote.render(visibility)
        )
        for block in blocks
    ]


def get_pending_connection_ids(rollback: Rollback, steps: Iterable[Step]) -> frozenset[str]:
    """Return the IDs of the connections through which the run has yet to make changes."""
    planned_steps = load_planned_steps(rollback)
    connection_ids = (planned_steps[step.position].mutating_connection_id for step in steps if not step.is_finished)
    return frozenset(filter(None, connection_ids))
