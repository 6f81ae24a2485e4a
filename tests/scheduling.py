"""xdist scheduling: keeps groups with expensive setup in one process and starts the slowest first."""

from __future__ import annotations

import os
from typing import Any

import pytest
from xdist.scheduler import LoadScopeScheduling
from xdist.workermanage import WorkerController

from tests.compose.engine_specs import ENGINES, SYSTEM_DOCKER, get_engine_spec
from tests.exclusive import FIRST_WORKER

# Paths that share slow setup, slowest first. A slow group that started last would be left running alone.
# The exclusive tests come before them, when they have no running test to wait for.
GROUPED_PATHS = (
    "tests/faults/test_tier0.py",
    "tests/faults/runner/test_campaign.py",
    "tests/stories/",
    "tests/acceptance/test_",
    "tests/security/test_matrix.py",
    "tests/simulators/test_vercel_command_line.py",
    "tests/adapters/cluster/",
    "tests/runners/docker/",
    "tests/mail/",
    "tests/mysql/",
    "tests/visual/",
    "tests/released/",
    "tests/instance/test_released_backups.py",
    "tests/release_model/",
    "tests/instance/test_audit_log_privileges.py",
    "tests/rollbacks/test_built_in_playbooks.py",
    "tests/conventions/",
    # Slow files that would otherwise start near the end.
    "tests/security/test_fuzz.py",
    "tests/security/test_canaries.py",
    "tests/truth/",
    "tests/story_model/test_stories.py",
)
# Groups that spend much of their time waiting for other processes. Running several at once leaves cores idle.
WAITING_GROUPS = frozenset(
    {"tests/stories/", "tests/acceptance/test_", "tests/adapters/cluster/", "tests/runners/docker/", "tests/visual/"}
)
WORKERS_PER_WAITING_GROUP = 3  # bin/test starts three workers per two cores, and two of them keep both cores busy


def get_scope(nodeid: str) -> str:
    """Return the test's entry in GROUPED_PATHS, or else its file. Each further container engine has its own scope."""
    if "COMPOSE_SEEDS" in os.environ and nodeid.startswith("tests/runners/docker/generated/"):
        return nodeid  # many seeds are worth a Docker Engine for each worker
    if (spec := get_engine_spec(nodeid)) is not SYSTEM_DOCKER:
        return spec.name  # not one of WAITING_GROUPS, so that any worker may take it
    return next((prefix for prefix in GROUPED_PATHS if nodeid.startswith(prefix)), nodeid.partition("::")[0])


class GroupedScheduling(LoadScopeScheduling):
    """Assigns each of GROUPED_PATHS to one process, and every other file to the next free one."""

    def __init__(self, config: pytest.Config, log: Any) -> None:
        config.option.loadscopereorder = False  # preserves the order of the tests
        super().__init__(config, log)

    @property
    def nodes(self) -> list[WorkerController]:
        """The workers, starting with FIRST_WORKER, which gets the first tests and already holds their lock."""
        return sorted(super().nodes, key=lambda node: node.gateway.id != FIRST_WORKER)

    def _assign_work_unit(self, node: WorkerController) -> None:
        """Leave WAITING_GROUPS to every third worker, as long as there is other work."""
        other_scope = next((scope for scope in self.workqueue if scope not in WAITING_GROUPS), None)
        if other_scope and self.nodes.index(node) % WORKERS_PER_WAITING_GROUP:
            self.workqueue.move_to_end(other_scope, last=False)
        super()._assign_work_unit(node)

    def _split_scope(self, nodeid: str) -> str:
        return get_scope(nodeid)


def pytest_collection_modifyitems(items: list[pytest.Item]) -> None:
    """Sort the slowest groups first, and keep each container engine's tests together so that it starts once."""
    items.sort(key=lambda item: _get_sort_key(item.nodeid))


def _get_sort_key(nodeid: str) -> tuple[int, int]:
    indexes = (index for index, prefix in enumerate(GROUPED_PATHS) if nodeid.startswith(prefix))
    return next(indexes, len(GROUPED_PATHS)), ENGINES.index(get_engine_spec(nodeid))


@pytest.hookimpl(optionalhook=True)
def pytest_xdist_make_scheduler(config: Any, log: Any) -> GroupedScheduling:
    """Use GroupedScheduling regardless of --dist."""
    return GroupedScheduling(config, log)
