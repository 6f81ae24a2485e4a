"""The steps of a restore before the databases start: importing secrets, and setting up a trial restore."""

import json
import os
import shutil
import tarfile
import tempfile
from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager
from dataclasses import replace
from itertools import pairwise
from pathlib import Path

from rollback_portal.instance import environment, keys
from rollback_portal.instance.data_dir import ROOT, DataDir
from rollback_portal.instance.terminal import LauncherError, exit_with_error

CommandRunner = Callable[[DataDir, list[str]], int]

# The only variables that a trial restore inherits, so that no setting can connect it to the live instance.
TRIAL_VARIABLES = {
    *("PATH", "HOME", "USER", "LOGNAME", "TMPDIR", "TZ", "LANG", "LC_ALL", "LC_CTYPE", "TERM"),
    *("PYTHONPATH", "PYTHONHOME", "LD_LIBRARY_PATH", "PORTAL_CALLED_FROM", "LOG_LEVEL", "LOG_FORMAT"),
    # For downloading Postgres on first use.
    *("HTTPS_PROXY", "https_proxy", "ALL_PROXY", "all_proxy", "NO_PROXY", "no_proxy"),
    *("SSL_CERT_FILE", "SSL_CERT_DIR", "XDG_CACHE_HOME", "RATTLER_CACHE_DIR"),
    "ANCHOR_KEYS",  # verifies the backup's anchors, and is not in the backup
}


def is_new(data_dir: DataDir) -> bool:
    """Return True if the directory has no instance yet, and so takes its secrets from the backup."""
    return not data_dir.keys.exists() and not (data_dir.databases / "postgres").exists()


def run_or_clean_up(data_dir: DataDir, arguments: list[str], run: CommandRunner) -> int:
    """Run `restore` and return its exit code. If it fails, delete the empty database and the keys that it created.

    They would otherwise pass for an installation, and make the next attempt refuse a backup with other keys.
    """
    cluster = data_dir.databases / "postgres"
    if cluster.exists():
        return run(data_dir, arguments)
    files = [data_dir.keys, data_dir.anchor_key, data_dir.listen_address, _get_anchor_path(data_dir)]
    new_files = [path for path in files if not path.exists()]
    exit_code = 1
    try:
        exit_code = run(data_dir, arguments)
    finally:
        if exit_code != 0:
            if cluster.exists():
                shutil.rmtree(cluster)
            for path in new_files:
                path.unlink(missing_ok=True)
    return exit_code


def read_archived_secrets(archive: tarfile.TarFile) -> dict[str, str]:
    """Return a backup's keys by setting name. An operator may have removed them, to store them separately."""
    if "secrets" not in archive.getnames():
        return {}
    return dict(line.split("=", 1) for line in _read_member(archive, "secrets").decode().splitlines() if "=" in line)


def select_secrets(arguments: Sequence[str]) -> dict[str, str]:
    """Return the secrets for a new data directory. Raises LauncherError.

    An exported ENCRYPTION_KEYS replaces the backup's, so that later starts use the keys that the restore checked.
    """
    with _open_backup(arguments) as archive:
        secrets = read_archived_secrets(archive)
    return {**secrets, "ENCRYPTION_KEYS": os.environ.get("ENCRYPTION_KEYS") or secrets.get("ENCRYPTION_KEYS", "")}


def import_secrets(data_dir: DataDir, arguments: Sequence[str]) -> None:
    """Copy the backup's run mode (demo or regular), secrets and audit log anchors into a new data directory.

    Anchors are signed hashes of the audit log, kept outside the database to detect tampering or lost entries.
    """
    destination_by_member = {"anchors": _get_anchor_file(data_dir), "anchor-key": data_dir.anchor_key}
    with _open_backup(arguments) as archive:
        manifest = json.loads(_read_member(archive, "about.json"))
        # The run mode is stored in the same file as the listen address.
        listen_address = environment.load_listen_address(data_dir.listen_address)
        environment.save_listen_address(data_dir.listen_address, replace(listen_address, mode=manifest["mode"]))
        keys.import_from_backup(data_dir.keys, select_secrets(arguments))
        for name, destination in destination_by_member.items():
            if name not in archive.getnames():
                continue
            # Keep an existing file, such as one on another disk. Its hashes expose entries the backup lacks.
            has_content = destination.exists() and destination.stat().st_size > 0
            if not has_content:
                _append_to_private_file(destination, _read_member(archive, name))  # the file may be append-only


