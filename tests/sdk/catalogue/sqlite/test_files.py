"""Reading returns the last committed schema, and leaves the application and its files alone."""

import os
import random
import shutil
import tempfile

import pytest

from rollback_portal.runner.sqlite import catalogue, pages
from rollback_portal.runner.sqlite.pages import PageReader
from rollback_portal.runner.sqlite.schema import Schema
from rollback_portal.runner.targets.base import JobRejectedError
from tests.sdk.catalogue.sqlite.helpers import connect, migrate, take_snapshot

MODES = ("delete", "truncate", "persist", "wal")
SCHEMA = """
CREATE TABLE orders (id integer PRIMARY KEY, note text);
CREATE TABLE knex_migrations (name text);
INSERT INTO knex_migrations VALUES ('first');
"""
MIGRATION = "ALTER TABLE orders ADD currency text; INSERT INTO knex_migrations VALUES ('second');"
FILL = "INSERT INTO orders (note) VALUES (zeroblob(200000));"


@pytest.fixture
def path(tmp_path, monkeypatch):
    monkeypatch.setattr(catalogue, "RETRY_SECONDS", 0)
    monkeypatch.setattr(tempfile, "tempdir", str(tmp_path))
    (tmp_path / "data").mkdir()
    return tmp_path / "data" / "shop #1?.db"


def list_files(directory):
    """Return each file's content and change time, which a new owner or mode would update."""
    return {path: (path.is_file() and path.read_bytes(), path.stat().st_ctime_ns) for path in directory.rglob("*")}


def is_migrated(path):
    snapshot = take_snapshot(path)
    has_column = "column:public.orders.currency" in snapshot.objects
    assert snapshot.histories[0].entries == (("first", "second") if has_column else ("first",))
    return has_column


@pytest.mark.parametrize("mode", MODES)
def test_files_of_running_crashed_and_stopped_applications_are_untouched(tmp_path, path, mode):
    def check(database):
        files = list_files(tmp_path)
        assert is_migrated(database)
        assert list_files(tmp_path) == files

    with connect(path) as application:
        application.executescript(f"PRAGMA journal_mode = {mode}; {SCHEMA} {MIGRATION}")
        check(path)
        crashed = shutil.copytree(path.parent, tmp_path / "crashed", ignore=shutil.ignore_patterns("*-shm"))
    check(crashed / path.name)
    check(path)


@pytest.mark.parametrize("synchronous", ["off", "full"])
@pytest.mark.parametrize("mode", MODES)
def test_uncommitted_migration_is_ignored_after_it_has_reached_the_disk(path, mode, synchronous):
    with connect(path) as application:
        application.executescript(f"PRAGMA journal_mode = {mode}; {SCHEMA} {FILL} PRAGMA synchronous = {synchronous}")
        application.executescript(f"PRAGMA cache_size = 5; BEGIN EXCLUSIVE; {FILL} {MIGRATION} {FILL}")
        assert any(b"second" in file.read_bytes() for file in path.parent.iterdir())
        assert not is_migrated(path)
        application.execute("COMMIT")
        assert is_migrated(path)


@pytest.mark.parametrize("mode", MODES)
def test_application_writes_and_migrates_during_a_read(path, mode, monkeypatch):
    scripts = [MIGRATION]
    copy_tree = PageReader.copy_tree

    def copy_and_write(*arguments):
        copy_tree(*arguments)
        script = scripts.pop() if scripts else FILL
        application.executescript(f"BEGIN EXCLUSIVE; {script} COMMIT")
        is_busy, *_ = application.execute("PRAGMA wal_checkpoint(TRUNCATE)").fetchone()
        assert not is_busy

    monkeypatch.setattr(PageReader, "copy_tree", copy_and_write)
    with connect(path) as application:
        application.executescript(f"PRAGMA journal_mode = {mode}; {SCHEMA}")
        assert is_migrated(path)


def test_torn_commit_in_the_wal_is_ignored(path):
    with connect(path) as application:
        application.executescript(f"PRAGMA journal_mode = wal; {SCHEMA} BEGIN; {MIGRATION} COMMIT")
        wal = path.with_name(f"{path.name}-wal")
        wal.write_bytes(wal.read_bytes()[:-8] + bytes(8))
        assert not is_migrated(path)


