"""The state file, which records the version that each playbook file in its folder was last pulled from."""

from __future__ import annotations

import functools
import json
from collections.abc import Iterable
from dataclasses import asdict, dataclass
from pathlib import Path

from rollback_portal.client.api_client import UsageError
from rollback_portal.stored_json import parse_stored

STATE_FILE_NAME = ".rollback-portal.json"


@dataclass(frozen=True)
class FileState:
    """A version of a playbook in the portal. `version` is opaque.

    `text_hash` identifies its text, and `last_push_hash` the text that had last been pushed at the time, if any.
    `organisation` is the slug of the playbook's organisation, or empty if that is unknown.
    """

    revision: int
    version: str
    text_hash: str
    last_push_hash: str
    organisation: str = ""


def read_state(path: Path) -> FileState | None:
    """Return the state of a playbook file, or None. Raises UsageError if the state file is invalid."""
    return _read_states(path.with_name(STATE_FILE_NAME)).get(path.name)


def write_state(path: Path, state: FileState) -> bool:
    """Record which portal version a playbook file matches. Return False if that version is already recorded."""
    state_path = path.with_name(STATE_FILE_NAME)
    states = _read_states(state_path)
    if path.name in states and states[path.name].version == state.version:
        return False
    # Drop the entries of files that no longer exist.
    new_states = {name: entry for name, entry in states.items() if path.with_name(name).exists()}
    new_states[path.name] = state
    document = {name: asdict(new_states[name]) for name in sorted(new_states)}
    write_file(state_path, json.dumps(document, indent=2) + "\n")
    return True


def require_same_organisation(paths: Iterable[Path], organisation: str) -> None:
    """Raise UsageError if a file was pulled from another organisation, which usually means a wrong token."""
    for path in paths:
        state = read_state(path)
        if state is None or not state.organisation:
            continue
        if organisation and state.organisation != organisation:
            raise UsageError(
                f"{path} was pulled from the organisation “{state.organisation}”, but PORTAL_TOKEN belongs to "
                f"“{organisation}”. Nothing was changed. Use a token for “{state.organisation}”, or to use these files "
                f"with “{organisation}”, delete {path.with_name(STATE_FILE_NAME)}."
            )


def write_file(path: Path, text: str) -> None:
    """Write UTF-8 text without translating line endings. Raises UsageError."""
    try:
        path.parent.mkdir(parents=True, exist_ok=True)
        path.write_bytes(text.encode())
    except OSError as error:
        raise UsageError(f"Cannot write {path}: {error.strerror}.") from None


def _read_states(state_path: Path) -> dict[str, FileState]:
    try:
        return _parse_states(state_path.read_bytes())
    except (FileNotFoundError, NotADirectoryError):
        return {}
    except (OSError, ValueError, TypeError, AttributeError):
        raise UsageError(f"Cannot read {state_path}. Restore it from Git, or delete it and pull again.") from None


@functools.lru_cache(maxsize=8)
def _parse_states(data: bytes) -> dict[str, FileState]:
    """Parse a state file into states by file name. Raises ValueError for an invalid name or field type."""
    states = {name: parse_stored(FileState, entry) for name, entry in json.loads(data).items()}
    for name, state in states.items():
        is_file_name = bool(name) and Path(name).name == name
        text_fields = (state.version, state.text_hash, state.last_push_hash, state.organisation)
        has_valid_types = type(state.revision) is int and all(isinstance(value, str) for value in text_fields)
        if not is_file_name or not has_valid_types:
            raise ValueError(name)
    return states
