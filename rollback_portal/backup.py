"""One file that opens an installation elsewhere: its database, its secrets and the anchors of its record.

It is a tar with `about.json`, `secrets`, `anchors` and `database.dump`, which `pg_restore` reads as well.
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
from contextlib import contextmanager, suppress
from dataclasses import asdict, dataclass
from pathlib import Path
from typing import IO

from django.conf import settings
from django.core.management.base import CommandError
from django.db import connections
from django.db.backends.postgresql.client import DatabaseClient

from apps.timeline.clock import database_now
from apps.timeline.entries import moment
from rollback_portal.database_rights import grant
from rollback_portal.database_version import major_version
from rollback_portal.distribution import VERSION, called
from rollback_portal.instance.terminal import SHORTAGES

FORMAT = 1
ABOUT, SECRETS, ANCHORS, ANCHOR_KEY, DUMP = "about.json", "secrets", "anchors", "anchor-key", "database.dump"
EMPTY = "DROP SCHEMA public CASCADE; CREATE SCHEMA public"
SCRIPT_HEADER_BYTES = 1024
TRIES = 5  # a portal that runs meanwhile can cross the restore; Postgres then takes all of it back
DEADLOCK_SQLSTATE = "40P01"  # psql prints it when VERBOSITY is verbose, in every locale


@dataclass(frozen=True)
class About:
    """What a backup says of itself."""

    made_at: str
    version: str
    mode: str
    format: int = FORMAT


def write(path: Path) -> About:
    """Write a backup of this installation, running or not, that only its owner can read. Raises CommandError."""
    if path.exists():
        raise CommandError(f"{path} is there already. Nothing was written. Choose another name.")
    about = About(str(moment(database_now())), VERSION, settings.MODE)
    secrets = f"SECRET_KEY={settings.SECRET_KEY}\nENCRYPTION_KEYS={','.join(settings.ENCRYPTION_KEYS)}\n"
    with _draft(path) as draft, tempfile.TemporaryDirectory(dir=path.parent) as aside:
        dump = Path(aside) / DUMP
        _run(["pg_dump", "--format=custom", "--no-owner", "--no-privileges", f"--file={dump}"])
        with tarfile.open(fileobj=draft, mode="w") as file:
            _add(file, ABOUT, json.dumps(asdict(about)).encode())
            _add(file, SECRETS, secrets.encode())
            for name, kept in ((ANCHORS, settings.ANCHOR_FILE), (ANCHOR_KEY, settings.ANCHOR_KEY_FILE)):
                if kept.exists():
                    file.add(kept, name)
            file.add(dump, DUMP)
    with suppress(OSError):  # the backup is whole; its age is only told as too high
        settings.LAST_BACKUP_FILE.write_text(f"{about.made_at}\n")
    return about


def restore(path: Path) -> About:
    """Put a backup in the place of everything that the database holds: all of it, or on any trouble nothing.

    Raises CommandError.
    """
    with _opened(path) as file:
        about = _about(file, path)
        _demand_keys(file, path)
        connections.close_all()
        with tempfile.TemporaryDirectory() as aside:
            script, dump = Path(aside) / "restore.sql", Path(aside) / DUMP
            with _member(file, DUMP, path) as said, dump.open("wb") as copy:
                shutil.copyfileobj(said, copy)
            _run(["pg_restore", "--no-owner", "--no-privileges", f"--file={script}", str(dump)], asks=False)
            if major_version() < 17:
                _disable_transaction_timeout(script)
            _replace(script)
    if "owner" in settings.DATABASES:  # at once, so that a portal which runs meanwhile can go on reading
        grant("owner")
    return about


def _disable_transaction_timeout(script: Path) -> None:
    """Comment out a setting that pg_restore 17 and newer always emit and that PostgreSQL 16 rejects.

    Only the header is edited, in place: the rest of the script is large and contains user data.
    """
    with script.open("r+b") as file:
        offset = file.read(SCRIPT_HEADER_BYTES).find(b"\nSET transaction_timeout = 0;\n")
        if offset >= 0:
            file.seek(offset)
            file.write(b"\n-- ")


def _replace(script: Path) -> None:
    command = ["psql", "--quiet", "--no-psqlrc", "--single-transaction", "--set=ON_ERROR_STOP=1", "--output=/dev/null"]
    for left in reversed(range(TRIES)):
        try:
            _run([*command, "--set=VERBOSITY=verbose", f"--command={EMPTY}", f"--file={script}"])
            break
        except CommandError as trouble:
            if DEADLOCK_SQLSTATE not in str(trouble) or not left:
                raise


def _about(file: tarfile.TarFile, path: Path) -> About:
    about = About(**json.loads(_read(file, ABOUT, path)))
    if about.format > FORMAT or _parts(about.version) > _parts(VERSION):
        raise CommandError(
            f"{path} was made by version {about.version}, and this is {VERSION}. Nothing was changed. Restore it with "
            "that version or a newer one."
        )
    if (about.mode == "demo") != (settings.MODE == "demo"):
        kind = "a demonstration" if about.mode == "demo" else "an installation"
        raise CommandError(f"{path} holds {kind}, and this is none. Nothing was changed. Restore it into a new folder.")
    return about


def _demand_keys(file: tarfile.TarFile, path: Path) -> None:
    """Refuse a backup whose credentials nobody could open afterwards."""
    said = dict(line.split("=", 1) for line in _read(file, SECRETS, path).decode().splitlines())
    if set(said["ENCRYPTION_KEYS"].split(",")) <= set(settings.ENCRYPTION_KEYS):
        return
    raise CommandError(
        f"{path} is of an installation with other ENCRYPTION_KEYS: its credentials could not be opened here. Nothing "
        f"was changed. Restore it into a new folder, `{called('portal')} --data-dir NEW restore FILE`, or add its keys "
        f"behind yours: `tar -xOf FILE {SECRETS}` prints them."
    )


def _run(command: Sequence[str], *, asks: bool = True) -> None:
    """Run a program of Postgres; `asks`: on our database, as the owner of its tables. Raises CommandError."""
    program, *options = command
    env: dict[str, str] = {}
    if asks:
        alias = "owner" if "owner" in settings.DATABASES else "default"
        (_, *options), given = DatabaseClient.settings_to_cmd_args_env(settings.DATABASES[alias], options)
        env = given or {}
    try:
        done = subprocess.run([program, *options], env={**os.environ, **env}, capture_output=True, text=True)
    except FileNotFoundError:
        raise CommandError(f"{program} is not here. Nothing was changed. Install the client of Postgres 18.") from None
    if "row-level security" in done.stderr:
        raise CommandError(
            "The application's role may not read everything at once. Nothing was changed. Give DATABASE_OWNER_URL, the "
            "role that owns the tables."
        )
    if done.returncode:
        raise CommandError(f"{program} gave up, and nothing was changed. It says: {done.stderr.strip()[-600:]}")


@contextmanager
def _draft(path: Path) -> Iterator[IO[bytes]]:
    """Give a file that becomes `path` once it is whole, and that nobody else can read."""
    draft = path.with_name(f"{path.name}.part")
    try:
        with os.fdopen(os.open(draft, os.O_WRONLY | os.O_CREAT | os.O_TRUNC, 0o600), "wb") as file:
            yield file
            file.flush()
            os.fsync(file.fileno())
        draft.replace(path)
    except OSError as trouble:
        raise CommandError(f"{path} cannot be written: {trouble.strerror}. There is no backup.") from None
    finally:
        draft.unlink(missing_ok=True)


@contextmanager
def _opened(path: Path) -> Iterator[tarfile.TarFile]:
    try:
        with tarfile.open(path, "r:") as file:
            yield file
    except (OSError, tarfile.TarError, KeyError, ValueError) as trouble:
        if getattr(trouble, "errno", 0) in SHORTAGES:
            raise CommandError(
                f"{tempfile.gettempdir()} has no room to unpack {path} ({trouble}). Nothing was changed. Make room, or "
                "name another folder in TMPDIR."
            ) from None
        raise CommandError(f"{path} is no whole backup ({trouble}). Nothing was changed.") from None


def _member(file: tarfile.TarFile, name: str, path: Path) -> IO[bytes]:
    found = file.extractfile(name)
    if found is None:
        raise CommandError(f"{path} is no backup. Nothing was changed.")
    return found


def _read(file: tarfile.TarFile, name: str, path: Path) -> bytes:
    return _member(file, name, path).read()


def _add(file: tarfile.TarFile, name: str, content: bytes) -> None:
    member = tarfile.TarInfo(name)
    member.size, member.mode = len(content), 0o600
    file.addfile(member, io.BytesIO(content))


def _parts(version: str) -> list[int]:
    return [int(part) for part in version.split(".") if part.isdecimal()]
