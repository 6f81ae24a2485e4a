"""PagerDuty Events v2 receiver: accepts alerts from any tool that can send to PagerDuty. Never calls PagerDuty."""

from __future__ import annotations

from rollback_portal.adapters.pagerduty_events.webhooks import EventsV2Scheme
from rollback_portal.sdk.alert_webhooks import check_secret
from rollback_portal.sdk.check_support import ReadOnlyProvider
from rollback_portal.sdk.contract import ConnectionConfig, Field, Finding


class PagerDutyEvents(ReadOnlyProvider):
    """A monitor that sends its alerts to the portal in the PagerDuty Events API v2 format."""

    slug = "pagerduty_events"
    name = "PagerDuty-compatible webhook"
    runner_kind = None  # only receives webhooks
    credentials = (
        Field(
            "routing_key",
            "Routing key",
            help="Enter the same value as the monitor's integration key. No PagerDuty account is needed.",
            source="Generate 32 random characters, for example with openssl rand -hex 16.",
            scope="Sends Events API v2 alerts to this connection.",
        ),
    )
    hook = EventsV2Scheme()
    address_schemes = ()
    roles = ("metrics",)

    def check_connection(self, access: ConnectionConfig) -> list[Finding]:
        """Check the routing key. There is no API to call."""
        return [check_secret(access.credentials.get("routing_key", ""), "routing key")]
