"""Checks that existing backups contain the keys to their own secrets."""

from __future__ import annotations

import os
from collections.abc import Iterator
from pathlib import Path

from django.conf import settings
from django.core.management.base import CommandError

from apps.portal.backup import archive
from apps.portal.backup.key_check import check_existing_backup
from apps.portal.monitoring.doctor.findings import ERROR, OK, WARNING, Finding
from rollback_portal.distribution import format_command

MAX_CHECKED_BACKUPS = 10  # each one is read almost to its end
DOCUMENTED_DIRECTORIES = ("~", "~/backups", "~/portal-backups", "/backups")


def check_recent_backups() -> Iterator[Finding]:
    """Check the newest backups in the usual places. A fault is a warning, as it does not affect the running portal."""
    directories = [settings.DATA_DIR, *map(archive.resolve_path, (".", *DOCUMENTED_DIRECTORIES))]
    candidates = []
    if os.access(settings.LAST_BACKUP_PATH_FILE, os.R_OK):
        last_backup = Path(
            os.fsdecode(settings.LAST_BACKUP_PATH_FILE.read_bytes().replace(b"\0", b""))
        )  # after a crash
        candidates.append(last_backup)
        directories.append(last_backup.parent)
    for directory in directories:
        if os.access(directory, os.R_OK | os.X_OK):
            candidates.extend(directory.glob("*.tar"))
    backups = {path.resolve() for path in candidates if archive.is_backup(path)}
    for path in sorted(backups, key=os.path.getmtime, reverse=True)[:MAX_CHECKED_BACKUPS]:
        yield check_backup(path, fault_level=WARNING)

    command = format_command("portal doctor --backup FILE")
    if not backups:
        yield Finding(OK, f"No backup was found here, so none was checked. Check one with `{command}`.")
    elif len(backups) > MAX_CHECKED_BACKUPS:
        yield Finding(OK, f"Only the newest {MAX_CHECKED_BACKUPS} backups were checked. Check others with `{command}`.")


def check_backup(path: Path, *, fault_level: str = ERROR) -> Finding:
    """Try a backup's own keys on its secrets."""
    try:
        dump, archived_keys = archive.read_secrets_and_keys(path)
    except CommandError as error:
        return Finding(fault_level, f"Could not check the backup {path}: {error}")
    key_check = check_existing_backup(dump, archived_keys, other_keys=settings.ENCRYPTION_KEYS)
    if key_check.fault:
        if check_existing_backup(dump, [*settings.ENCRYPTION_KEYS, *archived_keys]).fault:
            remedy = "To restore this one whole, find the ENCRYPTION_KEYS that the portal had at the time."
        else:
            remedy = "The current ENCRYPTION_KEYS has the missing key, so keep a copy for as long as this file."
        problem = key_check.describe(f"ENCRYPTION_KEYS in the backup {path}")
        return Finding(fault_level, f"{problem} Create a new backup. {remedy}")
    if key_check.unreadable:
        return Finding(WARNING, f"In the backup {path}, {key_check.describe()} Re-enter them after a restore.")
    return Finding(OK, f"The keys in the backup {path} decrypt all of its secrets ({key_check.secret_count}).")
