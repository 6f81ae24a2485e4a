"""Simulated SCAN and Redis glob patterns.

A scan returns every key that exists throughout, some of them twice, with empty batches in between.
"""

import re
import zlib
from typing import Any

Keys = dict[str, Any]
SLOT_COUNT = 65536


class CommandError(ValueError):
    """A Redis error reply, with Redis's message text."""


def scan(arguments: list[str], keys: Keys, settings: dict[str, Any]) -> list[object]:
    """Return the next cursor and a batch, which may be empty mid-scan or contain a duplicate."""
    options = {arguments[i].upper(): arguments[i + 1] for i in range(1, len(arguments) - 1, 2)}
    try:
        position = int(arguments[0])
        count = min(int(options.get("COUNT", 10)), int(settings.get("batch", 100)))
    except (IndexError, ValueError):
        raise CommandError("ERR invalid cursor") from None
    pattern = compile_glob(options.get("MATCH", "*"))
    # Redis iterates over a hash table, so deleting returned keys must not skip others. Slots are therefore fixed.
    sorted_keys = sorted(keys, key=lambda key: (_get_slot(key), key))
    remaining_keys = [key for key in sorted_keys if _get_slot(key) >= position % SLOT_COUNT]
    iteration = position // SLOT_COUNT
    empty_every = int(settings.get("empty_every", 0))
    if empty_every and iteration % empty_every == empty_every - 1:
        return [str((iteration + 1) * SLOT_COUNT + position % SLOT_COUNT), []]
    batch, next_slot = _take_batch(remaining_keys, count)
    matches = [key for key in batch if pattern.fullmatch(key)]
    if settings.get("duplicates") and matches and iteration % 2:
        matches.append(matches[0])
    return [str((iteration + 1) * SLOT_COUNT + next_slot) if next_slot is not None else "0", matches]


def _get_slot(key: str) -> int:
    """Return a key's scan position, 1 to 65535, which is independent of other keys."""
    return zlib.crc32(key.encode()) % (SLOT_COUNT - 1) + 1


def _take_batch(remaining_keys: list[str], count: int) -> tuple[list[str], int | None]:
    """Return up to `count` keys and the next slot. Keys that share a slot are never split."""
    if len(remaining_keys) <= count:
        return remaining_keys, None
    next_slot = _get_slot(remaining_keys[count])
    batch = [key for key in remaining_keys[: count + 1] if _get_slot(key) < next_slot]
    if batch:
        return batch, next_slot
    same_slot_keys = [key for key in remaining_keys if _get_slot(key) == next_slot]
    later_keys = [key for key in remaining_keys if _get_slot(key) > next_slot]
    return same_slot_keys, _get_slot(later_keys[0]) if later_keys else None


def compile_glob(pattern: str) -> re.Pattern[str]:
    """Compile a Redis glob pattern: `*`, `?`, `[a-z]`, `[^x]` and backslash escapes."""
    regex, position = "", 0
    while position < len(pattern):
        char = pattern[position]
        if char == "\\" and position + 1 < len(pattern):
            position += 1
            regex += re.escape(pattern[position])
        elif char == "[" and "]" in pattern[position:]:
            end = pattern.index("]", position)
            regex += f"[{pattern[position + 1 : end]}]"
            position = end
        else:
            regex += {"*": ".*", "?": "."}.get(char) or re.escape(char)
        position += 1
    try:
        return re.compile(regex, re.DOTALL)
    except re.error:  # e.g. a reversed range; matches nothing, as in Redis
        return re.compile(r"(?!)")
