"""Registers this app's callbacks with other apps' hooks, and imports the modules that declare its event handlers."""

from apps.communications import assignments, certificate_expiry, direct_messages, erasure, mfa_resets, runner_outages
from apps.communications.approvals import approval_notifications, break_glass
from apps.communications.chat import interactions
from apps.communications.incidents import corrections, routes, scope_announcements
from apps.communications.releases import blocked_deployments, failures
from apps.communications.runs import follow_up_alerts, group_notifications, outcomes, run_notifications
from apps.people.users import register_erasure_cleanup
from apps.providers.connections import hook_received

register_erasure_cleanup(erasure.erase_contact_data)
hook_received.connect(interactions.handle_webhook)
