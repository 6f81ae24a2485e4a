"""Finds the system's Postgres and Valkey, which the embedded servers can run instead of the downloaded builds."""

import os
import re
import shutil
import subprocess
from pathlib import Path

from rollback_portal.instance.terminal import LauncherError

POSTGRES_MAJOR_VERSION = "18"  # as in locks/programs.lock, so that either build opens the other's cluster
REMEDY = "or unset PORTAL_POSTGRES_BIN_DIR to download Postgres and Valkey."


def find_postgres_dir() -> Path | None:
    """Return the configured bin directory, if any. Raises LauncherError unless it has the right version of Postgres."""
    #: PORTAL_POSTGRES_BIN_DIR [operations]: The directory of a Postgres 18 installation's programs, such as
    #: `/usr/lib/postgresql/18/bin`. The embedded servers then run these and the `valkey-server` on `PATH`, and nothing
    #: is downloaded from conda-forge.
    configured_dir = os.environ.get("PORTAL_POSTGRES_BIN_DIR", "").strip()
    if not configured_dir:
        return None
    bin_dir = Path(configured_dir)
    has_server = bin_dir.is_absolute() and all(os.access(bin_dir / name, os.X_OK) for name in ("initdb", "postgres"))
    if not has_server or _read_major_version(bin_dir / "postgres") != POSTGRES_MAJOR_VERSION:
        raise LauncherError(
            f"PORTAL_POSTGRES_BIN_DIR is {bin_dir}. Set it to the absolute path of a directory with the initdb and "
            f"postgres of Postgres {POSTGRES_MAJOR_VERSION}, {REMEDY}"
        )
    return bin_dir


def find_valkey_dir() -> Path:
    """Return the directory on PATH that has `valkey-server`. Raises LauncherError if there is none."""
    server = shutil.which("valkey-server")
    if server is None:
        raise LauncherError(f"valkey-server is not on PATH. Install Valkey, set REDIS_URL, {REMEDY}")
    return Path(server).absolute().parent


def _read_major_version(postgres: Path) -> str | None:
    output = subprocess.run([postgres, "--version"], capture_output=True, text=True).stdout
    match = re.search(r"\d+", output)
    return match[0] if match else None
