"""Count all keys in Upstash, or those with a prefix, within a time limit."""

from __future__ import annotations

import time
from typing import NamedTuple

from rollback_portal.adapters.upstash.client import ScanTimeoutError, run_read_command, scan_keys
from rollback_portal.sdk.check_support import unknown_result
from rollback_portal.sdk.contract import ActionCall, CheckResult, ConnectionConfig

SCAN_TIMEOUT_SECONDS = 10.0


class KeyCount(NamedTuple):
    """A number of keys. It is only a lower bound if the scan timed out."""

    total: int
    is_complete: bool


def count_keys(access: ConnectionConfig, prefix: str) -> KeyCount:
    """Count the keys that start with `prefix`. Raises ProviderError."""
    count = 0
    try:
        for batch in scan_keys(access, prefix, time.monotonic() + SCAN_TIMEOUT_SECONDS):
            count += len(batch)
    except ScanTimeoutError:
        if not count:
            raise  # "at least 0" would say nothing
        return KeyCount(count, is_complete=False)
    return KeyCount(count, is_complete=True)


def check_key_count(access: ConnectionConfig, call: ActionCall) -> CheckResult:
    """Count keys and compare the count with the check's bounds. Raises ProviderError."""
    prefix = call.parameters.get("prefix")
    maximum = call.parameters.get("at_most")
    minimum = call.parameters.get("at_least")
    if prefix:
        subject = f"keys with prefix “{prefix}”"
        count, is_complete = count_keys(access, prefix)
    else:
        subject = "keys in the database"
        count = int(run_read_command(access, "DBSIZE"))
        is_complete = True
    count_text = str(count) if is_complete else f"at least {count}"
    text = f"Found {count_text} {subject}; expected {_describe_bounds(minimum, maximum)}."

    if maximum is not None and count > maximum:
        return CheckResult.from_message(False, text)
    meets_minimum = minimum is None or count >= minimum
    uncounted_keys_matter = maximum is not None or not meets_minimum  # more keys could change the result
    if not is_complete and uncounted_keys_matter:
        return unknown_result(f"{text} The count timed out before finishing.")
    return CheckResult.from_message(meets_minimum, text)


def _describe_bounds(minimum: float | None, maximum: float | None) -> str:
    bounds = []
    if maximum is not None:
        bounds.append(f"at most {maximum:g}")
    if minimum is not None:
        bounds.append(f"at least {minimum:g}")
    return " and ".join(bounds)
