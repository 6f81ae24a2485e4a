"""What a monitor's webhook says, in the payload that the README gives."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from typing import Any

from rollback_portal.sdk.alerts import Alert, alert, plain
from rollback_portal.sdk.webhook_signatures import SharedSecretHook

OVER = "recovered"


@dataclass(frozen=True)
class DatadogHook(SharedSecretHook):
    """Notifications of monitors. The cycle is the same from trigger to recovery."""

    def alerts(self, told: Mapping[str, Any]) -> Sequence[Alert]:
        """Return the monitor's alert, with the tags of its scope as labels."""
        transition = plain(told.get("transition")).lower()
        scope = (tag.strip().partition(":") for tag in plain(told.get("scope"), 1000).split(","))
        labels: list[tuple[str, Any]] = [*((name, value) for name, _, value in scope), ("transition", transition)]
        labels += [(name, told.get(name)) for name in ("priority", "metric")]
        return alert(
            told.get("cycle"), told.get("title"), fires=bool(transition) and transition != OVER, labels=labels,
            url=told.get("link"), began_at=(date := plain(told.get("date"))), at=date,
        )  # fmt: skip
