"""Command provider: runs only allowlisted commands, without a shell, and classifies every exit."""

import json
import os
import shlex
import subprocess
import sys
import time
from pathlib import Path
from typing import Any

import pytest

from apps.providers.connections import lifecycle
from apps.timeline.audit_log import SYSTEM
from rollback_portal.runner.commands import psql_scripts, tools
from rollback_portal.runner.commands.denylist import get_denial_reason
from rollback_portal.runner.system import processes
from rollback_portal.sdk.contract import (
    ActionCall,
    AttemptContext,
    CallProgress,
    ConnectionConfig,
    ObservedState,
    OutcomeKind,
    Provider,
    VerificationStatus,
)
from tests.accounts.factories import OrganisationFactory
from tests.adapters.conftest import CANARY
from tests.adapters.support.command import (
    DATABASE_URL,
    KEY,
    WORKSPACE_CONFIG,
    Allow,
    access,
    allow,
    command_call,
    runner,
)

__all__ = ["access", "allow", "runner"]

ECHO = "import json, os, sys; print(json.dumps([sys.argv[1:], dict(os.environ), os.getcwd()]))"


# --- arguments and environment ---


def test_command_gets_literal_arguments_and_clean_environment(
    allow: Allow,
    runner: Provider,
    access: ConnectionConfig,
    attempt_context: AttemptContext,
    monkeypatch: pytest.MonkeyPatch,
    tmp_path: Path,
) -> None:
    monkeypatch.setenv("SECRET_KEY", CANARY)
    allow(
        "echo",
        f"{ECHO}; open('received.json', 'w').write(json.dumps([sys.argv[1:], dict(os.environ)]))",
        args=["down", "--to", "{migration}"],
        placeholders=["migration"],
    )
    outcome = runner.apply(access, command_call("echo", migration="add_invoices"), attempt_context)
    assert outcome.kind is OutcomeKind.SUCCEEDED, outcome.message
    args, variables = json.loads((tmp_path / "received.json").read_text())
    assert args == ["down", "--to", "add_invoices"]
    # Python may add LC_CTYPE itself when it starts. SECRET_KEY must not be inherited.
    environment = {name: value for name, value in variables.items() if name != "LC_CTYPE"}
    assert environment == {
        "PATH": "/usr/local/bin:/usr/bin:/bin",
        "LANG": "C.UTF-8",
        "RAILS_ENV": "production",
        "DATABASE_URL": DATABASE_URL,
    }


@pytest.mark.parametrize(
    "value", ["a; rm -rf /", "$(id)", "`id`", "a b", "-x", "--force", "a\nb", "", "x" * 201, "../x", "a|b", "a&&b"]
)
def test_argument_not_matching_pattern_is_rejected(
    value: str,
    allow: Allow,
    runner: Provider,
    access: ConnectionConfig,
    attempt_context: AttemptContext,
    tmp_path: Path,
) -> None:
    allow("touch", "open('was-run', 'w')", args=["{migration}"], placeholders=["migration"])
    outcome = runner.apply(access, command_call("touch", migration=value), attempt_context)
    assert outcome.kind is OutcomeKind.REJECTED
    assert "must match" in outcome.message
    assert not (tmp_path / "was-run").exists()


@pytest.mark.parametrize("arguments", [{}, {"other": "x"}, {"migration": "x", "other": "y"}], ids=str)
def test_missing_and_unexpected_arguments_are_rejected(
    arguments: dict[str, str], allow: Allow, runner: Provider, access: ConnectionConfig, attempt_context: AttemptContext
) -> None:
    allow("down", args=["{migration}"], placeholders=["migration"])
    assert runner.apply(access, command_call("down", **arguments), attempt_context).kind is OutcomeKind.REJECTED


# --- exit handling ---


