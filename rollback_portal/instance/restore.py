"""The steps of a restore before the databases start: importing secrets, and setting up a trial restore."""

import json
import os
import shutil
import tarfile
import tempfile
from collections.abc import Callable, Sequence
from dataclasses import replace
from pathlib import Path

from rollback_portal.instance import environment, keys
from rollback_portal.instance.data_dir import DataDir
from rollback_portal.instance.databases import external_servers
from rollback_portal.instance.terminal import LauncherError, exit_with_error

CommandRunner = Callable[[DataDir, list[str]], int]


def import_secrets(data_dir: DataDir, arguments: Sequence[str]) -> None:
    """Copy the backup's secrets and anchors into a new data directory."""
    if data_dir.keys.exists() or data_dir.databases.exists():
        return  # an existing instance keeps its secrets
    path = _get_backup_path(arguments)
    try:
        with tarfile.open(path, "r:") as archive:
            mode = json.loads(_read_member(archive, "about.json"))["mode"]
            environment.save_listen_address(
                data_dir.listen_address, replace(environment.load_listen_address(data_dir.listen_address), mode=mode)
            )
            keys.import_from_backup(data_dir.keys, _read_member(archive, "secrets").decode())
            for name, relative_path in (("anchors", "anchors/record.jsonl"), ("anchor-key", "anchor-key")):
                if name in archive.getnames():
                    _write_private_file(data_dir.root / relative_path, _read_member(archive, name))
    except (OSError, tarfile.TarError, KeyError, ValueError) as error:
        raise LauncherError(f"could not read the backup {path} ({error}). Nothing was restored.") from None


def run_trial_restore(arguments: Sequence[str], run: CommandRunner) -> int:
    """Restore a backup into a temporary directory, verify its audit log and delete it. Return the exit code.

    External servers are not touched.
    """
    for name in (
        *external_servers.DEFAULT_PORTS,
        "DATABASE_OWNER_URL",
        "SECRET_KEY",
        "ENCRYPTION_KEYS",
        "PORTAL_DATA_DIR",
    ):
        os.environ.pop(name, None)
    temp_dir = Path(tempfile.mkdtemp(prefix="portal-restore-"))
    temp_dir.chmod(0o711)  # the database user must traverse it
    data_dir = DataDir(temp_dir / "data")
    try:
        data_dir.create()
        with data_dir.locked("portal"):
            return run(data_dir, list(arguments)) or run(data_dir, ["audit", "verify"])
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


def _write_private_file(path: Path, content: bytes) -> None:
    path.parent.mkdir(mode=0o700, exist_ok=True)
    path.touch(mode=0o600)
    path.write_bytes(content)


def _get_backup_path(arguments: Sequence[str]) -> Path:
    file_name = next((argument for argument in arguments[1:] if not argument.startswith("-")), "")
    if not file_name:
        raise LauncherError("a backup file is required: restore FILE.")
    return (Path(os.environ.get("PORTAL_CALLED_FROM", ".")) / Path(file_name).expanduser()).resolve()
