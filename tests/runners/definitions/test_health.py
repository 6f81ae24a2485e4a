"""When a started container counts as stable. Time is simulated."""

from __future__ import annotations

from datetime import UTC, datetime, timedelta
from types import SimpleNamespace

import pytest
import time_machine

from rollback_portal.runner.compose import health
from rollback_portal.runner.compose.containers import parse_container
from rollback_portal.runner.compose.project import ProjectConfig
from rollback_portal.runner.compose.state import ProjectState

START = datetime(2026, 1, 1, tzinfo=UTC)
CONFIG = ProjectConfig("shop", {"web": {}})
WAIT_SECONDS = 120


class ScriptedProject:
    """A project whose container crashes at the given seconds, and is restarted at once."""

    def __init__(self, crashes=(), *, healthy_after=None, exits_at=None):
        self.crashes, self.healthy_after, self.exits_at = crashes, healthy_after, exits_at
        self.seconds = 0.0

    def read_config(self):
        return CONFIG

    def list_containers(self, config):
        starts = [0, *(second for second in self.crashes if second <= self.seconds)]
        state = {"Status": "running", "ExitCode": 0, "StartedAt": (START + timedelta(seconds=starts[-1])).isoformat()}
        if self.healthy_after is not None:
            state["Health"] = {"Status": "healthy" if self.seconds - starts[-1] >= self.healthy_after else "unhealthy"}
        if self.exits_at is not None and self.seconds >= self.exits_at:
            state |= {"Status": "exited", "ExitCode": 1, "FinishedAt": datetime.now(UTC).isoformat()}
        details = {
            "Id": "web",
            "Image": "sha256:1",
            "Created": START.isoformat(),
            "RestartCount": len(starts) - 1,
            "State": state,
            "Config": {"Image": "shop", "Labels": {}},
            "HostConfig": {"RestartPolicy": {"Name": "no"}},
        }
        return {"web": [parse_container(details)]}


@pytest.fixture
def watch(monkeypatch):
    """Return the container's problem after the wait, and whether any time was left."""

    def watch(project):
        with time_machine.travel(START, tick=False) as clock:

            def sleep(seconds):
                project.seconds += seconds
                clock.shift(seconds)

            monkeypatch.setattr(health, "time", SimpleNamespace(sleep=sleep, monotonic=lambda: project.seconds))
            health_watch = health.HealthWatch(project, ProjectState(CONFIG, {"web": []}, {}), WAIT_SECONDS)
            [container] = health_watch.wait(["web"]).all_containers["web"]
            return health_watch.find_problem(container), health_watch.remaining_seconds > 0

    return watch


@pytest.mark.parametrize(
    "project",
    [
        ScriptedProject(),
        ScriptedProject([2]),
        ScriptedProject([1, 2, 3, 5], healthy_after=2),
        ScriptedProject(healthy_after=100),
    ],
    ids=["at once", "one crash", "several crashes", "unhealthy at first"],
)
def test_target_that_settles_passes_before_the_limit(watch, project):
    assert watch(project) == ("", True)


def test_one_late_crash_is_not_a_loop(watch):
    assert watch(ScriptedProject([60], healthy_after=59.9)) == ("", False)


@pytest.mark.parametrize(
    "project",
    [
        ScriptedProject(range(2, 200, 2)),
        ScriptedProject([0.5, *range(5, 200, 5)], healthy_after=1),
        ScriptedProject([2, *range(13, 200, 11)]),
        ScriptedProject(healthy_after=200),
    ],
    ids=["fast loop", "healthy between crashes", "slow loop", "never healthy"],
)
def test_target_that_never_settles_fails_at_the_limit(watch, project):
    problem, has_time_left = watch(project)

    assert (bool(problem), has_time_left) == (True, False)


def test_container_that_is_not_restarted_fails_at_once(watch):
    assert watch(ScriptedProject(exits_at=2)) == ("has exited with code 1", True)
