from __future__ import annotations

from collections.abc import Iterator

import pytest

from tests.security.stateful.configurations import Snapshots
from tests.security.stateful.hosts import Host, Hosts
from tests.security.stateful.operations import EXEMPTIONS, list_operations


@pytest.fixture(scope="session")
def session_snapshots() -> Iterator[Snapshots]:
    hosts = Hosts(production=Host("production-secret"), staging=Host("staging-secret"))
    yield Snapshots(hosts)
    hosts.production.server.close()
    hosts.staging.server.close()


@pytest.fixture
def snapshots(session_snapshots: Snapshots, transactional_db: None, monkeypatch: pytest.MonkeyPatch) -> Snapshots:
    monkeypatch.setenv("OUTBOUND_ALLOW", "127.0.0.0/8")
    return session_snapshots


def pytest_terminal_summary(terminalreporter: pytest.TerminalReporter) -> None:
    """Report how much of the portal the sequences reached. With -v, also list what they did not."""
    reports = [*terminalreporter.getreports("passed"), *terminalreporter.getreports("failed")]
    calls = [call for report in reports for call in dict(report.user_properties).get("stateful_calls", ())]
    if not calls:
        return
    names = {operation.name for operation in list_operations()} - EXEMPTIONS.keys()
    successes = [name for name, is_success in calls if is_success]
    terminalreporter.section("stateful sequences")
    terminalreporter.write_line(
        f"{len(successes)} of {len(calls)} calls succeeded. {len(set(successes))} of {len(names)} operations "
        "succeeded at least once."
    )
    if terminalreporter.verbosity >= 0:
        terminalreporter.write_line(f"Never succeeded: {', '.join(sorted(names - set(successes)))}")
