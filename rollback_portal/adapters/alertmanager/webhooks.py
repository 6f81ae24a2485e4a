"""Alertmanager does not sign webhooks; it sends the bearer token from its receiver's `http_config`."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import dataclass

from rollback_portal.sdk.alert_groups import MAX_BODY_BYTES, MAX_JSON_NODES, get_deduplication_key, parse_alerts
from rollback_portal.sdk.alerts import Alert
from rollback_portal.sdk.webhook_signatures import SharedSecretScheme


@dataclass(frozen=True)
class AlertmanagerWebhookScheme(SharedSecretScheme):
    """Notifications authenticated by bearer token. Repeated notifications are deduplicated."""

    max_body_bytes = MAX_BODY_BYTES
    max_json_nodes = MAX_JSON_NODES

    def identity_of(self, headers: Mapping[str, str], payload: Mapping[str, object]) -> object:
        """Derive the ID from the notification's alerts, which can be trusted because the sender is authenticated."""
        return get_deduplication_key(payload)

    def alerts(self, payload: Mapping[str, object]) -> Sequence[Alert]:
        return parse_alerts(payload)
