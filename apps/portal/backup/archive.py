"""Backup and restore of an installation as one file: its database, secrets and audit log anchors.

The file is a tar archive of `about.json`, `secrets`, `anchors` and `database.dump`. The dump can also be read by
`pg_restore`.
"""

from __future__ import annotations

import io
import json
import os
import shutil
import subprocess
import tarfile
import tempfile
from collections.abc import Iterator, Sequence
from contextlib import ExitStack, contextmanager, suppress
from dataclasses import asdict, dataclass
from datetime import datetime
from pathlib import Path
from typing import IO
from uuid import UUID

from django.conf import settings
from django.core.management.base import CommandError
from django.db import connections
from django.db.backends.postgresql.client import DatabaseClient

from apps.core.clock import database_now, format_timestamp
from apps.core.schema_version import list_newer_migrations
from apps.portal.backup import clock_reading
from apps.portal.backup.dump import MAX_ERROR_OUTPUT_LENGTH, ChainPosition, DumpSecrets, read_chain_heads, read_secrets
from apps.portal.backup.key_check import KeyCheck, MissingKeyError, check_existing_backup, check_keys
from apps.portal.backup.replacement import owner_transaction, replace_schema
from apps.portal.backup.revocations import journal
from apps.rollbacks.engine.known_keys import get_secret_key_fingerprint
from rollback_portal.distribution import VERSION
from rollback_portal.instance.restore import read_archived_secrets
from rollback_portal.instance.terminal import RESOURCE_ERRNOS
from rollback_portal.stored_json import parse_stored

FORMAT_VERSION = 1
MANIFEST_MEMBER = "about.json"
SECRETS_MEMBER = "secrets"
ANCHORS_MEMBER = "anchors"
ANCHOR_KEY_MEMBER = "anchor-key"
DUMP_MEMBER = "database.dump"


@dataclass(frozen=True)
class Manifest:
    """A backup's metadata."""

    made_at: str
    version: str
    mode: str
    format: int = FORMAT_VERSION


def resolve_path(file: Path | str) -> Path:
    """Return an absolute path. A relative one starts where the user ran the launcher."""
    # Unlike Path.expanduser(), this does not raise for a container's user that has no home directory.
    return Path(os.environ.get("PORTAL_CALLED_FROM", "."), os.path.expanduser(file)).resolve()


def create(path: Path, *, ignore_missing_keys: bool = False) -> list[str]:
    """Write a backup with mode 0600 and return any warnings. The installation may be running. Raises CommandError."""
    if path.exists():
        raise CommandError(f"{path} already exists. No backup was written. Choose a different file name.")
    if not connections["default"].introspection.table_names():
        raise CommandError(
            "The database is empty. No backup was written. Export the portal's settings, including any DATABASE_URL "
            "and ENCRYPTION_KEYS."
        )
    created_at = str(format_timestamp(database_now()))
    manifest = Manifest(created_at, VERSION, settings.MODE)
    encryption_keys = ",".join(settings.ENCRYPTION_KEYS)
    secrets = f"SECRET_KEY={settings.SECRET_KEY}\nENCRYPTION_KEYS={encryption_keys}\n"

    with _open_atomic_write(path) as output, tempfile.TemporaryDirectory(dir=path.parent) as temp_dir:
        dump = Path(temp_dir) / DUMP_MEMBER
        _run_postgres_tool(["pg_dump", "--format=custom", "--no-owner", "--no-privileges", f"--file={dump}"])
        with dump.open("rb") as dump_file:
            warnings = _check_backup_keys(read_secrets(dump_file), ignore_missing_keys=ignore_missing_keys)
        with tarfile.open(fileobj=output, mode="w") as archive:
            _add_member(archive, MANIFEST_MEMBER, json.dumps(asdict(manifest)).encode())
            _add_member(archive, SECRETS_MEMBER, secrets.encode())
            # Anchors are checkpoints of the audit log's hash chain that are kept outside the database.
            if settings.ANCHOR_FILE.exists():
                archive.add(settings.ANCHOR_FILE, ANCHORS_MEMBER)
            if settings.ANCHOR_KEY_FILE.exists():
                archive.add(settings.ANCHOR_KEY_FILE, ANCHOR_KEY_MEMBER)
            archive.add(dump, DUMP_MEMBER)

    with suppress(OSError):  # these files are only used to report on the last backup
        settings.LAST_BACKUP_FILE.write_text(f"{manifest.made_at}\n")
        settings.LAST_BACKUP_PATH_FILE.write_bytes(bytes(path))
    return warnings


