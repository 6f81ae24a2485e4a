"""Registers this app's callbacks with other apps' hooks, and imports the modules that declare its event handlers."""

from apps.accounts.people.erasure import register_erasure_cleanup
from apps.communications import direct_messages, erasure
from apps.communications.approvals import approval_notifications
from apps.communications.incidents import corrections, routes, scope_announcements
from apps.communications.releases import failed_verifications
from apps.releases.verification.hooks import register_failure_handler

register_failure_handler(failed_verifications.notify_of_failure)
register_erasure_cleanup(erasure.erase_contact_data)
