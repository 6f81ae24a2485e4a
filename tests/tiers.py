"""Defines which tests each form of `bin/test` runs.

bin/test             unit tests and the modules marked `core`; see `is_in_default_tier`
bin/test --all       everything except EXTENDED_GROUPS
bin/test --extended  everything
bin/test PATH        every test in PATH
"""

from __future__ import annotations

import os
from enum import Enum
from pathlib import Path

import pytest

from tests.extended_groups import EXTENDED_GROUPS, ExtendedGroup

# These need a browser, a whole instance or a third-party server, so `bin/test` does not import them.
SYSTEM_DIRECTORIES = (
    "tests/acceptance",
    "tests/adapters/cluster",
    "tests/adapters/node",
    "tests/benchmarks",
    "tests/faults",
    "tests/hosting",
    "tests/images",
    "tests/instance",
    "tests/mail",
    "tests/mysql",
    "tests/nextjs",
    "tests/ntfy",
    "tests/released",
    "tests/runners/docker",
    "tests/stories",
    "tests/visual",
)
INTEGRATION_FIXTURES = frozenset({"django_db_setup", "live_server", "simulators_process"})
NO_BROWSER_ENV = "PORTAL_TESTS_NO_BROWSER"


class Tier(Enum):
    """A selection of tests."""

    DEFAULT = "default"
    ALL = "all"
    EXTENDED = "extended"


NOT_RUN_MESSAGES = {
    Tier.DEFAULT: (
        "Not run: system tests, slow tests, and the database and simulator tests that are not marked core.\n"
        "Run bin/test --all for everything that CI runs, or bin/test PATH for every test in a path."
    ),
    Tier.ALL: "Not run: the slow variants in tests/extended_groups.py. Run bin/test --extended to add them.",
}


def pytest_addoption(parser: pytest.Parser) -> None:
    """Add an option for each tier. Scripts may still pass the options of earlier versions, so those are aliases."""
    parser.addoption("--all", "--ci", "--record-durations", action="store_true", help="run everything that CI runs")
    parser.addoption("--extended", action="store_true", help="run everything, including the variants that CI omits")
    parser.addoption("--quick", action="store_true", help="no effect; accepted for compatibility")


def pytest_sessionstart(session: pytest.Session) -> None:
    """Keep a browser test that lacks its marker from downloading a browser in the tier that needs none."""
    if get_tier(session.config) is Tier.DEFAULT:
        os.environ[NO_BROWSER_ENV] = "1"


def get_tier(config: pytest.Config) -> Tier:
    """Return the tier that the command line selects. Explicit paths are not filtered."""
    if config.getoption("extended") or has_explicit_paths(config):
        return Tier.EXTENDED
    return Tier.ALL if config.getoption("all") else Tier.DEFAULT


def has_explicit_paths(config: pytest.Config) -> bool:
    return config.args_source == pytest.Config.ArgsSource.ARGS


def get_file(node_id: str) -> str:
    return node_id.partition("::")[0]


def is_in_default_tier(item: pytest.Item) -> bool:
    """Return True for a fast test that is marked `core`, or that uses neither the database nor the simulators."""
    markers = {marker.name for marker in item.iter_markers()}
    if markers & {"slow", "story"}:
        return False
    return "core" in markers or ("django_db" not in markers and INTEGRATION_FIXTURES.isdisjoint(item.fixturenames))


def pytest_ignore_collect(collection_path: Path, config: pytest.Config) -> bool | None:
    """Do not import the modules that the tier leaves out."""
    tier = get_tier(config)
    if tier is Tier.EXTENDED or not collection_path.is_relative_to(config.rootpath):
        return None
    path = collection_path.relative_to(config.rootpath).as_posix()
    if ExtendedGroup(path) in EXTENDED_GROUPS or (tier is Tier.DEFAULT and path in SYSTEM_DIRECTORIES):
        return True
    return None


def _is_selected(item: pytest.Item, tier: Tier) -> bool:
    if any(group.includes(item.nodeid) for group in EXTENDED_GROUPS):
        return tier is Tier.EXTENDED
    return tier is not Tier.DEFAULT or is_in_default_tier(item)


def pytest_collection_modifyitems(config: pytest.Config, items: list[pytest.Item]) -> None:
    """Deselect the tests that are not in the tier."""
    tier = get_tier(config)
    deselected = {item for item in items if not _is_selected(item, tier)}
    config.hook.pytest_deselected(items=list(deselected))
    items[:] = [item for item in items if item not in deselected]


@pytest.hookimpl(trylast=True)
def pytest_terminal_summary(terminalreporter: pytest.TerminalReporter, config: pytest.Config) -> None:
    """Say what the tier left out, and how to run it."""
    if message := NOT_RUN_MESSAGES.get(get_tier(config)):
        terminalreporter.section("not a full run", yellow=True)
        terminalreporter.write_line(message)