def _check_backup_keys(dump: DumpSecrets, *, ignore_missing_keys: bool) -> list[str]:
    """Return warnings about the keys that a backup is about to store. Raises MissingKeyError."""
    key_check = check_keys(dump, settings.ENCRYPTION_KEYS)
    if key_check.fault and not ignore_missing_keys:
        raise MissingKeyError(
            f"{key_check.describe()} No backup was written. Set ENCRYPTION_KEYS to the keys that the portal last "
            "started with (see its environment file, or else `keys` in its data directory) and any older key that is "
            "still needed. A running portal needs a restart to use new keys. If the key is lost, add "
            "--ignore-missing-keys."
        )
    warnings = []
    if key_check.fault:
        warnings.append(f"{key_check.describe()} To restore this backup, supply the key or add --ignore-missing-keys.")
    elif key_check.unreadable:
        warnings.append(f"{key_check.describe()} Add their key to ENCRYPTION_KEYS, or re-enter them.")
    # These keys encrypt no stored data, so they do not justify going without a backup.
    if dump.secret_key and dump.secret_key != get_secret_key_fingerprint():
        warnings.append(
            "SECRET_KEY is not the one last used with this database. Unless you set the portal's SECRET_KEY after a "
            "restore, signed links and push subscriptions will be invalid."
        )
    if settings.ANCHOR_KEYS:
        warnings.append("ANCHOR_KEYS is not in the backup. Keep a copy, because it verifies the audit log's anchors.")
    return warnings


def is_backup(path: Path) -> bool:
    """Return True if the file is readable and starts like a backup."""
    try:
        if not path.is_file():
            return False
        with tarfile.open(path, "r:") as archive:
            first_member = archive.next()
    except OSError, tarfile.TarError:
        return False
    return first_member is not None and first_member.name == MANIFEST_MEMBER


def read_secrets_and_keys(path: Path) -> tuple[DumpSecrets, list[str]]:
    """Return a backup's stored secrets and its encryption keys, if any. Needs no database. Raises CommandError."""
    with _open_archive(path) as archive:
        _read_manifest(archive, path)  # rejects a newer version, whose tables may differ
        archived_keys = read_archived_secrets(archive).get("ENCRYPTION_KEYS", "").split(",")
        return read_secrets(_open_member(archive, DUMP_MEMBER, path)), archived_keys


def check_restore_keys(path: Path, *, ignore_missing_keys: bool = False) -> KeyCheck:
    """Try this installation's keys on a backup's secrets. Raises MissingKeyError or CommandError."""
    dump, archived_keys = read_secrets_and_keys(path)
    key_check = check_existing_backup(dump, settings.ENCRYPTION_KEYS, other_keys=archived_keys)
    if not key_check.fault or ignore_missing_keys:
        return key_check
    if check_existing_backup(dump, [*settings.ENCRYPTION_KEYS, *archived_keys]).fault:
        remedy = (
            "The keys in the backup are not sufficient, and --dry-run uses no others. Add the keys that the portal "
            "had at the time to ENCRYPTION_KEYS, and test them with --check-keys."
        )
    else:
        remedy = f"Append the backup's keys to ENCRYPTION_KEYS (print them with `tar -xOf FILE {SECRETS_MEMBER}`)."
    raise MissingKeyError(
        f"Cannot restore {path}: {key_check.describe()} Nothing was changed. {remedy} A running portal needs a "
        "restart to use new keys. To restore without the key, add --ignore-missing-keys."
    )


def read_position(path: Path) -> tuple[datetime, dict[UUID, ChainPosition]]:
    """Return when a backup was created, and each organisation's last audit log entry in it. Raises CommandError."""
    with _open_archive(path) as archive:
        manifest = _read_manifest(archive, path)
        _require_same_mode(manifest, path)
        return datetime.fromisoformat(manifest.made_at), read_chain_heads(_open_member(archive, DUMP_MEMBER, path))


@contextmanager
def restore(path: Path, *, skip_since: datetime | None = None) -> Iterator[Manifest]:
    """Replace the entire database with a backup, and run the block in the same transaction. Raises CommandError.

    The block must migrate it and call `reapply_revocations`, which leaves out the changes from `skip_since` on.
    """
    with ExitStack() as stack:
        with _open_archive(path) as archive:
            manifest = _read_manifest(archive, path)
            _require_same_mode(manifest, path)
            temp_dir = Path(stack.enter_context(tempfile.TemporaryDirectory(ignore_cleanup_errors=True)))
            script, dump = temp_dir / "restore.sql", temp_dir / DUMP_MEMBER
            with _open_member(archive, DUMP_MEMBER, path) as member, dump.open("wb") as dump_file:
                shutil.copyfileobj(member, dump_file)
        _run_postgres_tool(
            ["pg_restore", "--no-owner", "--no-privileges", f"--file={script}", str(dump)], connect=False
        )
        with dump.open("rb") as dump_file:
            backup_heads = read_chain_heads(dump_file)
        # Read the old database as late as possible, because a running portal can still revoke access.
        save_sql = journal.build_save_sql(manifest.made_at, backup_heads, skip_since) + clock_reading.build_save_sql()
        with owner_transaction(), connections["default"].cursor() as cursor:
            replace_schema(script)
            # `backup` accepts a newer database, so the manifest does not tell which version's schema this is.
            if list_newer_migrations():
                raise CommandError(
                    f"{path} holds a database that a version newer than {VERSION} migrated. Nothing was changed. "
                    "Restore it with that version, or restore a backup from before the upgrade."
                )
            cursor.execute(save_sql)
            yield manifest


