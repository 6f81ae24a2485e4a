"""A Compose installation: its services run, and the application's role owns nothing and can only append to the audit
log.
"""

from __future__ import annotations

import json
import os
import re
import shutil
import signal
import subprocess
import sys
import time
from collections.abc import Iterable, Iterator
from pathlib import Path

import psycopg
import pytest

from rollback_portal.instance.data_dir import ROOT
from rollback_portal.instance.databases.servers import DatabaseServers
from tests.free_ports import find_free_port
from tests.instance.composed import Compose
from tests.instance.conftest import data_directory
from tests.instance.watching import SupervisorProcess
from tests.portal.prometheus import run_prometheus, wait_for_alerts
from tests.simulators.fixtures import send_request
from tests.support.waiting import wait_until

FORBIDDEN_STATEMENTS = {
    "update an event": "UPDATE timeline_event SET text = 'nothing happened'",
    "update a hash": "UPDATE timeline_event SET hash = previous_hash",
    "delete an event": "DELETE FROM timeline_event",
    "truncate the events": "TRUNCATE timeline_event CASCADE",
    "update the chain head": "UPDATE timeline_head SET seq = 0",
    "delete the chain head": "DELETE FROM timeline_head",
    "forge a chain head": "INSERT INTO timeline_head SELECT id, 7, 'x' FROM accounts_organisation",
    "truncate the chain heads": "TRUNCATE timeline_head CASCADE",
    "disable a trigger": "ALTER TABLE timeline_event DISABLE TRIGGER event_is_immutable",
    "disable all triggers": "ALTER TABLE timeline_event DISABLE TRIGGER ALL",
    "drop a trigger": "DROP TRIGGER event_is_chained ON timeline_event",
    "skip triggers as a replica": "SET session_replication_role = replica",
    "replace the chain function": "CREATE OR REPLACE FUNCTION chain_audit_event() RETURNS trigger LANGUAGE sql AS ''",
    "set the erasure flag": "SELECT set_config('app.erases', 'on', false); UPDATE timeline_event SET text = 'nothing'",
    "redact events": """SELECT redact_audit_events(id, id, 'x', '.',
        '[{"pattern": "a", "replacement": "o", "flags": "g"}]',
        '[]', 0, 99) FROM accounts_organisation""",
    "create a table": "CREATE TABLE public.mine (id int)",
    "become the owner": "SET ROLE portal_owner",
    "drop the events table": "DROP TABLE timeline_event CASCADE",
}
FORGED_EVENT_SQL = """
INSERT INTO timeline_event (id, organisation_id, kind, text, details, visibility, actor_name, subject_kind, subject_id,
  occurred_at, seq, hash, previous_hash, body)
SELECT gen_random_uuid(), id, 'test.noted', 'forged', '{}', 'internal', 'x', 'x', 'x', now(), 1, 'x', 'x', 'x'
FROM accounts_organisation WHERE slug = 'a-team'
"""
CHAIN_HEAD_SQL = (
    "SELECT seq, hash FROM timeline_head JOIN accounts_organisation o ON o.id = organisation_id WHERE slug = 'a-team'"
)
CREATE_TEAMS_SCRIPT = """
from django.core.management import call_command
for letter in "ab":
    call_command("organisation", "create", f"{letter}-team", f"--name={letter}", f"--admin={letter}@example.com")
call_command("audit", "key")
"""
ERASE_PERSON_SCRIPT = """
from django.core.management import call_command
call_command("person", "create", "zoe@example.com", "--organisation=a-team")
call_command("person", "erase", "zoe@example.com", "--organisation=a-team", "--yes")
call_command("audit", "verify")
"""


@pytest.fixture(scope="module")
def compose(clean_env: dict[str, str]) -> Iterator[Compose]:
    """The Compose services, after `prepare` has run."""
    with data_directory() as data_dir, SupervisorProcess("databases", data_dir, clean_env) as supervisor:
        folder = data_dir.parent / "product"
        (folder / "bin").mkdir(parents=True)
        subprocess.run([shutil.copy(ROOT / "bin" / "secrets", folder / "bin")], capture_output=True, check=True)
        secrets = dict(line.split("=", 1) for line in (folder / ".env").read_text().splitlines())
        secrets["UVICORN_TIMEOUT_LAME_DUCK"] = "50"
        secrets["METRICS_TOKEN"] = "only-for-prometheus"
        secrets["LOG_FORMAT"] = "json"
        services = Compose(
            folder,
            supervisor.startup_info,
            secrets,
            find_free_port(),
            DatabaseServers(supervisor.data_dir, {}).ensure_binaries(),
        )
        result = services.run("prepare", services.command("prepare"))
        assert result.returncode == 0, result.stderr
        yield services


