"""End-to-end SQL scripts, commands and snapshots: losses are explicitly approved and a copy is made first."""

from __future__ import annotations

import hashlib
import json
import re
import sys
from pathlib import Path

import pytest

from apps.accounts.models import Person
from apps.checklists.models import Item
from apps.core.clock import database_now
from apps.core.exceptions import InvalidInputError
from apps.deployments.models import IDLE_INTERVAL, Deployment, Environment
from apps.rollbacks.models import Rollback, RowCount
from apps.rollbacks.verification import row_count_baselines
from apps.timeline.models import Event
from tests.accounts.factories import PersonFactory
from tests.adapters.support import databases
from tests.adapters.support.databases import count_lost_orders, reset_orders, scratch_database
from tests.adapters.support.relay import COMMIT, Relay
from tests.html import compact_html
from tests.providers.factories import ConnectionFactory, redirect_connection
from tests.rollbacks.conftest import Scenario
from tests.rollbacks.responses import serialize_rollback
from tests.rollbacks.support.scripts_and_commands import (
    DATABASE_NAME,
    approve_as_cto,
    attach_connection,
    db_relay,
    scratch_db,
)
from tests.rollbacks.support.shared_setup import shared_setup
from tests.support.clients import sign_in

__all__ = ["db_relay", "scratch_db"]

SQL_PLAYBOOK = """
version: 1
slug: repair-orders
name: Repair the orders
approvals: {all_of: [cto]}
steps:
  - {name: Keep the orders, use: database.copy_tables, with: {tables: [orders], copy: inc-1}}
  - name: Open them again
    use: database.run_verified_script
    with:
      script: UPDATE orders SET state = 'open' WHERE state = 'lost'
      expected_rows: 2
      copy: inc-1
      verification_query: SELECT count(*) FROM orders WHERE state = 'lost'
      expected_value: "0"
  - name: None is lost
    check:
      use: database.query
      with: {query: "SELECT count(*) FROM orders WHERE state = 'open'", equals: "5"}
      within_seconds: 10
"""
ROW_COUNT_PLAYBOOK = """
version: 1
slug: clean-up
name: Clean up
approvals: {all_of: [cto]}
steps:
  - name: Take one order away
    use: database.run_script
    with: {script: DELETE FROM orders WHERE id = 1, no_copy_reason: It is a test order.}
  - name: No rows are missing
    check: {use: data.counts, with: {tables: [orders], queries: {lost: "SELECT count(*) FROM orders WHERE id > 3"}}}
    only_if: connected.data
checklists: [{title: Afterwards, items: [{text: Compare the orders, proven_by: No rows are missing}, Look around]}]
"""
COMMAND_PLAYBOOK = """
version: 1
slug: migrate-down
name: Take the migration back
approvals: {all_of: [cto]}
steps:
  - {name: Take it back, use: database.run, with: {command: down, arguments: {migration: add_invoices}}}
  - name: It is gone
    check: {use: database.read, with: {command: status, contains: none pending}, within_seconds: 10}
"""
CONVEX_PLAYBOOK = """
version: 1
slug: convex-back
name: Put the data back
approvals: {all_of: [cto]}
steps:
  - {name: Keep a snapshot, use: backend.export_snapshot}
  - {name: Deploy the release before, use: backend.redeploy, with: {commit: 0c7d8e5}}
  - {name: Put the data back, use: backend.import_snapshot, with: {snapshot: "1772330400000000000"}}
  - name: Users are there
    check: {use: backend.query, with: {function: users:count, equals: 5}, within_seconds: 10}
"""


@pytest.fixture(autouse=True)
@shared_setup
def theo(scenario: Scenario) -> Person:
    """The CTO, who approves every playbook in this module."""
    return PersonFactory(organisation=scenario.organisation, name="Theo", roles=["cto"])


def list_step_results(rollback: Rollback) -> list[tuple[str, str]]:
    """Return state and message of every step."""
    return [(step.state, step.message) for step in rollback.steps.order_by("position")]


# --- SQL -------------------------------------------------------------------------------------------------------------


