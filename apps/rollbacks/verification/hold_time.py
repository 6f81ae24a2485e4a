"""Measures for how long a check has held without a break, how long it still must, and when that is out of reach. Pure.

A look that fails begins the count anew. While the source cannot be read nothing counts; while nobody looked (a pause,
a freeze, no worker) neither the count nor the step's own time goes on.
"""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass, replace
from datetime import datetime, timedelta
from typing import Any

LOOKS = 30  # spread over the time that it must hold


SHORTEST_SECONDS, LONGEST_SECONDS = 2.0, 30.0


LATE_SECONDS = 60.0  # a look so much later than it was due: nobody was looking


@dataclass(frozen=True)
class Holding:
    """How a check stands that must hold for `needed` in a row. `lost` is the time in which nobody looked."""

    needed: timedelta
    looked_at: datetime
    since: datetime | None = None
    lost: timedelta = timedelta()

    @property
    def held(self) -> timedelta:
        """How long it has been seen to hold without a break."""
        return self.looked_at - self.since if self.since else timedelta()

    @property
    def is_over(self) -> bool:
        """Whether it has held for long enough."""
        return self.since is not None and self.held >= self.needed

    @property
    def done_at(self) -> datetime | None:
        """When it will have held for long enough, if it goes on."""
        return self.since + self.needed if self.since else None

    @property
    def again_seconds(self) -> float:
        """After how many seconds to look again: spread over the whole, the last look at its very end."""
        every = min(max(self.needed.total_seconds() / LOOKS, SHORTEST_SECONDS), LONGEST_SECONDS)
        left = (self.needed - self.held).total_seconds()
        return max(0.05, min(every, left)) if self.since else every

    def cannot_be_reached(self, started_at: datetime, gives_up: timedelta) -> bool:
        """Say whether the step's time ends before it could have held for long enough."""
        slack = timedelta(seconds=self.again_seconds)
        return (self.done_at or self.looked_at + self.needed) > started_at + gives_up + self.lost + slack

    def as_row(self) -> dict[str, Any]:
        """Return it as the step's row keeps it."""
        return {
            "needed_seconds": self.needed.total_seconds(),
            "looked_at": self.looked_at.isoformat(),
            "since": self.since.isoformat() if self.since else None,
            "lost_seconds": self.lost.total_seconds(),
        }


def read(row: Mapping[str, Any] | None) -> Holding | None:
    """Return what a step's row keeps, or None where nobody has looked yet."""
    if not row:
        return None
    return Holding(
        timedelta(seconds=row["needed_seconds"]),
        datetime.fromisoformat(row["looked_at"]),
        datetime.fromisoformat(row["since"]) if row["since"] else None,
        timedelta(seconds=row["lost_seconds"]),
    )


def look(before: Holding | None, holds: bool | None, now: datetime, needed: timedelta) -> Holding:
    """Return how it stands after one more look; None is a source that could not be read."""
    if before is None:
        return Holding(needed, now, now if holds else None)
    passed = now - before.looked_at
    in_time = 0 <= passed.total_seconds() <= LATE_SECONDS + before.again_seconds  # less: the clock was set back
    unseen = timedelta() if in_time else passed
    after = replace(before, looked_at=now, lost=before.lost + unseen)
    if holds is False:
        return replace(after, since=None)
    if before.since is None:
        return replace(after, since=now if holds else None)
    return replace(after, since=before.since + (passed if holds is None else unseen))
