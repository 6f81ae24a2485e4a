"""The base class of the timed features."""

from __future__ import annotations

from itertools import count
from typing import ClassVar

from tests.benchmarks.interfaces.team import Team

INTERFACES = {"page": "Page", "api": "API", "cli": "CLI", "runner": "Runner"}  # method names and column headings
NUMBERS = count(1)


class Feature:
    """An operation at one input size. A subclass has a method for each of the `INTERFACES` that offers it."""

    title: ClassVar[str]
    unit: ClassVar[str]
    small_size: ClassVar[int]
    needs_worker: ClassVar[bool] = False

    def __init__(self, team: Team, size: int) -> None:
        self.team, self.size = team, size
        self.commander, self.lead, self.admin = team.commander, team.lead, team.admin
        self.name = ""
        self.set_up()

    def set_up(self) -> None:
        """Create the data that all calls share."""

    def prepare(self) -> None:
        """Get ready for the next call. `name` is unique to it."""
        self.name = f"call-{next(NUMBERS)}"

    def has_succeeded(self) -> bool:
        """Return whether the last call had its whole effect."""
        raise NotImplementedError

    def reset(self) -> None:
        """Undo whatever the last call left that could disturb the next one."""

    def close(self) -> None:
        """Stop any process that `set_up` started."""
