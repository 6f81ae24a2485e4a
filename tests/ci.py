"""`bin/test --ci`: the tests of `--all` within a time budget.

The required tests run first, whatever the budget. The tests of changed areas follow, and then the rest. The commit
seeds the order, so a slow machine leaves out different tests each time.
"""

from __future__ import annotations

import functools
import hashlib
from typing import Any, NamedTuple

import pytest

from tests import changes
from tests.budget import TimeBudget
from tests.scheduling import GROUPED_PATHS, ConsecutiveScheduling, get_scope
from tests.tiers import get_file, is_in_default_tier, is_under

# Required in addition to the default tier.
REQUIRED_PATHS = (
    "tests/acceptance/test_end_to_end.py",
    "tests/approvals",
    "tests/faults/test_tier0.py",
    "tests/instance/test_released_backups.py",
    "tests/mail",
    "tests/postmortems/test_in_browser.py",
    "tests/released",
    "tests/rollbacks/engine",
    "tests/rollbacks/races",
    "tests/security/test_matrix.py",
    "tests/stories/test_first_rollback.py",
    "tests/stories/test_rollback_and_roll_forward.py",
    "tests/timeline",
    "tests/visual/test_page_scripts.py",
)


def pytest_configure(config: pytest.Config) -> None:
    if config.getoption("ci"):
        config.pluginmanager.register(CiTier(config))


class Position(NamedTuple):
    """The sort key of a test."""

    is_optional: bool
    priority: int
    tiebreaker: str


class CiTier(TimeBudget):
    """Runs the required tests, then those of changed areas, then the rest."""

    default_seconds = 70 * 60.0

    def __init__(self, config: pytest.Config) -> None:
        super().__init__(config)
        self.seed = changes.run_git(self.root, "rev-parse", "HEAD") or "no commit"

    def find_changed_paths(self) -> list[str] | None:
        """A clone of the main branch has nothing to compare with, so its latest commits count as the change."""
        return super().find_changed_paths() or changes.find_recently_committed_paths(self.root)

    def is_required(self, item: pytest.Item) -> bool:
        return is_under(get_file(item.nodeid), REQUIRED_PATHS) or is_in_default_tier(item)

    @pytest.hookimpl(trylast=True)
    def pytest_collection_modifyitems(self, items: list[pytest.Item]) -> None:
        """Sort the tests. A group that shares slow setup stays together and in order, at its earliest position."""
        get_position = functools.cache(self._get_position)
        positions = {item: get_position(get_file(item.nodeid), self.is_required(item)) for item in items}
        for path in GROUPED_PATHS:
            if group := [item for item in items if item.nodeid.startswith(path)]:
                positions |= dict.fromkeys(group, min(positions[item] for item in group))
        items.sort(key=lambda item: positions[item])

    def _get_position(self, file: str, is_required: bool) -> Position:
        scope = get_scope(file)
        if is_required:
            priority = GROUPED_PATHS.index(scope) if scope in GROUPED_PATHS else len(GROUPED_PATHS)
            return Position(is_optional=False, priority=priority, tiebreaker=scope)
        digest = hashlib.sha256(f"{self.seed} {scope}".encode()).hexdigest()
        return Position(is_optional=True, priority=changes.priority(file, self.changed_paths or []), tiebreaker=digest)

    @pytest.hookimpl(optionalhook=True, tryfirst=True)
    def pytest_xdist_make_scheduler(self, config: pytest.Config, log: Any) -> ConsecutiveScheduling:
        return ConsecutiveScheduling(config, log)

    def pytest_terminal_summary(self, terminalreporter: pytest.TerminalReporter) -> None:
        """List the files with tests that did not run."""
        unreached = self.list_unreached(get_file)
        terminalreporter.section("time budget", yellow=bool(unreached))
        lines = [
            f"Ran {len(self.started)} of {len(self.selected)} tests (budget: {self.seconds:g} s, seed: {self.seed})."
        ]
        if unreached:
            lines += ["Not reached:", *unreached, "Run bin/test --all for all of them, or bin/test PATH."]
        terminalreporter.write_line("\n".join(lines))
