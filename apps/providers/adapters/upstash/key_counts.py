"""Count all keys in Upstash, or those with a prefix, within a time limit."""

from __future__ import annotations

import time

from apps.providers.adapters.upstash.client import ScanTimeoutError, run_read_command, scan_keys
from rollback_portal.sdk.check_support import unknown_result
from rollback_portal.sdk.contract import ActionCall, CheckResult, ConnectionConfig

SCAN_TIMEOUT_SECONDS = 10.0


def count_keys(access: ConnectionConfig, prefix: str) -> tuple[int, bool]:
    """Return the number of keys with `prefix` and whether the count is complete. Raises ProviderError."""
    count = 0
    try:
        for batch in scan_keys(access, prefix, time.monotonic() + SCAN_TIMEOUT_SECONDS):
            count += len(batch)
    except ScanTimeoutError:
        if not count:
            raise
        return count, False
    return count, True


def check_key_count(access: ConnectionConfig, call: ActionCall) -> CheckResult:
    """Count keys and compare the count with the check's bounds. Raises ProviderError."""
    prefix, maximum, minimum = (call.parameters.get(name) for name in ("prefix", "at_most", "at_least"))
    count, is_complete = count_keys(access, prefix) if prefix else (int(run_read_command(access, "DBSIZE")), True)
    subject = f"keys with prefix “{prefix}”" if prefix else "keys in the database"
    bounds_text = " and ".join(
        f"{label} {limit:g}" for label, limit in (("at most", maximum), ("at least", minimum)) if limit is not None
    )
    text = f"Found {'' if is_complete else 'at least '}{count} {subject}; expected {bounds_text}."
    too_many = maximum is not None and count > maximum
    enough = minimum is None or count >= minimum
    # A partial count is a lower bound: it can only prove "too many", or "enough" when there is no maximum.
    if not is_complete and not too_many and not (enough and maximum is None):
        return unknown_result(f"{text} The count timed out before finishing.")
    passed = enough and not too_many
    return CheckResult(passed, text, (("done" if passed else "failed", text),))
