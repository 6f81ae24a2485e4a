"""Fake Upstash REST API: commands as JSON arrays at the root, and batches at /pipeline."""

from __future__ import annotations

import fnmatch
import socket
from collections.abc import Iterable
from typing import Any

from tests.acceptance.foreign.server import FakeProvider, FakeResponse, JournalEntry

WRITE_COMMANDS = {"DEL", "UNLINK", "FLUSHDB", "FLUSHALL", "SET"}


class FakeUpstash(FakeProvider):
    """One database. SCAN returns empty batches and duplicate keys, as documented. `variant` is full or minimal."""

    def __init__(
        self,
        bound_socket: socket.socket,
        keys: Iterable[str],
        *,
        token: str,
        prefix: str = "",
        variant: str = "full",
        read_only: bool = False,
    ) -> None:
        self.keys, self.token, self.variant, self.read_only = dict.fromkeys(keys, "1"), token, variant, read_only
        super().__init__(bound_socket, prefix)

    def is_write(self, entry: JournalEntry) -> bool:
        return any(str(command[0]).upper() in WRITE_COMMANDS for command in _parse_commands(entry) if command)

    def respond(self, entry: JournalEntry) -> FakeResponse:
        if entry.headers.get("authorization") != f"Bearer {self.token}":
            return FakeResponse(401, {"error": "WRONGPASS invalid or missing auth token"})
        if entry.path == "/pipeline" and entry.method == "POST" and self.variant == "full":
            return FakeResponse(200, [self._result(entry, command)[1] for command in _parse_commands(entry)])
        if entry.path == "/" and entry.method == "POST":
            status, body = self._result(entry, entry.body)
            return FakeResponse(status, body)
        if entry.method == "GET" and self.variant == "full":
            status, body = self._result(entry, entry.path.strip("/").split("/"))
            return FakeResponse(status, body)
        return FakeResponse(405 if entry.method not in {"GET", "POST"} else 404, {"error": "ERR not found"})

    def _result(self, entry: JournalEntry, command: Any) -> tuple[int, dict[str, Any]]:
        """Dispatch a Redis command to the method of the same name, and return the status and body."""
        if not isinstance(command, list) or not command:
            return 400, {"error": "ERR failed to parse command"}
        name, arguments = str(command[0]).upper(), [str(argument) for argument in command[1:]]
        if self.read_only and name in WRITE_COMMANDS | {"SCAN", "KEYS"}:
            return 400, {"error": f"NOPERM this user has no permissions to run the '{name.lower()}' command"}
        handler = getattr(self, f"_{name.lower()}", None)
        if handler is None:
            return 400, {"error": f"ERR Command is not available: '{name}'"}
        return 200, {"result": handler(entry, arguments)}

    def _ping(self, entry: JournalEntry, _: list[str]) -> str:
        return "PONG"

    def _dbsize(self, entry: JournalEntry, _: list[str]) -> int:
        return len(self.keys)

    def _exists(self, entry: JournalEntry, keys: list[str]) -> int:
        return sum(key in self.keys for key in keys)

    def _get(self, entry: JournalEntry, keys: list[str]) -> str | None:
        return self.keys.get(keys[0])

    def _set(self, entry: JournalEntry, arguments: list[str]) -> str:
        self.keys[arguments[0]] = arguments[1]
        entry.effect = f"set {arguments[0]}"
        return "OK"

    def _scan(self, entry: JournalEntry, arguments: list[str]) -> list[Any]:
        """Implement SCAN, returning [next cursor, keys]. The first batch is empty and later ones repeat a key."""
        # The arguments are the cursor followed by option name and value pairs.
        options = dict(zip((option_name.upper() for option_name in arguments[1::2]), arguments[2::2], strict=True))
        matching_keys = sorted(key for key in self.keys if _matches_glob(key, options.get("MATCH", "*")))
        cursor, size = int(arguments[0]), max(3, int(options.get("COUNT", "10")) // 2)
        if cursor == 0 and matching_keys:
            return ["1", []]
        start = max(cursor - 1, 0) * size
        batch = matching_keys[start : start + size] + matching_keys[start : start + 1]
        return [str(cursor + 1) if start + size < len(matching_keys) else "0", batch]

    def _del(self, entry: JournalEntry, keys: list[str]) -> int:
        deleted_keys = [key for key in keys if self.keys.pop(key, None) is not None]
        if deleted_keys:
            entry.effect = f"deleted {' '.join(sorted(deleted_keys))}"
        return len(deleted_keys)

    _unlink = _del

    def _flushdb(self, entry: JournalEntry, _: list[str]) -> str:
        entry.effect = f"flushed {len(self.keys)}"
        self.keys.clear()
        return "OK"

    _flushall = _flushdb


def _parse_commands(entry: JournalEntry) -> list[Any]:
    """Return the request's Redis commands, from its JSON body (one, or several for a pipeline) or its path."""
    if entry.method == "POST" and isinstance(entry.body, list):
        return entry.body if entry.path == "/pipeline" else [entry.body]
    return [entry.path.strip("/").split("/")]


def _matches_glob(key: str, pattern: str) -> bool:
    """Match a key as Redis does: a backslash escapes the next character."""
    fnmatch_pattern, characters = "", iter(pattern)
    for character in characters:
        literal = next(characters, "") if character == "\\" else ""
        fnmatch_pattern += f"[{literal}]" if literal in "*?[" and literal else literal or character
    return fnmatch.fnmatchcase(key, fnmatch_pattern)
