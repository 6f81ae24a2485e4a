"""Says which steps of a run a freeze holds because they change what is frozen under another name."""

from __future__ import annotations

from collections.abc import Iterable
from dataclasses import dataclass

from apps.deployments.freezes.shared_accounts import SharedHold, holds_in
from apps.deployments.models import FreezeSwitch
from apps.rollbacks.models import Rollback, Step
from apps.rollbacks.planning.approved_plan import steps_of


@dataclass(frozen=True)
class HeldStep:
    """A step that is not sent while `hold` lasts."""

    position: int
    hold: SharedHold

    @property
    def because(self) -> str:
        """Say which step waits, and why."""
        return f"Step {self.position} waits: {self.hold.because}"


def held_steps(rollback: Rollback, steps: Iterable[Step], switch: FreezeSwitch) -> list[HeldStep]:
    """Return the first step that is held and not over, with every freeze that holds it. No query where none is."""
    held = set(switch.held)
    if not held:
        return []
    planned = steps_of(rollback)
    coming = sorted(step.position for step in steps if not step.is_over)
    position = next((at for at in coming if planned[at].changes_through in held), None)
    if position is None:
        return []
    return [HeldStep(position, one) for one in holds_in(rollback.environment, [planned[position].changes_through])]


def changes_to_come(rollback: Rollback, steps: Iterable[Step]) -> frozenset[str]:
    """Return the connections, by their ids, through which a run is still to change something."""
    planned = steps_of(rollback)
    return frozenset(planned[step.position].changes_through for step in steps if not step.is_over) - {""}
