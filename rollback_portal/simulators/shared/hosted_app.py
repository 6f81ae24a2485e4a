"""The application that every hosting simulator serves: its releases, rollouts and traffic, in no provider's format."""

from __future__ import annotations

import hashlib
from collections.abc import Mapping
from enum import StrEnum
from typing import Any

from rollback_portal.simulators.server.world import State, World

Record = dict[str, Any]
APP_NAME = "shop"


class RolloutStatus(StrEnum):
    """The progress of a rollout."""

    IN_PROGRESS = "in_progress"
    SUCCEEDED = "succeeded"
    FAILED = "failed"
    CANCELLED = "cancelled"  # a later rollout started before it ended


def add_release(state: State, version: str, created: float, *, broken: bool = False, **variables: str) -> Record:
    """Store a release that does not serve yet. `number` counts from 1; each simulator derives its own IDs from it."""
    previous_variables = state["releases"][-1]["variables"] if state["releases"] else {}
    # The fake commit and image digest are both derived from this hash.
    content_hash = hashlib.sha256(f"{version} {len(state['releases'])}".encode()).hexdigest()
    release = {
        "number": len(state["releases"]) + 1,
        "version": version,
        "commit": content_hash[:40],
        "digest": f"sha256:{content_hash}",
        "created": created,
        "broken": broken,
        "available": True,
        "variables": {**previous_variables, **variables},
    }
    state["releases"].append(release)
    return release


def add_rollout(state: State, shares: Mapping[int, float], started: float, seconds: float, trigger: str) -> Record:
    """Store a rollout and cancel any that are still running. `shares` maps release numbers to traffic percentages."""
    for earlier in state["rollouts"]:
        if earlier["ends"] > started:
            earlier.update(ends=started, result=RolloutStatus.CANCELLED)
    main_release = max(shares, key=lambda number: shares[number])
    should_fail = state.pop("fails_next_rollout", False)
    rollout = {
        "number": len(state["rollouts"]) + 1,
        "release": main_release,
        "shares": [[number, percent] for number, percent in shares.items()],
        "trigger": trigger,  # "deploy" or "rollback"
        "started": started,
        "ends": started + seconds,
        "result": RolloutStatus.FAILED if should_fail else RolloutStatus.SUCCEEDED,
    }
    state["rollouts"].append(rollout)
    return rollout


class HostedApp:
    """A view of one simulator's state at the current simulated time. Simulators may add their own keys to records."""

    def __init__(self, world: World, slug: str) -> None:
        self._state = world.state(slug)
        self.settings = world.settings(slug)
        self.now = world.now()

    @property
    def state(self) -> State:
        """The simulator's mutable state."""
        return self._state

    @property
    def releases(self) -> list[Record]:
        """All releases, newest first."""
        return list(reversed(self.state["releases"]))

    @property
    def rollouts(self) -> list[Record]:
        """All rollouts, newest first."""
        return list(reversed(self.state["rollouts"]))

    @property
    def serving_rollout(self) -> Record:
        """The latest rollout that succeeded."""
        return next(rollout for rollout in self.rollouts if self.get_status(rollout) is RolloutStatus.SUCCEEDED)

    @property
    def serving(self) -> dict[int, float]:
        """The percentage of traffic by release number."""
        return dict(self.serving_rollout["shares"])

    def get_release(self, number: int) -> Record:
        """Return the release with this number."""
        return self.state["releases"][number - 1]

    def get_status(self, rollout: Record) -> RolloutStatus:
        """Return a rollout's status now."""
        return RolloutStatus.IN_PROGRESS if rollout["ends"] > self.now else RolloutStatus(rollout["result"])

    def start_rollout(self, shares: Mapping[int, float], trigger: str = "rollback") -> Record:
        """Start a rollout that takes `rollout_seconds`. A request handler must also record an effect."""
        return add_rollout(self.state, shares, self.now, self.settings["rollout_seconds"], trigger)
