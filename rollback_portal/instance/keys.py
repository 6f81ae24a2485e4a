"""An instance's secrets, generated at first start and stored in one file that only its owner can read."""

import base64
import os
import secrets
from pathlib import Path

from rollback_portal.instance.terminal import LauncherError, describe_restore

SECRET_GENERATORS = {
    "SECRET_KEY": lambda: secrets.token_urlsafe(50),
    "ENCRYPTION_KEYS": lambda: base64.urlsafe_b64encode(secrets.token_bytes(32)).decode(),
    "DATABASE_PASSWORD": lambda: secrets.token_hex(24),
    "DATABASE_OWNER_PASSWORD": lambda: secrets.token_hex(24),
}


def load_or_create(path: Path, *, databases: Path) -> dict[str, str]:
    """Return the secrets by name, creating `path` with mode 0600 if it does not exist.

    Raises LauncherError if the file is incomplete, or is missing although the database exists.
    """
    if not path.exists():
        if (databases / "postgres").exists():
            raise LauncherError(
                f"{path} is missing, but its database exists. Nothing was started. Restore a copy of the file. "
                f"{describe_restore()}"
            )
        _write_secrets(path, {name: generate() for name, generate in SECRET_GENERATORS.items()})

    stored_secrets = {}
    for line in path.read_text(encoding="utf-8-sig", errors="replace").splitlines():
        is_damaged = "\0" in line or "\N{REPLACEMENT CHARACTER}" in line
        if "=" in line and not line.startswith("#") and not is_damaged:
            name, value = line.split("=", 1)
            stored_secrets[name] = value
    missing = [name for name in SECRET_GENERATORS if not stored_secrets.get(name)]
    if missing:
        raise LauncherError(
            f"{path} is missing {', '.join(missing)}. Nothing was started. Restore a copy of the file. "
            f"{describe_restore()}"
        )
    return stored_secrets


def import_from_backup(path: Path, backup_secrets: dict[str, str]) -> None:
    """Create `path` from a backup's secrets, so that the backup's credentials can be decrypted."""
    _write_secrets(path, {name: backup_secrets.get(name) or generate() for name, generate in SECRET_GENERATORS.items()})


def _write_secrets(path: Path, values: dict[str, str]) -> None:
    # Imported here so that other commands start without the runner.
    from rollback_portal.runner.system.state import sync_directory

    temp_path = path.with_name(path.name + ".new")
    temp_path.unlink(missing_ok=True)
    descriptor = os.open(temp_path, os.O_WRONLY | os.O_CREAT | os.O_EXCL, 0o600)
    with os.fdopen(descriptor, "w") as file:
        file.write(
            "# Generated on first start. Back up this file: stored credentials cannot be decrypted without it.\n"
        )
        file.writelines(f"{name}={value}\n" for name, value in values.items())
        file.flush()
        os.fsync(file.fileno())
    temp_path.replace(path)
    sync_directory(path.parent)
