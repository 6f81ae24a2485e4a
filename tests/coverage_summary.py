"""Prints the branch coverage of each package after `bin/test --cov`. A table of every file would have 2,000 rows."""

import json
from collections import Counter
from pathlib import Path, PurePosixPath

import pytest

REPORT_FILE = ".data-coverage/report.json"  # see `addopts` in pyproject.toml


def summarise(report_file: Path) -> list[str]:
    """Return a line for each package in a JSON report of coverage.py, and one for the total."""
    covered, total = Counter[str](), Counter[str]()
    for path, report in json.loads(report_file.read_text())["files"].items():
        package = "/".join(PurePosixPath(path).parent.parts[:2])
        for name in (package, "total"):
            covered[name] += report["summary"]["covered_branches"]
            total[name] += report["summary"]["num_branches"]
    return [
        f"{covered[name] / count:6.1%} {covered[name]:6} of {count:6}  {name}"
        for name, count in sorted(total.items())
        if count
    ]


def pytest_terminal_summary(terminalreporter: pytest.TerminalReporter, config: pytest.Config) -> None:
    if getattr(config.pluginmanager.get_plugin("_cov"), "cov_total", None) is not None:
        terminalreporter.section("branch coverage")
        terminalreporter.write_line("\n".join(summarise(config.rootpath / REPORT_FILE)))
