"""Alertmanager adapter: receives alerts and checks reachability."""

from __future__ import annotations

from rollback_portal.adapters.alertmanager import preflight
from rollback_portal.adapters.alertmanager.webhooks import AlertmanagerWebhookScheme
from rollback_portal.sdk.check_support import ReadOnlyProvider
from rollback_portal.sdk.contract import ConnectionConfig, Field, Finding
from rollback_portal.sdk.webhook_signatures import WEBHOOK_SECRET


class Alertmanager(ReadOnlyProvider):
    """An Alertmanager instance that sends its notifications to the portal."""

    slug = "alertmanager"
    name = "Alertmanager"
    credentials = (
        Field(
            "token",
            "Bearer token",
            required=False,
            help="Only needed to check connectivity through an authenticating proxy.",
            source="Ask the operator of the proxy in front of Alertmanager.",
            scope="Read access.",
        ),
        WEBHOOK_SECRET,
    )
    hook = AlertmanagerWebhookScheme(event=("status",))
    address_required = False  # an unreachable instance can still send alerts
    address_example = "https://alertmanager.example.com"
    roles = ("metrics",)
    support = "https://prometheus.io/community/"

    def check_connection(self, access: ConnectionConfig) -> list[Finding]:
        """Run the read-only connection check."""
        return preflight.check_connection(access)
