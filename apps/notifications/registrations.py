"""Registers this app's callbacks with the hooks and signals of other modules."""

from apps.notifications import phone_reports
from apps.providers.connections.webhooks import hook_received

hook_received.connect(phone_reports.handle_webhook)
