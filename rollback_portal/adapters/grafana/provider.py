"""Grafana provider: receives alert notifications and checks that the instance is reachable."""

from __future__ import annotations

from rollback_portal.adapters.grafana import preflight
from rollback_portal.adapters.grafana.webhooks import GrafanaHook
from rollback_portal.sdk.check_support import ReadOnlyProvider
from rollback_portal.sdk.contract import ConnectionConfig, Finding
from rollback_portal.sdk.webhook_signatures import WEBHOOK_SECRET


class Grafana(ReadOnlyProvider):
    """A Grafana instance that sends alert notifications to the portal."""

    slug = "grafana"
    name = "Grafana"
    credentials = (WEBHOOK_SECRET,)
    hook = GrafanaHook()
    address_required = False  # an unreachable instance can still send webhooks
    address_example = "https://grafana.example.com"
    roles = ("metrics",)
    support = "https://grafana.com/help/"

    def check_connection(self, access: ConnectionConfig) -> list[Finding]:
        """Check that the instance is reachable. Read-only."""
        return preflight.run_checks(access)