def test_exit_code_and_output_tail_are_reported_without_secrets(
    allow: Allow, runner: Provider, access: ConnectionConfig, attempt_context: AttemptContext, log: list[str]
) -> None:
    # The password in DATABASE_URL.
    secret = DATABASE_URL.split(":")[2].split("@")[0]
    allow(
        "tell",
        f"import os; print('\\x1b[31mred\\x1b[0m', os.environ['DATABASE_URL']); print('pw={secret}');"
        "print('other://u:hunter2@host/x'); print('done \\x07')",
    )
    outcome = runner.apply(access, command_call("tell"), attempt_context)
    assert outcome.kind is OutcomeKind.SUCCEEDED
    assert outcome.evidence == {"exit_code": 0, "output": ["red •••", "pw=•••", "other://u:•••@host/x", "done"]}
    assert "Last output: “done”" in outcome.message
    assert secret not in "".join(log) + repr(outcome)
    assert any(line.startswith("→") for line in log)
    assert runner.verify(access, command_call("tell"), attempt_context).status is VerificationStatus.SATISFIED


def test_large_output_is_truncated(
    allow: Allow, runner: Provider, access: ConnectionConfig, attempt_context: AttemptContext
) -> None:
    allow("flood", "import sys\nfor n in range(30000): print('line', n, 'x' * 300)")
    outcome = runner.apply(access, command_call("flood"), attempt_context)
    assert outcome.kind is OutcomeKind.SUCCEEDED, outcome.message
    assert len(repr(outcome.evidence)) < 20_000
    assert outcome.evidence["output"][-1].startswith("line 29999")


def test_unrecognised_failure_is_ambiguous(
    allow: Allow, runner: Provider, access: ConnectionConfig, attempt_context: AttemptContext
) -> None:
    allow("fail", "import sys; print('boom'); sys.exit(7)")
    outcome = runner.apply(access, command_call("fail"), attempt_context)
    assert (outcome.kind, outcome.needs_operator) == (OutcomeKind.AMBIGUOUS, True)
    assert "exited with code 7" in outcome.message


def test_killed_process_is_ambiguous(
    allow: Allow, runner: Provider, access: ConnectionConfig, attempt_context: AttemptContext
) -> None:
    allow("die", "import os; os.kill(os.getpid(), 9)")
    outcome = runner.apply(access, command_call("die"), attempt_context)
    assert outcome.kind is OutcomeKind.AMBIGUOUS
    assert "terminated by signal 9" in outcome.message


IGNORES_SIGTERM_SCRIPT = """
import os, signal, subprocess, sys, time
signal.signal(signal.SIGTERM, signal.SIG_IGN)
child = subprocess.Popen([sys.executable, "-c", "import time; time.sleep(60)"])
open("pids", "w").write(f"{os.getpid()} {child.pid}")
print("working", flush=True)
time.sleep(60)
"""


def test_timeout_kills_process_group_and_is_ambiguous(
    allow: Allow, runner: Provider, access: ConnectionConfig, attempt_context: AttemptContext, tmp_path: Path
) -> None:
    allow("hang", IGNORES_SIGTERM_SCRIPT, timeout_seconds=3)
    outcome = runner.apply(access, command_call("hang"), attempt_context)
    assert outcome.kind is OutcomeKind.AMBIGUOUS
    assert "timed out after 3s and was terminated with its child processes" in outcome.message
    assert [pid for pid in (tmp_path / "pids").read_text().split() if is_alive(int(pid))] == []


class CancelOnFirstOutput(CallProgress):
    """Requests cancellation as soon as the command prints a line."""

    def __init__(self) -> None:
        self.lines: list[str] = []

    def report(self, line: str) -> None:
        self.lines.append(line)

    def get_stop_reason(self) -> str:
        return "The rollback was cancelled." if self.lines else ""


def test_cancellation_kills_process_group(
    allow: Allow, runner: Provider, access: ConnectionConfig, tmp_path: Path
) -> None:
    allow("hang", IGNORES_SIGTERM_SCRIPT, timeout_seconds=60)
    progress = CancelOnFirstOutput()
    outcome = runner.apply(
        access,
        command_call("hang"),
        AttemptContext("idem-1", "attempt-1", "marker", "reason", deadline_seconds=60.0, progress=progress),
    )
    assert (outcome.kind, outcome.needs_operator) == (OutcomeKind.AMBIGUOUS, True)
    assert "its child processes were terminated" in outcome.message
    assert "The rollback was cancelled." in outcome.message
    assert progress.lines == ["working"]
    assert [pid for pid in (tmp_path / "pids").read_text().split() if is_alive(int(pid))] == []


