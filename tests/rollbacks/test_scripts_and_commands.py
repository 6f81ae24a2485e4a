"""Scripts, commands and snapshots from proposal to proof: the loss agreed to by name, and the copy first."""

from __future__ import annotations

import hashlib
import json
import os
import sys
from collections.abc import Iterator
from pathlib import Path

import pytest

from apps.accounts.models import Person
from apps.checklists.models import Item
from apps.deployments.models import Deployment, EnvironmentConnection
from apps.providers.models import Connection
from apps.rollbacks import lifecycle
from apps.rollbacks.api.as_json import as_json
from apps.rollbacks.models import Rollback
from apps.rollbacks.verification import row_count_baselines
from apps.timeline.clock import database_now
from apps.timeline.exceptions import Unacceptable
from apps.timeline.models import Event
from tests.accounts.factories import PersonFactory
from tests.html import html_of
from tests.playbooks.conftest import browser
from tests.providers import databases
from tests.providers.databases import fill, lost, password, scratch, user
from tests.providers.factories import ConnectionFactory
from tests.providers.relay import COMMIT, Relay
from tests.rollbacks.conftest import Stage

NAME = f"scripts_of_runs_{os.getpid()}"
SQL = """
version: 1
slug: repair-orders
name: Repair the orders
approvals: {all_of: [cto]}
steps:
  - {name: Keep the orders, use: database.copy_tables, with: {tables: [orders], copy: inc-1}}
  - name: Open them again
    use: database.run_seen_script
    with:
      script: UPDATE orders SET state = 'open' WHERE state = 'lost'
      expected_rows: 2
      copy: inc-1
      look: SELECT count(*) FROM orders WHERE state = 'lost'
      wanted: "0"
  - name: None is lost
    check:
      use: database.query
      with: {query: "SELECT count(*) FROM orders WHERE state = 'open'", equals: "5"}
      within_seconds: 10
"""
COUNTED = """
version: 1
slug: clean-up
name: Clean up
approvals: {all_of: [cto]}
steps:
  - name: Take one order away
    use: database.run_script
    with: {script: DELETE FROM orders WHERE id = 1, no_copy_because: It is a test order.}
  - name: No rows are missing
    check: {use: data.counts, with: {tables: [orders], queries: {lost: "SELECT count(*) FROM orders WHERE id > 3"}}}
    only_if: connected.data
checklists: [{title: Afterwards, items: [{text: Compare the orders, proven_by: No rows are missing}, Look around]}]
"""
COMMAND = """
version: 1
slug: migrate-down
name: Take the migration back
approvals: {all_of: [cto]}
steps:
  - {name: Take it back, use: database.run, with: {command: down, arguments: {migration: add_invoices}}}
  - name: It is gone
    check: {use: database.read, with: {command: status, contains: none pending}, within_seconds: 10}
"""
CONVEX = """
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


def use(stage: Stage, role: str, connection: Connection) -> None:
    """Let the environment use the connection."""
    EnvironmentConnection.objects.create(
        organisation=stage.organisation, environment=stage.environment, role=role, connection=connection
    )


@pytest.fixture(autouse=True)
def theo(stage: Stage) -> Person:
    """The CTO, whom every playbook here asks."""
    return PersonFactory(organisation=stage.organisation, name="Theo", roles=["cto"])


def agreed(stage: Stage, rollback: Rollback) -> Rollback:
    """Let the CTO agree to the plan with everything that is lost."""
    theo = Person.objects.get(organisation=stage.organisation, name="Theo")
    question = rollback.question
    lifecycle.vote(
        rollback, by=theo, decision="approve", plan_hash=rollback.plan_hash, accepts=question.losses,
        confirm=question.confirm,
    )  # fmt: skip
    rollback.refresh_from_db()
    return rollback


def told(rollback: Rollback) -> list[tuple[str, str]]:
    """Return state and message of every step."""
    return [(step.state, step.message) for step in rollback.steps.order_by("position")]


# --- SQL -------------------------------------------------------------------------------------------------------------


@pytest.fixture(scope="module")
def server(django_db_setup: None) -> Iterator[databases.Connection]:
    """A database of its own."""
    with scratch(NAME) as own:
        yield own


@pytest.fixture
def line(stage: Stage, server: databases.Connection, monkeypatch: pytest.MonkeyPatch) -> Iterator[Relay]:
    """The line to the database, with a connection for the environment; scripts are switched on."""
    fill(server)
    monkeypatch.setenv("SQL_SCRIPTS", "on")
    monkeypatch.setenv("OUTBOUND_ALLOW", "127.0.0.0/8")
    relay = databases.relay()
    connection = ConnectionFactory(
        organisation=stage.organisation, provider="sql", base_url=f"postgresql://127.0.0.1:{relay.port}/{NAME}",
        settings={"user": user(), "tls": "disable"}, credentials={"password": password()},
    )  # fmt: skip
    use(stage, "database", connection)
    yield relay
    relay.close()


def test_a_script_runs_over_its_copy_and_is_proven(stage: Stage, line: Relay, server: databases.Connection) -> None:
    rollback = stage.propose(SQL)
    airlock = json.loads(bytes(rollback.plan.canonical))["steps"][1]["airlock"][""]
    assert "1 × UPDATE" in airlock["loses"]
    assert "the script does not run without it" in airlock["safety_copy"]
    rollback = stage.run(agreed(stage, rollback))
    assert rollback.state == "succeeded", told(rollback)
    assert lost(server) == 0
    kept = server.execute('SELECT count(*) FROM "rollback_copy_inc-1".orders WHERE state = %s', ["lost"]).fetchone()
    assert kept == (2,)


def test_a_commit_whose_answer_is_lost_is_looked_for_and_not_repeated(
    stage: Stage, line: Relay, server: databases.Connection
) -> None:
    server.execute("CREATE TABLE runs (at timestamptz DEFAULT now())")
    update = "UPDATE orders SET state = 'open' WHERE state = 'lost'"
    counted = SQL.replace(update, f"{update}; INSERT INTO runs DEFAULT VALUES")
    counted = counted.replace("expected_rows: 2", "expected_rows: 3")
    rollback = agreed(stage, stage.propose(counted))
    line.cut_once(COMMIT, skip=1)  # the first is that of the copy
    rollback = stage.run(rollback)
    assert rollback.state == "succeeded", told(rollback)
    states = [attempt.state for attempt in rollback.steps.get(name="Open them again").attempts.all()]
    assert states == ["reconciled_applied"]
    assert server.execute("SELECT count(*) FROM runs").fetchone() == (1,)


def test_a_plan_with_a_script_cannot_be_made_while_scripts_are_switched_off(
    stage: Stage, line: Relay, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.delenv("SQL_SCRIPTS")
    with pytest.raises(Unacceptable, match="switched off in this installation"):
        stage.propose(SQL)


@pytest.mark.parametrize(("may_lose", "state"), [(0, "failed"), (1, "succeeded")])
def test_rows_are_counted_before_the_first_change_and_compared_afterwards(
    stage: Stage, line: Relay, may_lose: int, state: str
) -> None:
    use(stage, "data", stage.environment.connections.get(role="database").connection)
    text = COUNTED.replace("tables: [orders]", f"tables: [orders], may_lose: {may_lose}")
    rollback = stage.run(agreed(stage, stage.propose(text)))
    assert rollback.state == state, told(rollback)
    events = Event.objects.of_incident(rollback.incident_id)
    assert events.get(kind="rollback.rows_counted").details["counts"] == {"orders": 5, "lost": 2}
    orders = {
        "name": "orders", "before": 5, "after": 4, "difference": -1, "lost": 1, "before_release": None,
        "lost_since_release": None, "within_limits": bool(may_lose),
    }  # fmt: skip
    ended = events.get(kind=f"rollback.step_{state}", details__position=2)
    assert ended.details["counts"][0] == orders
    assert as_json(rollback)["steps"][1]["counts"][0] == orders
    if state == "failed":
        assert "orders: 1 row is missing (5 before the run, 4 now)." in rollback.reason
    else:  # what was there before the release is not known, so somebody still has to compare
        assert "not with before the release" in ended.details["message"]
        assert Item.objects.filter(text="Compare the orders").exists()
    page = html_of(browser(stage.rae).get(f"/rollbacks/{rollback.pk}/"))
    assert '<td class="num">5</td><td class="num">4</td><td class="num wide-only">-1</td><td class="num">1</td>' in page


@pytest.mark.parametrize(("may_lose", "state"), [(1, "failed"), (2, "succeeded")])
def test_rows_that_the_bad_release_has_deleted_are_missing_too(
    stage: Stage, line: Relay, server: databases.Connection, may_lose: int, state: str
) -> None:
    use(stage, "data", stage.environment.connections.get(role="database").connection)
    text = COUNTED.replace("tables: [orders]", f"tables: [orders], may_lose: {may_lose}")
    stage.publish(text)
    assert (row_count_baselines.count_due(), row_count_baselines.count_due()) == (1, 0)
    Deployment.objects.filter(pk=stage.bad.pk).update(deployed_at=database_now())
    server.execute("DELETE FROM orders WHERE id = 2")
    rollback = stage.run(agreed(stage, stage.propose(text)))
    assert rollback.state == state, told(rollback)
    if state == "failed":
        assert "orders: 2 rows are missing since before the release (5 then, 3 now)." in rollback.reason
    else:  # nobody has to compare by hand what the run has compared
        assert [item.text for item in Item.objects.filter(checklist__title="Afterwards")] == ["Look around"]
    page = html_of(browser(stage.rae).get(f"/rollbacks/{rollback.pk}/"))
    assert "Before the release" in page


def test_a_database_that_keeps_its_history_is_asked_what_was_there_before_the_release(
    stage: Stage, line: Relay, server: databases.Connection
) -> None:
    connection = stage.environment.connections.get(role="database").connection
    connection.settings = {**connection.settings, "history_host": "127.0.0.1"}
    connection.save()
    use(stage, "data", connection)
    with scratch(f"{NAME}_past") as past:
        fill(past)
        past.execute("INSERT INTO orders VALUES (6, 'open', '')")
        line.past = f"{NAME}_past"
        rollback = stage.run(agreed(stage, stage.propose(COUNTED)))
    assert rollback.state == "failed", told(rollback)
    assert "orders: 2 rows are missing since before the release (6 then, 4 now)." in rollback.reason


def test_rows_that_could_not_be_counted_hold_up_no_change_and_are_compared_by_a_person(
    stage: Stage, line: Relay, server: databases.Connection
) -> None:
    use(stage, "data", stage.environment.connections.get(role="database").connection)
    rollback = stage.run(agreed(stage, stage.propose(COUNTED.replace("[orders]", "[bills]"))))
    assert rollback.state == "needs_operator"
    assert "could not be counted before the run" in rollback.reason
    assert server.execute("SELECT count(*) FROM orders").fetchone() == (4,)


def test_without_a_connection_that_counts_people_compare(stage: Stage, line: Relay) -> None:
    rollback = stage.run(agreed(stage, stage.propose(COUNTED)))
    assert rollback.state == "succeeded", told(rollback)
    assert json.loads(bytes(rollback.plan.canonical))["left_out"][0]["because"] == "no data connection is there"
    assert Item.objects.filter(text="Compare the orders").exists()


# --- commands --------------------------------------------------------------------------------------------------------


def test_an_allowed_command_is_agreed_to_run_and_proven(
    stage: Stage, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    for name, source in {
        "down": "import sys; open('done', 'w').write(sys.argv[1]); print('OK')",
        "status": "import os; print('none pending' if os.path.exists('done') else 'one pending')",
    }.items():
        (tmp_path / name).write_text(f"#!{sys.executable} -I\n{source}\n")
        (tmp_path / name).chmod(0o755)
    file = tmp_path / "commands.toml"
    file.write_text(
        f'[shop]\nkey_sha256 = "{hashlib.sha256(b"the-key-of-the-shop").hexdigest()}"\ndirectory = "{tmp_path}"\n'
        f'[shop.commands.down]\nargv = ["{tmp_path}/down", "{{migration}}"]\narguments = {{ migration = "[a-z_]+" }}\n'
        f'[shop.commands.status]\nargv = ["{tmp_path}/status"]\nreads = true\n'
    )
    file.chmod(0o600)
    monkeypatch.setenv("COMMANDS_FILE", str(file))
    connection = ConnectionFactory(
        organisation=stage.organisation, provider="command", settings={"place": "shop"},
        credentials={"key": "the-key-of-the-shop"},
    )  # fmt: skip
    use(stage, "database", connection)
    rollback = stage.propose(COMMAND)
    airlock = json.loads(bytes(rollback.plan.canonical))["steps"][0]["airlock"][""]
    assert airlock["loses"].endswith(f"({tmp_path}/down add_invoices).")
    rollback = stage.run(agreed(stage, rollback))
    assert rollback.state == "succeeded", told(rollback)
    assert (tmp_path / "done").read_text() == "add_invoices"


# --- Convex ----------------------------------------------------------------------------------------------------------


@pytest.mark.parametrize("answer", ["heard", "lost"])
def test_convex_goes_back_over_a_fresh_snapshot(stage: Stage, answer: str) -> None:
    stage.outside.settings("convex", export_seconds=0.2, import_seconds=0.2, deploy_seconds=0.2)
    if answer == "lost":
        stage.outside.fault("reset_after", slug="convex", path="/api/export/request/zip")
    stage.outside.do("convex", "write", organisation="derrimut", table="users", count=3)
    connection = ConnectionFactory(organisation=stage.organisation, provider="convex", simulators=stage.outside)
    use(stage, "backend", connection)
    rollback = stage.propose(CONVEX)
    airlock = json.loads(bytes(rollback.plan.canonical))["steps"][2]["airlock"][""]
    assert airlock["lost_from"] == "2026-03-01T02:00:00+00:00"
    rollback = stage.run(agreed(stage, rollback))
    assert rollback.state == "succeeded", told(rollback)
    after = stage.outside.do("convex", "look", organisation="derrimut")
    assert (after["users"], after["commit"]) == (5, "0c7d8e5")
    kinds = [effect["kind"] for effect in stage.outside.effects("convex")]
    assert kinds == ["export", "dispatch", "import"], "one snapshot of its own, and no second one"