def test_script_runs_after_table_copy_and_is_verified(
    scenario: Scenario, db_relay: Relay, scratch_db: databases.Connection
) -> None:
    rollback = scenario.propose(SQL_PLAYBOOK)
    preview = json.loads(bytes(rollback.plan.canonical))["steps"][1]["airlock"][""]
    assert "1 × UPDATE" in preview["loses"]
    assert "The script does not run without that copy" in preview["safety_copy"]
    rollback = scenario.run(approve_as_cto(scenario, rollback))
    assert rollback.state == "succeeded", list_step_results(rollback)
    assert count_lost_orders(scratch_db) == 0
    copied_rows = scratch_db.execute(
        'SELECT count(*) FROM "rollback_copy_inc-1".orders WHERE state = %s', ["lost"]
    ).fetchone()
    assert copied_rows == (2,)


def test_lost_commit_response_is_reconciled_without_rerun(
    scenario: Scenario, db_relay: Relay, scratch_db: databases.Connection
) -> None:
    scratch_db.execute("CREATE TABLE runs (at timestamptz DEFAULT now())")
    update = "UPDATE orders SET state = 'open' WHERE state = 'lost'"
    playbook_text = SQL_PLAYBOOK.replace(update, f"{update}; INSERT INTO runs DEFAULT VALUES")
    playbook_text = playbook_text.replace("expected_rows: 2", "expected_rows: 3")
    rollback = approve_as_cto(scenario, scenario.propose(playbook_text))
    db_relay.cut_once(COMMIT, skip=1)  # skip the copy's commit
    rollback = scenario.run(rollback)
    assert rollback.state == "succeeded", list_step_results(rollback)
    states = [attempt.state for attempt in rollback.steps.get(name="Open them again").attempts.all()]
    assert states == ["reconciled_applied"]
    assert scratch_db.execute("SELECT count(*) FROM runs").fetchone() == (1,)


