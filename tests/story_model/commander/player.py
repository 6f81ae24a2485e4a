"""Generates the commander's stories, and checks them."""

from __future__ import annotations

from collections.abc import Iterator
from functools import partial
from random import Random

from tests.story_model.commander.checks import READING_CHECKS, STEP_CHECKS
from tests.story_model.commander.model import CommanderModel, CommanderServer
from tests.story_model.commander.operations import (
    OPERATIONS,
    ConnectDatabase,
    DeployBuild,
    Obey,
    ObeyUntilRecovery,
    ReloadProxy,
    StrandProxyAtNextSwitch,
)
from tests.story_model.commander.world import CommanderWorld
from tests.story_model.operations import Operation, PreApprove, choose_operation
from tests.story_model.stories import Failure, Player, Start

# Both leave the incident open. In the first, the restored release has not been verified again yet.
RECENT_ROLLBACK = (DeployBuild(error_percent=100, wait_seconds=60), Obey(wait_seconds=45))
REPAIRED_ROLLBACK = (
    ConnectDatabase(),
    StrandProxyAtNextSwitch(),
    DeployBuild(error_percent=35, wait_seconds=105),
    Obey(wait_seconds=135),
    ReloadProxy(wait_seconds=150),
)
OPENINGS = ((), RECENT_ROLLBACK, (ConnectDatabase(),), REPAIRED_ROLLBACK)


class CommanderPlayer(Player):
    model_class = CommanderModel
    server_class = CommanderServer
    world_class = CommanderWorld

    def generate(self, seed: int, step_count: int) -> Failure | None:
        """Play the seed's story. Every fifth seed has a team of two, and every third has automatic rollback."""
        rng = Random(seed)

        def iter_steps(world: CommanderWorld) -> Iterator[Operation]:
            if seed % 3 == 0:
                yield PreApprove()
            yield from OPENINGS[seed % len(OPENINGS)]
            for _ in range(step_count):
                yield choose_operation(world, rng, OPERATIONS)
            if not world.model.is_healthy:
                yield ObeyUntilRecovery()

        return self._play(Start(team_size=2 if seed % 5 == 0 else 1), iter_steps)

    def iter_checks(self, world: CommanderWorld) -> Iterator[partial[None]]:
        yield from (partial(check, world) for check in STEP_CHECKS)
        readings, world.unchecked_readings = world.unchecked_readings, []
        has_failed = any(state.error_percent for state in world.model.history)
        if has_failed and world.model.is_stable and not (readings and readings[-1].at == world.model.now):
            readings.append(world.read())
        yield from (partial(check, world, reading) for reading in readings for check in READING_CHECKS)
