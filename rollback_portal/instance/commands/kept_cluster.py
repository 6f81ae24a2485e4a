"""The Postgres cluster that each run of the tests begins with a copy of: kept until a migration changes."""

import fcntl
import os
import shutil
import subprocess
import tempfile
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

from rollback_portal.instance import children, environment, preparation, privileges
from rollback_portal.instance import keys as secret_keys
from rollback_portal.instance.children import Child
from rollback_portal.instance.data_dir import ROOT, Places
from rollback_portal.instance.databases.servers import Servers, remove_sockets
from rollback_portal.instance.environment import Door
from rollback_portal.instance.supervisor import Supervisor
from rollback_portal.instance.terminal import Trouble, step

KEPT = ROOT / ".data-test" / "clusters"
AT_MOST = 3  # clusters that stay: branches that one goes back and forth between
# What the migrated tables follow from; the migrations take their tools from the timeline.
READS = (
    "apps/*/migrations/*.py",
    "apps/timeline/**/*.py",
    "tests/template.py",
    "rollback_portal/instance/databases/postgres.py",
    "programs.lock",
    "requirements.lock",
)
MIGRATE = (children.PYTHON, "-m", "tests.template")


def move_in(places: Places) -> dict[str, str]:
    """Put a copy of the kept cluster into the data directory, making the cluster if need be; returns its secrets."""
    kept = KEPT / preparation.fingerprint([], reads=READS)[:16]
    KEPT.mkdir(parents=True, exist_ok=True)
    with _held(fcntl.LOCK_SH):
        if kept.exists():
            return _copied(kept, places)
    with _held(fcntl.LOCK_EX):
        if not kept.exists():  # else another run has made it meanwhile
            _make(kept)
        return _copied(kept, places)


@contextmanager
def _held(how: int) -> Iterator[None]:
    with (KEPT / "lock").open("w") as lock:
        fcntl.flock(lock, how)
        yield


def _copied(kept: Path, places: Places) -> dict[str, str]:
    kept.touch()  # the longest unused one goes first
    house = privileges.housing(places.databases, privileges.runner(places.databases))
    _copy(kept / "postgres", house / "postgres")
    shutil.copy(kept / "keys", places.keys)
    return secret_keys.keys(places.keys, databases=places.databases)


def _make(kept: Path) -> None:
    """Migrate a new cluster and keep it whole or not at all: what a killed run leaves is a draft."""
    for draft in KEPT.glob("draft-*"):
        shutil.rmtree(draft)
    for old in sorted(KEPT.glob("[0-9a-f]*/"), key=lambda each: each.stat().st_mtime)[: 1 - AT_MOST]:
        shutil.rmtree(old)
    draft = Path(tempfile.mkdtemp(prefix="draft-", dir=KEPT))
    places = Places(Path(tempfile.mkdtemp(prefix="rollback-portal-test-")))
    places.data.chmod(0o711)  # as root, the databases' user passes through
    try:
        with step("Migrating a database for the tests, which is kept"):
            places.make()
            with places.held("test"):
                _migrate(places)
            _copy(places.databases.resolve() / "postgres", draft / "postgres")
            shutil.copy(places.keys, draft / "keys")
            draft.rename(kept)
    finally:
        remove_sockets(places)
        places.empty()
        shutil.rmtree(places.data)


def _migrate(places: Places) -> None:
    secrets = secret_keys.keys(places.keys, databases=places.databases)
    databases = Servers(places, secrets, throwaway=True)
    with Supervisor(places) as supervisor:
        databases.start(supervisor)
        described = environment.surroundings(places, Door("127.0.0.1", 8000, "up"), secrets)
        supervisor.run_once(Child("prepare", MIGRATE, {**os.environ, **described, **databases.addresses()}))


def _copy(source: Path, target: Path) -> None:
    """Copy a folder with its owners, by reference where the disk can."""
    done = subprocess.run(["/bin/cp", "-a", str(source), str(target)], capture_output=True, text=True)
    if done.returncode:
        raise Trouble(f"the tests' database could not be copied. No test was run.\n{done.stderr.strip()[-600:]}")
