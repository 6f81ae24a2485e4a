"""The states of a drill and the only moves between them."""

from __future__ import annotations

from typing import TYPE_CHECKING

from django.db.models import TextChoices

from apps.timeline.exceptions import Refused

if TYPE_CHECKING:
    from apps.drills.models import Drill


class DrillState(TextChoices):
    """Where a drill is."""

    PLANNED = "planned", "Planned"
    UNDER_WAY = "under_way", "Under way"
    HELD = "held", "Held"
    CALLED_OFF = "called_off", "Called off"


S = DrillState

MOVES: dict[str, frozenset[str]] = {
    S.PLANNED: frozenset({S.UNDER_WAY, S.HELD, S.CALLED_OFF}),
    S.UNDER_WAY: frozenset({S.HELD, S.CALLED_OFF}),
    S.HELD: frozenset(),
    S.CALLED_OFF: frozenset(),
}
OPEN = frozenset(state for state, moves in MOVES.items() if moves)


def move(drill: Drill, to: str) -> None:
    """Give the drill its new state; the caller saves it. Raises Refused with a sentence."""
    if to not in MOVES[drill.state]:
        here = S(drill.state)
        raise Refused(f"This drill is {here.label.lower()} already. Nothing was changed.", state=here.value)
    drill.state = to
