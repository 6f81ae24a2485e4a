"""An installation as docker-compose.yml makes it: its services run, and the application can write the record, and only
that, with a role that owns nothing.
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
from rollback_portal.instance.databases.servers import Servers
from tests.free_ports import a_free_port
from tests.instance.composed import Compose
from tests.instance.conftest import data_directory
from tests.instance.prometheus import prometheus, sounds
from tests.instance.watching import Driven, eventually
from tests.simulators import ask

FORBIDDEN = {
    "change a record": "UPDATE timeline_event SET text = 'nothing happened'",
    "change a hash": "UPDATE timeline_event SET hash = previous_hash",
    "remove a record": "DELETE FROM timeline_event",
    "empty the record": "TRUNCATE timeline_event CASCADE",
    "move the head": "UPDATE timeline_head SET seq = 0",
    "remove the head": "DELETE FROM timeline_head",
    "forge a head": "INSERT INTO timeline_head SELECT id, 7, 'x' FROM accounts_organisation",
    "empty the heads": "TRUNCATE timeline_head CASCADE",
    "switch a trigger off": "ALTER TABLE timeline_event DISABLE TRIGGER event_never_changes",
    "switch every trigger off": "ALTER TABLE timeline_event DISABLE TRIGGER ALL",
    "drop a trigger": "DROP TRIGGER event_is_chained ON timeline_event",
    "play a replica": "SET session_replication_role = replica",
    "rewrite the chaining": "CREATE OR REPLACE FUNCTION timeline_chain() RETURNS trigger LANGUAGE sql AS ''",
    "say that it erases": "SELECT set_config('app.erases', 'on', false); UPDATE timeline_event SET text = 'nothing'",
    "take words out by hand": """SELECT timeline_erase(id, id, 'x', '.', '[{"find": "a", "put": "o", "how": "g"}]',
        '[]', 0, 99) FROM accounts_organisation""",
    "shadow the record": "CREATE TABLE public.mine (id int)",
    "become the owner": "SET ROLE portal_owner",
    "drop the record": "DROP TABLE timeline_event CASCADE",
}
FORGED = """
INSERT INTO timeline_event (id, organisation_id, kind, text, details, visibility, actor_name, subject_kind, subject_id,
  occurred_at, seq, hash, previous_hash, body)
SELECT gen_random_uuid(), id, 'test.noted', 'forged', '{}', 'internal', 'x', 'x', 'x', now(), 1, 'x', 'x', 'x'
FROM accounts_organisation WHERE slug = 'a-team'
"""
HEAD = (
    "SELECT seq, hash FROM timeline_head JOIN accounts_organisation o ON o.id = organisation_id WHERE slug = 'a-team'"
)
TEAMS = """
from django.core.management import call_command
for letter in "ab":
    call_command("organisation", "create", f"{letter}-team", f"--name={letter}", f"--admin={letter}@example.com")
call_command("audit", "key")
"""
ERASURE = """
from django.core.management import call_command
call_command("person", "create", "zoe@example.com", "--organisation=a-team")
call_command("person", "erase", "zoe@example.com", "--organisation=a-team", "--yes")
call_command("audit", "verify")
"""


@pytest.fixture(scope="module")
def compose(plain_environment: dict[str, str]) -> Iterator[Compose]:
    """The services of docker-compose.yml, prepared."""
    with data_directory() as data, Driven("databases", data, plain_environment) as driven:
        folder = data.parent / "product"
        (folder / "bin").mkdir(parents=True)
        subprocess.run([shutil.copy(ROOT / "bin" / "secrets", folder / "bin")], capture_output=True, check=True)
        secrets = dict(line.split("=", 1) for line in (folder / ".env").read_text().splitlines())
        secrets["UVICORN_TIMEOUT_LAME_DUCK"] = "50"
        secrets["METRICS_TOKEN"] = "only-for-prometheus"
        secrets["LOG_FORMAT"] = "json"
        services = Compose(folder, driven.said, secrets, a_free_port(), Servers(driven.places, {}).fetch())
        prepared = services.run("prepare", services.command("prepare"))
        assert prepared.returncode == 0, prepared.stderr
        yield services


@pytest.fixture(scope="module")
def addresses(compose: Compose) -> dict[str, str]:
    """The environment of its commands after two organisations were made, with the owner's address of the database."""
    env = compose.environment("prepare")
    manage({**env, "DATABASE_OWNER_URL": ""}, "shell", "--no-imports", "-c", TEAMS)
    return env


