"""bin/test: all tests, or those of the paths given, on an embedded Postgres and Valkey that end with the run."""

import os
import shutil
import sys
import tempfile
import time
from pathlib import Path

from rollback_portal.instance import children, environment, processes
from rollback_portal.instance.commands import kept_cluster
from rollback_portal.instance.commands.browser import chromium
from rollback_portal.instance.commands.foreground import foreground
from rollback_portal.instance.data_dir import MARK, ROOT, InUse, Places
from rollback_portal.instance.databases import servers
from rollback_portal.instance.databases.servers import Servers
from rollback_portal.instance.environment import Door
from rollback_portal.instance.supervisor import Supervisor
from rollback_portal.instance.terminal import Stopped, Trouble, give_up

PREFIX = "rollback-portal-test-"
LEFT_OVER_AFTER = 60.0  # seconds; younger folders may belong to a run that is just starting
# What the caller's shell says of some instance has no say in the tests.
NOT_OURS = (
    "DATABASE_URL",
    "DATABASE_OWNER_URL",
    "REDIS_URL",
    "SECRET_KEY",
    "ENCRYPTION_KEYS",
    "ALLOWED_HOSTS",
    "BASE_URL",
    "OUTBOUND_ALLOW",
    "SQL_SCRIPTS",
    "COMMANDS_FILE",
    "HTTPS_PROXY",
    "https_proxy",
    "PORTAL_DATA_DIR",
    "PORTAL_SIMULATORS_URL",
    "PYTHONDONTWRITEBYTECODE",  # hundreds of processes import the same files: each is compiled once
)
PYTEST = (children.PYTHON, "-m", "pytest")


def main(arguments: list[str]) -> int:
    """Run pytest with the arguments; returns its exit code."""
    for name in NOT_OURS:
        os.environ.pop(name, None)
    _remove_left_overs()
    folder = Path(tempfile.mkdtemp(prefix=PREFIX))
    folder.chmod(0o711)  # as root, the databases' user passes through
    places = Places(folder)
    try:
        browser = "" if "--quick" in arguments else chromium()  # tests/quick.py runs no browser test
        places.make()
        with places.held("test"):
            return _with_servers(places, browser, arguments)
    except Trouble as trouble:
        give_up("test", trouble)
    except Stopped:
        return 130
    finally:
        _remove(places)


def _with_servers(places: Places, browser: str, arguments: list[str]) -> int:
    secrets = kept_cluster.move_in(places)
    databases = Servers(places, secrets, throwaway=True)
    with Supervisor(places) as supervisor:
        databases.start(supervisor)
        described = environment.surroundings(places, Door("127.0.0.1", 8000, "up"), secrets)
        env = {**os.environ, **described, **databases.addresses(), "CHROMIUM": browser}
        return foreground((*PYTEST, *_in_parallel(arguments), *arguments), env)


def _in_parallel(arguments: list[str]) -> tuple[str, ...]:
    """Use every core for all tests, but for those of some paths one process, which answers sooner.

    Two cores have work for three processes, as one of them often waits for a browser or a server. The caller may say
    how many, or debug.
    """
    said = any(word.startswith(("-n", "--numprocesses", "--pdb", "--trace")) for word in arguments)
    said = said or any((ROOT / word.partition("::")[0]).exists() for word in arguments)
    cores = os.cpu_count() or 1
    return () if said else ("-n", str(cores + cores // 2))


def _remove_left_overs() -> None:
    """Remove what runs that were killed have left in the temporary folder."""
    for folder in Path(tempfile.gettempdir()).glob(f"{PREFIX}*"):
        try:
            status = folder.stat()
            if status.st_uid != os.geteuid() or time.time() - status.st_mtime < LEFT_OVER_AFTER:
                continue
            places = Places(folder)
            if not (folder / MARK).exists():
                _remove(places)
                continue
            with places.held("test"):
                processes.end_orphans(places.run)
                _remove(places)
        except (OSError, InUse):
            continue  # somebody else's, or in use


def _remove(places: Places) -> None:
    if places.run.exists():
        servers.remove_sockets(places)
    if places.data.exists():
        places.empty()
    shutil.rmtree(places.data, ignore_errors=True)


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
