"""Downloads non-Python dependencies on demand, as the conda-forge builds pinned in a lock file."""

import fcntl
import hashlib
import os
import subprocess
import sys
import tempfile
from pathlib import Path

from rollback_portal.instance.data_dir import ROOT
from rollback_portal.instance.privileges import DatabaseUser
from rollback_portal.instance.terminal import LauncherError, timed_step

RUNTIME_LOCK = ROOT / "locks/programs.lock"
DEVELOPMENT_LOCK = ROOT / "locks/programs-dev.lock"
CLUSTER_LOCK = ROOT / "locks/programs-cluster.lock"
# Run as a subprocess, because its imports are needed only once.
INSTALL_COMMAND = (sys.executable, "-m", "rollback_portal.instance.conda_forge")


def ensure_database_binaries(database_dir: Path, user: DatabaseUser) -> Path:
    """Return a directory with `initdb`, `postgres` and `valkey-server` that `user` can execute.

    Raises LauncherError if they are missing and cannot be downloaded.
    """
    alternative = (
        " Alternatively, install Postgres 18 and Valkey and set PORTAL_POSTGRES_BIN_DIR, or set DATABASE_URL and "
        "REDIS_URL to use your own servers."
    )
    fallback_dir = database_dir / "programs"
    prefix = ensure_installed(RUNTIME_LOCK, "Postgres and Valkey", user, fallback_dir, alternative=alternative)
    return prefix / "bin"


def find_client_binaries() -> Path | None:
    """Return the directory with `psql` and `pg_dump` for an external server, if they were downloaded earlier."""
    bin_dir = Path(sys.prefix) / "programs" / _get_prefix_name(RUNTIME_LOCK) / "bin"
    return bin_dir if bin_dir.exists() else None


def ensure_test_binaries() -> Path:
    """Return the directory with `node`, `npm` and `prometheus`. Raises LauncherError if the download fails."""
    return ensure_installed(DEVELOPMENT_LOCK, "Node and Prometheus", DatabaseUser(), ROOT / ".data-test") / "bin"


def ensure_cluster_binaries() -> Path:
    """Return the directory with the Kubernetes servers, `etcd`, `kubectl` and `helm`.

    They have a separate lock file because of their size: 170 MB to download, 710 MB installed. Raises LauncherError if
    the download fails.
    """
    return ensure_installed(CLUSTER_LOCK, "Kubernetes", DatabaseUser(), ROOT / ".data-test") / "bin"


def ensure_installed(
    lock: Path, description: str, user: DatabaseUser, fallback_dir: Path, *, alternative: str = ""
) -> Path:
    """Install the conda packages in the lock file if they are missing, and return their directory (prefix).

    Raises LauncherError if the download fails. `alternative` is a workaround to suggest in its message.
    """
    prefix = _choose_prefix(lock, user, fallback_dir)
    if _is_installed(prefix):
        return prefix
    prefix.parent.mkdir(exist_ok=True)
    prefix.parent.chmod(0o755)  # if we are root, the databases run as another user, who needs access
    with (
        timed_step(f"Downloading {description} from conda-forge"),
        tempfile.TemporaryDirectory(dir=prefix.parent) as temp_dir,
    ):
        staged = Path(temp_dir) / prefix.name
        # The files are written to `staged`, but the binaries embed their final path, `prefix`.
        process = subprocess.run([*INSTALL_COMMAND, lock, staged, prefix], cwd=ROOT, capture_output=True, text=True)
        if process.returncode:
            stderr_tail = process.stderr.strip()[-600:]
            raise LauncherError(
                f"could not download {description} from conda-forge. Nothing was started. Check the "
                f"connection and try again.{alternative}\n{stderr_tail}"
            )
        _move_into_place(staged, prefix)
    return prefix


def _choose_prefix(lock: Path, user: DatabaseUser, fallback_dir: Path) -> Path:
    """Return where to install the packages pinned in the lock file `lock`.

    Prefer the Python environment. Use `fallback_dir` if the OS `user` cannot access it or it is not writable.
    """
    dir_name = _get_prefix_name(lock)
    python_prefix = Path(sys.prefix)
    if not user.can_reach(python_prefix):
        return fallback_dir / dir_name
    preferred_prefix = python_prefix / "programs" / dir_name
    if _is_installed(preferred_prefix) or os.access(python_prefix, os.W_OK):
        return preferred_prefix
    return fallback_dir / dir_name


def _is_installed(prefix: Path) -> bool:
    """Return whether `prefix` holds an installation that was made for this path.

    Postgres has the absolute paths of its `lib` and `share` directories compiled in, so it breaks when the checkout
    or data directory around it is moved or copied. Its pkg-config file records the path it was installed for.
    """
    pkg_config = prefix / "lib" / "pkgconfig" / "libpq.pc"
    if not pkg_config.exists():  # not a Postgres installation, so there is no recorded path to compare
        return prefix.exists()
    first_line, _, _ = pkg_config.read_bytes().partition(b"\n")
    original_prefix = first_line.removeprefix(b"prefix=")
    return os.path.exists(original_prefix) and prefix.samefile(os.fsdecode(original_prefix))


def _move_into_place(staged: Path, prefix: Path) -> None:
    """Rename `staged` to `prefix`, unless a concurrent start got there first.

    A stale installation ends up next to `staged`, in the temporary directory that the caller deletes.
    """
    directory_fd = os.open(prefix.parent, os.O_RDONLY)
    try:
        fcntl.flock(directory_fd, fcntl.LOCK_EX)
        if _is_installed(prefix):
            return
        if prefix.exists():
            prefix.rename(staged.with_name("stale"))
        staged.rename(prefix)
    finally:
        os.close(directory_fd)


def _get_prefix_name(lock: Path) -> str:
    """Return an install directory name that changes whenever the lock file does."""
    return f"{lock.stem}-{hashlib.sha256(lock.read_bytes()).hexdigest()[:12]}"