def test_the_services_run_become_healthy_and_stop_and_prometheus_finds_a_dead_worker(compose: Compose) -> None:
    started = {name: compose.start(name) for name in ("web", "worker")}
    try:
        eventually(lambda: compose.is_healthy("web"), within=120, what="health of web")
        eventually(lambda: compose.is_healthy("worker"), what="health of the worker")
        with prometheus(compose.folder, watching(compose)) as address:
            sounds(address)
            started["worker"].kill()
            started["worker"].wait()
            pass_time(compose)
            sounds(address, "PortalHasNoWorker")
            assert not compose.is_healthy("worker")
            started["worker"] = compose.start("worker")
            sounds(address)
            eventually(lambda: compose.is_healthy("worker"), what="health of the worker")
        eventually(lambda: hears_sigterm(started["worker"]), what="Celery's own start")
        started["web"].send_signal(signal.SIGTERM)
        eventually(lambda: ready(compose) == (503, True), what="503 of the web process that is to end")
        assert ask(f"http://localhost:{compose.port}/accounts/login/").status == 200, "it answers everybody meanwhile"
    finally:
        started["web"].send_signal(signal.SIGINT)  # who is impatient does not wait for the balancer
        for process in started.values():
            process.send_signal(signal.SIGTERM)
        for process in started.values():
            process.wait(60)
    said = (compose.folder / "worker.log").read_text()
    assert "Warm shutdown" in said, said
    assert "Traceback" not in said, said
    of_the_web = [json.loads(line) for line in (compose.folder / "web.log").read_text().splitlines()]
    assert {line["level"] for line in of_the_web} == {"info"}, "to start and to end is no error"
    assert all(json.loads(line) for line in said.splitlines() if line and "Warm shutdown" not in line)


def ready(compose: Compose) -> tuple[int, bool]:
    """Return the status of `/readyz`, and whether the process is about to end; asked by an address, as balancers do."""
    answer = ask(f"http://localhost:{compose.port}/readyz", headers={"Host": "10.0.0.7"})
    return answer.status, answer.json()["ending"]


def hears_sigterm(process: subprocess.Popen[bytes]) -> bool:
    """Say whether a process does something of its own at SIGTERM (proc(5)); a worker polls before it is so far."""
    caught = re.search(r"SigCgt:\s*(\w+)", Path(f"/proc/{process.pid}/status").read_text())
    return bool(caught and int(caught[1], 16) >> (signal.SIGTERM - 1) & 1)


def watching(compose: Compose) -> str:
    """Return settings for Prometheus as pipelines/alerts.yml has them, which looks often and waits for nothing."""
    rules = (ROOT / "pipelines" / "alerts.yml").read_text()
    roomy = rules.replace("portal_disk_free_bytes < 1e9", "portal_disk_free_bytes < 1")  # whatever this machine has
    (compose.folder / "alerts.yml").write_text(re.sub(r"for: \d+m", "for: 0s", roomy))
    told = "\n".join(re.findall(r"^#   (.+)", rules, re.MULTILINE))
    (compose.folder / "token").write_text(compose.environment("web")["METRICS_TOKEN"])
    for theirs, ours in (
        ("/etc/prometheus/portal-token", str(compose.folder / "token")),
        ("portal.example:443", f"localhost:{compose.port}"),
        ("scheme: https", "scheme: http"),
    ):
        assert theirs in told
        told = told.replace(theirs, ours)
    often = "global: {scrape_interval: 2s, scrape_timeout: 2s, evaluation_interval: 1s}"
    return f"{often}\nrule_files: [alerts.yml]\n{told}\n"


def pass_time(compose: Compose) -> None:
    """Let what the worker has left behind grow old."""
    with psycopg.connect(compose.environment("web")["DATABASE_URL"]) as line:
        line.execute("UPDATE rollbacks_worker SET beat_at = beat_at - interval '2 minutes'")
    long_ago = time.time() - 120
    os.utime(compose.environment("worker")["WORKER_BEAT_FILE"], (long_ago, long_ago))


def manage(env: dict[str, str], *words: str) -> str:
    """Run a management command; returns what it said."""
    done = subprocess.run(
        [sys.executable, "manage.py", *words], cwd=ROOT, env=env, capture_output=True, text=True, timeout=180
    )
    assert done.returncode == 0, done.stdout + done.stderr
    return done.stdout


def refusals(address: str, deeds: Iterable[str]) -> dict[str, str | None]:
    """Try the deeds, each on a connection of its own; returns the error by deed, None where it was let happen."""
    found: dict[str, str | None] = {}
    for deed in deeds:
        with psycopg.connect(address) as line:
            try:
                line.execute(FORBIDDEN[deed])
                found[deed] = None
            except psycopg.Error as error:
                found[deed] = error.sqlstate
            line.rollback()
    return found


def test_a_preparation_that_was_interrupted_is_brought_to_its_end(addresses: dict[str, str]) -> None:
    """The tables are there, the application's rights not yet."""
    with psycopg.connect(addresses["DATABASE_OWNER_URL"]) as line:
        line.execute("REVOKE ALL ON ALL TABLES IN SCHEMA public FROM portal")
    manage(addresses, "prepare")
    with psycopg.connect(addresses["DATABASE_URL"]) as line:
        assert line.execute("SELECT count(*) FROM rollbacks_knownkeys").fetchone() == (1,)


