"""Grafana: takes in the notifications of its alerting, and looks whether it answers."""

from __future__ import annotations

from apps.providers.adapters.grafana import preflight
from apps.providers.adapters.grafana.webhooks import GrafanaHook
from rollback_portal.sdk.check_support import ReadsOnly
from rollback_portal.sdk.contract import Access, Finding
from rollback_portal.sdk.webhook_signatures import WEBHOOK_SECRET


class Grafana(ReadsOnly):
    """One Grafana that sends its notifications here."""

    slug = "grafana"
    name = "Grafana"
    credentials = (WEBHOOK_SECRET,)
    hook = GrafanaHook()
    address_required = False  # one that cannot be reached from here can send all the same
    roles = ("metrics",)
    support = "https://grafana.com/help/"

    def check(self, access: Access) -> list[Finding]:
        """Look whether it answers; change nothing."""
        return preflight.findings(access)
