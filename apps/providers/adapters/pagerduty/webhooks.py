"""What PagerDuty's webhooks say of its incidents. Those that the portal itself made are no news.

An incident that an alert made has no key in the webhook (PagerDuty/api-schema#412), so PagerDuty is asked for it.
"""

from __future__ import annotations

import logging
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass
from typing import Any

from apps.providers.adapters.pagerduty.client import CLIENT, OURS, has, is_ours
from rollback_portal.sdk.alerts import Alert, alert, plain
from rollback_portal.sdk.contract import Access, ProviderError
from rollback_portal.sdk.webhook_signatures import Hook, at_path

logger = logging.getLogger(__name__)

TOLD = {"incident.triggered": True, "incident.reopened": True, "incident.resolved": False}


@dataclass(frozen=True)
class PagerDutyHook(Hook):
    """Events of version 3. Their order is not promised; `occurred_at` tells it."""

    def completed(self, told: Mapping[str, Any], access: Callable[[], Access]) -> Mapping[str, Any]:
        """Say who paged, where an incident begins and does not tell it. Without an answer it counts as somebody else's.

        A page too many is better than one that nobody hears.
        """
        kind, incident = (plain(at_path(told, ("event", *path))) for path in (("event_type",), ("data", "id")))
        if not TOLD.get(kind) or not incident or _is_ours(told):
            return told
        try:
            ours = has(there := access(), "api_token") and is_ours(there, incident)
        except ProviderError as error:
            logger.warning("Whether the incident %s is of our own making is not known: %s", incident, error)
            return told
        return {**told, "event": {**told["event"], "client": {"name": CLIENT}}} if ours else told

    def alerts(self, told: Mapping[str, Any]) -> Sequence[Alert]:
        """Return the incident that begins or ends there, as an alert."""
        kind, occurred = (at_path(told, ("event", name)) for name in ("event_type", "occurred_at"))
        fires = TOLD.get(plain(kind))
        said = at_path(told, ("event", "data"))
        if fires is None or _is_ours(told):
            return ()
        labels = [
            ("service", at_path(said, ("service", "summary"))),
            ("priority", at_path(said, ("priority", "summary"))),
            ("urgency", at_path(said, ("urgency",))),
        ]
        key, title, url, began = (at_path(said, (name,)) for name in ("id", "title", "html_url", "created_at"))
        began = occurred if kind == "incident.reopened" else began
        return alert(key, title, fires=fires, labels=labels, url=url, began_at=began, at=occurred)


def _is_ours(told: Mapping[str, Any]) -> bool:
    key, client = (plain(at_path(told, ("event", *path))) for path in (("data", "incident_key"), ("client", "name")))
    return key.startswith(OURS) or client == CLIENT
