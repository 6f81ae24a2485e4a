"""Which tests stay together where they run in several processes, and which begin: those that take longest."""

from __future__ import annotations

from typing import Any

import pytest
from xdist.scheduler import LoadScopeScheduling

# Folders and files that share what is slow to start, the longest first: begun last, one of them would run on alone.
TOGETHER = (
    "tests/stories/",
    "tests/acceptance/",
    "tests/security/test_matrix.py",
    "tests/providers/simulators/test_vercel_command_line.py",
    "tests/providers/cluster/",
    "tests/visual/",
    "tests/faults/test_tier0.py",
    "tests/released/",
    "tests/instance/test_record_rights.py",
    "tests/rollbacks/test_library.py",
    "tests/conventions/",
)


class ByFolder(LoadScopeScheduling):
    """Gives each of these to one process, and every other file to whoever is free."""

    def _split_scope(self, nodeid: str) -> str:
        return next((place for place in TOGETHER if nodeid.startswith(place)), nodeid.partition("::")[0])


def pytest_collection_modifyitems(items: list[pytest.Item]) -> None:
    """Put the longest first."""
    order = {place: number for number, place in enumerate(TOGETHER)}
    items.sort(key=lambda item: next((order[each] for each in TOGETHER if item.nodeid.startswith(each)), len(order)))


@pytest.hookimpl(optionalhook=True)
def pytest_xdist_make_scheduler(config: Any, log: Any) -> ByFolder:
    """Use this instead of what --dist says, in the order of the tests."""
    config.option.loadscopereorder = False
    return ByFolder(config, log)
