"""Registers this app's callbacks with other apps' hooks, and imports the modules that declare its event handlers."""

from apps.notifications import phone_reports
from apps.providers.connections import hook_received

hook_received.connect(phone_reports.handle_webhook)
