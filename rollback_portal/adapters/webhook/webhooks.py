"""The generic webhook: any JSON body, with the secret as a bearer token, a basic auth password or a URL parameter."""

from __future__ import annotations

import json
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from typing import Any

from rollback_portal.adapters.webhook.mapping import map_alerts
from rollback_portal.sdk.alert_webhooks import TokenWebhookScheme
from rollback_portal.sdk.webhook_signatures import PayloadError


@dataclass(frozen=True)
class GenericWebhookScheme(TokenWebhookScheme):
    """Alerts in any JSON format, read with the connection's field mapping."""

    max_json_nodes = 100_000

    def read(self, headers: Mapping[str, str], body: bytes) -> dict[str, object]:
        """Wrap the JSON in an object, because the body may be a list."""
        return {"body": super().read(headers, body)}

    def normalise(self, payload: Mapping[str, object], settings: Mapping[str, object]) -> Mapping[str, object]:
        """Apply the field mapping. Raises PayloadError if it rejects every alert."""
        result = map_alerts(payload["body"], settings)
        if result.errors and not result.alerts:
            raise PayloadError(*result.errors)
        event = "empty"
        if result.alerts:
            event = "firing" if any(alert.fires for alert in result.alerts) else "resolved"
        return {"event": event, "alerts": result.alerts, "errors": result.errors, "warnings": result.warnings}

    def list_errors(self, payload: Mapping[str, Any]) -> Sequence[str]:
        return list(payload["errors"])

    def reply(self, payload: Mapping[str, Any]) -> str:
        summary = {"accepted": len(payload["alerts"]), "errors": payload["errors"], "warnings": payload["warnings"]}
        return json.dumps({"taken": True, **summary})
