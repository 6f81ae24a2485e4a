"""The runner's state directory: its lock, its identity and durable writes."""

from __future__ import annotations

import fcntl
import json
import os
from collections.abc import Iterator, Mapping
from contextlib import contextmanager
from dataclasses import asdict, dataclass, field
from pathlib import Path

from rollback_portal.runner.system.service_user import suspend_file_access
from rollback_portal.stored_json import parse_stored

IDENTITY_FILE, LOCK_FILE = "identity.json", "lock"


class StateError(Exception):
    """The state directory cannot be used."""


@dataclass(frozen=True)
class Identity:
    """What enrolment established. `signing_key` is hexadecimal, and `ca_file` is "" for the system's certificates."""

    url: str
    ca_file: str
    id: str
    name: str
    token: str = field(repr=False)
    signing_key: str = field(repr=False)


@contextmanager
def lock_state_directory(directory: Path) -> Iterator[None]:
    """Create the directory and hold its lock, which the kernel releases if the process dies. Raises StateError."""
    try:
        with suspend_file_access():
            directory.mkdir(mode=0o700, parents=True, exist_ok=True)
            descriptor = os.open(directory / LOCK_FILE, os.O_RDWR | os.O_CREAT, 0o600)
    except OSError as error:
        raise StateError(
            f"Could not write to {directory} ({error.strerror}). Run as the user who owns it, or set --state-dir."
        ) from None
    try:
        try:
            fcntl.flock(descriptor, fcntl.LOCK_EX | fcntl.LOCK_NB)
        except BlockingIOError:
            raise StateError(f"Another runner is using {directory}. Stop it first, or set --state-dir.") from None
        yield
    finally:
        os.close(descriptor)


@suspend_file_access()
def create_target_directory(state_directory: Path, kind: str, name: str) -> Path:
    """Return the directory that is private to a target, creating it if necessary."""
    directory = state_directory / "targets" / kind / name
    directory.mkdir(mode=0o700, parents=True, exist_ok=True)
    return directory


def load_identity(directory: Path) -> Identity | None:
    """Return the stored identity, or None before enrolment. Raises StateError."""
    path = directory / IDENTITY_FILE
    try:
        identity = parse_stored(Identity, json.loads(path.read_bytes()))
        bytes.fromhex(identity.signing_key)  # validates the key
    except FileNotFoundError:
        return None
    except OSError as error:
        raise StateError(f"Could not read {path} ({error.strerror}). Run as the user who enrolled.") from None
    except (ValueError, TypeError):
        raise StateError(f"{path} is damaged. Enrol the runner again with a new token.") from None
    return identity


def save_identity(directory: Path, identity: Identity) -> None:
    """Store the identity, replacing any earlier one."""
    write_durably(directory / IDENTITY_FILE, asdict(identity))


@suspend_file_access()
def write_durably(path: Path, values: Mapping[str, object]) -> None:
    """Replace a JSON file atomically, with mode 0600. It survives a power failure once this returns."""
    temporary_path = path.with_suffix(".tmp")
    with open(temporary_path, "w", encoding="utf-8", opener=lambda name, flags: os.open(name, flags, 0o600)) as file:
        json.dump(values, file)
        file.flush()
        os.fsync(file.fileno())
    temporary_path.replace(path)
    sync_directory(path.parent)


def sync_directory(directory: Path) -> None:
    """Make the directory's entries durable."""
    descriptor = os.open(directory, os.O_RDONLY)
    try:
        os.fsync(descriptor)
    finally:
        os.close(descriptor)
