"""Registers this app's callbacks with other apps' hooks, and imports the modules that declare its event handlers."""

from apps.accounts.authentication import register_credential_revoker
from apps.notifications import email_results, phone_reports
from apps.notifications.people import devices
from apps.people.sign_in import account_email_attempted
from apps.providers.connections import hook_received

account_email_attempted.connect(email_results.record_account_email)
hook_received.connect(phone_reports.handle_webhook)
register_credential_revoker(devices.remove_reclaimed_devices)
