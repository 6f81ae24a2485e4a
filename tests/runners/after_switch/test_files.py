"""Which of the files that an after_switch command names are part of its fingerprint."""

from __future__ import annotations

import hashlib
import json

import pytest

from rollback_portal.runner.compose import after_switch
from rollback_portal.runner.compose.target import parse_target


def get_fingerprint(directory, line):
    table = {"directory": str(directory), "after_switch": ["/bin/sh", "-c", line]}
    return parse_target("shop", table).after_switch.summarise().fingerprint


def is_bound(directory, line, name, prefix=""):
    path = directory / name
    path.parent.mkdir(exist_ok=True)
    path.write_text(f"{prefix}reviewed")
    reviewed = get_fingerprint(directory, line)
    path.write_text(f"{prefix}edited")
    return get_fingerprint(directory, line) != reviewed


@pytest.mark.parametrize(
    ("line", "name"),
    [
        ("npx tsx scripts/refill.ts", "scripts/refill.ts"),
        ("npx tsx env.ts", "env.ts"),
        ("ansible-playbook after.yml", "after.yml"),
        ("ansible-playbook env.yml", "env.yml"),
        ("ansible-playbook site.yml -e @vars.json", "vars.json"),
        ("flock deploy.lock -c './refill --all'", "refill"),
        ("""su app -c "sh -c 'cd deploy && awk -f fix.awk'" """, "deploy/fix.awk"),
        ("make -C deploy --file=Tasks", "deploy/Tasks"),
        ("docker run -v ./task.lua:/task.lua:ro tools", "task.lua"),
        ("docker compose -f live.yml exec db psql -f fix", "fix"),
        ("tee history.txt < commands.txt", "commands.txt"),
        ("redis-cli <commands.txt", "commands.txt"),
        ("deno run 'my tasks'/a\\ b", "my tasks/a b"),
        ("echo `lua task.lua`", "task.lua"),
        ("rm -f old # it's unused\nlua task.lua", "task.lua"),
        ("cp nginx.blue nginx.conf", "nginx.blue"),
        ("sh after.log", "after.log"),
        ("echo true >> task; sh task", "task"),
    ],
)
def test_named_file_is_bound(tmp_path, line, name):
    assert is_bound(tmp_path, line, name)


@pytest.mark.parametrize(
    ("line", "name"),
    [
        (". ./.env.production", ".env.production"),
        ("docker compose --env-file=live.vars up", "live.vars"),
        ("docker compose -p shop -f base.yml -f live.yml restart", "live.yml"),
        ("COMPOSE_FILE=base.yml:live.yml docker compose restart", "live.yml"),
        ("grep image compose.override.yaml", "compose.override.yaml"),
        ("pg_dump shop > dump.sql 2>&1", "dump.sql"),
        ("refill | tee -a history.txt", "history.txt"),
        ("refill --log-file=refill.log", "refill.log"),
        ("kill -HUP $(cat nginx.pid)", "nginx.pid"),
        ("rm -f cache/config.php", "cache/config.php"),
        ("cp nginx.blue nginx.conf && true", "nginx.conf"),
    ],
)
def test_file_that_deployments_or_the_command_change_is_not_bound(tmp_path, line, name):
    assert not is_bound(tmp_path, line, name)


def test_database_and_new_lock_file_are_not_bound(tmp_path):
    line = "flock deploy.lock sqlite3 shop.db vacuum"
    original = get_fingerprint(tmp_path, line)
    (tmp_path / "deploy.lock").touch()

    assert not is_bound(tmp_path, line, "shop.db", prefix="SQLite format 3\0")
    assert get_fingerprint(tmp_path, line) == original


def test_large_file_is_read_again_after_a_change(tmp_path, monkeypatch):
    monkeypatch.setattr(after_switch, "MIN_CACHED_FILE_BYTES", 1)

    assert is_bound(tmp_path, "pg_restore shop.dump", "shop.dump")


def test_complete_fingerprint_of_an_earlier_runner_is_kept(tmp_path):
    line = "test -x a.sh && ./a.sh; python3 b >> after.log"
    for name in ("a.sh", "b", "after.log"):
        (tmp_path / name).write_text(name)
    digests = [hashlib.sha256(name).hexdigest() for name in (b"a.sh", b"a.sh", b"b")]
    definition = json.dumps([["/bin/sh", "-c", line], str(tmp_path), True, [], digests])

    assert get_fingerprint(tmp_path, line) == hashlib.sha256(definition.encode()).hexdigest()[:32]
