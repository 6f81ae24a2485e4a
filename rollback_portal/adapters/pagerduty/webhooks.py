"""Converts PagerDuty incident webhooks to alerts, ignoring incidents that the portal triggered.

The webhook of an incident created by an alert has no key (PagerDuty/api-schema#412), so it is fetched from the API.
"""

from __future__ import annotations

import logging
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass
from typing import Any

from rollback_portal.adapters.pagerduty.client import CLIENT_NAME, PORTAL_KEY_PREFIX, has_credential, is_portal_incident
from rollback_portal.sdk.alerts import Alert, build_alert, clean_text
from rollback_portal.sdk.contract import ConnectionConfig, ProviderError
from rollback_portal.sdk.webhook_signatures import WebhookScheme, get_at_path

logger = logging.getLogger(__name__)

FIRING_BY_EVENT_TYPE = {"incident.triggered": True, "incident.reopened": True, "incident.resolved": False}


@dataclass(frozen=True)
class PagerDutyHook(WebhookScheme):
    """V3 webhook events. Delivery order is not guaranteed; `occurred_at` orders them."""

    def completed(self, payload: Mapping[str, Any], access: Callable[[], ConnectionConfig]) -> Mapping[str, object]:
        """Enrich the payload: if the portal itself opened the PagerDuty incident, tag it so that it raises no alert.

        `access` loads the connection's credentials for that lookup.
        """
        event_type = clean_text(get_at_path(payload, ("event", "event_type")))
        incident_id = clean_text(get_at_path(payload, ("event", "data", "id")))
        is_firing = FIRING_BY_EVENT_TYPE.get(event_type, False)
        if not is_firing or not incident_id:
            return payload
        if _is_portal_event(payload):  # already recognisable without a lookup
            return payload

        try:
            config = access()
            from_portal = has_credential(config, "api_token") and is_portal_incident(config, incident_id)
        except ProviderError as error:
            logger.warning("Could not determine whether the portal triggered incident %s: %s", incident_id, error)
            return payload  # a duplicate alert is better than a missed one
        if not from_portal:
            return payload
        event = {**payload["event"], "client": {"name": CLIENT_NAME}}
        return {**payload, "event": event}

    def alerts(self, payload: Mapping[str, object]) -> Sequence[Alert]:
        """Return an alert for a triggered, reopened or resolved incident."""
        event_type = get_at_path(payload, ("event", "event_type"))
        occurred_at = get_at_path(payload, ("event", "occurred_at"))
        fires = FIRING_BY_EVENT_TYPE.get(clean_text(event_type))  # None for event types that are ignored
        incident = get_at_path(payload, ("event", "data"))
        if fires is None or _is_portal_event(payload):
            return ()

        labels = [
            ("service", get_at_path(incident, ("service", "summary"))),
            ("priority", get_at_path(incident, ("priority", "summary"))),
            ("urgency", get_at_path(incident, ("urgency",))),
        ]
        key = get_at_path(incident, ("id",))
        title = get_at_path(incident, ("title",))
        url = get_at_path(incident, ("html_url",))
        began_at = occurred_at if event_type == "incident.reopened" else get_at_path(incident, ("created_at",))
        return build_alert(key, title, fires=fires, labels=labels, url=url, began_at=began_at, at=occurred_at)


def _is_portal_event(payload: Mapping[str, object]) -> bool:
    key = clean_text(get_at_path(payload, ("event", "data", "incident_key")))
    client = clean_text(get_at_path(payload, ("event", "client", "name")))
    return key.startswith(PORTAL_KEY_PREFIX) or client == CLIENT_NAME
