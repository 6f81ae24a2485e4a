"""Reads who is currently on call in PagerDuty, in escalation order.

Source: GET /oncalls in the REST API. `earliest` returns one entry per policy, level and user.
"""

from __future__ import annotations

from datetime import UTC, datetime

from rollback_portal.adapters.pagerduty.client import get_json
from rollback_portal.sdk.contract import Check, CheckResult, ConnectionConfig, ProviderError
from rollback_portal.sdk.outcomes import dig, sanitise_text
from rollback_portal.sdk.timestamps import parse_timestamp

ON_CALL_CHECK = Check("on_call", "Someone is on call")
MAX_ENTRIES = 100


def check_on_call(access: ConnectionConfig) -> CheckResult:
    """Report who is on call, limited to the connection's service if set. Raises ProviderError."""
    query: dict[str, str | int | None] = {"earliest": "true", "limit": MAX_ENTRIES}
    if service_id := access.settings.get("service_id"):
        service_body = get_json(access, f"/services/{service_id}", subject=f"Service {sanitise_text(service_id)}")
        policy_id = dig(service_body, "service", "escalation_policy", "id")
        query["escalation_policy_ids[]"] = str(policy_id) if policy_id else None

    body = get_json(access, "/oncalls", query, "The on-call list")
    entries = dig(body, "oncalls")
    if not isinstance(entries, list):
        raise ProviderError("PagerDuty returned an invalid on-call list.")
    if not entries:
        return CheckResult.from_message(False, "No one is on call in PagerDuty.")

    sorted_entries = sorted(entries, key=lambda entry: int(dig(entry, "escalation_level") or 0))
    readings = []
    for entry in sorted_entries:
        level = dig(entry, "escalation_level")
        shift_end = _format_shift_end(dig(entry, "end"))
        readings.append(("done", f"{level}. {_get_user_name(entry)}{shift_end}"))
    first_responder = _get_user_name(sorted_entries[0])
    return CheckResult(True, f"Currently on call in PagerDuty: {first_responder}.", tuple(readings))


def _get_user_name(entry: object) -> str:
    return sanitise_text(dig(entry, "user", "summary") or dig(entry, "user", "id") or "unknown user")


def _format_shift_end(end: object) -> str:
    """Format the shift's end in UTC (PagerDuty uses the account's time zone). No end means always on call."""
    end_time: datetime | None = parse_timestamp(str(end)) if end else None
    return f", until {end_time.astimezone(UTC):%-d %b, %H:%M} UTC" if end_time else ", always on call"
