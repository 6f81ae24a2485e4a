"""How Alertmanager says who it is: a bearer token in its receiver's `http_config`, since it signs nothing."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from typing import Any

from rollback_portal.sdk.alert_groups import MAX_BODY_BYTES, MAX_JSON_NODES, alerts_of, group_of
from rollback_portal.sdk.alerts import Alert
from rollback_portal.sdk.webhook_signatures import SharedSecretHook


@dataclass(frozen=True)
class AlertmanagerHook(SharedSecretHook):
    """Notifications with a bearer token. One that is repeated tells no news."""

    max_body_bytes = MAX_BODY_BYTES
    max_json_nodes = MAX_JSON_NODES

    def identity_of(self, headers: Mapping[str, str], told: Mapping[str, Any]) -> Any:
        """Return what the notification says of its alerts; who sends it has shown the secret."""
        return group_of(told)

    def alerts(self, told: Mapping[str, Any]) -> Sequence[Alert]:
        """Return the alerts of the notification."""
        return alerts_of(told)