def test_command_dies_when_worker_is_killed(tmp_path: Path) -> None:
    (tmp_path / "hang.py").write_text(IGNORES_SIGTERM_SCRIPT)
    argv = [sys.executable, "-I", str(tmp_path / "hang.py")]
    code = f"from rollback_portal.runner.system import processes; processes.run({argv!r}, {str(tmp_path)!r}, {{}}, 60)"
    worker = subprocess.Popen([sys.executable, "-c", code])
    pid_file = tmp_path / "pids"
    deadline = time.monotonic() + 20
    while not (pid_file.exists() and pid_file.read_text()) and time.monotonic() < deadline:
        time.sleep(0.02)  # poll another process
    worker.kill()
    worker.wait()
    assert [pid for pid in pid_file.read_text().split() if is_alive(int(pid))] == []


def test_call_timeout_sums_command_and_safety_copy_timeouts(
    allow: Allow, runner: Provider, access: ConnectionConfig
) -> None:
    allow("dump", timeout_seconds=600)
    allow("down", timeout_seconds=1800, copy_first="dump")
    assert runner.call_seconds(access, command_call("down")) == 600 + 1800 + 2 * processes.GRACE_SECONDS
    assert runner.call_seconds(access, command_call("unknown")) == 0


def is_alive(pid: int) -> bool:
    """Return True if the process still runs after two seconds. A zombie counts as dead."""
    deadline = time.monotonic() + 2
    while time.monotonic() < deadline:
        try:
            os.kill(pid, 0)
        except ProcessLookupError:
            return False
        stat = Path(f"/proc/{pid}/stat")  # Linux only: without an init, orphans stay zombies
        # The process state follows the parenthesised command name; "Z" is a zombie.
        if stat.exists() and stat.read_text().rpartition(")")[2].split()[0] == "Z":
            return False
        time.sleep(0.01)
    return True


def test_leftover_child_processes_are_killed(
    allow: Allow, runner: Provider, access: ConnectionConfig, attempt_context: AttemptContext, tmp_path: Path
) -> None:
    source = "import subprocess, sys; p = subprocess.Popen([sys.executable, '-c', 'import time; time.sleep(60)'])"
    allow("leave", f"{source}\nopen('pid', 'w').write(str(p.pid))")
    assert runner.apply(access, command_call("leave"), attempt_context).kind is OutcomeKind.SUCCEEDED
    assert not is_alive(int((tmp_path / "pid").read_text()))


def test_missing_executable_yields_not_sent(
    allow: Allow, runner: Provider, access: ConnectionConfig, attempt_context: AttemptContext, tmp_path: Path
) -> None:
    allow("gone")
    (tmp_path / "gone").unlink()
    assert runner.apply(access, command_call("gone"), attempt_context).kind is OutcomeKind.NOT_SENT
    assert "cannot execute" in " ".join(finding.message for finding in runner.check_connection(access))


def test_connection_check_reports_only_what_it_found(
    allow: Allow, runner: Provider, access: ConnectionConfig, tmp_path: Path
) -> None:
    allow("dump", "open('was-run', 'w'); raise SystemExit(1)", title="Dump")
    messages = {finding.code: finding.message for finding in runner.check_connection(access)}
    assert messages["dump"] == "The executable and directory of “dump” (Dump) were found. The command was not run."
    assert not (tmp_path / "was-run").exists()


def test_revoked_permit_prevents_start(
    allow: Allow, runner: Provider, access: ConnectionConfig, tmp_path: Path
) -> None:
    allow("touch", "open('was-run', 'w')")
    revoked_attempt = AttemptContext("idem-1", "attempt-1", "marker", "reason", permit=lambda: False)
    assert runner.apply(access, command_call("touch"), revoked_attempt).kind is OutcomeKind.NOT_SENT
    assert not (tmp_path / "was-run").exists()


def test_safety_copy_runs_first_and_its_failure_blocks_command(
    allow: Allow, runner: Provider, access: ConnectionConfig, attempt_context: AttemptContext, tmp_path: Path
) -> None:
    allow("dump", "open('order', 'a').write('dump ')", title="Dump the database")
    allow("down", "open('order', 'a').write('down ')", copy_first="dump")
    assert runner.apply(access, command_call("down"), attempt_context).kind is OutcomeKind.SUCCEEDED
    assert (tmp_path / "order").read_text() == "dump down "
    # airlock() returns the preview of a destructive call.
    preview = runner.preview_data_loss(access, command_call("down"))
    assert preview is not None
    assert preview.safety_copy == "“Dump the database” runs first. If the backup fails, the command does not run."
    # When the backup fails, neither command appends to the file.
    allow("dump", "import sys; sys.exit('disk full')", title="Dump the database")
    outcome = runner.apply(access, command_call("down"), attempt_context)
    assert outcome.kind is OutcomeKind.REJECTED
    assert "disk full" in outcome.message
    assert (tmp_path / "order").read_text() == "dump down "