def _read_manifest(archive: tarfile.TarFile, path: Path) -> Manifest:
    """Return the backup's manifest. Raises CommandError if its version is incompatible."""
    manifest_json = _read_member(archive, MANIFEST_MEMBER, path)
    manifest = parse_stored(Manifest, json.loads(manifest_json))
    if manifest.format > FORMAT_VERSION or _parse_version(manifest.version) > _parse_version(VERSION):
        raise CommandError(
            f"{path} was created by version {manifest.version}, but this is version {VERSION}. Nothing was "
            f"changed. Restore the backup with version {manifest.version} or newer."
        )
    return manifest


def _require_same_mode(manifest: Manifest, path: Path) -> None:
    source = "demo" if manifest.mode == "demo" else "regular"
    target = "demo" if settings.MODE == "demo" else "regular"
    if source != target:
        raise CommandError(
            f"Cannot restore {path}: it is a backup of a {source} installation, but this is a {target} installation. "
            "Nothing was changed. Restore it into a new data directory."
        )


def _run_postgres_tool(command: Sequence[str], *, connect: bool = True) -> None:
    """Run a Postgres client tool; with `connect`, on our database as the table owner. Raises CommandError."""
    program, *options = command
    env: dict[str, str] = {}
    if connect:
        alias = "owner" if "owner" in settings.DATABASES else "default"
        # Reuse the connection options that Django builds for psql.
        psql_command, client_env = DatabaseClient.settings_to_cmd_args_env(settings.DATABASES[alias], options)
        _psql_program, *options = psql_command
        env = client_env or {}
    try:
        process = subprocess.run([program, *options], env={**os.environ, **env}, capture_output=True, text=True)
    except FileNotFoundError:
        raise CommandError(f"{program} not found. Nothing was changed. Install the Postgres 18 client tools.") from None
    if "row-level security" in process.stderr:
        raise CommandError(
            "Row-level security prevents the application's database role from reading all rows. Nothing was "
            "changed. Set DATABASE_OWNER_URL to connect as the table owner."
        )
    if process.returncode:
        stderr_tail = process.stderr.strip()[-MAX_ERROR_OUTPUT_LENGTH:]
        raise CommandError(f"{program} failed. Nothing was changed. Error output: {stderr_tail}")


@contextmanager
def _open_atomic_write(path: Path) -> Iterator[IO[bytes]]:
    """Yield a temporary file with mode 0600 that is renamed to `path` once complete."""
    temp_path = path.with_name(f"{path.name}.part")
    try:
        descriptor = os.open(temp_path, os.O_WRONLY | os.O_CREAT | os.O_TRUNC, 0o600)
        with os.fdopen(descriptor, "wb") as output:
            yield output
            output.flush()
            os.fsync(output.fileno())
        temp_path.replace(path)
    except OSError as error:
        raise CommandError(f"Could not write {path}: {error.strerror}. No backup was created.") from None
    finally:
        temp_path.unlink(missing_ok=True)


@contextmanager
def _open_archive(path: Path) -> Iterator[tarfile.TarFile]:
    """Open a backup. Errors while opening or extracting it, also in the caller's block, become CommandError."""
    try:
        with tarfile.open(path, "r:") as archive:
            yield archive
    except (OSError, tarfile.TarError, KeyError, ValueError) as error:
        if getattr(error, "errno", 0) in RESOURCE_ERRNOS:
            raise CommandError(
                f"Not enough space in {tempfile.gettempdir()} to extract {path} ({error}). Nothing was "
                "changed. Free up space or set TMPDIR to another directory."
            ) from None
        raise CommandError(f"{path} is not a complete backup ({error}). Nothing was changed.") from None


def _open_member(archive: tarfile.TarFile, name: str, path: Path) -> IO[bytes]:
    member = archive.extractfile(name)
    if member is None:
        raise CommandError(f"{path} is not a valid backup. Nothing was changed.")
    return member


def _read_member(archive: tarfile.TarFile, name: str, path: Path) -> bytes:
    return _open_member(archive, name, path).read()


def _add_member(archive: tarfile.TarFile, name: str, content: bytes) -> None:
    member = tarfile.TarInfo(name)
    member.size = len(content)
    member.mode = 0o600
    archive.addfile(member, io.BytesIO(content))


def _parse_version(version: str) -> list[int]:
    return [int(part) for part in version.split(".") if part.isdecimal()]
