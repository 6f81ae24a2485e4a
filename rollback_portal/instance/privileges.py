"""Chooses the OS user of the embedded databases. Postgres refuses root, so root uses an unprivileged user."""

import os
import pwd
import subprocess
import tempfile
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from rollback_portal.instance.terminal import LauncherError

EXTERNAL_DATABASES_ROOT = Path("/var/lib/rollback-portal")
BACKLINK_FILE = "belongs-to"  # in an external directory: the path of the symlink that owns it


@dataclass(frozen=True)
class DatabaseUser:
    """The OS user that the databases run as. Without a `uid` it is the current user."""

    uid: int | None = None
    gid: int | None = None

    def get_popen_kwargs(self) -> dict[str, Any]:
        """Return the subprocess arguments that switch to this user."""
        if self.uid is None:
            return {}
        return {"user": self.uid, "group": self.gid, "extra_groups": []}

    def chown(self, path: Path) -> None:
        """Make this user the owner of `path`."""
        if self.uid is not None and self.gid is not None:
            os.chown(path, self.uid, self.gid)

    def can_reach(self, path: Path) -> bool:
        """Return True if this user can traverse every directory down to `path`."""
        if self.uid is None:
            return True
        try:
            # Run the test in a subprocess as that user. The path is passed as $1, so it needs no quoting.
            process = subprocess.run(
                ["/bin/sh", "-c", 'test -x "$1/."', "sh", str(path)], cwd="/", **self.get_popen_kwargs()
            )
        except (OSError, subprocess.SubprocessError) as error:
            raise LauncherError(
                f"could not switch from root to an unprivileged user ({error}), and Postgres cannot run as "
                "root. Nothing was started. Run as a regular user, or set DATABASE_URL and REDIS_URL."
            ) from None
        return process.returncode == 0


def get_database_user(databases: Path) -> DatabaseUser:
    """Return the current user or, for root, the existing cluster's owner, falling back to `nobody`."""
    if os.geteuid() != 0:
        return DatabaseUser()
    cluster = databases / "postgres"
    if cluster.exists():
        cluster_stat = cluster.stat()
        if cluster_stat.st_uid != 0:
            return DatabaseUser(cluster_stat.st_uid, cluster_stat.st_gid)
    try:
        nobody = pwd.getpwnam("nobody")
    except KeyError:
        return DatabaseUser(uid=65534, gid=65534)  # the conventional IDs of `nobody`
    return DatabaseUser(nobody.pw_uid, nobody.pw_gid)


def ensure_database_dir(databases: Path, user: DatabaseUser) -> Path:
    """Return the directory that holds the databases, creating it if necessary.

    If the database `user` cannot reach `databases` (under /root, for example), it becomes a symlink to an external
    directory. Raises LauncherError if that symlink was copied from another data directory and still shares its target.
    """
    if databases.is_symlink():
        _claim_symlink_target(databases)
    if databases.exists():
        if user.can_reach(databases.resolve()):
            return databases.resolve()
        raise LauncherError(
            f"the database user can no longer access {databases.resolve()}. Nothing was started. Make its "
            "parent directories traversable (chmod a+x), or move the data directory."
        )
    if user.can_reach(databases.parent):
        databases.mkdir()
        is_other_user = user.uid is not None
        databases.chmod(0o711 if is_other_user else 0o700)  # another user must be able to traverse it
        return databases
    return _create_external_database_dir(databases)


def _create_external_database_dir(databases: Path) -> Path:
    """Create and return a directory that any user can traverse, and make `databases` a symlink to it."""
    data_dir_name = databases.parent.name.strip(".")
    try:
        EXTERNAL_DATABASES_ROOT.mkdir(parents=True, exist_ok=True)
        EXTERNAL_DATABASES_ROOT.chmod(0o711)
        external_dir = Path(tempfile.mkdtemp(prefix=f"{data_dir_name}-", dir=EXTERNAL_DATABASES_ROOT))
    except OSError:
        raise LauncherError(
            f"the database user cannot access {databases}, and {EXTERNAL_DATABASES_ROOT} is not writable. "
            "Nothing was started. Choose a --data-dir outside private directories."
        ) from None
    external_dir.chmod(0o711)
    databases.symlink_to(external_dir)
    _claim_symlink_target(databases)
    return external_dir


def _claim_symlink_target(databases: Path) -> None:
    """Write the symlink's path into the directory that it points to, so that a copy of the link can be detected.

    Raises LauncherError if the symlink is dangling, or is itself a copy of another data directory's link.
    """
    backlink = databases / BACKLINK_FILE  # holds the path of the owning symlink
    if not databases.exists():
        problem = f"points to {databases.readlink()}, which does not exist"
    elif is_copied_link(databases):
        original_link = Path(backlink.read_text())
        problem = f"points to the databases of {original_link.parent}"
    else:
        backlink.write_text(str(databases))
        return
    raise LauncherError(
        f"the symlink {databases} {problem}. Nothing was started. If this data directory is a copy, copy it "
        f"again with cp -aL to follow symlinks. To start with an empty database, use a new --data-dir."
    )


def is_copied_link(databases: Path) -> bool:
    """Return True if `databases` links to a directory that another data directory's symlink already owns."""
    backlink = databases / BACKLINK_FILE  # holds the path of the owning symlink
    if not databases.is_symlink() or not backlink.exists():
        return False
    original_link = Path(backlink.read_text())
    has_same_target = original_link.exists() and original_link.samefile(databases)
    if not has_same_target:
        return False
    is_same_data_dir = original_link.parent.samefile(databases.parent)
    return not is_same_data_dir


def make_private_dir(path: Path, user: DatabaseUser) -> None:
    """Create a directory that only `user` can access."""
    path.mkdir(mode=0o700, exist_ok=True)
    path.chmod(0o700)
    user.chown(path)
