"""Read who is on call at PagerDuty now, the first to be paged first.

Source: GET /oncalls of the REST API; `earliest` leaves one entry for each policy, level and person.
"""

from __future__ import annotations

from datetime import UTC, datetime
from typing import Any

from apps.providers.adapters.pagerduty.client import ask
from rollback_portal.sdk.api_client import Query
from rollback_portal.sdk.contract import Access, Check, CheckResult, ProviderError
from rollback_portal.sdk.declarations import moment
from rollback_portal.sdk.outcomes import dig, quoted

ON_CALL = Check("on_call", "Somebody is on call")
MOST = 100


def who(access: Access) -> CheckResult:
    """Say who is on call, for the connection's service where it names one. Raises ProviderError."""
    query: dict[str, str | int | None] = {"earliest": "true", "limit": MOST}
    if service := access.settings.get("service_id"):
        about = ask(access, f"/services/{service}", what=f"The service {quoted(service)}")
        query["escalation_policy_ids[]"] = str(dig(about, "service", "escalation_policy", "id") or "") or None
    found = dig(_listed(access, query), "oncalls")
    if not isinstance(found, list):
        raise ProviderError("PagerDuty answered with something that is not a list of people on call.")
    people = sorted(found, key=lambda one: int(dig(one, "escalation_level") or 0))
    lines = [f"{dig(one, 'escalation_level')}. {_name(one)}{_until(dig(one, 'end'))}" for one in people]
    if not lines:
        text = "PagerDuty has nobody on call."
        return CheckResult(False, text, (("failed", text),))
    return CheckResult(True, f"On call at PagerDuty now: {_name(people[0])}.", tuple(("done", line) for line in lines))


def _listed(access: Access, query: Query) -> Any:
    return ask(access, "/oncalls", query, "Who is on call")


def _name(one: Any) -> str:
    return quoted(dig(one, "user", "summary") or dig(one, "user", "id") or "somebody without a name")


def _until(end: Any) -> str:
    """Say when a shift ends, which PagerDuty tells in the account's zone; without an end it never does."""
    at: datetime | None = moment(str(end)) if end else None
    return f", until {at.astimezone(UTC):%-d %b, %H:%M} UTC" if at else ", always"