@pytest.mark.parametrize("seed", range(12))
def test_partial_copy_gives_the_same_records_as_the_database(path, seed):
    rng = random.Random(seed)
    with connect(path) as application:
        application.executescript(f"""
            PRAGMA page_size = {(512, 4096, 65536)[seed % 3]}; PRAGMA auto_vacuum = {rng.randrange(3)};
            PRAGMA encoding = '{rng.choice(["UTF-8", "UTF-16le", "UTF-16be"])}';
            PRAGMA journal_mode = {("delete", "wal")[seed % 2]}; PRAGMA wal_autocheckpoint = 40;
            CREATE TABLE knex_migrations (name text PRIMARY KEY) {rng.choice(["", "WITHOUT ROWID"])};
        """)
        for number in range(40):
            text = "é" * rng.randrange(3000)
            application.execute(f"CREATE TABLE t{number} (note text DEFAULT '{text}' UNIQUE)")
            application.execute("INSERT INTO knex_migrations VALUES (?)", [f"{number}{text}"])
            application.execute(rng.choice([f"DROP TABLE IF EXISTS t{rng.randrange(40)}", "ANALYZE"]))
        assert catalogue.read_records(path) == list(Schema(application).iter_records())


def test_rows_are_not_copied_and_bodies_are_digested(tmp_path, path, monkeypatch):
    script = """
        CREATE TABLE users (token text DEFAULT 'hunter2');
        CREATE VIEW admins AS SELECT token, 'hunter2', token = 'hunter2' FROM users WHERE token = 'hunter2';
        CREATE TRIGGER notify AFTER INSERT ON users BEGIN SELECT 'hunter2'; END;
        CREATE VIRTUAL TABLE search USING fts5(hunter2);
        INSERT INTO users VALUES ('private row');
    """
    assert "hunter2" not in migrate(path, script).to_json()
    monkeypatch.setattr(Schema, "iter_records", lambda self: [file.read_bytes() for file in tmp_path.glob("*schema*")])
    [copy] = catalogue.read_records(path)
    assert b"private row" not in copy


def test_schema_that_needs_the_applications_extensions_is_read(path):
    script = """
        CREATE TABLE posts (title text COLLATE natural_order UNIQUE CHECK (slugify(title)), slug AS (slugify(title)));
        CREATE INDEX by_slug ON posts (slugify(title));
        PRAGMA writable_schema = ON;
        INSERT INTO sqlite_master VALUES ('table', 'v', 'v', 0, 'CREATE VIRTUAL TABLE v USING vec0(e float[8])');
    """
    assert {"index:public.posts.by_slug", "table:public.v"} <= migrate(path, script).objects.keys()


def test_single_file_mount_is_refused_only_in_wal_mode(path):
    migrate(path, SCHEMA)
    assert catalogue.read_records(path, is_file_mount=True)
    migrate(path, "PRAGMA journal_mode = wal")
    with pytest.raises(JobRejectedError):
        catalogue.read_records(path, is_file_mount=True)


@pytest.mark.parametrize(
    "damage",
    [
        pytest.param(lambda path: path.unlink(), id="missing"),
        pytest.param(lambda path: path.write_bytes(b""), id="empty"),
        pytest.param(lambda path: os.truncate(path, 18), id="truncated"),
        pytest.param(lambda path: path.write_bytes(path.read_bytes().replace(b"TABLE", b"GRAPH")), id="newer syntax"),
        pytest.param(lambda path: path.with_name(f"{path.name}-wal").symlink_to(path), id="link"),
        pytest.param(lambda path: os.mkfifo(f"{path}-journal"), id="pipe"),
    ],
)
def test_unreadable_file_is_refused(path, damage):
    migrate(path, SCHEMA)
    damage(path)
    with pytest.raises(JobRejectedError):
        catalogue.read_records(path)


def test_randomly_damaged_file_is_read_or_refused(path, monkeypatch):
    monkeypatch.setattr(catalogue, "MAX_ATTEMPTS", 1)
    migrate(path, f"PRAGMA page_size = 512; {SCHEMA} CREATE TABLE t (a UNIQUE REFERENCES orders CHECK (a > 0))")
    original = path.read_bytes()
    rng = random.Random(0)
    outcomes = set()
    for _ in range(300):
        content = bytearray(original)
        content[rng.randrange(512)] = rng.randrange(256)
        path.write_bytes(content)
        try:
            outcomes.add(bool(take_snapshot(path).objects))
        except JobRejectedError:
            outcomes.add(False)
    assert outcomes == {True, False}


def test_directory_that_became_a_link_is_not_followed(tmp_path):
    (tmp_path / "other").mkdir()
    (tmp_path / "other" / "db").write_bytes(pages.DATABASE_MAGIC)
    (tmp_path / "data").symlink_to("other")

    assert pages.is_database(tmp_path / "other" / "db")
    with pytest.raises(NotADirectoryError):
        pages.is_database(tmp_path / "data" / "db")
