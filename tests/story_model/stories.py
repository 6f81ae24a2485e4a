"""Generates, replays and shrinks stories. Each starts from a stored installation: see `Start`."""

from __future__ import annotations

import os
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
from tests.story_model.operations import Deploy, Operation, PreApprove, RunSmokeTest, Wait, choose_operation
from tests.story_model.portal import Portal, to_story_time
from tests.story_model.server import Server
from tests.story_model.view_checks import VIEW_CHECKS
from tests.story_model.world import TICK_SECONDS, World

# v1.2.0 fails and is rolled back automatically, and v1.1.0 is verified again. No one resolves the incident.
FIRST_FAILURE = (PreApprove(), Deploy(wait_seconds=195, error_percent=100))


@dataclass(frozen=True)
class Start:
    """An installation with two verified releases. With `has_open_incident`, FIRST_FAILURE has followed."""

    team_size: int
    has_open_incident: bool = False


@dataclass(frozen=True)
class Baseline:
    model: Model
    portal: Portal
    rows: db_snapshots.Rows
    timestamp: float


@dataclass(frozen=True)
class Failure:
    start: Start
    steps: list[Operation]
    source: str  # the invariant or operation that raised
    error: Exception
    timeline: list[str]

    def describe(self) -> str:
        steps = [f"    {format_step(step)}," for step in self.steps]
        return "\n".join([f"{self.source} failed from {self.start} after:", *steps, "", *self.timeline])


def list_seeds(variable: str, *, default: str) -> list[int]:
    """Parse an environment variable such as 7,40-60."""
    ranges = (part.partition("-") for part in os.environ.get(variable, default).split(","))
    return [seed for first, _, last in ranges for seed in range(int(first), int(last or first) + 1)]


def format_step(step: Operation) -> str:
    arguments = ", ".join(f"{name}={getattr(step, name)!r}" for name in _get_overridden_defaults(step))
    return f"{type(step).__name__}({arguments})"


class Player:
    model_class = Model
    server_class = Server
    world_class = World

    def __init__(self, clock: Clock) -> None:
        self.clock = clock
        self.baselines: dict[Start, Baseline] = {}
        self.server: Server  # of the story in progress

    def generate(self, seed: int, step_count: int) -> Failure | None:
        """Play the seed's story. Odd seeds have a team of one, and every other pair starts with an open incident."""
        rng = Random(seed)
        start = Start(team_size=2 - seed % 2, has_open_incident=seed % 4 >= 2)
        if start.has_open_incident:
            step_count -= len(FIRST_FAILURE)

        def iter_steps(world: World) -> Iterator[Operation]:
            for _ in range(step_count):
                yield choose_operation(world, rng)
            if world.model.promised_rollback or world.state.active_runs:
                yield Wait(wait_seconds=120)

        return self._play(start, iter_steps)

    def replay(self, start: Start, steps: list[Operation]) -> Failure | None:
        return self._play(start, lambda world: steps)

    def shrink(self, failure: Failure, max_replays: int) -> Failure:
        """Remove and simplify steps for as long as the story fails in the same place."""
        tried: list[list[Operation]] = []
        while len(tried) < max_replays:
            steps = next((steps for steps in _iter_simpler_stories(failure.steps) if steps not in tried), None)
            if steps is None:
                break
            tried.append(steps)
            result = self._play(failure.start, partial(_iter_possible_steps, steps))
            if result and (result.source, type(result.error)) == (failure.source, type(failure.error)):
                failure = result
        return failure

    def iter_checks(self, world: World) -> Iterator[partial[None]]:
        """Yield what must hold after a step."""
        yield from (partial(check, world) for check in INVARIANTS)
        if views := world.read_changed_views():
            yield from (partial(check, world, views) for check in VIEW_CHECKS)

    def _play(self, start: Start, iter_steps: Callable[[World], Iterable[Operation]]) -> Failure | None:
        world = self.restore(start.team_size, has_open_incident=start.has_open_incident)
        started_at = world.model.now
        steps, step_log = [], []
        for step in iter_steps(world):
            steps.append(step)
            step_log.append((self.clock.time() - START.timestamp(), f"STEP {format_step(step)}"))
            source = type(step).__name__
            try:
                _perform(step, world)
                source = "iter_checks"
                for check in self.iter_checks(world):
                    source = check.func.__name__
                    check()
                    source = "iter_checks"
            except Exception as error:
                return Failure(start, steps, source, error, _build_timeline(step_log, started_at))
        return None

    def restore(self, team_size: int, *, has_open_incident: bool = False) -> World:
        start = Start(team_size, has_open_incident)
        if start not in self.baselines:
            build = self._build_open_incident if start.has_open_incident else self._build_baseline
            self.baselines[start] = build(start.team_size)
        baseline = self.baselines[start]
        self._reset(deepcopy(baseline.model), baseline.timestamp)
        db_snapshots.insert_rows(baseline.rows)
        return self.world_class(self.server.model, self.server, baseline.portal, self.clock)

    def _build_baseline(self, team_size: int) -> Baseline:
        model = self.model_class(team_size, releases=[Release(0, deployed_at=0)])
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

    def _build_open_incident(self, team_size: int) -> Baseline:
        world = self.restore(team_size)
        for step in FIRST_FAILURE:
            _perform(step, world)
        assert [run.outcome.verdict for run in world.state.runs] == ["better"]
        assert world.portal.find_open_incident().state == "monitoring"
        return Baseline(world.model, world.portal, db_snapshots.read_rows(), self.clock.time())

    def _reset(self, model: Model, timestamp: float) -> None:
        db_cleanup.delete_all_rows(None)
        db_cleanup.vacuum_periodically()
        host.clear_cache()
        mail.outbox.clear()
        self.clock.set_time(timestamp)
        self.server = self.server_class(model)


def _perform(step: Operation, world: World) -> None:
    world.worker.event_fault, world.worker.are_probes_late = step.event_fault, step.are_probes_late
    step.apply(world)
    world.wait(step.wait_seconds - TICK_SECONDS, is_portal_running=not step.is_worker_stopped)
    world.worker.restore_events()
    world.wait(TICK_SECONDS, is_portal_running=not step.is_worker_stopped)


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