@pytest.fixture(scope="module")
def prepare_env(compose: Compose) -> dict[str, str]:
    """The `prepare` service's environment, including the owner URL, with two organisations created."""
    env = compose.environment("prepare")
    run_manage({**env, "DATABASE_OWNER_URL": ""}, "shell", "--no-imports", "-c", CREATE_TEAMS_SCRIPT)
    return env


def test_services_start_and_stop_cleanly_and_dead_worker_fires_alert(compose: Compose) -> None:
    running = {name: compose.start(name) for name in ("web", "worker")}
    try:
        wait_until(lambda: compose.is_healthy("web"), timeout=120, description="a healthy web process")
        wait_until(lambda: compose.is_healthy("worker"), description="a healthy worker")
        with run_prometheus(compose.folder, build_prometheus_config(compose)) as prometheus_url:
            wait_for_alerts(prometheus_url)
            # Killing the worker fires the alert, and restarting it clears the alert.
            running["worker"].kill()
            running["worker"].wait()
            age_worker_heartbeat(compose)
            wait_for_alerts(prometheus_url, "PortalHasNoWorker")
            assert not compose.is_healthy("worker")
            running["worker"] = compose.start("worker")
            wait_for_alerts(prometheus_url)
            wait_until(lambda: compose.is_healthy("worker"), description="a healthy worker")
        wait_until(lambda: has_sigterm_handler(running["worker"]), description="Celery's SIGTERM handler")
        # After SIGTERM, the web process fails its readiness check but keeps serving.
        running["web"].send_signal(signal.SIGTERM)
        # get_readiness() returns (HTTP status, whether the process is shutting down).
        wait_until(lambda: get_readiness(compose) == (503, True), description="503 from /readyz during shutdown")
        assert send_request(f"http://localhost:{compose.port}/accounts/login/").status == 200, (
            "requests must still be served while draining"
        )
    finally:
        running["web"].send_signal(signal.SIGINT)  # skips the load balancer drain delay
        for process in running.values():
            process.send_signal(signal.SIGTERM)
        for process in running.values():
            process.wait(60)
    worker_log = (compose.folder / "worker.log").read_text()
    assert "Warm shutdown" in worker_log, worker_log
    assert "Traceback" not in worker_log, worker_log
    web_log = [json.loads(line) for line in (compose.folder / "web.log").read_text().splitlines()]
    assert {line["level"] for line in web_log} == {"info"}, "startup and shutdown must not log warnings or errors"
    assert all(json.loads(line) for line in worker_log.splitlines() if line and "Warm shutdown" not in line)


def get_readiness(compose: Compose) -> tuple[int, bool]:
    """Return the `/readyz` status and shutdown flag, using an IP Host header like a load balancer."""
    response = send_request(f"http://localhost:{compose.port}/readyz", headers={"Host": "10.0.0.7"})
    return response.status, response.json()["ending"]


def has_sigterm_handler(process: subprocess.Popen[bytes]) -> bool:
    """Return True if the process handles SIGTERM (see proc(5)); a worker starts polling before it does."""
    signal_mask = re.search(r"SigCgt:\s*(\w+)", Path(f"/proc/{process.pid}/status").read_text())
    # SigCgt is a hexadecimal mask of the caught signals, in which bit N - 1 stands for signal N.
    return bool(signal_mask and int(signal_mask[1], 16) >> (signal.SIGTERM - 1) & 1)


def build_prometheus_config(compose: Compose) -> str:
    """Build a Prometheus config from pipelines/alerts.yml with short intervals and no alert delay."""
    rules = (ROOT / "pipelines" / "alerts.yml").read_text()
    relaxed_rules = rules.replace(
        "portal_disk_free_bytes < 1e9", "portal_disk_free_bytes < 1"
    )  # ignore the host's free space
    (compose.folder / "alerts.yml").write_text(re.sub(r"for: \d+m", "for: 0s", relaxed_rules))
    # The example scrape config is the indented comment block in alerts.yml.
    scrape_config = "\n".join(re.findall(r"^#   (.+)", rules, re.MULTILINE))
    (compose.folder / "token").write_text(compose.environment("web")["METRICS_TOKEN"])
    for documented, replacement in (
        ("/etc/prometheus/portal-token", str(compose.folder / "token")),
        ("portal.example:443", f"localhost:{compose.port}"),
        ("scheme: https", "scheme: http"),
    ):
        assert documented in scrape_config
        scrape_config = scrape_config.replace(documented, replacement)
    global_config = "global: {scrape_interval: 2s, scrape_timeout: 2s, evaluation_interval: 1s}"
    return f"{global_config}\nrule_files: [alerts.yml]\n{scrape_config}\n"