# --- classifying tool output ---

CONNECTION_REFUSED_OUTPUT = (
    'connection failed: connection to server at "127.0.0.1", port 5432 failed: Connection refused'
)
TOOL_OUTPUT_CASES = [
    ("knex", 0, "Already at the base migration", OutcomeKind.SUCCEEDED),
    ("knex", 0, "Batch 3 rolled back: 1 migrations", OutcomeKind.SUCCEEDED),
    ("knex", 1, "Migration table is already locked", OutcomeKind.REJECTED),
    ("knex", 1, "The migration directory is corrupt, the following files are missing: x.js", OutcomeKind.REJECTED),
    ("knex", 1, "migration file \"x.js\" failed\nerror: drop table", OutcomeKind.AMBIGUOUS),
    ("knex", 1, "Error: Migration \"nope.js\" was not run.", OutcomeKind.REJECTED),
    ("alembic", 255, "FAILED: Database is not on all head revisions", OutcomeKind.REJECTED),
    ("alembic", 255, "FAILED: Relative revision -5 didn't produce 5 migrations", OutcomeKind.REJECTED),
    ("prisma", 1, "Error: P3012\nMigration `x` cannot be rolled back: not in a failed state.", OutcomeKind.REJECTED),
    ("prisma", 1, "Error: P1001: Can't reach database server", OutcomeKind.REJECTED),
    ("prisma", 1, "Error: P3018 A migration failed to apply", OutcomeKind.AMBIGUOUS),
    ("alembic", 255, "FAILED: Can't locate revision identified by 'x'", OutcomeKind.REJECTED),
    ("alembic", 1, "sqlalchemy.exc.OperationalError", OutcomeKind.AMBIGUOUS),
    ("django", 0, "  No migrations to apply.", OutcomeKind.SUCCEEDED),
    ("django", 1, "CommandError: Cannot find a migration matching '0042' from app 'books'.", OutcomeKind.REJECTED),
    ("django", 1, "django.db.migrations.exceptions.IrreversibleError: Operation", OutcomeKind.AMBIGUOUS),
    ("rails", 1, "ActiveRecord::IrreversibleMigration", OutcomeKind.AMBIGUOUS),
    ("rails", 1, "You're using a multiple database application. To use `db:rollback`", OutcomeKind.REJECTED),
    ("rails", 1, "ActiveRecord::ConcurrentMigrationError", OutcomeKind.RETRY_LATER),
    ("rails", 0, "\n", OutcomeKind.SUCCEEDED),
    ("rails", 1, "Schema migrations table does not exist yet.", OutcomeKind.REJECTED),
    ("rails", 1, "ActiveRecord::ConnectionNotEstablished: connection to server at …", OutcomeKind.REJECTED),
    ("drizzle", 1, "Unknown command: 'rollback'.", OutcomeKind.REJECTED),
    ("prisma", 1, "Following migration have not yet been applied:\n2026_one", OutcomeKind.REJECTED),
    ("django", 1, f"Running migrations:\n{CONNECTION_REFUSED_OUTPUT}", OutcomeKind.REJECTED),
    ("django", 1, f"  Unapplying shop.0002_more... OK\n{CONNECTION_REFUSED_OUTPUT}", OutcomeKind.AMBIGUOUS),
    ("alembic", 1, f"Traceback\n{CONNECTION_REFUSED_OUTPUT}", OutcomeKind.REJECTED),
    ("alembic", 1, f"INFO Running downgrade r2 -> r1\n{CONNECTION_REFUSED_OUTPUT}", OutcomeKind.AMBIGUOUS),
    ("golang-migrate", 0, "no change", OutcomeKind.SUCCEEDED),
    ("golang-migrate", 1, "error: Dirty database version 1. Fix and force version.", OutcomeKind.REJECTED),
    ("golang-migrate", 2, "flag provided but not defined: -x\nUsage: migrate OPTIONS COMMAND", OutcomeKind.REJECTED),
    ("golang-migrate", 2, "panic: runtime error\ngoroutine 1 [running]:", OutcomeKind.AMBIGUOUS),
    ("flyway", 1, "ERROR: Flyway Teams Edition or Flyway Enterprise Edition upgrade required", OutcomeKind.REJECTED),
    ("psql", 0, "COMMIT", OutcomeKind.SUCCEEDED),
    ("psql", 1, "down.sql: No such file or directory", OutcomeKind.REJECTED),
    ("psql", 2, "server closed the connection unexpectedly", OutcomeKind.AMBIGUOUS),
    ("psql", 2, f"psql: error: {CONNECTION_REFUSED_OUTPUT[len('connection failed: '):]}", OutcomeKind.REJECTED),
    ("psql", 3, "ERROR: relation does not exist", OutcomeKind.REJECTED),
    ("drizzle", 1, "Error", OutcomeKind.AMBIGUOUS),
    ("other", 0, "", OutcomeKind.SUCCEEDED),
]  # fmt: skip


