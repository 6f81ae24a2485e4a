"""How many payments fail, by the charges that Stripe lists. Source: stripe/openapi, `GET /v1/charges`."""

from __future__ import annotations

import time
from collections.abc import Mapping
from typing import Any

from apps.providers.adapters.stripe.client import read_list
from rollback_portal.sdk.check_support import measured
from rollback_portal.sdk.contract import Access, Check, CheckResult
from rollback_portal.sdk.outcomes import dig

PAGE, PAGES = 100, 5
ENDED = ("succeeded", "failed")


def failed_share(check: Check, access: Access, given: Mapping[str, Any]) -> CheckResult:
    """Return how many of 100 payments failed in the window, or in its end where there were too many to read.

    Raises ProviderError.
    """
    now, window = time.time(), float(given["window_minutes"]) * 60
    query: dict[str, Any] = {"created[gte]": int(now - window), "limit": PAGE}
    charges: list[Any] = []
    more = True
    for _ in range(PAGES):
        rows, more = read_list(access, "/v1/charges", query, "The payments", "Charges: Read")
        charges += rows
        if not more or not rows:
            break
        query["starting_after"] = dig(rows[-1], "id")
    oldest = dig(charges[-1], "created") if charges and more else None
    covered = now - oldest if isinstance(oldest, int) else window
    ended = [status for one in charges if (status := dig(one, "status")) in ENDED]
    share = 100 * ended.count("failed") / len(ended) if ended else None
    return measured(check, given, share, samples=len(ended), window_seconds=covered)