def age_worker_heartbeat(compose: Compose) -> None:
    """Backdate the worker's heartbeat by two minutes."""
    with psycopg.connect(compose.environment("web")["DATABASE_URL"]) as connection:
        connection.execute("UPDATE rollbacks_worker SET beat_at = beat_at - interval '2 minutes'")
    stale_time = time.time() - 120
    os.utime(compose.environment("worker")["WORKER_BEAT_FILE"], (stale_time, stale_time))


def run_manage(env: dict[str, str], *args: str) -> str:
    """Run a management command and return its stdout."""
    result = subprocess.run(
        [sys.executable, "manage.py", *args], cwd=ROOT, env=env, capture_output=True, text=True, timeout=180
    )
    assert result.returncode == 0, result.stdout + result.stderr
    return result.stdout


def get_sqlstates(database_url: str, actions: Iterable[str]) -> dict[str, str | None]:
    """Run each forbidden statement on a new connection; return its SQLSTATE, or None if it succeeded."""
    sqlstates: dict[str, str | None] = {}
    for action in actions:
        with psycopg.connect(database_url) as connection:
            try:
                connection.execute(FORBIDDEN_STATEMENTS[action])
                sqlstates[action] = None
            except psycopg.Error as error:
                sqlstates[action] = error.sqlstate
            connection.rollback()
    return sqlstates


def test_interrupted_preparation_is_completed(prepare_env: dict[str, str]) -> None:
    """The tables exist, but the application's privileges have not been granted yet."""
    with psycopg.connect(prepare_env["DATABASE_OWNER_URL"]) as connection:
        connection.execute("REVOKE ALL ON ALL TABLES IN SCHEMA public FROM portal")
    run_manage(prepare_env, "prepare")
    with psycopg.connect(prepare_env["DATABASE_URL"]) as connection:
        # The application's role can read tables again; this one holds a single row.
        assert connection.execute("SELECT count(*) FROM rollbacks_knownkeys").fetchone() == (1,)


def test_app_role_is_told_to_run_prepare_for_pending_migrations(prepare_env: dict[str, str]) -> None:
    rename_sql = "UPDATE django_migrations SET app = %s WHERE app = %s"
    with psycopg.connect(prepare_env["DATABASE_OWNER_URL"], autocommit=True) as connection:
        connection.execute(rename_sql, ["hidden", "webhooks"])  # makes the app's migrations pending
        try:
            with pytest.raises(AssertionError, match=r"CommandError: .* Run `.*portal prepare`"):
                run_manage(prepare_env, "migrate", "--skip-checks")
        finally:
            connection.execute(rename_sql, ["webhooks", "hidden"])
    assert "No migrations to apply" in run_manage(prepare_env, "migrate", "--skip-checks")


def test_app_role_cannot_modify_audit_log(prepare_env: dict[str, str]) -> None:
    insufficient_privilege = "42501"
    sqlstates = get_sqlstates(prepare_env["DATABASE_URL"], FORBIDDEN_STATEMENTS)
    assert sqlstates == dict.fromkeys(FORBIDDEN_STATEMENTS, insufficient_privilege)


def test_app_role_can_erase_only_through_erase_person(prepare_env: dict[str, str]) -> None:
    with psycopg.connect(prepare_env["DATABASE_URL"]) as connection:
        connection.execute("SELECT set_config('app.erases', 'on', false)")
        assert connection.execute("SELECT is_erasure_running()").fetchone() == (False,), (
            "the flag only takes effect inside the owner's function"
        )
        with pytest.raises(psycopg.Error, match="Only a deactivated user"):
            connection.execute("SELECT erase_person(id) FROM accounts_person")
    output = run_manage({**prepare_env, "DATABASE_OWNER_URL": ""}, "shell", "--no-imports", "-c", ERASE_PERSON_SCRIPT)
    assert "Erased user" in output
    assert "with an erased name" in output