@pytest.mark.parametrize(
    ("tool", "code", "output", "kind"), TOOL_OUTPUT_CASES, ids=[f"{s[0]}-{s[1]}-{s[2][:24]}" for s in TOOL_OUTPUT_CASES]
)
def test_tool_exit_code_and_output_are_classified(tool: str, code: int, output: str, kind: OutcomeKind) -> None:
    assert OutcomeKind(tools.classify_exit(tools.TOOLS[tool], code, output)[0]) is kind


@pytest.mark.parametrize(
    ("script", "kind"),
    [
        ("DELETE FROM carts; -- COMMIT;\nCREATE FUNCTION f() AS $$ BEGIN; END $$;", OutcomeKind.REJECTED),
        ("DELETE FROM carts; ROLLBACK TO here;", OutcomeKind.REJECTED),
        ("BEGIN; DELETE FROM carts; COMMIT; DROP TABLE not_there;", OutcomeKind.AMBIGUOUS),
        ("DELETE FROM carts;\ncommit;\nDROP TABLE not_there;", OutcomeKind.AMBIGUOUS),
        ("\\i other.sql", OutcomeKind.AMBIGUOUS),
    ],
)
def test_failed_sql_script_counts_as_rolled_back_only_without_own_commit(
    script: str,
    kind: OutcomeKind,
    allow: Allow,
    runner: Provider,
    access: ConnectionConfig,
    attempt_context: AttemptContext,
    tmp_path: Path,
) -> None:
    (tmp_path / "down.sql").write_text(script)
    args = [*tools.TOOLS["psql"].required_args, "-fdown.sql"]
    allow("migrate", "import sys; print('ERROR: there is no table'); sys.exit(3)", tool="psql", args=args)
    outcome = runner.apply(access, command_call("migrate"), attempt_context)
    assert outcome.kind is kind, outcome.message
    assert ("Nothing was changed" in outcome.message) is (kind is OutcomeKind.REJECTED)


FORBIDDEN_COMMANDS = [
    ("supabase", ["migration", "down", "--last", "1"]),
    ("supabase", ["db", "reset", "--linked"]),
    ("prisma", ["migrate", "reset"]),
    ("prisma", ["db", "push", "--force-reset"]),
    ("django", ["flush"]),
    ("rails", ["db:drop"]),
    ("knex", ["migrate:rollback", "--all"]),
    ("golang-migrate", ["-path", "x", "down"]),
    ("golang-migrate", ["drop"]),
    ("drizzle", ["push"]),
    ("flyway", ["clean"]),
    ("psql", ["-f", "down.sql"]),
    ("rails", ["db:drop:primary"]),
    ("rails", ["db:purge"]),
    ("rails", ["VERSION=0", "db:migrate"]),
    ("golang-migrate", ["-path", "x", "down", "--all"]),
    ("alembic", ["downgrade", "base"]),
    ("django", ["migrate", "shop", "zero"]),
    ("django", ["migrate", "--fake-initial"]),
    ("prisma", ["db", "push"]),
]
ALLOWED_COMMANDS = [
    ("rails", ["db:migrate:down", "VERSION=20260301"]),
    ("rails", ["db:rollback:primary"]),
    ("alembic", ["downgrade", "base_prices"]),
    ("golang-migrate", ["-path", "x", "down", "1"]),
    ("supabase", ["migration", "repair"]),
]


