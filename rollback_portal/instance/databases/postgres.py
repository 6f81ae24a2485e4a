"""The embedded Postgres: creates the cluster with its two roles and builds its command line. No TCP."""

import shutil
import socket
import subprocess
from pathlib import Path

from rollback_portal.instance import processes
from rollback_portal.instance.privileges import DatabaseUser, make_private_dir
from rollback_portal.instance.terminal import LauncherError, describe_restore, print_message

DATABASE, OWNER_ROLE, APPLICATION_ROLE = "portal", "portal_owner", "portal"
SOCKET_NAME = ".s.PGSQL.5432"
# The superuser cannot log in. Superuser work is done in single-user mode, as in `create_cluster`.
PG_HBA = "local all portal_owner,portal scram-sha-256\n"
# With the builtin provider, indexes stay correctly sorted when the system's C library changes.
LOCALE_OPTIONS = ("--encoding=UTF8", "--locale-provider=builtin", "--builtin-locale=C.UTF-8", "--locale=C")
SETTINGS = {
    "listen_addresses": "",
    "unix_socket_permissions": "0700",
    "max_connections": "100",
    "shared_buffers": "48MB",
    # Avoid /dev/shm: systemd deletes a user's files there at logout (RemoveIPC), after which all connections fail.
    "dynamic_shared_memory_type": "mmap",
    "maintenance_work_mem": "32MB",
    "max_wal_size": "256MB",
    "io_method": "sync",  # no read-ahead workers: the data fits in memory
    "autovacuum_max_workers": "2",
    "max_worker_processes": "4",
    "max_logical_replication_workers": "0",  # saves the process that would launch them
    "max_active_replication_origins": "0",  # otherwise a damaged replorigin_checkpoint prevents a start
    "timezone": "UTC",
    "log_timezone": "UTC",
    "log_checkpoints": "off",
    # Commits must be durable. These are the defaults, listed so that they are not turned off by accident.
    "fsync": "on",
    "full_page_writes": "on",
    "synchronous_commit": "on",
}
# For clusters that exist for a single test run.
THROWAWAY_SETTINGS = {"fsync": "off", "full_page_writes": "off", "synchronous_commit": "off", "max_connections": "200"}
MINIMAL_ENV = {"PATH": "/usr/bin:/bin", "LC_ALL": "C", "TZ": "UTC"}  # keeps our secrets from the server


def create_cluster(
    bin_dir: Path,
    cluster: Path,
    user: DatabaseUser,
    secrets: dict[str, str],
    *,
    for_tests: bool = False,
) -> None:
    """Create the Postgres cluster with its database and roles, unless it exists.

    It is built in a staging directory and then renamed, so an interruption leaves no partial cluster. With `for_tests`,
    both roles may create databases, and the application role may disable triggers so that tests can empty tables.
    """
    if cluster.exists():
        return
    staging_dir = cluster.with_name("postgres.new")
    shutil.rmtree(staging_dir, ignore_errors=True)
    make_private_dir(staging_dir, user)
    _run_as(
        user,
        [str(bin_dir / "initdb"), "-D", str(staging_dir), "-U", "postgres", "--auth=reject", *LOCALE_OPTIONS],
    )
    (staging_dir / "pg_hba.conf").write_text(PG_HBA)
    createdb_option = "CREATEDB" if for_tests else "NOCREATEDB"
    statements = [
        f"CREATE ROLE {OWNER_ROLE} LOGIN {createdb_option} PASSWORD '{secrets['DATABASE_OWNER_PASSWORD']}'",
        f"CREATE ROLE {APPLICATION_ROLE} LOGIN {createdb_option} PASSWORD '{secrets['DATABASE_PASSWORD']}'",
        f"CREATE DATABASE {DATABASE} OWNER {OWNER_ROLE}",
        f"REVOKE ALL ON DATABASE {DATABASE} FROM PUBLIC",
        f"GRANT CONNECT ON DATABASE {DATABASE} TO {APPLICATION_ROLE}",
    ]
    if for_tests:
        statements.append(f"GRANT SET ON PARAMETER session_replication_role TO {APPLICATION_ROLE}")
    single_user_command = [
        str(bin_dir / "postgres"),
        "--single",
        "-D",
        str(staging_dir),
        "-c",
        "exit_on_error=on",
        "postgres",
    ]
    _run_as(user, single_user_command, stdin_text="".join(f"{statement}\n" for statement in statements))
    staging_dir.replace(cluster)


