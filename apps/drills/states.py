"""The drill state machine."""

from __future__ import annotations

from typing import TYPE_CHECKING

from django.db.models import TextChoices

from apps.core.exceptions import ApplicationError

if TYPE_CHECKING:
    from apps.drills.models import Drill


class DrillState(TextChoices):
    """The lifecycle state of a drill."""

    PLANNED = "planned", "Scheduled"
    UNDER_WAY = "under_way", "Running"
    HELD = "held", "Completed"
    CALLED_OFF = "called_off", "Cancelled"


S = DrillState

TRANSITIONS: dict[str, frozenset[str]] = {
    S.PLANNED: frozenset({S.UNDER_WAY, S.HELD, S.CALLED_OFF}),
    S.UNDER_WAY: frozenset({S.HELD, S.CALLED_OFF}),
    S.HELD: frozenset(),
    S.CALLED_OFF: frozenset(),
}
OPEN_STATES = frozenset(state for state, next_states in TRANSITIONS.items() if next_states)


def transition(drill: Drill, new_state: str) -> None:
    """Set the drill's state; the caller saves it. Raises `ApplicationError` for an invalid transition."""
    if new_state not in TRANSITIONS[drill.state]:
        current = S(drill.state)
        raise ApplicationError(
            f"This drill is already {current.label.lower()}. Nothing was changed.", state=current.value
        )
    drill.state = new_state