def test_destructive_commands_cannot_be_allowlisted() -> None:
    assert [
        (tool, args)
        for tool, args in FORBIDDEN_COMMANDS
        if not get_denial_reason(tools.TOOLS[tool], ["/bin/it", *args])
    ] == []
    assert [
        (tool, args) for tool, args in ALLOWED_COMMANDS if get_denial_reason(tools.TOOLS[tool], ["/bin/it", *args])
    ] == []


FORBIDDEN_COMMAND_LINES = """
/srv/shop/bin/rails db:drop
/usr/bin/env RAILS_ENV=production bundle exec rails db:drop:primary
/usr/local/bin/bundle exec rake db:schema:load
/usr/bin/env VERSION=0 /srv/shop/bin/rails db:migrate
/usr/bin/ssh app@db.example "cd /srv/shop && RAILS_ENV=production bin/rails db:reset"
/usr/bin/npx prisma migrate reset --force
/usr/bin/npx --yes prisma@7.1.0 db push
/srv/shop/node_modules/.bin/prisma db push --accept-data-loss
/usr/bin/pnpm exec prisma migrate dev
/usr/bin/node /srv/shop/node_modules/prisma/build/prisma.js migrate reset
/usr/bin/docker compose down -v
/usr/bin/docker compose -f /srv/shop/compose.yml down --volumes --remove-orphans
/usr/local/bin/docker-compose down --volumes=true
/usr/bin/docker volume rm shop_data
/usr/bin/docker system prune --all --volumes
/usr/bin/docker compose exec -T app bundle exec rails db:drop
/usr/bin/docker compose exec app sh -c "bin/rails db:migrate"
/usr/local/bin/supabase db reset --linked
/usr/bin/npx supabase --workdir /srv/shop migration down
/usr/local/bin/supabase projects delete abcdefghijklmnopqrst
/usr/local/bin/kubectl delete namespace shop
/usr/local/bin/kubectl -n shop delete pvc/data-db-0
/usr/local/bin/kubectl delete pod,pvc --selector app=db
/usr/local/bin/kubectl delete all --all -n shop
/usr/local/bin/kubectl exec deploy/shop -- python manage.py flush --no-input
/usr/bin/terraform destroy -auto-approve
/usr/bin/terraform -chdir=/srv/infra apply -destroy
/usr/bin/env TF_VAR_a=b /usr/local/bin/tofu destroy
/usr/bin/psql -c "DROP DATABASE shop"
/usr/bin/psql -X -1 -v ON_ERROR_STOP=1 -c "select 1; drop  schema public cascade"
/usr/bin/env PGHOST=db /usr/bin/dropdb shop
/srv/shop/.venv/bin/alembic -c alembic.ini downgrade base
/srv/shop/.venv/bin/python -m alembic downgrade heads:base
/usr/bin/env FLASK_APP=shop /srv/shop/.venv/bin/flask db downgrade base
/opt/flyway/flyway -url=jdbc:postgresql://db/shop clean
/usr/bin/env FLYWAY_CLEAN_ON_VALIDATION_ERROR=true /opt/flyway/flyway migrate
/usr/bin/npx sequelize-cli db:migrate:undo:all
/usr/bin/npx sequelize db:drop
/usr/bin/env DATABASE_URL=x /usr/local/bin/migrate -path db drop -f
/srv/shop/.venv/bin/python manage.py migrate shop zero
/bin/sh -c "echo done"
/usr/bin/env bash -o pipefail -ec "echo done"
"""
ALLOWED_COMMAND_LINES = """
/usr/bin/env RAILS_ENV=production bundle exec rails db:rollback STEP=1
/usr/bin/npx prisma migrate status
/usr/bin/npx sequelize-cli db:migrate:undo:all --to 20260301-shop.js
/usr/bin/docker compose exec -T app bin/rails db:migrate:down VERSION=20260301
/usr/bin/docker compose up -d app
/usr/bin/docker compose down
/usr/local/bin/kubectl rollout undo deployment/shop -n shop
/usr/local/bin/kubectl delete pod shop-1
/usr/bin/terraform apply -target=module.shop plan.out
/usr/bin/psql -c "select count(*) from orders"
/srv/shop/.venv/bin/alembic downgrade 9f1c2d
/usr/bin/npm run migrate down
/bin/bash /srv/shop/back.sh -c settings.toml
/usr/local/bin/note "We drop the base tomorrow, and reset the migrate job"
"""


