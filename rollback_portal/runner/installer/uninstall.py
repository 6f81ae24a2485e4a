"""Removes what `install` created. Projects, containers and images are never changed."""

from __future__ import annotations

import os
import shutil
from pathlib import Path

from rollback_portal.runner.installer import systemd
from rollback_portal.runner.installer.host import SERVICE, USER, Host, InstallError, Manifest, read_regular_file
from rollback_portal.runner.local.journal import JOURNAL_DIRECTORY, PENDING_SUFFIX
from rollback_portal.runner.restore_points.records import PointIndex
from rollback_portal.runner.restore_points.store import DUMP_DIRECTORY, INDEX_FILE
from rollback_portal.text import format_count


def uninstall(host: Host, *, is_dry_run: bool, discard_unreported: bool) -> None:
    """Remove the runner. It can be repeated after a failure. Raises InstallError or OSError."""
    if not host.manifest.exists():
        print("“install” has created nothing on this server, so there is nothing to remove.")
        return
    manifest = Manifest.load(host)
    files = _list_removable_files(host, manifest)
    has_custom_unit = host.unit.exists() and str(host.unit) not in manifest.file_hashes
    removals = [str(path) for path in files]
    if manifest.created_state_directory:
        removals.append(f"{host.state_directory}, with the runner's identity and release history")
    if manifest.created_user:
        removals.append(f"the user {USER}")

    if is_dry_run:
        _check_unreported_rollbacks(host, manifest, discard_unreported)
        print(*_describe_restore_points(host, manifest), f"Would stop {SERVICE}.", sep="\n")
        for removal in removals:
            print(f"Would remove {removal}.")
        print("Dry run: nothing was changed.")
        return

    with systemd.stop_service(host):  # starts the runner again if the check fails
        _check_unreported_rollbacks(host, manifest, discard_unreported)
        for note in _describe_restore_points(host, manifest):
            print(note)
    if host.unit.exists():
        host.run_checked("systemctl", "disable", "--now", SERVICE)
        host.run("systemctl", "reset-failed", SERVICE)  # fails if the unit is no longer loaded
    _remove(host, manifest, files)
    for removal in removals:
        print(f"Removed {removal}.")
    for path in (host.config, host.environment_file, host.unit, host.drop_in.parent, host.executable):
        if path.exists():
            print(f"Kept {path}, which you created or edited.")
    if has_custom_unit:
        print(f"To use your own unit again, run: systemctl enable --now {SERVICE}")
    print("Your projects, containers and images are unchanged, including any hold that a rollback wrote.")
    print("Revoke the runner in Settings → Connections → Runners.")


def _list_removable_files(host: Host, manifest: Manifest) -> list[Path]:
    paths = [Path(name) for name in manifest.file_hashes]
    # A runner.pyz that was downloaded again is not an edit.
    return [path for path in paths if path.exists() and (manifest.owns(path) or path == host.executable)]


def _check_unreported_rollbacks(host: Host, manifest: Manifest, discard_unreported: bool) -> None:
    if not manifest.created_state_directory:
        return
    count = _count_unreported_rollbacks(host)
    if count and not discard_unreported:
        raise InstallError(
            f"Local rollbacks have not reached the portal's audit log ({count}). Nothing was removed. Let the runner "
            f"connect, or copy {host.state_directory / JOURNAL_DIRECTORY} and add --discard-unreported."
        )
    if count:
        print(f"Warning: Uninstalling discards unreported local rollbacks ({count}).")


def _describe_restore_points(host: Host, manifest: Manifest) -> list[str]:
    """Say what becomes of dumps and safety copies. Raises InstallError while a restore may have a database closed."""
    notes = []
    for path in sorted(host.state_directory.glob(f"targets/compose/*/{INDEX_FILE}")):
        try:
            index = PointIndex.parse(read_regular_file(path))
        except (ValueError, KeyError, TypeError):
            notes.append(f"Warning: {path} is damaged. Any database with “_safety_copy_” in its name stays.")
            continue
        if index.unsettled_restore:
            raise InstallError(
                f"A restore of {index.unsettled_restore.point.database.id} is running or was interrupted. Nothing was "
                f"removed. Start the database, and run “sudo python3 {host.executable} releases” to recover it."
            )
        if count := sum(not point.safety_copy_name for point in index.points):
            outcome = "deletes" if manifest.created_state_directory else "keeps"
            notes.append(f"Uninstalling {outcome} {format_count(count, 'dump')} in {path.with_name(DUMP_DIRECTORY)}.")
        notes += [
            f"The safety copy {point.safety_copy_name} stays in {point.database.service}. DROP DATABASE deletes it."
            for point in index.points
            if point.safety_copy_name
        ]
        notes.append(f"Remove “restore-point” from the deploy script of {path.parent.name}, and its sudoers rule.")
    return notes


def _count_unreported_rollbacks(host: Host) -> int:
    """Count the local rollbacks that have not reached the portal and that uninstalling would delete."""
    try:
        descriptor = os.open(host.state_directory / JOURNAL_DIRECTORY, os.O_RDONLY | os.O_DIRECTORY | os.O_NOFOLLOW)
    except (FileNotFoundError, NotADirectoryError):  # missing, or a symlink, whose target is never deleted
        return 0
    try:
        return sum(name.endswith(PENDING_SUFFIX) for name in os.listdir(descriptor))
    finally:
        os.close(descriptor)


def _remove(host: Host, manifest: Manifest, files: list[Path]) -> None:
    if manifest.created_user and host.find_user():
        host.run_checked("userdel", USER)  # fails while the user has a process, such as a local rollback
        if host.config.exists():  # change its group, or a new group that reuses the deleted GID could read it
            os.chown(host.config, -1, os.getegid(), follow_symlinks=False)
    if manifest.created_state_directory and host.state_directory.exists():
        shutil.rmtree(host.state_directory)  # never follows links
    for path in files:
        path.unlink()
    host.manifest.unlink()
    for directory in map(Path, reversed(manifest.created_directories)):
        if directory.is_dir() and not any(directory.iterdir()):
            directory.rmdir()
    host.run_checked("systemctl", "daemon-reload")
