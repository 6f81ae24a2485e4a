"""A real Django migration is reverted on a real runner, after an approval."""

import json
import sqlite3
import subprocess
import sys
from contextlib import closing
from pathlib import Path

import pytest

from apps.core.exceptions import InvalidInputError
from apps.providers.connections import lifecycle
from apps.providers.models import RunnerJob
from apps.timeline.audit_log import SYSTEM
from tests.accounts.factories import PersonFactory
from tests.adapters.support.command_migrations import MANAGE, write_project
from tests.providers.factories import ConnectionFactory
from tests.rollbacks.conftest import Scenario, scenario
from tests.rollbacks.support.scripts_and_commands import approve_as_cto, attach_connection
from tests.runners.conftest import StartRunner

__all__ = ["scenario"]
CONFIGURATION = """
[command.shop]
directory = "{directory}"
[command.shop.commands.dump]
argv = ["/bin/cp", "shop.sqlite", "backup.sqlite"]
[command.shop.commands.status]
argv = ["{python}", "manage.py", "showmigrations", "shop"]
reads = true
[command.shop.commands.down]
tool = "django"
argv = ["{python}", "manage.py", "migrate", "shop", "{{migration}}"]
arguments = {{ migration = "[0-9a-z_]+" }}
copy_first = "dump"
timeout_seconds = 60
"""
PLAYBOOK = """
version: 1
slug: revert-migration
name: Revert the migration
approvals: {all_of: [cto]}
steps:
  - {name: Migrate back, use: database.run, with: {command: down, arguments: {migration: 0001_carts}}}
  - name: The migration is not applied
    check: {use: database.read, with: {command: status, contains: "[ ] 0002_notes"}, within_seconds: 30}
"""


@pytest.fixture(autouse=True)
def _no_commands_file(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.delenv("COMMANDS_FILE", raising=False)


def list_columns(path: Path) -> list[str]:
    with closing(sqlite3.connect(path)) as database:
        return [row[1] for row in database.execute("PRAGMA table_info(shop_cart)")]


def test_migration_is_backed_up_reverted_and_checked(
    scenario: Scenario, start_runner: StartRunner, tmp_path: Path
) -> None:
    write_project(tmp_path)
    (tmp_path / "manage.py").write_text(MANAGE)
    subprocess.run([sys.executable, "manage.py", "migrate", "shop", "0002"], cwd=tmp_path, check=True)
    runner, _ = start_runner(CONFIGURATION.format(directory=tmp_path, python=sys.executable), scenario.organisation)
    connection = ConnectionFactory(
        organisation=scenario.organisation, provider="command", settings={"place": "shop"}, runner=runner.pk
    )
    assert lifecycle.run_connection_check(connection, by=SYSTEM).check_ok
    attach_connection(scenario, "database", connection)
    PersonFactory(organisation=scenario.organisation, name="Theo", roles=["cto"])

    rollback = scenario.propose(PLAYBOOK)
    step = json.loads(bytes(rollback.plan.canonical))["steps"][0]
    assert step["parameters"]["fingerprint"]
    assert step["airlock"][""]["loses"].endswith("manage.py migrate shop 0001_carts).")
    rollback = scenario.run(approve_as_cto(scenario, rollback))

    assert rollback.state == "succeeded", [(step.state, step.message) for step in rollback.steps.all()]
    assert list_columns(tmp_path / "shop.sqlite") == ["id"]
    assert list_columns(tmp_path / "backup.sqlite") == ["id", "note"]
    assert list(RunnerJob.objects.order_by("created_at").values_list("operation", flat=True)) == ["backup", "run"]


def test_connection_without_runner_needs_a_key_and_a_commands_file(scenario: Scenario) -> None:
    options = {"organisation": scenario.organisation, "provider": "command", "settings": {"place": "shop"}}
    with pytest.raises(InvalidInputError) as missing_key:
        ConnectionFactory(**options)
    assert missing_key.value.extra["field"] == "credentials.key"
    attach_connection(scenario, "database", ConnectionFactory(**options, credentials={"key": "a-key"}))
    PersonFactory(organisation=scenario.organisation, roles=["cto"])
    with pytest.raises(InvalidInputError, match="COMMANDS_FILE"):
        scenario.propose(PLAYBOOK)