def test_destructive_tool_is_detected_behind_wrappers() -> None:
    """Uses `other`, the default when the commands file names no tool."""
    forbidden_lines, allowed_lines = (
        [shlex.split(line) for line in text.strip().splitlines()]
        for text in (FORBIDDEN_COMMAND_LINES, ALLOWED_COMMAND_LINES)
    )
    assert [line for line in forbidden_lines if not get_denial_reason(tools.TOOLS["other"], line)] == []
    assert [line for line in allowed_lines if get_denial_reason(tools.TOOLS["other"], line)] == []


def test_configured_environment_variable_can_make_command_forbidden(
    allow: Allow,
    runner: Provider,
    access: ConnectionConfig,
    attempt_context: AttemptContext,
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    # `rails db:migrate` with VERSION=0 reverts every migration.
    monkeypatch.setitem(WORKSPACE_CONFIG["set"], "VERSION", "0")  # type: ignore[arg-type]
    allow("all", tool="rails", args=["db:migrate"])
    assert "never allowed" in runner.apply(access, command_call("all"), attempt_context).message


def test_argument_that_makes_command_destructive_is_rejected(
    allow: Allow, runner: Provider, access: ConnectionConfig, attempt_context: AttemptContext, tmp_path: Path
) -> None:
    args = ["migrate", "shop", "{migration}"]
    allow("back", "open('was-run', 'w')", tool="django", args=args, placeholders=["migration"])
    outcome = runner.apply(access, command_call("back", migration="zero"), attempt_context)
    assert (outcome.kind, "never allowed" in outcome.message) == (OutcomeKind.REJECTED, True)
    assert not (tmp_path / "was-run").exists()


# --- authorisation and the commands file ---


def test_commands_are_disabled_without_commands_file(
    allow: Allow,
    runner: Provider,
    access: ConnectionConfig,
    attempt_context: AttemptContext,
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    monkeypatch.delenv("COMMANDS_FILE")
    assert "Commands are disabled" in runner.get_runner_requirement()
    assert runner.apply(access, command_call("nothing"), attempt_context).kind is OutcomeKind.REJECTED
    assert "COMMANDS_FILE" in runner.check_connection(access)[0].message
    assert runner.run_check(access, ActionCall("read", {"command": "nothing"})).passed is None


@pytest.mark.parametrize(("section", "key"), [("shop", "wrong"), ("shop", ""), ("other", KEY)])
def test_wrong_key_or_section_is_rejected(
    section: str, key: str, allow: Allow, runner: Provider, access: ConnectionConfig, attempt_context: AttemptContext
) -> None:
    invalid_access = ConnectionConfig("", {"place": section}, {**access.credentials, "key": key})
    outcome = runner.apply(invalid_access, command_call("nothing"), attempt_context)
    assert outcome.kind is OutcomeKind.REJECTED
    assert "or the key is incorrect" in outcome.message
    assert runner.check_connection(invalid_access)[0].level == "error"


def test_group_writable_commands_file_is_rejected(
    allow: Allow, runner: Provider, access: ConnectionConfig, attempt_context: AttemptContext
) -> None:
    Path(os.environ["COMMANDS_FILE"]).chmod(0o620)
    outcome = runner.apply(access, command_call("nothing"), attempt_context)
    assert outcome.kind is OutcomeKind.REJECTED
    assert "writable by other users" in outcome.message


@pytest.mark.parametrize(
    "environment", [{}, {"DATABASE_URL": DATABASE_URL, "LD_PRELOAD": "/tmp/x.so"}], ids=["missing", "extra"]
)
def test_connection_must_supply_exactly_the_declared_variables(
    environment: dict[str, str],
    allow: Allow,
    runner: Provider,
    access: ConnectionConfig,
    attempt_context: AttemptContext,
) -> None:
    invalid_access = ConnectionConfig("", access.settings, {**access.credentials, "environment": environment})
    assert runner.apply(invalid_access, command_call("nothing"), attempt_context).kind is OutcomeKind.REJECTED


INVALID_COMMAND_OPTIONS = [
    {"argv": ["relative"]},
    {"argv": ["/bin/sh", "-c", "id"]},
    {"argv": ["/bin/bash", "-lc", "id"]},
    {"argv": ["/bin/{x}"], "arguments": {"x": "a"}},
    {"argv": ["/bin/ls", "{x}"]},
    {"timeout_seconds": 0},
    {"tool": "abacus"},
    {"shell": True},
    {"copy_first": "nobody"},
    {"directory": "here"},
]


@pytest.mark.parametrize("options", INVALID_COMMAND_OPTIONS, ids=str)
def test_invalid_entry_disables_all_commands(
    options: dict[str, Any], allow: Allow, runner: Provider, access: ConnectionConfig, attempt_context: AttemptContext
) -> None:
    allow("flawed", **options)
    assert runner.apply(access, command_call("nothing"), attempt_context).kind is OutcomeKind.REJECTED
    assert runner.check_connection(access)[0].level == "error"


def test_command_that_changed_after_planning_does_not_run(
    allow: Allow, runner: Provider, access: ConnectionConfig, attempt_context: AttemptContext, tmp_path: Path
) -> None:
    allow("down", "open('was-run', 'w')")
    call = ActionCall("run", {"command": "down", **runner.resolve_parameters(access, command_call("down")).parameters})
    allow("down", "open('was-run', 'w')", args=["--everything"])
    assert runner.apply(access, call, attempt_context).kind is OutcomeKind.REJECTED
    assert not (tmp_path / "was-run").exists()


def test_unknown_command_blocks_planning(allow: Allow, runner: Provider, access: ConnectionConfig) -> None:
    preview = runner.preview_data_loss(access, command_call("unknown"))
    assert preview is not None
    assert "“unknown” is not in the allowlist. Allowed commands: nothing." in preview.refusals[0]


def test_command_effect_is_not_observable(allow: Allow, runner: Provider, access: ConnectionConfig) -> None:
    assert runner.observe(access, command_call("nothing")).state is ObservedState.UNREADABLE


def test_arguments_must_be_mapping_of_strings(allow: Allow, runner: Provider, access: ConnectionConfig) -> None:
    assert runner.validate_action(ActionCall("run", {"command": "nothing", "arguments": ["x"]}))
    assert runner.validate_action(ActionCall("run", {"command": "nothing", "arguments": {"x": 7}}))


@pytest.mark.parametrize(
    ("name", "expectations", "holds"),
    [
        ("status", {}, False),
        ("status", {"exit_code": 1}, True),
        ("status", {"exit_code": 1, "contains": "have not yet been applied"}, True),
        ("status", {"exit_code": 1, "contains": "up to date"}, False),
        ("nothing", {}, None),
    ],
)
def test_read_only_command_can_be_used_as_check(
    name: str,
    expectations: dict[str, Any],
    holds: bool | None,
    allow: Allow,
    runner: Provider,
    access: ConnectionConfig,
) -> None:
    """The "status" command exits with 1. "nothing" is not declared read-only, so its result is unknown (None)."""
    allow(
        "status", "import sys; print('1 migration have not yet been applied'); sys.exit(1)", tool="prisma", reads=True
    )
    assert runner.run_check(access, ActionCall("read", {"command": name, **expectations})).passed is holds


@pytest.mark.django_db
def test_command_connection_has_no_base_url(allow: Allow, access: ConnectionConfig) -> None:
    connection = lifecycle.add_connection(
        OrganisationFactory(),
        by=SYSTEM,
        name="Shop",
        provider="command",
        settings=access.settings,
        credentials=access.credentials,
    )
    assert connection.base_url == ""


@pytest.mark.parametrize("option", ["-c", "-1c", "--command="])
def test_commit_attached_to_a_psql_option_is_detected(option: str, tmp_path: Path) -> None:
    assert psql_scripts.may_commit_partially(["psql", f"{option}COMMIT"], str(tmp_path))
    assert not psql_scripts.may_commit_partially(["psql", f"{option}DELETE FROM carts"], str(tmp_path))