def test_the_applications_role_cannot_change_the_record(addresses: dict[str, str]) -> None:
    assert refusals(addresses["DATABASE_URL"], FORBIDDEN) == dict.fromkeys(FORBIDDEN, "42501")


def test_the_applications_role_erases_a_person_and_nothing_else(addresses: dict[str, str]) -> None:
    with psycopg.connect(addresses["DATABASE_URL"]) as line:
        line.execute("SELECT set_config('app.erases', 'on', false)")
        assert line.execute("SELECT erases()").fetchone() == (False,), "only a function of the owner's can say so"
        with pytest.raises(psycopg.Error, match="Only somebody without access"):
            line.execute("SELECT erase_person(id) FROM accounts_person")
    said = manage({**addresses, "DATABASE_OWNER_URL": ""}, "shell", "--no-imports", "-c", ERASURE)
    assert "Erased person" in said
    assert "with an erased name" in said


def test_the_owner_is_stopped_by_the_triggers(addresses: dict[str, str]) -> None:
    deeds = ("change a record", "change a hash", "remove a record", "empty the record", "say that it erases")
    assert refusals(addresses["DATABASE_OWNER_URL"], deeds) == dict.fromkeys(deeds, "RG011")


def test_whatever_is_inserted_gets_its_number_and_hash_from_the_database(addresses: dict[str, str]) -> None:
    with psycopg.connect(addresses["DATABASE_URL"]) as line:
        before = line.execute(HEAD).fetchone()
        assert before
        line.execute(FORGED)
        line.commit()
        event = line.execute("SELECT seq, previous_hash FROM timeline_event WHERE text = 'forged'").fetchone()
    assert event == (before[0] + 1, before[1])
    assert "The record is whole" in manage({**addresses, "DATABASE_OWNER_URL": ""}, "audit", "verify")


def test_the_applications_role_can_be_told_from_an_owner(addresses: dict[str, str]) -> None:
    done = subprocess.run(
        [sys.executable, "manage.py", "doctor"], cwd=ROOT, capture_output=True, text=True, timeout=180,
        env={**addresses, "DATABASE_OWNER_URL": ""},
    )  # fmt: skip
    assert "The application's role owns nothing and cannot change the record." in done.stdout, done.stderr


def test_behind_the_second_wall_the_applications_role_sees_one_organisation(addresses: dict[str, str]) -> None:
    people = "SELECT count(DISTINCT organisation_id) FROM accounts_person"
    with psycopg.connect(addresses["DATABASE_URL"]) as line:
        one = line.execute("SELECT id FROM accounts_organisation WHERE slug = 'a-team'").fetchone()
        assert one
        assert line.execute(people).fetchone() == (2,), "workers and commands work for everybody"
        line.execute("SELECT set_config('app.organisation', %s, false)", [str(one[0])])
        assert line.execute(people).fetchone() == (1,)
        assert line.execute("SELECT DISTINCT organisation_id FROM timeline_event").fetchall() == [one]
        with pytest.raises(psycopg.errors.InsufficientPrivilege, match="row-level security"):
            line.execute("UPDATE accounts_person SET organisation_id = gen_random_uuid()")
        line.rollback()
        with pytest.raises(psycopg.errors.InsufficientPrivilege):
            line.execute("ALTER TABLE accounts_person DISABLE ROW LEVEL SECURITY")


def test_the_key_of_the_anchors_is_nowhere_in_the_database(addresses: dict[str, str]) -> None:
    key = (Path(addresses["PORTAL_DATA_DIR"]) / "anchor-key").read_text().strip()
    assert len(key) == 44
    with psycopg.connect(addresses["DATABASE_OWNER_URL"]) as line:
        tables = line.execute(
            "SELECT relname FROM pg_class WHERE relkind = 'r' AND relnamespace = 'public'::regnamespace"
        )
        for (table,) in tables.fetchall():
            assert key not in str(line.execute(f'SELECT t::text FROM "{table}" t').fetchall())


def test_the_documented_backup_is_made_and_restored(compose: Compose, addresses: dict[str, str]) -> None:
    lines = (ROOT / "docs" / "operate.md").read_text().splitlines()
    backup, restore = (line for line in lines if line.startswith("docker compose run --rm -T"))
    made = compose.as_documented(backup)
    assert made.returncode == 0, made.stderr
    with psycopg.connect(addresses["DATABASE_URL"]) as line:
        line.execute("UPDATE accounts_organisation SET name = 'Renamed since'")
    restored = compose.as_documented(restore)
    assert "2 organisations" in restored.stdout, restored.stderr
    with psycopg.connect(addresses["DATABASE_URL"]) as line:
        assert line.execute("SELECT name FROM accounts_organisation ORDER BY name").fetchall() == [("a",), ("b",)]
