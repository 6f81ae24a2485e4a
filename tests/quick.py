"""`bin/test --quick`: run the changed apps first, then the fastest files until the time is up.

`bin/test --record-durations` updates durations.json, which only decides the order. A file that is missing from it is
estimated from its number of tests.
"""

from __future__ import annotations

import json
import subprocess
import time
from collections import Counter
from collections.abc import Mapping, Sequence
from pathlib import Path, PurePosixPath
from typing import Any

import pytest

from tests.tiers import SYSTEM_MARKERS, SYSTEM_PATHS, get_file, is_system_test, is_under

DEFAULT_BUDGET_SECONDS = 165.0  # with starting and stopping the servers, about three minutes
ESTIMATED_SECONDS_PER_TEST = 0.1
DURATIONS_FILE = "tests/durations.json"
# Where the tests are for files outside apps/NAME, templates/NAME and tests/NAME. The first match wins.
TEST_DIRECTORIES = {
    "rollback_portal/adapters": "tests/adapters",
    "rollback_portal/client": "tests/client",
    "rollback_portal/runner": "tests/runners",
    "rollback_portal/sdk": "tests/sdk",
    "rollback_portal/simulators": "tests/simulators",
    "rollback_portal": "tests/instance",
    "bin": "tests/instance",
    "pipelines": "tests/client",
    "playbooks": "tests/playbooks",
    "static": "tests/visual",
    "docs": "tests/conventions",
}


def pytest_addoption(parser: pytest.Parser) -> None:
    """Add --budget and --record-durations."""
    parser.addoption(
        "--budget",
        type=float,
        default=DEFAULT_BUDGET_SECONDS,
        metavar="SECONDS",
        help="with --quick, start no test after this many seconds (default: %(default)s)",
    )
    parser.addoption("--record-durations", action="store_true", help=f"write the time per file to {DURATIONS_FILE}")


def pytest_configure(config: pytest.Config) -> None:
    """Register the plugins that the options ask for."""
    worker_input = getattr(config, "workerinput", None)
    if config.getoption("quick"):
        # xdist requires the same order in every worker, so only the controller asks Git.
        changed_paths = worker_input["changed_paths"] if worker_input else find_changed_paths(config.rootpath)
        config.pluginmanager.register(QuickTier(config, changed_paths))
    if config.getoption("record_durations") and not worker_input:
        config.pluginmanager.register(DurationRecorder(config.rootpath))


def find_changed_paths(root: Path) -> list[str] | None:
    """Return the files that differ from the main branch, including uncommitted ones; None outside a Git checkout."""

    def git(*arguments: str) -> str | None:
        try:
            result = subprocess.run(["git", *arguments], cwd=root, capture_output=True, text=True)
        except FileNotFoundError:
            return None
        return result.stdout if result.returncode == 0 else None

    base = git("merge-base", "HEAD", "origin/main") or git("merge-base", "HEAD", "main") or "HEAD"
    modified = git("diff", "--name-only", "--no-renames", "-z", base.strip(), "--")
    untracked = git("ls-files", "--others", "--exclude-standard", "-z")
    if modified is None or untracked is None:
        return None
    return sorted(set((modified + untracked).split("\0")) - {""})


def directory_for(changed_path: str) -> str | None:
    """Return the test directory that covers a file, if there is one."""
    parts = PurePosixPath(changed_path).parts
    if parts[0] in ("apps", "templates", "tests") and len(parts) > 2:
        return f"tests/{parts[1]}"
    return next((tests for source, tests in TEST_DIRECTORIES.items() if is_under(changed_path, [source])), None)