def require_control_files(cluster: Path) -> None:
    """Raise LauncherError if a file that identifies the cluster is missing or blank."""
    for path in (cluster / "PG_VERSION", cluster / "global" / "pg_control"):
        if not path.exists() or not any(path.read_bytes()):
            raise LauncherError(f"{path} is missing or damaged. The database was not changed. {describe_restore()}")


def repair_configuration(cluster: Path, user: DatabaseUser) -> None:
    """Rewrite missing or damaged configuration files, keeping their intact lines. SETTINGS does not depend on them."""
    defaults = {"pg_hba.conf": PG_HBA, "pg_ident.conf": "", "postgresql.conf": "", "postgresql.auto.conf": ""}
    for name, default in defaults.items():
        path = cluster / name
        content = path.read_bytes() if path.exists() else None
        intact = _drop_damaged_lines(content or b"")
        repaired = intact if intact and intact == content else intact + default.encode()
        if repaired != content:
            path.write_bytes(repaired)
            user.chown(path)
            print_message(f"\nRepaired {path}, which was missing or damaged. Repeat any edits of your own.")


def _drop_damaged_lines(content: bytes) -> bytes:
    return b"".join(line for line in content.splitlines(keepends=True) if b"\0" not in line)


def build_command(bin_dir: Path, cluster: Path, socket_dir: Path, *, throwaway: bool = False) -> tuple[str, ...]:
    """Return the server's command line. `throwaway` trades durability for speed and is for tests only."""
    settings = SETTINGS | THROWAWAY_SETTINGS if throwaway else SETTINGS
    options = []
    for name, value in settings.items():
        options += ["-c", f"{name}={value}"]
    return (str(bin_dir / "postgres"), "-D", str(cluster), "-k", str(socket_dir), *options)


def clear_stale_lock(cluster: Path) -> None:
    """Delete a killed server's postmaster.pid if it is damaged, or Postgres would mistake it for a live server's.

    Postgres only checks whether the PID exists, but it may have been reused or belong to a zombie. The old server's
    remaining processes are killed first, so that two servers never write to one cluster.
    """
    lock_file = cluster / "postmaster.pid"
    try:
        # The file starts with the server's PID and its data directory.
        pid_text, holder_cluster, *_ = _drop_damaged_lines(lock_file.read_bytes()).decode().splitlines()
        holder_pid = abs(int(pid_text))  # negative in single-user mode
    except OSError:
        return
    except ValueError:  # Postgres refuses to start with such a file, which no longer says who holds it
        if not processes.list_by_working_directory("postgres", cluster):
            lock_file.unlink()
        return
    is_running = bool(processes.get_start_token(holder_pid))  # False for a zombie, unlike `pid_exists`
    is_live_postgres = is_running and processes.get_name(holder_pid) == "postgres"
    # In a copied cluster, the file names the original's server, which is not a conflict.
    if is_live_postgres and not _is_other_cluster(Path(holder_cluster), cluster):
        return  # a server that we did not start uses this cluster; Postgres will report the conflict
    processes.kill_by_working_directory("postgres", cluster)
    looks_live_to_postgres = processes.pid_exists(holder_pid)
    if looks_live_to_postgres:  # otherwise Postgres replaces the file itself
        lock_file.unlink()


def _is_other_cluster(served_cluster: Path, cluster: Path) -> bool:
    """Return True if `served_cluster`, the path in postmaster.pid, is another directory, as after a copy."""
    try:
        return not served_cluster.samefile(cluster)
    except OSError:  # the old path is gone, so the cluster was moved and not copied
        return False


def is_ready(cluster: Path, socket_dir: Path) -> bool:
    """Return True if postmaster.pid reports "ready" and the socket accepts connections."""
    try:
        lock_lines = (cluster / "postmaster.pid").read_text().splitlines()
    except OSError:
        return False
    # The eighth line of postmaster.pid is the server status.
    if len(lock_lines) < 8 or lock_lines[7].strip() != "ready":
        return False
    with socket.socket(socket.AF_UNIX) as unix_socket:
        return unix_socket.connect_ex(str(socket_dir / SOCKET_NAME)) == 0


def _run_as(user: DatabaseUser, arguments: list[str], stdin_text: str = "") -> None:
    process = subprocess.run(
        arguments, input=stdin_text, capture_output=True, text=True, cwd="/", env=MINIMAL_ENV, **user.get_popen_kwargs()
    )
    if process.returncode:
        output = process.stderr or process.stdout
        output_tail = output.strip()[-600:]
        raise LauncherError(f"could not create the database. The incomplete cluster will not be used.\n{output_tail}")
