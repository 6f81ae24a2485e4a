"""Parses Datadog monitor webhooks that use the payload template from the README."""

from __future__ import annotations

import hashlib
from collections.abc import Mapping, Sequence
from dataclasses import dataclass

from rollback_portal.sdk.alerts import Alert, build_alert, clean_text
from rollback_portal.sdk.webhook_signatures import SharedSecretScheme

RECOVERED_TRANSITION = "recovered"


@dataclass(frozen=True)
class DatadogWebhookScheme(SharedSecretScheme):
    """Monitor notifications. The `cycle` key stays the same from trigger to recovery."""

    def alerts(self, payload: Mapping[str, object]) -> Sequence[Alert]:
        """Return the monitor's alert, with its scope tags as labels."""
        transition = clean_text(payload.get("transition")).lower()
        is_reminder = transition.startswith("re-") or transition == "renotify"
        transition = transition.removeprefix("re-")  # Re-Warn repeats Warn
        date = clean_text(payload.get("date"))
        labels: list[tuple[str, object]] = []
        for tag in clean_text(payload.get("scope"), 1000).split(","):
            name, _, value = tag.strip().partition(":")
            labels.append((name, value))
        labels.append(("transition", transition))
        labels += [(name, payload.get(name)) for name in ("priority", "metric")]
        return build_alert(
            payload.get("cycle"),  # identifies the alert from trigger to recovery
            payload.get("title"),
            fires=bool(transition) and transition != RECOVERED_TRANSITION,
            labels=labels,
            url=payload.get("link"),
            began_at=None if is_reminder else date,
            at=date,
            series=_identify_series(payload),
        )


def _identify_series(payload: Mapping[str, object]) -> str:
    """Return an ID for the monitor and scope, or "" if the payload template lacks either."""
    monitor_id, scope = clean_text(payload.get("monitor")), payload.get("scope")
    if not monitor_id.isdigit() or not isinstance(scope, str):
        return ""
    tags = sorted(tag.strip() for tag in scope.split(","))
    return hashlib.sha256(ascii((monitor_id, tags)).encode()).hexdigest()  # a scope can be too long to store
