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
    """Run SCAN and return the next cursor and a batch of keys.

    As in Redis, a batch may be empty mid-scan or contain a duplicate. `settings` controls how often that happens.
    Keys are visited in the order of their hash (slot), so deleting keys mid-scan cannot cause others to be skipped.
    """
    # The arguments are the cursor followed by pairs of option name and value.
    option_pairs = zip(arguments[1::2], arguments[2::2], strict=False)
    options = {name.upper(): value for name, value in option_pairs}
    try:
        cursor = int(arguments[0])
        requested_count = int(options.get("COUNT", 10))
        max_count = int(settings.get("batch", 100))
    except IndexError, ValueError:
        raise CommandError("ERR invalid cursor") from None
    pattern = compile_glob(options.get("MATCH", "*"))

    # cursor = batches returned so far * SLOT_COUNT + the slot to resume from
    iteration, start_slot = divmod(cursor, SLOT_COUNT)
    next_iteration = iteration + 1
    sorted_keys = sorted(keys, key=lambda key: (_get_slot(key), key))
    remaining_keys = [key for key in sorted_keys if _get_slot(key) >= start_slot]
    empty_every = int(settings.get("empty_every", 0))  # every Nth batch is empty; 0 for none
    is_empty_batch = empty_every > 0 and next_iteration % empty_every == 0
    if is_empty_batch:
        return [_encode_cursor(next_iteration, start_slot), []]

    batch, next_slot = _take_batch(remaining_keys, min(requested_count, max_count))
    matches = [key for key in batch if pattern.fullmatch(key)]
    repeats_a_key = settings.get("duplicates") and iteration % 2 == 1  # in every second batch
    if repeats_a_key and matches:
        matches.append(matches[0])
    return [_encode_cursor(next_iteration, next_slot), matches]


def _encode_cursor(iteration: int, slot: int | None) -> str:
    """Return the cursor that resumes at `slot`, or "0" to end the scan if `slot` is None."""
    return "0" if slot is None else str(iteration * SLOT_COUNT + slot)


def _get_slot(key: str) -> int:
    """Return a key's scan position, 1 to 65535, which is independent of other keys."""
    return zlib.crc32(key.encode()) % (SLOT_COUNT - 1) + 1


def _take_batch(remaining_keys: list[str], count: int) -> tuple[list[str], int | None]:
    """Return about `count` keys, and the slot at which the next batch starts or None at the end.

    `remaining_keys` is sorted by hash (slot). The cursor stores only a slot, so keys that share one stay in one batch.
    """
    if len(remaining_keys) <= count:
        return remaining_keys, None
    overflow_slot = _get_slot(remaining_keys[count])  # the first slot whose keys do not all fit
    batch = [key for key in remaining_keys[: count + 1] if _get_slot(key) < overflow_slot]
    if batch:
        return batch, overflow_slot
    # The first slot alone has more than `count` keys, so return all of them.
    same_slot_keys = [key for key in remaining_keys if _get_slot(key) == overflow_slot]
    later_keys = [key for key in remaining_keys if _get_slot(key) > overflow_slot]
    following_slot = _get_slot(later_keys[0]) if later_keys else None
    return same_slot_keys, following_slot


def compile_glob(pattern: str) -> re.Pattern[str]:
    """Compile a Redis glob pattern: `*`, `?`, `[a-z]`, `[^x]` and backslash escapes."""
    wildcards = {"*": ".*", "?": "."}
    regex = ""
    position = 0
    while position < len(pattern):
        char = pattern[position]
        if char == "\\" and position + 1 < len(pattern):
            position += 1
            regex += re.escape(pattern[position])
        elif char == "[" and "]" in pattern[position:]:
            end = pattern.index("]", position)
            regex += pattern[position : end + 1]  # character classes have the same syntax in both
            position = end
        else:
            regex += wildcards.get(char, re.escape(char))
        position += 1
    try:
        return re.compile(regex, re.DOTALL)
    except re.error:  # e.g. a reversed range; matches nothing, as in Redis
        return re.compile(r"(?!)")
