"""A cached, migrated Postgres cluster that every test run copies. Rebuilt when a migration changes."""

import fcntl
import os
import shutil
import subprocess
import tempfile
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

from rollback_portal.instance import children, environment, keys, preparation, privileges
from rollback_portal.instance.children import ChildSpec
from rollback_portal.instance.data_dir import ROOT, DataDir
from rollback_portal.instance.databases.servers import DatabaseServers, delete_socket_dir
from rollback_portal.instance.environment import ListenAddress
from rollback_portal.instance.supervisor import Supervisor
from rollback_portal.instance.terminal import LauncherError, timed_step

CACHE_DIR = ROOT / ".data-test" / "clusters"
MAX_CACHED_CLUSTERS = 3  # enough for switching between branches
# The files that determine the migrated schema. Migrations import their helpers from the timeline app.
SCHEMA_INPUT_PATTERNS = (
    "apps/*/migrations/*.py",
    "apps/*/migrations/sql/*.sql",
    "apps/core/ids.py",
    "apps/timeline/**/*.py",
    "tests/template.py",
    "apps/portal/database/schema_baseline.*",
    "rollback_portal/instance/databases/postgres.py",
    "locks/programs.lock",
    "locks/requirements.lock",
)
MIGRATE_COMMAND = (children.PYTHON, "-m", "tests.template")


def copy_into(data_dir: DataDir) -> dict[str, str]:
    """Copy the cached cluster into the data directory, building it first if needed, and return its secrets."""
    schema_fingerprint = preparation.compute_fingerprint([], patterns=SCHEMA_INPUT_PATTERNS)
    cached_cluster = CACHE_DIR / schema_fingerprint[:16]
    CACHE_DIR.mkdir(parents=True, exist_ok=True)
    with _lock_cache(fcntl.LOCK_SH):
        if cached_cluster.exists():
            return _copy_cached_cluster(cached_cluster, data_dir)
    with _lock_cache(fcntl.LOCK_EX):
        if not cached_cluster.exists():  # another run may have built it meanwhile
            _build_cached_cluster(cached_cluster)
        return _copy_cached_cluster(cached_cluster, data_dir)


@contextmanager
def _lock_cache(lock_mode: int) -> Iterator[None]:
    with (CACHE_DIR / "lock").open("w") as lock_file:
        fcntl.flock(lock_file, lock_mode)
        yield


def _copy_cached_cluster(cached_cluster: Path, data_dir: DataDir) -> dict[str, str]:
    cached_cluster.touch()  # for least-recently-used eviction
    database_user = privileges.get_database_user(data_dir.databases)
    database_dir = privileges.ensure_database_dir(data_dir.databases, database_user)
    _copy_tree(cached_cluster / "postgres", database_dir / "postgres")
    shutil.copy(cached_cluster / "keys", data_dir.keys)
    return keys.load_or_create(data_dir.keys, databases=data_dir.databases)


def _prune_cache() -> None:
    """Delete unfinished builds and the least recently used clusters, leaving room for one new cluster."""
    for staging_dir in CACHE_DIR.glob("draft-*"):
        shutil.rmtree(staging_dir)
    clusters = CACHE_DIR.glob("[0-9a-f]*/")  # named after their schema's fingerprint
    oldest_first = sorted(clusters, key=lambda cluster: cluster.stat().st_mtime)
    keep_count = MAX_CACHED_CLUSTERS - 1
    for stale_cluster in oldest_first[:-keep_count]:
        shutil.rmtree(stale_cluster)


def _build_cached_cluster(cached_cluster: Path) -> None:
    """Build a migrated Postgres cluster for tests, and move it into the cache atomically.

    If the process is killed, the cache is left with only a "draft-" directory, which the next build deletes.
    """
    _prune_cache()
    staging_dir = Path(tempfile.mkdtemp(prefix="draft-", dir=CACHE_DIR))
    data_dir = DataDir(Path(tempfile.mkdtemp(prefix="rollback-portal-test-")))
    data_dir.root.chmod(0o711)  # if we are root, Postgres runs as another user, who must be able to enter it
    try:
        with timed_step("Building the cached test database"):
            data_dir.create()
            with data_dir.locked("test"):
                _migrate(data_dir)
            _copy_tree(data_dir.databases.resolve() / "postgres", staging_dir / "postgres")
            shutil.copy(data_dir.keys, staging_dir / "keys")
            staging_dir.rename(cached_cluster)
    finally:
        delete_socket_dir(data_dir)
        data_dir.delete_contents()
        shutil.rmtree(data_dir.root)


def _migrate(data_dir: DataDir) -> None:
    secrets = keys.load_or_create(data_dir.keys, databases=data_dir.databases)
    databases = DatabaseServers(data_dir, secrets, throwaway=True)
    with Supervisor(data_dir) as supervisor:
        databases.start(supervisor)
        # The settings need an address and a mode ("up" is the non-demo one), although nothing is served.
        listen_address = ListenAddress(host="127.0.0.1", port=8000, mode="up")
        instance_env = environment.build_instance_env(data_dir, listen_address, secrets)
        env = {**os.environ, **instance_env, **databases.get_urls()}
        supervisor.run_once(ChildSpec("prepare", MIGRATE_COMMAND, env))


def _copy_tree(source: Path, target: Path) -> None:
    """Copy a directory, preserving ownership, with reflinks if the filesystem supports them."""
    process = subprocess.run(["/bin/cp", "-a", str(source), str(target)], capture_output=True, text=True)
    if process.returncode:
        stderr_tail = process.stderr.strip()[-600:]
        raise LauncherError(f"could not copy the test database. No tests were run.\n{stderr_tail}")