def test_triggers_stop_owner_from_modifying_audit_log(prepare_env: dict[str, str]) -> None:
    actions = ("update an event", "update a hash", "delete an event", "truncate the events", "set the erasure flag")
    # RG011 is the SQLSTATE that the audit log triggers raise.
    assert get_sqlstates(prepare_env["DATABASE_OWNER_URL"], actions) == dict.fromkeys(actions, "RG011")


def test_database_assigns_sequence_and_hash_to_inserted_event(prepare_env: dict[str, str]) -> None:
    with psycopg.connect(prepare_env["DATABASE_URL"]) as connection:
        old_head = connection.execute(CHAIN_HEAD_SQL).fetchone()
        assert old_head
        connection.execute(FORGED_EVENT_SQL)
        connection.commit()
        event = connection.execute("SELECT seq, previous_hash FROM timeline_event WHERE text = 'forged'").fetchone()
    # The forged values are ignored: the event follows the old head's (seq, hash).
    assert event == (old_head[0] + 1, old_head[1])
    assert "The audit log is intact" in run_manage({**prepare_env, "DATABASE_OWNER_URL": ""}, "audit", "verify")


def test_doctor_reports_app_role_as_unprivileged(prepare_env: dict[str, str]) -> None:
    result = subprocess.run(
        [sys.executable, "manage.py", "doctor"],
        cwd=ROOT,
        capture_output=True,
        text=True,
        timeout=180,
        env={**prepare_env, "DATABASE_OWNER_URL": ""},
    )
    assert "The application's database role owns no tables and cannot modify the audit log." in result.stdout, (
        result.stderr
    )


def test_row_level_security_limits_app_role_to_one_organisation(prepare_env: dict[str, str]) -> None:
    count_sql = "SELECT count(DISTINCT organisation_id) FROM accounts_person"
    with psycopg.connect(prepare_env["DATABASE_URL"]) as connection:
        organisation_row = connection.execute("SELECT id FROM accounts_organisation WHERE slug = 'a-team'").fetchone()
        assert organisation_row
        # The fixture created two organisations; setting app.organisation hides the other one.
        assert connection.execute(count_sql).fetchone() == (2,), "workers and commands see all organisations"
        connection.execute("SELECT set_config('app.organisation', %s, false)", [str(organisation_row[0])])
        assert connection.execute(count_sql).fetchone() == (1,)
        assert connection.execute("SELECT DISTINCT organisation_id FROM timeline_event").fetchall() == [
            organisation_row
        ]
        with pytest.raises(psycopg.errors.InsufficientPrivilege, match="row-level security"):
            connection.execute("UPDATE accounts_person SET organisation_id = gen_random_uuid()")
        connection.rollback()
        with pytest.raises(psycopg.errors.InsufficientPrivilege):
            connection.execute("ALTER TABLE accounts_person DISABLE ROW LEVEL SECURITY")


def test_anchor_key_is_not_stored_in_database(prepare_env: dict[str, str]) -> None:
    key = (Path(prepare_env["PORTAL_DATA_DIR"]) / "anchor-key").read_text().strip()
    # 44 characters is the length of a base64-encoded 32-byte key.
    assert len(key) == 44
    with psycopg.connect(prepare_env["DATABASE_OWNER_URL"]) as connection:
        tables = connection.execute(
            "SELECT relname FROM pg_class WHERE relkind = 'r' AND relnamespace = 'public'::regnamespace"
        )
        for (table,) in tables.fetchall():
            assert key not in str(connection.execute(f'SELECT t::text FROM "{table}" t').fetchall())


def test_documented_backup_and_restore_commands_work(compose: Compose, prepare_env: dict[str, str]) -> None:
    manual = (ROOT / "docs" / "administer" / "backup-and-restore.md").read_text().replace("\\\n", "")
    backup, restore = re.findall(r"docker compose run --rm -T [^']+'[^']+'", manual)
    backup_result = compose.run_documented_command(f"{backup} > portal.tar")
    assert backup_result.returncode == 0, backup_result.stderr
    with psycopg.connect(prepare_env["DATABASE_URL"]) as connection:
        connection.execute("UPDATE accounts_organisation SET name = 'Renamed since'")
    restore_result = compose.run_documented_command(f"{restore} < portal.tar")
    assert "2 organisations" in restore_result.stdout, restore_result.stderr
    with psycopg.connect(prepare_env["DATABASE_URL"]) as connection:
        # The rename made after the backup is undone.
        assert connection.execute("SELECT name FROM accounts_organisation ORDER BY name").fetchall() == [("a",), ("b",)]
