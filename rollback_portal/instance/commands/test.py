"""bin/test: runs the test suite, or the given paths, against a temporary embedded Postgres and Valkey."""

import os
import shutil
import sys
import tempfile
import time
from pathlib import Path

from rollback_portal.instance import children, environment, processes
from rollback_portal.instance.commands import kept_cluster
from rollback_portal.instance.commands.foreground import run_in_foreground
from rollback_portal.instance.data_dir import MARKER_FILE, ROOT, DataDir, DataDirInUseError
from rollback_portal.instance.databases import servers
from rollback_portal.instance.databases.servers import DatabaseServers
from rollback_portal.instance.environment import ListenAddress
from rollback_portal.instance.supervisor import Supervisor
from rollback_portal.instance.terminal import LauncherError, StopRequestedError, exit_with_error

TEMP_DIR_PREFIX = "rollback-portal-test-"
STALE_AFTER_SECONDS = 60.0  # newer directories may belong to a run that is starting
# Variables from the caller's shell that must not affect the tests.
EXCLUDED_VARIABLES = (
    "DATABASE_URL",
    "DATABASE_OWNER_URL",
    "REDIS_URL",
    "SECRET_KEY",
    "ENCRYPTION_KEYS",
    "ALLOWED_HOSTS",
    "BASE_URL",
    "STATUS_PAGE_URL",
    "OUTBOUND_ALLOW",
    "SQL_SCRIPTS",
    "COMMANDS_FILE",
    "HTTPS_PROXY",
    "https_proxy",
    "PORTAL_DATA_DIR",
    "PORTAL_SIMULATORS_URL",
    "PORTAL_TIMEOUT_SCALE",
    "PORTAL_POSTGRES_BIN_DIR",
    "PYTHONDONTWRITEBYTECODE",  # hundreds of processes share the bytecode
)
PYTEST_COMMAND = (children.PYTHON, "-m", "pytest")


def main(arguments: list[str]) -> int:
    """Run pytest with the arguments and return its exit code."""
    for name in EXCLUDED_VARIABLES:
        os.environ.pop(name, None)
    _delete_stale_dirs()
    temp_dir = Path(tempfile.mkdtemp(prefix=TEMP_DIR_PREFIX))
    temp_dir.chmod(0o711)  # under root, the database user must traverse it
    data_dir = DataDir(temp_dir)
    try:
        data_dir.create()
        with data_dir.locked("test"):
            return _run_with_servers(data_dir, arguments)
    except LauncherError as error:
        exit_with_error("test", error)
    except StopRequestedError:
        return 130  # the shell's exit code for Ctrl-C
    finally:
        _delete_data_dir(data_dir)


def _run_with_servers(data_dir: DataDir, arguments: list[str]) -> int:
    """Run pytest against throwaway database servers, starting from a copy of the cached test cluster."""
    secrets = kept_cluster.copy_into(data_dir)
    databases = DatabaseServers(data_dir, secrets, throwaway=True)
    with Supervisor(data_dir) as supervisor:
        databases.start(supervisor)
        listen_address = ListenAddress(host="127.0.0.1", port=8000, mode="up")  # "up" is the regular, non-demo mode
        instance_env = environment.build_instance_env(data_dir, listen_address, secrets)
        env = {**os.environ, **instance_env, **databases.get_urls()}
        return run_in_foreground((*PYTEST_COMMAND, *_get_xdist_options(arguments), *arguments), env)


def _get_xdist_options(arguments: list[str]) -> tuple[str, ...]:
    """Return the `-n` option for a full run. Explicit paths run in one process, which finishes sooner.

    Uses three processes per two cores, because one is often waiting for a browser or server. Returns nothing if the
    caller passes `-n` or a debugger option.
    """
    if any(argument.startswith(("-n", "--numprocesses", "--pdb", "--trace")) for argument in arguments):
        return ()
    for argument in arguments:
        path, _, _test_name = argument.partition("::")
        if (ROOT / path).exists():
            return ()
    cores = os.cpu_count() or 1
    process_count = cores * 3 // 2
    return ("-n", str(process_count))


def _delete_stale_dirs() -> None:
    """Delete the temporary directories of killed runs, and kill their orphaned processes."""
    for temp_dir in Path(tempfile.gettempdir()).glob(f"{TEMP_DIR_PREFIX}*"):
        try:
            stat = temp_dir.stat()
            has_other_owner = stat.st_uid != os.geteuid()
            is_recent = time.time() - stat.st_mtime < STALE_AFTER_SECONDS
            if has_other_owner or is_recent:
                continue
            data_dir = DataDir(temp_dir)
            if not (temp_dir / MARKER_FILE).exists():  # never initialised, so it has no lock or processes
                _delete_data_dir(data_dir)
                continue
            with data_dir.locked("test"):
                processes.kill_orphans(data_dir.run)
                _delete_data_dir(data_dir)
        except OSError, DataDirInUseError:
            continue  # another user's, or in use


def _delete_data_dir(data_dir: DataDir) -> None:
    if data_dir.run.exists():
        servers.delete_socket_dir(data_dir)
    if data_dir.root.exists():
        data_dir.delete_contents()
    shutil.rmtree(data_dir.root, ignore_errors=True)


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
