"""Tells which run an approved rollback would have to wait for, until when, or that this run gives way."""

from __future__ import annotations

from dataclasses import dataclass
from datetime import datetime
from typing import Any

from apps.rollbacks.environment_queue import ahead_of, only_watches
from apps.rollbacks.models import Rollback
from apps.rollbacks.progress.forecast import healthy_at


@dataclass(frozen=True)
class Ahead:
    """The run that comes first. `ends_at` is None where nobody can say; one that only watches `gives_way`."""

    rollback: Rollback
    ends_at: datetime | None
    gives_way: bool

    def as_json(self) -> dict[str, Any]:
        """Return it the way programs read it."""
        return {"reference": self.rollback.reference, "ends_at": self.ends_at, "gives_way": self.gives_way}


def ahead(rollback: Rollback, now: datetime) -> Ahead | None:
    """Return what comes before a rollback that has not begun, or None. One query where nothing does."""
    if rollback.state not in {"awaiting_approval", "queued"}:
        return None
    found = [(only_watches(run), run) for run in ahead_of(rollback)]
    if not found:
        return None
    gives_way, run = min(found, key=lambda one: one[0])
    return Ahead(run, healthy_at(run, run.steps.all(), now, held=""), gives_way)
