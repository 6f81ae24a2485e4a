"""The time budget of `bin/test --ci`."""

from __future__ import annotations

import time
from collections import Counter
from collections.abc import Callable, Sequence
from typing import Any

import pytest

from tests import changes


def pytest_addoption(parser: pytest.Parser) -> None:
    parser.addoption(
        "--budget",
        type=float,
        metavar="SECONDS",
        help="with --ci, start no optional test after this many seconds",
    )


class TimeBudget:
    """A plugin that starts only required tests after its deadline. Subclasses order the tests and print the summary."""

    default_seconds: float

    def __init__(self, config: pytest.Config) -> None:
        self.root = config.rootpath
        # xdist requires the same order in every worker, so only the controller looks for changes.
        worker_input = getattr(config, "workerinput", None)
        self.changed_paths = worker_input["changed_paths"] if worker_input else self.find_changed_paths()
        seconds = config.getoption("budget")
        self.seconds: float = self.default_seconds if seconds is None else seconds
        self.deadline = time.monotonic() + self.seconds
        self.selected: set[str] = set()
        self.started: set[str] = set()

    def find_changed_paths(self) -> list[str] | None:
        return changes.find_changed_paths(self.root)

    def is_required(self, item: pytest.Item) -> bool:
        return False

    def list_unreached(self, group_by: Callable[[str], str]) -> list[str]:
        """Return a line for each group of node IDs with tests that did not run."""
        totals = Counter(map(group_by, self.selected))
        unreached = Counter(map(group_by, self.selected - self.started))
        return [f"  {name}: {count} of {totals[name]}" for name, count in sorted(unreached.items())]

    @pytest.hookimpl(optionalhook=True)
    def pytest_configure_node(self, node: Any) -> None:
        """Pass the changed files to an xdist worker."""
        node.workerinput["changed_paths"] = self.changed_paths

    def pytest_collection_finish(self, session: pytest.Session) -> None:
        self.selected = {item.nodeid for item in session.items}

    @pytest.hookimpl(optionalhook=True)
    def pytest_xdist_node_collection_finished(self, ids: Sequence[str]) -> None:
        """Take the selection from a worker: the xdist controller collects nothing itself."""
        self.selected = set(ids)

    @pytest.hookimpl(tryfirst=True)
    def pytest_runtest_protocol(self, item: pytest.Item, nextitem: pytest.Item | None) -> bool | None:
        """Start no optional test after the deadline. Returning True tells pytest that the item is handled."""
        if time.monotonic() < self.deadline or self.is_required(item):
            return None
        # The previous test left its fixtures for this one, and a required test elsewhere may still follow.
        item.session._setupstate.teardown_exact(nextitem)
        return True

    def pytest_runtest_logstart(self, nodeid: str) -> None:
        """Remember which tests ran."""
        self.started.add(nodeid)

    def pytest_sessionfinish(self, session: pytest.Session) -> None:
        """Do not report success when the budget ran out before the first test."""
        is_controller = not hasattr(session.config, "workerinput")
        if is_controller and not self.started and not session.config.option.collectonly:
            session.exitstatus = session.exitstatus or pytest.ExitCode.NO_TESTS_COLLECTED
