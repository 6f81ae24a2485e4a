"""Reports the time of a run in units, which are comparable between machines, and its slowest directories."""

from __future__ import annotations

import time
from collections import Counter, defaultdict
from pathlib import PurePosixPath

import pytest

from tests.benchmarks.baseline import measure_unit_seconds
from tests.tiers import get_file, has_explicit_paths

MAX_LISTED_DIRECTORIES = 15
PHASES = ("setup", "call", "teardown")
UNIT_CACHE_KEY = "timing/unit"
MAX_UNIT_AGE_SECONDS = 3600


def get_unit_seconds(config: pytest.Config) -> float:
    """Measure the unit. A run of explicit paths may take only seconds, so it reuses a recent measurement."""
    cache = getattr(config, "cache", None)
    is_path_run = has_explicit_paths(config)
    cached = cache.get(UNIT_CACHE_KEY, None) if cache else None
    if is_path_run and cached and 0 <= time.time() - cached["measured_at"] < MAX_UNIT_AGE_SECONDS:
        return float(cached["seconds"])
    seconds = measure_unit_seconds(rounds=1 if is_path_run else 5)
    if cache:
        cache.set(UNIT_CACHE_KEY, {"seconds": seconds, "measured_at": time.time()})
    return seconds


class TimingReport:
    """Sums the times of the tests by directory and phase."""

    def __init__(self) -> None:
        self.started_at = time.monotonic()
        self.unit_seconds = 0.0
        self.phase_seconds: dict[str, dict[str, float]] = defaultdict(lambda: dict.fromkeys(PHASES, 0.0))
        self.test_counts = Counter[str]()

    @pytest.hookimpl(tryfirst=True)
    def pytest_sessionstart(self, session: pytest.Session) -> None:
        """Measure the unit before the workers load the machine. Print it now, in case the run is killed."""
        self.unit_seconds = get_unit_seconds(session.config)
        session.config.get_terminal_writer().line(
            f"One unit is {self.unit_seconds:.2f} s (manage.py check in an empty Django project)."
        )

    def pytest_runtest_logreport(self, report: pytest.TestReport) -> None:
        directory = str(PurePosixPath(get_file(report.nodeid)).parent)
        self.phase_seconds[directory][report.when] += report.duration
        if report.when == "setup":
            self.test_counts[directory] += 1

    def pytest_terminal_summary(self, terminalreporter: pytest.TerminalReporter) -> None:
        terminalreporter.section("slowest directories (summed over processes)")
        slowest = sorted(self.phase_seconds.items(), key=lambda entry: sum(entry[1].values()), reverse=True)
        for directory, phase_seconds in slowest[:MAX_LISTED_DIRECTORIES]:
            phases = "  ".join(f"{seconds:6.1f} s {phase}" for phase, seconds in phase_seconds.items())
            units, test_count = sum(phase_seconds.values()) / self.unit_seconds, self.test_counts[directory]
            terminalreporter.write_line(f"{phases} {units:6.0f} units {test_count:6} tests  {directory}")
        elapsed_seconds = time.monotonic() - self.started_at
        terminalreporter.write_line(
            f"The run took {elapsed_seconds:.0f} s, which is {elapsed_seconds / self.unit_seconds:,.0f} units "
            f"of {self.unit_seconds:.2f} s."
        )


def pytest_configure(config: pytest.Config) -> None:
    """Report from the xdist controller, and only if tests will run."""
    if not hasattr(config, "workerinput") and not config.getoption("collectonly"):
        config.pluginmanager.register(TimingReport())
