"""What the runner check claims when it finds no problem."""

import pytest

from apps.providers.models import Connection, Runner
from apps.providers.registry import get_provider
from apps.providers.runners import ACCESS_CODE
from apps.readiness.checks import runner
from apps.readiness.checks.connection_states import ConnectionState
from rollback_portal.sdk.contract import Finding


@pytest.mark.parametrize(
    ("providers", "expected"),
    [
        (["compose"], "The runner “web-1” is online and passed the access test."),
        (["compose", "command"], "The runner “web-1” is online. This check does not run the commands of “command”."),
    ],
)
def test_access_test_is_not_claimed_for_commands(monkeypatch, providers, expected):
    findings = [Finding("ok", "The runner can write to its state directory.", ACCESS_CODE)]
    states = [
        ConnectionState(Connection(name=slug, runner=Runner(name="web-1")), get_provider(slug), True, findings)
        for slug in providers
    ]
    monkeypatch.setattr(runner, "list_connection_states", lambda context, only_with_runner: states)
    monkeypatch.setattr(runner, "_find_problem", lambda context, state: None)
    assert [result.message for result in runner.run(None)] == [expected]
