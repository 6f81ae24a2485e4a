"""Generates, replays and shrinks stories. Each starts from a stored installation with two verified releases."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator
from copy import deepcopy
from dataclasses import dataclass, fields, replace
from functools import partial
from random import Random

from django.core import mail

from apps.deployments.models import Deployment
from apps.notifications.models import Notification
from apps.releases.tracking import host
from apps.timeline.models import Event
from tests import db_cleanup, db_snapshots
from tests.story_model.clock import START, Clock
from tests.story_model.invariants import INVARIANTS
from tests.story_model.model import Model, Release
from tests.story_model.operations import Deploy, Operation, RunSmokeTest, Wait, choose_operation
from tests.story_model.portal import Portal, to_story_time
from tests.story_model.server import Server
from tests.story_model.world import TICK_SECONDS, World


@dataclass(frozen=True)
class Baseline:
    model: Model
    portal: Portal
    rows: db_snapshots.Rows
    timestamp: float


@dataclass(frozen=True)
class Failure:
    team_size: int
    steps: list[Operation]
    source: str  # the invariant or operation that raised
    error: Exception
    timeline: list[str]

    def describe(self) -> str:
        steps = [f"    {format_step(step)}," for step in self.steps]
        return "\n".join([f"{self.source} failed in a team of {self.team_size} after:", *steps, "", *self.timeline])


def format_step(step: Operation) -> str:
    arguments = ", ".join(f"{name}={getattr(step, name)!r}" for name in _get_overridden_defaults(step))
    return f"{type(step).__name__}({arguments})"


class Player:
    def __init__(self, clock: Clock) -> None:
        self.clock = clock
        self.baselines: dict[int, Baseline] = {}
        self.server: Server  # of the story in progress

    def generate(self, seed: int, step_count: int) -> Failure | None:
        """Play the seed's story. Odd seeds have a team of one."""
        rng = Random(seed)

        def iter_steps(world: World) -> Iterator[Operation]:
            for _ in range(step_count):
                yield choose_operation(world, rng)
            if world.model.promised_rollback or world.state.active_runs:
                yield Wait(wait_seconds=120)

        return self._play(2 - seed % 2, iter_steps)

    def replay(self, team_size: int, steps: list[Operation]) -> Failure | None:
        return self._play(team_size, lambda world: steps)

    def shrink(self, failure: Failure, max_replays: int) -> Failure:
        """Remove and simplify steps for as long as the story fails in the same place."""
        tried: list[list[Operation]] = []
        while len(tried) < max_replays:
            steps = next((steps for steps in _iter_simpler_stories(failure.steps) if steps not in tried), None)
            if steps is None:
                break
            tried.append(steps)
            result = self._play(failure.team_size, partial(_iter_possible_steps, steps))
            if result and (result.source, type(result.error)) == (failure.source, type(failure.error)):
                failure = result
        return failure

    def _play(self, team_size: int, iter_steps: Callable[[World], Iterable[Operation]]) -> Failure | None:
        world = self._restore(team_size)
        started_at = world.model.now
        steps, step_log = [], []
        for step in iter_steps(world):
            steps.append(step)
            step_log.append((self.clock.time() - START.timestamp(), f"STEP {format_step(step)}"))
            source = type(step).__name__
            try:
                _perform(step, world)
                for check in INVARIANTS:
                    source = check.__name__
                    check(world)
            except Exception as error:
                return Failure(team_size, steps, source, error, _build_timeline(step_log, started_at))
        return None

    def _restore(self, team_size: int) -> World:
        if team_size not in self.baselines:
            self.baselines[team_size] = self._build_baseline(team_size)
        baseline = self.baselines[team_size]
        self._reset(deepcopy(baseline.model), baseline.timestamp)
        db_snapshots.insert_rows(baseline.rows)
        return World(self.server.model, self.server, baseline.portal, self.clock)

    def _build_baseline(self, team_size: int) -> Baseline:
        model = Model(team_size, releases=[Release(0, deployed_at=0)])
        model.put_live(model.releases[0])
        self._reset(model, START.timestamp())
        world = World(model, self.server, Portal(model), self.clock)
        world.wait(120)
        _perform(Deploy(wait_seconds=120), world)
        RunSmokeTest().apply(world)
        verdicts = [deployment.verification for deployment in Deployment.objects.all()]
        assert [verdict.state for verdict in verdicts] == ["verified", "verified"], verdicts
        assert not (subjects := [email.subject for email in world.state.emails]), subjects
        return Baseline(model, world.portal, db_snapshots.read_rows(), self.clock.time())

    def _reset(self, model: Model, timestamp: float) -> None:
        db_cleanup.delete_all_rows(None)
        db_cleanup.vacuum_periodically()
        host.clear_cache()
        mail.outbox.clear()
        self.clock.set_time(timestamp)
        self.server = Server(model)


def _perform(step: Operation, world: World) -> None:
    world.worker.event_fault = step.event_fault
    step.apply(world)
    world.wait(step.wait_seconds - TICK_SECONDS)
    world.worker.restore_events()
    world.wait(TICK_SECONDS)


def _get_overridden_defaults(step: Operation) -> dict[str, object]:
    return {field.name: field.default for field in fields(step) if getattr(step, field.name) != field.default}


def _iter_possible_steps(steps: list[Operation], world: World) -> Iterator[Operation]:
    return (step for step in steps if step.get_weight(world))


def _iter_simpler_stories(steps: list[Operation]) -> Iterator[list[Operation]]:
    for index in range(len(steps)):
        yield steps[:index] + steps[index + 1 :]
    for index, step in enumerate(steps):
        for name, default in _get_overridden_defaults(step).items():
            yield [*steps[:index], replace(step, **{name: default}), *steps[index + 1 :]]


def _build_timeline(step_log: list[tuple[float, str]], started_at: int) -> list[str]:
    """Merge the steps with the audit log and the emails."""
    entries = [(event.recorded_at, f"  {event.kind}: {event.text}") for event in Event.objects.all()]
    for email in Notification.objects.filter(state="delivered").select_related("person"):
        entries.append(
            (email.delivered_at, f"  EMAIL to {email.person.name}: {email.subject} [{email.deduplication_key}]")
        )
    lines = [((at - START).total_seconds(), text) for at, text in entries if to_story_time(at) >= started_at]
    return [f"{seconds:5.0f} s {text}" for seconds, text in sorted(step_log + lines)]
