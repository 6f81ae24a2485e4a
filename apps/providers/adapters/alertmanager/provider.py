"""Alertmanager: takes in its alerts, and looks whether it answers."""

from __future__ import annotations

from apps.providers.adapters.alertmanager import preflight
from apps.providers.adapters.alertmanager.webhooks import AlertmanagerHook
from rollback_portal.sdk.check_support import ReadsOnly
from rollback_portal.sdk.contract import Access, Field, Finding
from rollback_portal.sdk.webhook_signatures import WEBHOOK_SECRET


class Alertmanager(ReadsOnly):
    """One Alertmanager that sends its notifications here."""

    slug = "alertmanager"
    name = "Alertmanager"
    credentials = (
        Field(
            "token", "Bearer token", required=False, help="For a proxy that asks for one, to look whether it answers."
        ),
        WEBHOOK_SECRET,
    )
    hook = AlertmanagerHook(event=("status",))
    address_required = False  # one that cannot be reached from here can send all the same
    roles = ("metrics",)
    support = "https://prometheus.io/community/"

    def check(self, access: Access) -> list[Finding]:
        """Look whether it answers; change nothing."""
        return preflight.findings(access)