@contextmanager
def _open_backup(arguments: Sequence[str]) -> Iterator[tarfile.TarFile]:
    """Open the backup. File errors, also in the caller's block, become LauncherError."""
    path = _get_backup_path(arguments)
    try:
        with tarfile.open(path, "r:") as archive:
            yield archive
    except (OSError, tarfile.TarError, KeyError, ValueError) as error:
        raise LauncherError(f"could not read the backup {path} ({error}). Nothing was restored.") from None


def run_trial_restore(arguments: Sequence[str], run: CommandRunner) -> int:
    """Restore a backup into a temporary directory, verify its audit log and delete it. Return the exit code.

    Removes everything but TRIAL_VARIABLES from this process's environment, so that it cannot reach the live instance.
    """
    for name in os.environ.keys() - TRIAL_VARIABLES:
        del os.environ[name]
    temp_dir = Path(tempfile.mkdtemp(prefix="portal-restore-"))
    temp_dir.chmod(0o711)  # the database user must traverse it
    data_dir = DataDir(temp_dir / "data")
    try:
        data_dir.create()
        with data_dir.locked("portal"):
            exit_code = run(data_dir, list(arguments))
            if exit_code != 0 or "--check-keys" in arguments:  # nothing was restored
                return exit_code
            return run(data_dir, ["audit", "verify"])
    except LauncherError as error:
        exit_with_error("portal", error)
    finally:
        data_dir.delete_contents()
        shutil.rmtree(temp_dir, ignore_errors=True)


def _read_member(archive: tarfile.TarFile, name: str) -> bytes:
    member = archive.extractfile(name)
    if member is None:
        raise KeyError(name)
    return member.read()


def _append_to_private_file(path: Path, content: bytes) -> None:
    """Append instead of overwriting, because the anchor file may be append-only."""
    path.parent.mkdir(mode=0o700, exist_ok=True)
    descriptor = os.open(path, os.O_WRONLY | os.O_APPEND | os.O_CREAT, 0o600)
    with os.fdopen(descriptor, "wb") as file:
        file.write(content)


def _get_anchor_path(data_dir: DataDir) -> Path:
    configured_path = os.environ.get("ANCHOR_FILE", "").strip()
    return ROOT / (configured_path or data_dir.anchors)  # a relative path starts at ROOT, as in the running portal


def _get_anchor_file(data_dir: DataDir) -> Path:
    """Return the file that stores the audit log's signed hashes. Raises LauncherError if it is not writable."""
    path = _get_anchor_path(data_dir)
    if path.parent == data_dir.anchors.parent:
        return path  # the restore creates the default directory
    # Any other directory must already exist, because it may be the mount point of a missing disk.
    write_target = path if path.exists() else path.parent
    if not os.access(write_target, os.W_OK):
        raise LauncherError(
            f"cannot write ANCHOR_FILE ({path}). Nothing was restored. Check that its directory exists and is writable."
        )
    return path


def _takes_value(argument: str) -> bool:
    """Return whether the next argument is this option's value. argparse also accepts an abbreviated name."""
    return argument.startswith("--skip-c") and "=" not in argument


def _get_backup_path(arguments: Sequence[str]) -> Path:
    """Return the absolute path of FILE in `restore FILE [options]`. Raises LauncherError if it is missing."""
    positionals = [
        argument
        for previous, argument in pairwise(arguments)
        if not argument.startswith("-") and not _takes_value(previous)
    ]
    file_name = positionals[0] if positionals else ""
    if not file_name:
        raise LauncherError("a backup file is required: restore FILE.")
    caller_dir = Path(os.environ.get("PORTAL_CALLED_FROM", "."))
    return (caller_dir / Path(file_name).expanduser()).resolve()
