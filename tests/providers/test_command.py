"""Commands: only what the operator allows, without a shell, and every ending told as what it is."""

import hashlib
import json
import os
import shlex
import subprocess
import sys
import time
from collections.abc import Callable
from pathlib import Path
from typing import Any

import pytest

from apps.providers.adapters.command import processes, tools
from apps.providers.adapters.command.denylist import unfit
from apps.providers.connections import lifecycle
from apps.providers.registry import provider
from apps.timeline.audit_log import SYSTEM
from rollback_portal.sdk.contract import Access, Call, Course, OutcomeKind, Proof, Provider, Seen, Sending
from tests.accounts.factories import OrganisationFactory
from tests.providers.conftest import CANARY

KEY = "a-key-of-forty-letters-and-more-than-that"
ADDRESS = f"postgresql://shop:{CANARY.replace('/', '-')}@db.example/shop"
ECHO = "import json, os, sys; print(json.dumps([sys.argv[1:], dict(os.environ), os.getcwd()]))"
Allow = Callable[..., None]


@pytest.fixture
def allow(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Allow:
    """Write the operator's file: allow(name, python source, **more) puts one small real program on the list."""
    commands: dict[str, dict[str, Any]] = {}
    path = tmp_path / "commands.toml"

    def add(name: str, source: str = "", **more: Any) -> None:
        program = tmp_path / name
        program.write_text(f"#!{sys.executable} -I\n{source}\n")
        program.chmod(0o755)
        holes = dict.fromkeys(more.pop("holes", ()), "[a-z0-9_]+")
        commands[name] = {"argv": [str(program), *more.pop("words", [])], "arguments": holes, **more}
        path.write_text(toml({"shop": {**PLACE, "directory": str(tmp_path)}}, commands))
        path.chmod(0o600)

    monkeypatch.setenv("COMMANDS_FILE", str(path))
    add("nothing")
    return add


PLACE = {
    "key_sha256": hashlib.sha256(KEY.encode()).hexdigest(),
    "environment": ["DATABASE_URL"],
    "set": {"RAILS_ENV": "production"},
}


def toml(places: dict[str, dict[str, Any]], commands: dict[str, dict[str, Any]]) -> str:
    """Return the file; JSON's texts, lists and numbers are TOML's as well."""
    lines = []
    for place, said in places.items():
        lines += [f"[{place}]", *(f"{k} = {json.dumps(v)}" for k, v in said.items() if not isinstance(v, dict))]
        for name, values in [(k, v) for k, v in said.items() if isinstance(v, dict)]:
            lines += [f"[{place}.{name}]", *(f"{k} = {json.dumps(v)}" for k, v in values.items())]
        for name, values in commands.items():
            flat = {k: v for k, v in values.items() if k != "arguments"}
            lines += [f"[{place}.commands.{name}]", *(f"{k} = {json.dumps(v)}" for k, v in flat.items())]
            holes = values.get("arguments", {})
            lines += [f"[{place}.commands.{name}.arguments]", *(f"{k} = {json.dumps(v)}" for k, v in holes.items())]
    return "\n".join(lines)


@pytest.fixture
def access() -> Access:
    """The connection to the place."""
    return Access("", {"place": "shop"}, {"key": KEY, "environment": {"DATABASE_URL": ADDRESS}})


@pytest.fixture
def runner() -> Provider:
    """The adapter."""
    return provider("command")


def run(name: str, **arguments: str) -> Call:
    """Return the call of an allowed command."""
    return Call("run", {"command": name, **({"arguments": arguments} if arguments else {})})


# --- what a command gets ---------------------------------------------------------------------------------------------


def test_a_command_gets_its_words_as_they_are_and_an_environment_with_nothing_of_ours(
    allow: Allow, runner: Provider, access: Access, sending: Sending, monkeypatch: pytest.MonkeyPatch, tmp_path: Path
) -> None:
    monkeypatch.setenv("SECRET_KEY", CANARY)
    allow("echo", f"{ECHO}; open('told.json', 'w').write(json.dumps([sys.argv[1:], dict(os.environ)]))",
          words=["down", "--to", "{migration}"], holes=["migration"])  # fmt: skip
    outcome = runner.apply(access, run("echo", migration="add_invoices"), sending)
    assert outcome.kind is OutcomeKind.SUCCEEDED, outcome.message
    words, variables = json.loads((tmp_path / "told.json").read_text())
    assert words == ["down", "--to", "add_invoices"]
    given = {name: value for name, value in variables.items() if name != "LC_CTYPE"}
    assert given == {
        "PATH": "/usr/local/bin:/usr/bin:/bin", "LANG": "C.UTF-8", "RAILS_ENV": "production", "DATABASE_URL": ADDRESS,
    }  # fmt: skip


@pytest.mark.parametrize(
    "value", ["a; rm -rf /", "$(id)", "`id`", "a b", "-x", "--force", "a\nb", "", "x" * 201, "../x", "a|b", "a&&b"]
)
def test_a_value_that_does_not_fit_the_operators_pattern_is_never_run(
    value: str, allow: Allow, runner: Provider, access: Access, sending: Sending, tmp_path: Path
) -> None:
    allow("touch", "open('was-run', 'w')", words=["{migration}"], holes=["migration"])
    outcome = runner.apply(access, run("touch", migration=value), sending)
    assert outcome.kind is OutcomeKind.REJECTED
    assert "must fit" in outcome.message
    assert not (tmp_path / "was-run").exists()


@pytest.mark.parametrize("arguments", [{}, {"other": "x"}, {"migration": "x", "other": "y"}], ids=str)
def test_missing_and_surplus_arguments_are_refused(
    arguments: dict[str, str], allow: Allow, runner: Provider, access: Access, sending: Sending
) -> None:
    allow("down", words=["{migration}"], holes=["migration"])
    assert runner.apply(access, run("down", **arguments), sending).kind is OutcomeKind.REJECTED


# --- how it ends -----------------------------------------------------------------------------------------------------


def test_the_exit_code_and_the_last_lines_are_told_without_secrets(
    allow: Allow, runner: Provider, access: Access, sending: Sending, log: list[str]
) -> None:
    secret = ADDRESS.split(":")[2].split("@")[0]
    allow("tell", f"import os; print('\\x1b[31mred\\x1b[0m', os.environ['DATABASE_URL']); print('pw={secret}');"
                  "print('other://u:hunter2@host/x'); print('done \\x07')")  # fmt: skip
    outcome = runner.apply(access, run("tell"), sending)
    assert outcome.kind is OutcomeKind.SUCCEEDED
    assert outcome.evidence == {"exit_code": 0, "output": ["red •••", "pw=•••", "other://u:•••@host/x", "done"]}
    assert "It says last: “done”" in outcome.message
    assert secret not in "".join(log) + repr(outcome)
    assert any(line.startswith("→") for line in log)
    assert runner.verify(access, run("tell"), sending).proof is Proof.SATISFIED


def test_an_output_of_any_length_is_bounded(allow: Allow, runner: Provider, access: Access, sending: Sending) -> None:
    allow("flood", "import sys\nfor n in range(30000): print('line', n, 'x' * 300)")
    outcome = runner.apply(access, run("flood"), sending)
    assert outcome.kind is OutcomeKind.SUCCEEDED, outcome.message
    assert len(repr(outcome.evidence)) < 20_000
    assert outcome.evidence["output"][-1].startswith("line 29999")


def test_a_failure_nobody_knows_may_have_gone_half_its_way(
    allow: Allow, runner: Provider, access: Access, sending: Sending
) -> None:
    allow("fail", "import sys; print('boom'); sys.exit(7)")
    outcome = runner.apply(access, run("fail"), sending)
    assert (outcome.kind, outcome.needs_operator) == (OutcomeKind.AMBIGUOUS, True)
    assert "ended with 7" in outcome.message


def test_a_process_that_was_killed_is_unknown(allow: Allow, runner: Provider, access: Access, sending: Sending) -> None:
    allow("die", "import os; os.kill(os.getpid(), 9)")
    outcome = runner.apply(access, run("die"), sending)
    assert outcome.kind is OutcomeKind.AMBIGUOUS
    assert "ended by signal 9" in outcome.message


STUBBORN = """
import os, signal, subprocess, sys, time
signal.signal(signal.SIGTERM, signal.SIG_IGN)
child = subprocess.Popen([sys.executable, "-c", "import time; time.sleep(60)"])
open("pids", "w").write(f"{os.getpid()} {child.pid}")
print("working", flush=True)
time.sleep(60)
"""


def test_at_the_deadline_the_whole_group_is_ended_and_the_end_is_unknown(
    allow: Allow, runner: Provider, access: Access, sending: Sending, tmp_path: Path
) -> None:
    allow("hang", STUBBORN, timeout_seconds=1)
    began = time.monotonic()
    outcome = runner.apply(access, run("hang"), sending)
    assert outcome.kind is OutcomeKind.AMBIGUOUS
    assert "ended with all it had started" in outcome.message
    assert time.monotonic() - began < 4
    assert [pid for pid in (tmp_path / "pids").read_text().split() if alive(int(pid))] == []


class Cancelled(Course):
    """A course that wants the end as soon as the command has said something."""

    def __init__(self) -> None:
        self.told: list[str] = []

    def tell(self, line: str) -> None:
        self.told.append(line)

    def why_end(self) -> str:
        return "Its rollback was cancelled." if self.told else ""


def test_a_command_whose_end_is_wanted_is_ended_with_its_group(
    allow: Allow, runner: Provider, access: Access, tmp_path: Path
) -> None:
    allow("hang", STUBBORN, timeout_seconds=60)
    course = Cancelled()
    outcome = runner.apply(access, run("hang"), Sending("idem-1", "attempt-1", "m", "why", 60.0, course=course))
    assert (outcome.kind, outcome.needs_operator) == (OutcomeKind.AMBIGUOUS, True)
    assert "with all it had started. Its rollback was cancelled." in outcome.message
    assert course.told == ["working"]
    assert [pid for pid in (tmp_path / "pids").read_text().split() if alive(int(pid))] == []


def test_a_command_ends_with_the_worker_that_was_killed(tmp_path: Path) -> None:
    (tmp_path / "hang.py").write_text(STUBBORN)
    line = [sys.executable, "-I", str(tmp_path / "hang.py")]
    code = (
        f"from apps.providers.adapters.command import processes; processes.run({line!r}, {str(tmp_path)!r}, {{}}, 60)"
    )
    worker = subprocess.Popen([sys.executable, "-c", code])
    pids = tmp_path / "pids"
    until = time.monotonic() + 20
    while not (pids.exists() and pids.read_text()) and time.monotonic() < until:
        time.sleep(0.02)  # another process decides
    worker.kill()
    worker.wait()
    assert [pid for pid in pids.read_text().split() if alive(int(pid))] == []


def test_an_allowed_command_has_the_time_that_the_operators_file_gives_it_and_its_copy(
    allow: Allow, runner: Provider, access: Access
) -> None:
    allow("dump", timeout_seconds=600)
    allow("down", timeout_seconds=1800, copy_first="dump")
    assert runner.call_seconds(access, run("down")) == 2400 + 2 * processes.GRACE_SECONDS
    assert runner.call_seconds(access, run("unheard")) == 0


def alive(pid: int) -> bool:
    """Say whether a process runs on; a signal takes a moment to arrive, and one that waits to be counted is over."""
    until = time.monotonic() + 2
    while time.monotonic() < until:
        try:
            os.kill(pid, 0)
        except ProcessLookupError:
            return False
        stat = Path(f"/proc/{pid}/stat")  # Linux tells more: without an init nobody counts an orphan
        if stat.exists() and stat.read_text().rpartition(")")[2].split()[0] == "Z":
            return False
        time.sleep(0.01)
    return True


def test_what_a_command_leaves_behind_is_ended_with_it(
    allow: Allow, runner: Provider, access: Access, sending: Sending, tmp_path: Path
) -> None:
    source = "import subprocess, sys; p = subprocess.Popen([sys.executable, '-c', 'import time; time.sleep(60)'])"
    allow("leave", f"{source}\nopen('pid', 'w').write(str(p.pid))")
    assert runner.apply(access, run("leave"), sending).kind is OutcomeKind.SUCCEEDED
    assert not alive(int((tmp_path / "pid").read_text()))


def test_a_program_that_is_not_there_is_not_sent(
    allow: Allow, runner: Provider, access: Access, sending: Sending, tmp_path: Path
) -> None:
    allow("gone")
    (tmp_path / "gone").unlink()
    assert runner.apply(access, run("gone"), sending).kind is OutcomeKind.NOT_SENT
    assert "is not a program here" in " ".join(finding.message for finding in runner.check(access))


def test_a_withdrawn_permission_starts_nothing(allow: Allow, runner: Provider, access: Access, tmp_path: Path) -> None:
    allow("touch", "open('was-run', 'w')")
    held = Sending("idem-1", "attempt-1", "m", "why", permit=lambda: False)
    assert runner.apply(access, run("touch"), held).kind is OutcomeKind.NOT_SENT
    assert not (tmp_path / "was-run").exists()


def test_a_copy_is_kept_first_and_without_it_nothing_else_runs(
    allow: Allow, runner: Provider, access: Access, sending: Sending, tmp_path: Path
) -> None:
    allow("dump", "open('order', 'a').write('dump ')", title="Dump the database")
    allow("down", "open('order', 'a').write('down ')", copy_first="dump")
    assert runner.apply(access, run("down"), sending).kind is OutcomeKind.SUCCEEDED
    assert (tmp_path / "order").read_text() == "dump down "
    lock = runner.airlock(access, run("down"))
    assert lock is not None
    assert lock.safety_copy == "“Dump the database” runs first; without it nothing else."
    allow("dump", "import sys; sys.exit('disk full')", title="Dump the database")
    outcome = runner.apply(access, run("down"), sending)
    assert outcome.kind is OutcomeKind.REJECTED
    assert "disk full" in outcome.message
    assert (tmp_path / "order").read_text() == "dump down "


# --- the tools' own words --------------------------------------------------------------------------------------------

UNOPENED = 'connection failed: connection to server at "127.0.0.1", port 5432 failed: Connection refused'
SAID = [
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
    ("django", 1, f"Running migrations:\n{UNOPENED}", OutcomeKind.REJECTED),
    ("django", 1, f"  Unapplying shop.0002_more... OK\n{UNOPENED}", OutcomeKind.AMBIGUOUS),
    ("alembic", 1, f"Traceback\n{UNOPENED}", OutcomeKind.REJECTED),
    ("alembic", 1, f"INFO Running downgrade r2 -> r1\n{UNOPENED}", OutcomeKind.AMBIGUOUS),
    ("golang-migrate", 0, "no change", OutcomeKind.SUCCEEDED),
    ("golang-migrate", 1, "error: Dirty database version 1. Fix and force version.", OutcomeKind.REJECTED),
    ("golang-migrate", 2, "flag provided but not defined: -x\nUsage: migrate OPTIONS COMMAND", OutcomeKind.REJECTED),
    ("golang-migrate", 2, "panic: runtime error\ngoroutine 1 [running]:", OutcomeKind.AMBIGUOUS),
    ("flyway", 1, "ERROR: Flyway Teams Edition or Flyway Enterprise Edition upgrade required", OutcomeKind.REJECTED),
    ("psql", 0, "COMMIT", OutcomeKind.SUCCEEDED),
    ("psql", 1, "down.sql: No such file or directory", OutcomeKind.REJECTED),
    ("psql", 2, "server closed the connection unexpectedly", OutcomeKind.AMBIGUOUS),
    ("psql", 2, f"psql: error: {UNOPENED[len('connection failed: '):]}", OutcomeKind.REJECTED),
    ("psql", 3, "ERROR: relation does not exist", OutcomeKind.REJECTED),
    ("drizzle", 1, "Error", OutcomeKind.AMBIGUOUS),
    ("other", 0, "", OutcomeKind.SUCCEEDED),
]  # fmt: skip


@pytest.mark.parametrize(("tool", "code", "output", "kind"), SAID, ids=[f"{s[0]}-{s[1]}-{s[2][:24]}" for s in SAID])
def test_a_tools_exit_code_and_words_are_understood(tool: str, code: int, output: str, kind: OutcomeKind) -> None:
    assert tools.judge(tools.TOOLS[tool], code, output)[0] is kind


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
def test_a_failed_script_is_taken_back_whole_only_where_it_ends_no_transaction_by_itself(
    script: str, kind: OutcomeKind, allow: Allow, runner: Provider, access: Access, sending: Sending, tmp_path: Path
) -> None:
    (tmp_path / "down.sql").write_text(script)
    words = [*tools.TOOLS["psql"].needs, "-fdown.sql"]
    allow("migrate", "import sys; print('ERROR: there is no table'); sys.exit(3)", tool="psql", words=words)
    outcome = runner.apply(access, run("migrate"), sending)
    assert outcome.kind is kind, outcome.message
    assert ("Nothing was changed" in outcome.message) is (kind is OutcomeKind.REJECTED)


NEVER = [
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
ALLOWED = [
    ("rails", ["db:migrate:down", "VERSION=20260301"]),
    ("rails", ["db:rollback:primary"]),
    ("alembic", ["downgrade", "base_prices"]),
    ("golang-migrate", ["-path", "x", "down", "1"]),
    ("supabase", ["migration", "repair"]),
]


def test_what_destroys_more_than_it_takes_back_cannot_be_allowed_in_any_spelling() -> None:
    assert [(tool, words) for tool, words in NEVER if not unfit(tools.TOOLS[tool], ["/bin/it", *words])] == []
    assert [(tool, words) for tool, words in ALLOWED if unfit(tools.TOOLS[tool], ["/bin/it", *words])] == []


SLIPS = """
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
FINE = """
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


def test_a_tool_is_known_whatever_stands_before_it() -> None:
    """As `other`, which an operator's file says of a command when it says nothing."""
    slips, fine = ([shlex.split(line) for line in text.strip().splitlines()] for text in (SLIPS, FINE))
    assert [line for line in slips if not unfit(tools.TOOLS["other"], line)] == []
    assert [line for line in fine if unfit(tools.TOOLS["other"], line)] == []


def test_a_variable_of_the_place_counts_as_one_before_the_command(
    allow: Allow, runner: Provider, access: Access, sending: Sending, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setitem(PLACE["set"], "VERSION", "0")  # type: ignore[arg-type]
    allow("all", tool="rails", words=["db:migrate"])
    assert "never allowed" in runner.apply(access, run("all"), sending).message


def test_an_argument_cannot_make_an_allowed_command_one_that_never_is(
    allow: Allow, runner: Provider, access: Access, sending: Sending, tmp_path: Path
) -> None:
    words = ["migrate", "shop", "{migration}"]
    allow("back", "open('was-run', 'w')", tool="django", words=words, holes=["migration"])
    outcome = runner.apply(access, run("back", migration="zero"), sending)
    assert (outcome.kind, "never allowed" in outcome.message) == (OutcomeKind.REJECTED, True)
    assert not (tmp_path / "was-run").exists()


# --- who may, and the file -------------------------------------------------------------------------------------------


def test_nothing_runs_until_the_operator_names_a_file(
    allow: Allow, runner: Provider, access: Access, sending: Sending, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.delenv("COMMANDS_FILE")
    assert "switched off" in runner.problems(run("nothing"))[0]
    assert runner.apply(access, run("nothing"), sending).kind is OutcomeKind.REJECTED
    assert "COMMANDS_FILE" in runner.check(access)[0].message
    assert runner.examine(access, Call("read", {"command": "nothing"})).holds is None


@pytest.mark.parametrize(("place", "key"), [("shop", "wrong"), ("shop", ""), ("other", KEY)])
def test_a_place_is_opened_by_its_key_alone(
    place: str, key: str, allow: Allow, runner: Provider, access: Access, sending: Sending
) -> None:
    stranger = Access("", {"place": place}, {**access.credentials, "key": key})
    outcome = runner.apply(stranger, run("nothing"), sending)
    assert outcome.kind is OutcomeKind.REJECTED
    assert "or the key is not its key" in outcome.message
    assert runner.check(stranger)[0].level == "error"


def test_a_file_that_others_can_write_is_not_believed(
    allow: Allow, runner: Provider, access: Access, sending: Sending
) -> None:
    Path(os.environ["COMMANDS_FILE"]).chmod(0o620)
    outcome = runner.apply(access, run("nothing"), sending)
    assert outcome.kind is OutcomeKind.REJECTED
    assert "written by others" in outcome.message


@pytest.mark.parametrize("given", [{}, {"DATABASE_URL": ADDRESS, "LD_PRELOAD": "/tmp/x.so"}], ids=["less", "more"])
def test_a_connection_gives_exactly_the_variables_that_are_asked_for(
    given: dict[str, str], allow: Allow, runner: Provider, access: Access, sending: Sending
) -> None:
    other = Access("", access.settings, {**access.credentials, "environment": given})
    assert runner.apply(other, run("nothing"), sending).kind is OutcomeKind.REJECTED


BAD = [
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


@pytest.mark.parametrize("said", BAD, ids=str)
def test_a_file_with_a_flaw_allows_nothing(
    said: dict[str, Any], allow: Allow, runner: Provider, access: Access, sending: Sending
) -> None:
    allow("flawed", **said)
    assert runner.apply(access, run("nothing"), sending).kind is OutcomeKind.REJECTED
    assert runner.check(access)[0].level == "error"


def test_an_unknown_command_keeps_the_plan_from_being_made(allow: Allow, runner: Provider, access: Access) -> None:
    lock = runner.airlock(access, run("unheard"))
    assert lock is not None
    assert "“unheard” is not an allowed command here; allowed: nothing." in lock.refusals[0]


def test_what_a_command_changes_cannot_be_observed(allow: Allow, runner: Provider, access: Access) -> None:
    assert runner.observe(access, run("nothing")).seen is Seen.UNREADABLE


def test_arguments_are_an_object_of_texts(allow: Allow, runner: Provider, access: Access) -> None:
    assert runner.problems(Call("run", {"command": "nothing", "arguments": ["x"]}))
    assert runner.problems(Call("run", {"command": "nothing", "arguments": {"x": 7}}))


@pytest.mark.parametrize(
    ("name", "more", "holds"),
    [
        ("status", {}, False),
        ("status", {"exit_code": 1}, True),
        ("status", {"exit_code": 1, "contains": "have not yet been applied"}, True),
        ("status", {"exit_code": 1, "contains": "up to date"}, False),
        ("nothing", {}, None),
    ],
)
def test_a_command_that_only_reads_can_be_asked_as_proof(
    name: str, more: dict[str, Any], holds: bool | None, allow: Allow, runner: Provider, access: Access
) -> None:
    allow(
        "status", "import sys; print('1 migration have not yet been applied'); sys.exit(1)", tool="prisma", reads=True
    )
    assert runner.examine(access, Call("read", {"command": name, **more})).holds is holds


@pytest.mark.django_db
def test_a_connection_has_no_address(allow: Allow, access: Access) -> None:
    made = lifecycle.connect(
        OrganisationFactory(), by=SYSTEM, name="Shop", provider="command",
        settings=access.settings, credentials=access.credentials,
    )  # fmt: skip
    assert made.base_url == ""
