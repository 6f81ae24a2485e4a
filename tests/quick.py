"""`bin/test --quick`: run the changed apps first, then the fastest files until the time is up.

`bin/test --record-durations` updates durations.json, which only decides the order. A file that is missing from it is
estimated from its number of tests.
"""

from __future__ import annotations

import json
from collections import Counter
from pathlib import Path

import pytest

from tests.budget import TimeBudget
from tests.changes import directory_for, priority
from tests.tiers import SYSTEM_MARKERS, SYSTEM_PATHS, get_file, is_system_test

ESTIMATED_SECONDS_PER_TEST = 0.1
DURATIONS_FILE = "tests/durations.json"


def pytest_addoption(parser: pytest.Parser) -> None:
    parser.addoption("--record-durations", action="store_true", help=f"write the time per file to {DURATIONS_FILE}")


def pytest_configure(config: pytest.Config) -> None:
    """Register the plugins that the options ask for."""
    if config.getoption("quick"):
        config.pluginmanager.register(QuickTier(config))
    if config.getoption("record_durations") and not hasattr(config, "workerinput"):
        config.pluginmanager.register(DurationRecorder(config.rootpath))


def load_durations(root: Path) -> dict[str, float]:
    """Return the recorded seconds per test file."""
    path = root / DURATIONS_FILE
    return json.loads(path.read_text()) if path.exists() else {}


def _get_directory(node_id: str) -> str:
    return directory_for(get_file(node_id)) or "tests"


class QuickTier(TimeBudget):
    """Runs the changed apps first, then the fastest files."""

    default_seconds = 165.0  # with starting and stopping the servers, about three minutes

    @pytest.hookimpl(trylast=True)
    def pytest_collection_modifyitems(self, items: list[pytest.Item]) -> None:
        """Sort the files by priority and then by duration."""
        durations = load_durations(self.root)
        sort_keys = {
            file: (priority(file, self.changed_paths or []), durations.get(file, count * ESTIMATED_SECONDS_PER_TEST))
            for file, count in Counter(get_file(item.nodeid) for item in items).items()
        }
        items.sort(key=lambda item: (sort_keys[get_file(item.nodeid)], get_file(item.nodeid)))

    def pytest_terminal_summary(self, terminalreporter: pytest.TerminalReporter) -> None:
        """List what did not run."""
        terminalreporter.section("quick tier: not a full run", yellow=True)
        lines = [
            f"Ran {len(self.started)} of {len(self.selected)} eligible tests (budget: {self.seconds:g} s).",
            self._describe_changes(),
        ]
        if unreached := self.list_unreached(_get_directory):
            lines += ["Eligible but not run:", *unreached]
        lines += [
            f"Never run by --quick: tests marked {' or '.join(SYSTEM_MARKERS)}, and {', '.join(SYSTEM_PATHS)}.",
            "Run bin/test --all for everything that CI runs.",
        ]
        terminalreporter.write_line("\n".join(lines))

    def _describe_changes(self) -> str:
        if self.changed_paths is None:
            return "Git could not list the changed files, so no app ran first."
        missed = set(map(_get_directory, self.selected - self.started))
        candidates = {directory_for(path) for path in self.changed_paths}
        descriptions = []
        for directory in sorted(name for name in candidates if name and (self.root / name).is_dir()):
            if directory in SYSTEM_PATHS:
                descriptions.append(f"{directory} (NOT RUN)")
            else:
                descriptions.append(f"{directory} (INCOMPLETE)" if directory in missed else directory)
        return f"Tests for your changes: {', '.join(descriptions) or 'none identified'}."


class DurationRecorder:
    """Updates durations.json for the files that ran. System tests are not counted."""

    def __init__(self, root: Path) -> None:
        self.root = root
        self.seconds: dict[str, float] = {}

    def pytest_runtest_logreport(self, report: pytest.TestReport) -> None:
        """Add the time of a setup, call or teardown phase to its file."""
        if not is_system_test(report.nodeid, report.keywords):
            file = get_file(report.nodeid)
            self.seconds[file] = self.seconds.get(file, 0.0) + report.duration

    def pytest_sessionfinish(self) -> None:
        """Write the file, dropping test files that no longer exist."""
        merged = load_durations(self.root) | self.seconds
        durations = {file: round(seconds, 1) for file, seconds in merged.items() if (self.root / file).exists()}
        (self.root / DURATIONS_FILE).write_text(json.dumps(durations, indent=2, sort_keys=True) + "\n")
