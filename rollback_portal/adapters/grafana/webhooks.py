"""Grafana webhook authentication: an HMAC of the body with an optional timestamp, or a bearer token.

The signature is hex without a prefix. If a timestamp header is configured, `<seconds>:` is prepended to the signed
body. Older versions send only the contact point's authorization header.

Source: grafana/alerting http/hmac.go (constants, not comments).
"""

from __future__ import annotations

import re
from collections.abc import Mapping, Sequence
from dataclasses import dataclass

from rollback_portal.sdk.alert_groups import MAX_BODY_BYTES, MAX_JSON_NODES, get_deduplication_key, parse_alerts
from rollback_portal.sdk.alerts import Alert
from rollback_portal.sdk.webhook_signatures import SharedSecretScheme, TimestampHeaderScheme

TIMESTAMP_HEADER = "X-Grafana-Alerting-Timestamp"
BEARER_HOOK = SharedSecretScheme()


@dataclass(frozen=True)
class GrafanaHook(TimestampHeaderScheme):
    """Verifies signed notifications, with or without a timestamp, and unsigned ones with a bearer token."""

    header: str = "X-Grafana-Alerting-Signature"
    algorithm: str = "sha256"
    identity: tuple[str, ...] = ()
    event: tuple[str, ...] = ("status",)
    stamp_header: str = TIMESTAMP_HEADER

    max_body_bytes = MAX_BODY_BYTES
    max_json_nodes = MAX_JSON_NODES

    def accepts(self, headers: Mapping[str, str], body: bytes, secret: str, now: float) -> bool:
        """Return True if the delivery has a valid HMAC signature or, without one, a valid bearer token.

        With a timestamp header, the signature covers `<timestamp>:<body>`, and the timestamp must be recent.
        """
        has_signature = bool(headers.get(self.header))
        if not has_signature:
            return BEARER_HOOK.accepts(headers, body, secret, now)
        has_timestamp = bool(headers.get(self.stamp_header))
        if has_timestamp:
            return super().accepts(headers, body, secret, now)
        # Only the body is signed. Reject one that starts with `<timestamp>:`, which could be a replay of an expired
        # delivery whose timestamp was moved from the header into the body.
        if re.match(rb"\s*[0-9]+:", body):
            return False
        return self.signs(headers.get(self.header, ""), body, secret)

    def identity_of(self, headers: Mapping[str, str], payload: Mapping[str, object]) -> object:
        """Return the deduplication identity, derived from the notification's alert group."""
        return get_deduplication_key(payload)

    def alerts(self, payload: Mapping[str, object]) -> Sequence[Alert]:
        """Parse the alerts in the notification."""
        return parse_alerts(payload)
