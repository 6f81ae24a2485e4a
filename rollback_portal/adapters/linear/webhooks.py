"""Linear webhook authentication: an HMAC of the raw body, which contains the time it was sent.

The linear-timestamp header is not signed, so a body without a timestamp is rejected.

Source: linear/linear packages/sdk/src/webhooks/client.ts (hex signature, one-minute tolerance).
"""

from __future__ import annotations

import json
from collections.abc import Mapping
from dataclasses import dataclass

from rollback_portal.sdk.outcomes import dig
from rollback_portal.sdk.webhook_signatures import WebhookScheme

MAX_AGE_SECONDS = 60


@dataclass(frozen=True)
class LinearHook(WebhookScheme):
    """Verifies deliveries whose signed body contains `webhookTimestamp`, in milliseconds."""

    def accepts(self, headers: Mapping[str, str], body: bytes, secret: str, now: float) -> bool:
        """Verify the signature, then reject deliveries older than a minute to limit replays."""
        return super().accepts(headers, body, secret, now) and is_fresh(body, now)


def is_fresh(body: bytes, now: float) -> bool:
    """Return True if the body's timestamp is within a minute of `now` (epoch seconds)."""
    try:
        sent_at_ms = dig(json.loads(body), "webhookTimestamp")
    except ValueError, RecursionError:
        return False
    is_number = isinstance(sent_at_ms, int | float) and not isinstance(sent_at_ms, bool)
    return is_number and abs(now - sent_at_ms / 1000) <= MAX_AGE_SECONDS