def priority(test_file: str, changed_paths: Sequence[str]) -> int:
    """Return 0 for a changed test file or one named after changed code, 1 for the rest of a changed app, else 2."""
    related = [path for path in changed_paths if directory_for(path) == directory_for(test_file)]
    # rollback_portal/adapters/vercel/provider.py matches test_vercel.py and test_vercel_builds.py.
    names = {PurePosixPath(parts[2]).stem for path in related if len(parts := PurePosixPath(path).parts) > 2}
    stem = f"{PurePosixPath(test_file).stem}_"
    if test_file in changed_paths or any(stem.startswith(f"test_{name}_") for name in names):
        return 0
    return 1 if related else 2


def load_durations(root: Path) -> dict[str, float]:
    """Return the recorded seconds per test file."""
    path = root / DURATIONS_FILE
    return json.loads(path.read_text()) if path.exists() else {}


class QuickTier:
    """Orders the tests, enforces the time budget, and reports what did not run."""

    def __init__(self, config: pytest.Config, changed_paths: list[str] | None) -> None:
        self.root = config.rootpath
        self.changed_paths = changed_paths
        self.budget: float = config.getoption("budget")
        self.deadline = time.monotonic() + self.budget
        self.selected: set[str] = set()
        self.started: set[str] = set()

    @pytest.hookimpl(optionalhook=True)
    def pytest_configure_node(self, node: Any) -> None:
        """Pass the changed files to an xdist worker."""
        node.workerinput["changed_paths"] = self.changed_paths

    @pytest.hookimpl(trylast=True)
    def pytest_collection_modifyitems(self, items: list[pytest.Item]) -> None:
        """Sort the files by priority and then by duration."""
        durations = load_durations(self.root)
        sort_keys = {
            file: (priority(file, self.changed_paths or []), durations.get(file, count * ESTIMATED_SECONDS_PER_TEST))
            for file, count in Counter(get_file(item.nodeid) for item in items).items()
        }
        items.sort(key=lambda item: (sort_keys[get_file(item.nodeid)], get_file(item.nodeid)))
        self.selected = {item.nodeid for item in items}

    @pytest.hookimpl(optionalhook=True)
    def pytest_xdist_node_collection_finished(self, ids: Sequence[str]) -> None:
        """Take the selection from a worker: the xdist controller collects nothing itself."""
        self.selected = set(ids)

    @pytest.hookimpl(tryfirst=True)
    def pytest_runtest_protocol(self) -> bool | None:
        """Start no test after the deadline. Returning True tells pytest that the item is handled."""
        return time.monotonic() >= self.deadline or None

    def pytest_runtest_logstart(self, nodeid: str) -> None:
        """Remember which tests ran."""
        self.started.add(nodeid)

    def pytest_sessionfinish(self, session: pytest.Session) -> None:
        """Do not report success when the budget ran out before the first test."""
        is_controller = not hasattr(session.config, "workerinput")
        if is_controller and not self.started and not session.config.option.collectonly:
            session.exitstatus = session.exitstatus or pytest.ExitCode.NO_TESTS_COLLECTED

    def pytest_terminal_summary(self, terminalreporter: pytest.TerminalReporter) -> None:
        """List what did not run."""
        terminalreporter.section("quick tier: not a full run", yellow=True)
        totals = Counter(directory_for(get_file(node_id)) or "tests" for node_id in self.selected)
        missed = Counter(directory_for(get_file(node_id)) or "tests" for node_id in self.selected - self.started)
        lines = [
            f"Ran {len(self.started)} of {len(self.selected)} eligible tests (budget: {self.budget:g} s).",
            self._describe_changes(missed),
        ]
        if missed:
            lines.append("Eligible but not run:")
            lines += [f"  {directory}: {missed[directory]} of {totals[directory]}" for directory in sorted(missed)]
        lines += [
            f"Never run by --quick: tests marked {' or '.join(SYSTEM_MARKERS)}, and {', '.join(SYSTEM_PATHS)}.",
            "Run bin/test --all for everything that CI runs.",
        ]
        terminalreporter.write_line("\n".join(lines))

    def _describe_changes(self, missed: Mapping[str, int]) -> str:
        if self.changed_paths is None:
            return "Git could not list the changed files, so no app ran first."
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
