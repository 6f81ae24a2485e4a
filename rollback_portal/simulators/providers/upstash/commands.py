"""Redis commands supported by the Upstash simulator, backed by a dict. Strings only; no expiry."""

from collections.abc import Callable
from typing import Any

from .scanning import CommandError, Keys, compile_glob, scan

WRITE_COMMANDS = frozenset(
    {"SET", "SETEX", "MSET", "DEL", "UNLINK", "FLUSHDB", "FLUSHALL", "INCR", "INCRBY", "DECR", "EXPIRE",
     "RENAME", "GETDEL", "SETNX", "APPEND"}
)  # fmt: skip


def execute_command(command: list[str], keys: Keys, settings: dict[str, Any]) -> object:
    """Run one command against `keys`. Raises `CommandError`."""
    if not command:
        raise CommandError("ERR empty command")
    name = str(command[0]).upper()
    arguments = command[1:]
    if name == "SCAN":
        return scan(arguments, keys, settings)
    require_known_command(name)
    min_arguments, handler = COMMANDS[name]
    if len(arguments) < min_arguments:
        raise CommandError(f"ERR wrong number of arguments for '{name.lower()}' command")
    return handler(keys, arguments)


def require_known_command(name: str) -> None:
    """Raise `CommandError` if the command is unknown."""
    if name != "SCAN" and name not in COMMANDS:
        raise CommandError(
            f"ERR Command is not available: '{name}'. See the list of commands in Upstash's documentation"
        )


def _set(keys: Keys, arguments: list[str]) -> str | None:
    """Run SET. Return None if NX (only a new key) or XX (only an existing key) prevents the write."""
    key, value, *options = arguments
    blocking_flag = "NX" if key in keys else "XX"
    if blocking_flag in map(str.upper, options):
        return None
    keys[key] = value
    return "OK"


def _mset(keys: Keys, arguments: list[str]) -> str:
    keys.update(dict(zip(arguments[::2], arguments[1::2], strict=False)))
    return "OK"


def _delete(keys: Keys, arguments: list[str]) -> int:
    return sum(keys.pop(key, None) is not None for key in arguments)


def _flush(keys: Keys, arguments: list[str]) -> str:
    keys.clear()
    return "OK"


def _make_increment_handler(sign: int) -> Callable[[Keys, list[str]], int]:
    def increment(keys: Keys, arguments: list[str]) -> int:
        key = arguments[0]
        try:
            amount = int(arguments[1]) if len(arguments) > 1 else 1
            value = int(keys.get(key, 0)) + sign * amount
        except ValueError:
            raise CommandError("ERR value is not an integer or out of range") from None
        keys[key] = str(value)
        return value

    return increment


def _append(keys: Keys, arguments: list[str]) -> int:
    key, suffix, *_ = arguments
    keys[key] = str(keys.get(key, "")) + suffix
    return len(keys[key])


def _rename(keys: Keys, arguments: list[str]) -> str:
    old_key, new_key, *_ = arguments
    if old_key not in keys:
        raise CommandError("ERR no such key")
    keys[new_key] = keys.pop(old_key)
    return "OK"


def _list_matching_keys(keys: Keys, arguments: list[str]) -> list[str]:
    pattern = compile_glob(arguments[0])
    return [key for key in keys if pattern.fullmatch(key)]


COMMANDS: dict[str, tuple[int, Callable[[Keys, list[str]], object]]] = {
    "PING": (0, lambda keys, arguments: arguments[0] if arguments else "PONG"),
    "ECHO": (1, lambda keys, arguments: arguments[0]),
    "GET": (1, lambda keys, arguments: keys.get(arguments[0])),
    "MGET": (1, lambda keys, arguments: [keys.get(key) for key in arguments]),
    "EXISTS": (1, lambda keys, arguments: sum(key in keys for key in arguments)),
    "TYPE": (1, lambda keys, arguments: "string" if arguments[0] in keys else "none"),
    "TTL": (1, lambda keys, arguments: -1 if arguments[0] in keys else -2),
    "KEYS": (1, _list_matching_keys),
    "DBSIZE": (0, lambda keys, arguments: len(keys)),
    "SET": (2, _set),
    "SETEX": (3, lambda keys, arguments: _set(keys, [arguments[0], arguments[2]])),
    "SETNX": (2, lambda keys, arguments: int(_set(keys, [*arguments[:2], "NX"]) is not None)),
    "MSET": (2, _mset),
    "DEL": (1, _delete),
    "UNLINK": (1, _delete),
    "GETDEL": (1, lambda keys, arguments: keys.pop(arguments[0], None)),
    "EXPIRE": (2, lambda keys, arguments: int(arguments[0] in keys)),
    "INCR": (1, _make_increment_handler(1)),
    "INCRBY": (2, _make_increment_handler(1)),
    "DECR": (1, _make_increment_handler(-1)),
    "APPEND": (2, _append),
    "RENAME": (2, _rename),
    "FLUSHDB": (0, _flush),
    "FLUSHALL": (0, _flush),
}