def test_script_cannot_be_planned_while_scripts_are_disabled(
    scenario: Scenario, db_relay: Relay, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.delenv("SQL_SCRIPTS")
    with pytest.raises(InvalidInputError, match="SQL scripts are disabled"):
        scenario.propose(SQL_PLAYBOOK)


@pytest.mark.parametrize(("may_lose", "state"), [(0, "failed"), (1, "succeeded")])
def test_rows_are_counted_before_first_change_and_compared_afterwards(
    scenario: Scenario, db_relay: Relay, may_lose: int, state: str
) -> None:
    attach_connection(scenario, "data", scenario.environment.connections.get(role="database").connection)
    text = ROW_COUNT_PLAYBOOK.replace("tables: [orders]", f"tables: [orders], may_lose: {may_lose}")
    rollback = scenario.run(approve_as_cto(scenario, scenario.propose(text)))
    assert rollback.state == state, list_step_results(rollback)
    events = Event.objects.for_incident(rollback.incident_id)
    # The table starts with five orders, and the playbook deletes one.
    assert events.get(kind="rollback.rows_counted").details["counts"] == {"orders": 5, "lost": 2}
    expected_counts = {
        "name": "orders",
        "before": 5,
        "after": 4,
        "difference": -1,
        "lost": 1,
        "before_release": None,
        "lost_since_release": None,
        "within_limits": bool(may_lose),
    }
    step_event = events.get(kind=f"rollback.step_{state}", details__position=2)
    assert step_event.details["counts"][0] == expected_counts
    assert serialize_rollback(rollback)["steps"][1]["counts"][0] == expected_counts
    if state == "failed":
        assert "orders: 1 row is missing (5 before the run, 4 now)." in rollback.reason
    else:  # no pre-release count, so a manual comparison is still needed
        assert "No counts from before the release are available" in step_event.details["message"]
        assert Item.objects.filter(text="Compare the orders").exists()
    page = compact_html(sign_in(scenario.rae, force=True).get(f"/rollbacks/{rollback.pk}/"))
    assert re.findall(r'<td data-label="(?:Before|Now|Difference|Missing)">(.*?)</td>', page)[:4] == [
        "5",
        "4",
        "-1",
        "1",
    ]


@pytest.mark.core
@pytest.mark.parametrize(("may_lose", "state"), [(1, "failed"), (2, "succeeded")])
def test_rows_deleted_by_bad_release_count_as_missing(
    scenario: Scenario, db_relay: Relay, scratch_db: databases.Connection, may_lose: int, state: str
) -> None:
    attach_connection(scenario, "data", scenario.environment.connections.get(role="database").connection)
    text = ROW_COUNT_PLAYBOOK.replace("tables: [orders]", f"tables: [orders], may_lose: {may_lose}")
    scenario.publish(text)
    # Count five orders before the release. The release then deletes one, and the playbook deletes another.
    assert (row_count_baselines.run_due_counts(), row_count_baselines.run_due_counts()) == (1, 0)
    Deployment.objects.filter(pk=scenario.bad.pk).update(deployed_at=database_now())
    scratch_db.execute("DELETE FROM orders WHERE id = 2")
    rollback = scenario.run(approve_as_cto(scenario, scenario.propose(text)))
    assert rollback.state == state, list_step_results(rollback)
    if state == "failed":
        assert "orders: 2 rows are missing since the release (5 before, 3 now)." in rollback.reason
    else:  # the run compared them, so no manual comparison is needed
        assert [item.text for item in Item.objects.filter(checklist__title="Afterwards")] == ["Look around"]
    page = compact_html(sign_in(scenario.rae, force=True).get(f"/rollbacks/{rollback.pk}/"))
    assert '<th scope="col">Before release</th>' in page


def test_database_that_scales_to_zero_is_counted_rarely(
    scenario: Scenario, db_relay: Relay, scratch_db: databases.Connection
) -> None:
    attach_connection(scenario, "data", scenario.environment.connections.get(role="database").connection)
    scenario.publish(ROW_COUNT_PLAYBOOK)
    Environment.objects.update(probe_settings={"continuous": False})
    assert row_count_baselines.run_due_counts() == 1
    row = RowCount.objects.get()
    assert row.next_at - row.counted_at == IDLE_INTERVAL


def test_pre_release_counts_are_read_from_database_history(
    scenario: Scenario, db_relay: Relay, scratch_db: databases.Connection
) -> None:
    connection = scenario.environment.connections.get(role="database").connection
    redirect_connection(connection, settings={**connection.settings, "history_host": "127.0.0.1"})
    attach_connection(scenario, "data", connection)
    # The history has six orders, the live table has five, and the playbook deletes one.
    with scratch_database(f"{DATABASE_NAME}_past") as history_db:
        reset_orders(history_db)
        history_db.execute("INSERT INTO orders VALUES (6, 'open', '')")
        db_relay.past = f"{DATABASE_NAME}_past"
        rollback = scenario.run(approve_as_cto(scenario, scenario.propose(ROW_COUNT_PLAYBOOK)))
    assert rollback.state == "failed", list_step_results(rollback)
    assert "orders: 2 rows are missing since the release (6 before, 4 now)." in rollback.reason


def test_failed_row_count_allows_change_and_needs_manual_comparison(
    scenario: Scenario, db_relay: Relay, scratch_db: databases.Connection
) -> None:
    attach_connection(scenario, "data", scenario.environment.connections.get(role="database").connection)
    # The table "bills" does not exist, so it cannot be counted.
    rollback = scenario.run(
        approve_as_cto(scenario, scenario.propose(ROW_COUNT_PLAYBOOK.replace("[orders]", "[bills]")))
    )
    assert rollback.state == "needs_operator"
    assert "Could not record row counts before the run" in rollback.reason
    assert scratch_db.execute("SELECT count(*) FROM orders").fetchone() == (4,)


def test_manual_comparison_is_required_without_data_connection(scenario: Scenario, db_relay: Relay) -> None:
    rollback = scenario.run(approve_as_cto(scenario, scenario.propose(ROW_COUNT_PLAYBOOK)))
    assert rollback.state == "succeeded", list_step_results(rollback)
    assert (
        json.loads(bytes(rollback.plan.canonical))["left_out"][0]["because"] == "the environment has no data connection"
    )
    assert Item.objects.filter(text="Compare the orders").exists()


# --- commands --------------------------------------------------------------------------------------------------------


def test_allowed_command_is_approved_run_and_verified(
    scenario: Scenario, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    for name, source in {
        "down": "import sys; open('done', 'w').write(sys.argv[1]); print('OK')",
        "status": "import os; print('none pending' if os.path.exists('done') else 'one pending')",
    }.items():
        (tmp_path / name).write_text(f"#!{sys.executable} -I\n{source}\n")
        (tmp_path / name).chmod(0o755)
    commands_file = tmp_path / "commands.toml"
    commands_file.write_text(
        f'[shop]\nkey_sha256 = "{hashlib.sha256(b"the-key-of-the-shop").hexdigest()}"\ndirectory = "{tmp_path}"\n'
        f'[shop.commands.down]\nargv = ["{tmp_path}/down", "{{migration}}"]\narguments = {{ migration = "[a-z_]+" }}\n'
        f'[shop.commands.status]\nargv = ["{tmp_path}/status"]\nreads = true\n'
    )
    commands_file.chmod(0o600)
    monkeypatch.setenv("COMMANDS_FILE", str(commands_file))
    connection = ConnectionFactory(
        organisation=scenario.organisation,
        provider="command",
        settings={"place": "shop"},
        credentials={"key": "the-key-of-the-shop"},
    )
    attach_connection(scenario, "database", connection)
    rollback = scenario.propose(COMMAND_PLAYBOOK)
    preview = json.loads(bytes(rollback.plan.canonical))["steps"][0]["airlock"][""]
    assert preview["loses"].endswith(f"({tmp_path}/down add_invoices).")
    rollback = scenario.run(approve_as_cto(scenario, rollback))
    assert rollback.state == "succeeded", list_step_results(rollback)
    assert (tmp_path / "done").read_text() == "add_invoices"


# --- Convex ----------------------------------------------------------------------------------------------------------


@pytest.mark.core
@pytest.mark.parametrize("export_response", ["received", "lost"])
def test_convex_restore_takes_one_fresh_snapshot(scenario: Scenario, export_response: str) -> None:
    scenario.outside.update_settings("convex", export_seconds=0.2, import_seconds=0.2, deploy_seconds=0.2)
    if export_response == "lost":
        scenario.outside.inject_fault("reset_after", slug="convex", path="/api/export/request/zip")
    scenario.outside.run_action("convex", "write", organisation="derrimut", table="users", count=3)
    connection = ConnectionFactory(organisation=scenario.organisation, provider="convex", simulators=scenario.outside)
    attach_connection(scenario, "backend", connection)
    rollback = scenario.propose(CONVEX_PLAYBOOK)
    preview = json.loads(bytes(rollback.plan.canonical))["steps"][2]["airlock"][""]
    assert preview["lost_from"] == "2026-03-01T02:00:00+00:00"
    rollback = scenario.run(approve_as_cto(scenario, rollback))
    assert rollback.state == "succeeded", list_step_results(rollback)
    convex_state = scenario.outside.run_action("convex", "look", organisation="derrimut")
    # The restored snapshot has five users, without the three written above.
    assert (convex_state["users"], convex_state["commit"]) == (5, "0c7d8e5")
    kinds = [effect["kind"] for effect in scenario.outside.effects("convex")]
    assert kinds == ["export", "dispatch", "import"], "exactly one safety snapshot is exported"


def test_convex_restore_that_the_key_cannot_download_is_planned_as_manual(scenario: Scenario) -> None:
    scenario.outside.update_settings("convex", key_operations=["ViewBackups", "CreateBackups"])
    connection = ConnectionFactory(organisation=scenario.organisation, provider="convex", simulators=scenario.outside)
    attach_connection(scenario, "backend", connection)
    rollback = scenario.propose(CONVEX_PLAYBOOK)
    steps = json.loads(bytes(rollback.plan.canonical))["steps"]
    assert [step["kind"] for step in steps[:3]] == ["action", "action", "human"]
    assert "`npx convex import --replace restore.zip`" in steps[2]["instructions"]
    assert rollback.approval_request.losses
